"""One run: bring the cluster up, start the clients, inject the faults, heal, inspect the cluster, take it down.

The phases are ``up``, ``load``, ``faults``, ``core`` (see `ha.experiment.liveness`), ``recovery``, ``check`` and
``down``. No process of the cluster is left when `execute` returns or raises. `ha.experiment.judge` computes the
result from the recording.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from math import inf
from pathlib import Path
from typing import Protocol

import msgspec
import trio

from ha.chaos import Injector
from ha.check.load import TimerSample
from ha.check.violation import Violation
from ha.cluster.certificates import issue_certificates
from ha.cluster.cluster import Cluster, NotReadyError
from ha.cluster.final import Inspection
from ha.cluster.observer import Observer
from ha.cluster.plan import Plan, plan
from ha.cluster.pod_runs import PodRuns
from ha.cluster.view import View
from ha.cluster.workloads.drivers import Load
from ha.experiment import environment
from ha.experiment.failures import unwrapped_errors
from ha.experiment.liveness import wait_serving
from ha.experiment.recording import Recording
from ha.history import ComponentExit, Operation, PhaseEvent
from ha.history.result import ArrivalCounts
from ha.spec import Experiment, Scenario, rules
from ha.spec.faults import FAULT_KINDS
from ha.spec.vocabulary import NetworkName
from ha.workload import Arrivals, NotSetUpError
from ha.world import Host, World
from ha.world.real.machine_load import sample_timers

_READY_LIMIT_S = 60.0


class OpenWorld(Protocol):
    """Opens a world with the given nodes. Leaving it ends every process."""

    def __call__(
        self, *, nodes: list[str], directory: Path | None, seed: int, network: NetworkName
    ) -> AbstractAsyncContextManager[World]:
        """Open it."""
        ...


class Observed(msgspec.Struct, frozen=True, kw_only=True):
    """What a run observed, besides the recording."""

    plan: Plan
    ready_s: float
    load_start_s: float
    load_end_s: float
    core_failed: str | None = None
    """Why the healed core did not serve while other nodes were broken. None: it did, or the experiment has no core."""
    not_recovered: str | None
    """What the healed cluster lacked to be ready again. None: nothing."""
    final_reads: list[Operation]
    """A consistent read of every key after recovery. Empty if the cluster did not recover."""
    arrivals: dict[str, ArrivalCounts]
    memory_bytes: dict[str, int]
    timers: list[TimerSample] = []
    """Empty in virtual time."""
    monitored: list[Violation] | None = None
    """What the monitors of a simulation found. None: monitors were off."""


class Underway(msgspec.Struct, kw_only=True):
    """A run whose load has started."""

    plan: Plan
    recording: Recording
    load: Load
    injector: Injector
    experiment: Experiment
    """`Steering` may replace it with an experiment that has the same clients."""
    is_steered: bool = False
    """If true, the injector starts without faults, and runs until `Injector.end`."""


async def execute(
    scenario: Scenario,
    *,
    open_world: OpenWorld,
    seed: int,
    recording: Recording,
    is_real_time: bool = True,
    begin_faults: Callable[[Underway], None] = lambda _: None,
) -> Observed:
    """Run a scenario.

    `begin_faults` is called when the cluster is up and the clients are set up.

    Raises NotReadyError if the cluster does not come up, and NotSetUpError if it rejects the clients.
    """
    timers: list[TimerSample] = []
    try:
        with unwrapped_errors():
            # Virtual time has no late timers, and another task would change the simulation.
            async with _sampled_timers(timers, recording) if is_real_time else nullcontext():
                observed = await _execute(scenario, open_world, seed, recording, begin_faults)
    except (NotReadyError, NotSetUpError) as error:
        busy = environment.excessive_load() if is_real_time else None
        if busy is None:
            raise
        raise type(error)(f"the machine is too busy ({busy}): {error}") from error
    return msgspec.structs.replace(observed, timers=timers)


async def _execute(
    scenario: Scenario,
    open_world: OpenWorld,
    seed: int,
    recording: Recording,
    begin_faults: Callable[[Underway], None],
) -> Observed:
    nodes = list(scenario.topology.node_roles)
    async with open_world(
        nodes=nodes, directory=recording.directory, seed=seed, network=scenario.topology.network
    ) as world:
        layout = plan(
            scenario.topology,
            {node: world.address(node) for node in nodes},
            cluster_token=f"ha-{seed}",
            certificates=issue_certificates(world, scenario.topology),
            member_link_faults=rules.hits_member_links(scenario.topology, scenario.experiment),
            disk_faults=any(FAULT_KINDS[fault.fault].disk for fault in scenario.experiment.faults),
        )
        run = _Run(world, layout, scenario.experiment, recording, begin_faults)
        observed = await run.run()
        run.phase("down")
    return observed


@asynccontextmanager
async def _sampled_timers(samples: list[TimerSample], recording: Recording) -> AsyncIterator[None]:
    """Measure in the background how late timers of this process fire."""
    async with trio.open_nursery() as nursery:
        nursery.start_soon(sample_timers, lambda late_s: samples.append(TimerSample(recording.now_s(), late_s)))
        yield
        nursery.cancel_scope.cancel()


class _Run:
    def __init__(
        self,
        world: World,
        layout: Plan,
        experiment: Experiment,
        recording: Recording,
        begin_faults: Callable[[Underway], None],
    ) -> None:
        self._world = world
        self._plan = layout
        self._experiment = experiment
        self._recording = recording
        self._begin_faults = begin_faults
        self._cluster = Cluster(world, layout)

    async def run(self) -> Observed:
        admin = self._plan.certificates.admin
        async with self._world.client("run", admin) as host, self._supervised(host):
            ready_s, memory = await self._up(host)
            async with self._world.client("load", admin, is_load=True) as load_host:
                load = Load(
                    self._experiment.workloads,
                    host=load_host,
                    server=self._plan.endpoint,
                    members=self._plan.members,
                    pod_nodes=[self._world.address(node) for node in self._plan.pod_nodes],
                    record=self._recording.operation,
                    record_watch=self._recording.watch,
                    now_s=self._recording.now_s,
                    timeout_s=self._plan.topology.timings.client_timeout,
                )
                self.phase("load")
                await load.set_up()
                start_s = self._recording.now_s()
                end_s, core_failed = await self._disturb(host, load)
                load_s = self._recording.now_s() - start_s
                not_recovered = await self._recover(host)
                final_reads = await self._inspect(host, load) if not_recovered is None else []
        return Observed(
            plan=self._plan,
            ready_s=ready_s,
            load_start_s=start_s,
            load_end_s=end_s,
            core_failed=core_failed,
            not_recovered=not_recovered,
            final_reads=final_reads,
            arrivals={name: _count(arrivals, load_s) for name, arrivals in load.arrivals.items()},
            memory_bytes=memory,
        )

    @asynccontextmanager
    async def _supervised(self, host: Host) -> AsyncIterator[None]:
        """Run the init systems of the nodes and the observers in the background."""
        record, poll_s = self._recording, self._experiment.observe_s
        async with trio.open_nursery() as nursery:
            runs = PodRuns(self._world, self._plan, nursery, emit=record.event, now_s=record.now_s)
            observer = Observer(host, self._plan, emit=runs.observe, now_s=record.now_s, poll_s=poll_s)
            await nursery.start(self._cluster.supervise)
            nursery.start_soon(self._record_exits)
            nursery.start_soon(observer.run)
            yield
            nursery.cancel_scope.cancel()

    async def _up(self, host: Host) -> tuple[float, dict[str, int]]:
        self.phase("up")
        await self._cluster.boot_all()
        await self._cluster.wait_ready(host, timeout_s=_READY_LIMIT_S)
        ready_s = self._recording.now_s()
        return ready_s, await self._world.memory_bytes()

    async def _disturb(self, host: Host, load: Load) -> tuple[float, str | None]:
        """Inject the faults under load. In an experiment with a core, the load continues while the core is healed.

        Returns the time at which the planned load ended, and why the core did not serve, if it did not.
        """
        self.phase("faults")
        view, record = View(host, self._plan), self._recording
        core_failed: str | None = None
        end_s = 0.0

        async def heal_core() -> None:
            nonlocal core_failed, end_s
            end_s = record.now_s()
            liveness = run.experiment.liveness
            if liveness is not None:
                self.phase("core")
                await injector.heal(liveness.core)
                timeout_s = self._plan.topology.timings.client_timeout
                core_failed = await wait_serving(liveness, self._cluster, host, record, timeout_s=timeout_s)

        # The injector needs a random stream that no other task draws from: equal seeds must hit equal targets, and the
        # draws of other tasks depend on timing.
        async with self._world.client("chaos") as chaos, load.running():
            injector = Injector(self._cluster, view, chaos.random, emit=record.event, now_s=record.now_s)
            run = Underway(plan=self._plan, recording=record, load=load, injector=injector, experiment=self._experiment)
            self._begin_faults(run)
            faults, load_s = ([], inf) if run.is_steered else (run.experiment.faults, run.experiment.duration_s)
            await injector.run(faults, load_s=load_s, afterwards=heal_core)
        return end_s, core_failed

    async def _recover(self, host: Host) -> str | None:
        """Wait until the cluster is ready again. Returns what is missing if it is not."""
        self.phase("recovery")
        backoff_s = self._plan.topology.timings.container_backoff_max  # of a component that was killed repeatedly
        try:
            await self._cluster.wait_ready(host, timeout_s=_READY_LIMIT_S + backoff_s)
        except NotReadyError as error:
            return str(error)
        return None

    async def _inspect(self, host: Host, load: Load) -> list[Operation]:
        """Read every key, and compare what the members, caches and nodes hold."""
        final_reads = await load.read_back()
        record = self._recording
        inspection = Inspection(host, self._world, self._plan, emit=record.event, now_s=record.now_s)
        await inspection.run(final_reads)
        if any(workload.type == "churn" for workload in self._experiment.workloads):
            await inspection.endpoints("churn")
        return final_reads

    async def _record_exits(self) -> None:
        async for node, exited in self._world.exits():
            self._recording.event(
                ComponentExit(
                    at_s=self._recording.now_s(),
                    node=node,
                    process=exited.name,
                    pid=exited.pid,
                    code=exited.code,
                    signal=exited.signal,
                )
            )

    def phase(self, name: str) -> None:
        self._recording.event(PhaseEvent(at_s=self._recording.now_s(), phase=name))


def _count(arrivals: Arrivals, load_s: float) -> ArrivalCounts:
    return ArrivalCounts(
        rate_per_s=arrivals.rate_per_s,
        due=None if arrivals.rate_per_s is None else round(arrivals.rate_per_s * load_s),
        taken=arrivals.taken,
        late=arrivals.late,
        lateness_max_s=arrivals.lateness_s_max,
    )
