"""Short rounds of a comparison: inject a failure, and measure only until writes and reads succeed again.

The length of a failover is random, because election timeouts are. So a stable median needs many rounds. A full run
spends most of its time on other things: it boots a cluster, waits for the repair, and checks the history. A short round
skips all three, so its verdict is never "pass". Its faults are attested as in any run.

Several failures share one boot. In the real world they follow each other, and the cluster recovers in between. In a
simulation each one gets a fork of the healthy cluster, with its own seed.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Sequence
from contextlib import aclosing, asynccontextmanager
from functools import partial
from pathlib import Path

import msgspec
import trio

from ha.chaos import Injector
from ha.check.causes import acts_as
from ha.check.summary import group_of
from ha.cluster.cluster import Cluster
from ha.cluster.plan import PROGRAMS
from ha.cluster.system import deploy
from ha.cluster.view import View
from ha.compare.outages import with_outages
from ha.experiment import worlds
from ha.experiment.judge import fault_records
from ha.experiment.settling import stages
from ha.experiment.user_files import uses_private_files
from ha.history import Event, FaultEvent, Operation
from ha.history.comparison import FailureRun
from ha.history.result import Window
from ha.spec import Experiment, Fault, Scenario
from ha.spec.faults import INSTANT
from ha.spec.workload_kinds import WORKLOADS
from ha.system import bring_up
from ha.workload import LoadGenerator
from ha.world import Host, Random, World, sim

_SUCCESSES = {"write": 5, "read": 1}
"""An operation group has recovered when this many requests, all sent after the fault, have succeeded."""
_ELECTIONS_WITHOUT_QUORUM = 3
"""A round that kills the etcd quorum ends after this many election timeouts, unless a write succeeds."""


async def run_real(scenarios: Sequence[Scenario], round_: int, directory: Path) -> list[FailureRun]:
    """Measure one round of scenarios that have the same topology. Raises what `processes.run_scenario` raises."""
    nodes, network, runs = list(scenarios[0].topology.node_roles), scenarios[0].topology.network, []
    is_private = uses_private_files([scenarios[0].topology], [scenario.experiment for scenario in scenarios])
    async with (
        worlds.real(
            PROGRAMS, nodes=nodes, directory=directory, seed=round_ + 1, network=network, is_private=is_private
        ) as world,
        _loaded_cluster(world, scenarios) as cluster,
    ):
        for scenario in scenarios:
            await cluster.wait_redundant()
            await cluster.load.connect()  # kept connections have left the server that failed last
            async with trio.open_nursery() as injections:
                runs.append(await cluster.measure(scenario.experiment, round_, injections))
                injections.cancel_scope.cancel()
    return runs


def simulate(scenarios: Sequence[Scenario], rounds: range) -> list[FailureRun]:
    """Measure several rounds of scenarios that have the same topology. Must not be called within trio."""
    nodes, seed = list(scenarios[0].topology.node_roles), rounds[0] + 1

    async def main() -> list[FailureRun]:
        async with sim.open_world(nodes=nodes, seed=seed) as world, _loaded_cluster(world, scenarios) as cluster:

            async def branch(experiment: Experiment, round_: int, injections: trio.Nursery) -> FailureRun:
                world.branch(round_ + 1)
                return await cluster.measure(experiment, round_, injections)

            await cluster.wait_redundant()
            return [await sim.run_in_fork(partial(branch, one.experiment, i)) for i in rounds for one in scenarios]

    return sim.simulate(main, seed=seed)


@asynccontextmanager
async def _loaded_cluster(world: World, scenarios: Sequence[Scenario]) -> AsyncIterator[_LoadedCluster]:
    """Boot a cluster that supports the faults of all scenarios, and run the clients that write."""
    topology, experiments = scenarios[0].topology, [one.experiment for one in scenarios]
    cluster = deploy(world, topology, "short-round", experiments)
    async with (
        bring_up(cluster, "round") as host,
        world.client("load", cluster.credentials, is_load=True) as load_host,
        aclosing(cluster.view(host)) as view,
        trio.open_nursery() as nursery,
    ):
        loaded = _LoadedCluster(cluster, host, load_host, view, experiments[0])
        await loaded.load.set_up()
        async with loaded.load.running():
            # Clients connect with their first request, so they get the same warm-up as in a full round.
            await trio.sleep(min((fault.at_s for fault in experiments[0].faults), default=0))
            yield loaded
            nursery.cancel_scope.cancel()


class _LoadedCluster:
    """A running cluster, its clients, and the record of the current failure."""

    def __init__(self, cluster: Cluster, host: Host, load_host: Host, view: View, experiment: Experiment) -> None:
        self._cluster = cluster
        self._host = host
        self._view = view
        self._timings = cluster.plan.topology.timings
        self._operations: list[Operation] = []
        self._events: list[Event] = []
        writers = [one for one in experiment.workloads if "write" in WORKLOADS[one.type].operations]
        writers = [one for one in writers if one.connection != "kept"] or writers  # they recover after a short round
        self._groups = {group for one in writers for group in WORKLOADS[one.type].operations}
        self.load = LoadGenerator(
            writers,
            cluster.driver,
            host=load_host,
            record=self._operations.append,
            record_watch=lambda _: None,
            now_s=trio.current_time,
            timeout_s=self._timings.client_timeout,
        )

    async def wait_redundant(self) -> None:
        """Wait until all components are ready, and the load balancer has checked them. Raises NotReadyError."""
        await self._cluster.wait_ready(self._host, timeout_s=self._cluster.ready_limit_s)
        await trio.sleep(self._timings.load_balancer_check)

    async def measure(self, experiment: Experiment, round_: int, injections: trio.Nursery) -> FailureRun:
        """Inject the faults, and return what the clients noticed. Cancelling `injections` undoes the faults."""
        random = Random(f"{experiment.name}/{round_}")
        leader = await self._view.etcd_leader()
        # Wait for a heartbeat, at which members draw a new election timeout. Otherwise all forks would share theirs.
        await trio.sleep(self._timings.etcd_heartbeat * random.uniform(2, 4))
        self._operations.clear()
        self._events.clear()
        start_s = trio.current_time()
        injector = Injector(self._cluster, self._view, random, emit=self._events.append, now_s=trio.current_time)
        planned = 0
        duration_s = experiment.duration_s - min(fault.at_s for fault in experiment.faults)
        for faults in stages(experiment.faults):
            if planned:
                await self.wait_redundant()
            planned += sum(len(fault.occurrences_s(duration_s)) for fault in faults)
            injections.start_soon(partial(injector.run, faults, load_s=duration_s))
            with trio.move_on_after(_repair_s(faults, duration_s)):
                while not self._is_decided(planned):
                    await trio.sleep(self._timings.etcd_heartbeat)
        return self._result(experiment, round_, start_s, planned, leader)

    def _is_decided(self, planned: int) -> bool:
        """Report whether `planned` faults are injected, and the clients have recovered or cannot recover."""
        injected = [one for one in self._events if isinstance(one, FaultEvent) and one.action == "inject"]
        if len(injected) < planned:
            return False
        since_s = max(one.at_s + one.took_s for one in injected)
        served = Counter(group_of(one) for one in self._operations if one.outcome == "ok" and one.invoked_s > since_s)
        members = self._cluster.plan.members.keys()
        killed = {node for one in injected if acts_as(one) == "kill" and not one.processes for node in one.nodes}
        if 2 * len(members - killed) <= len(members) and not served["write"]:
            return trio.current_time() - since_s > _ELECTIONS_WITHOUT_QUORUM * self._timings.etcd_election
        return all(served[group] >= _SUCCESSES[group] for group in self._groups)

    def _result(self, experiment: Experiment, round_: int, start_s: float, planned: int, leader: str) -> FailureRun:
        end_s = trio.current_time()
        faults = [
            msgspec.structs.replace(one, undone_s=end_s) if one.undone_s is None and one.fault not in INSTANT else one
            for one in fault_records(self._events)
        ]
        errors = [one.error for one in faults if one.error]
        if len(faults) < planned:
            errors.append(f"only {len(faults)} of {planned} faults were injected")
        run = FailureRun(
            round=round_,
            topology=self._cluster.plan.topology.name,
            experiment=experiment.name,
            seed=round_ + 1,
            is_short=True,
            verdict="inconclusive",
            reason="; ".join(errors) or "A short round runs no checker.",
            hit_leader=any(leader in one.nodes for one in faults),
        )
        if errors or not faults:
            return run
        operations = [*self._operations, *self.load.outstanding]
        return with_outages(
            run, self._cluster.plan.topology, faults, operations, Window(start_s, end_s), experiment.faults
        )


def _repair_s(faults: Sequence[Fault], duration_s: float) -> float:
    """Return the time at which the last fault is undone."""
    return max(duration_s if one.for_s is None else max(one.occurrences_s(duration_s)) + one.for_s for one in faults)
