"""Runs a user's programs on the nodes of a cluster, for example an operator.

A program is a static Pod. So the kubelet restarts it, ``kubectl logs`` shows its output, and every fault of processes
reaches it. Its process is that of a System's node (`ha.custom.node`), which runs the command outside of a container.

All nodes boot at once, but a program usually needs the API and its custom resources. So a hold keeps it down until the
cluster is ready and the manifests of the topology are applied. Later starts do not wait, as on a real node.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from functools import partial
from pathlib import Path

import msgspec
import trio

from ha.check.exits import USER_PROGRAM
from ha.cluster.cluster import Cluster, plan_cluster
from ha.cluster.kubeconfig import kubeconfig
from ha.cluster.plan import Plan
from ha.concurrency import background
from ha.custom import node as launcher
from ha.custom.plan import expand_probe, plan_node
from ha.custom.probes import describe_status, run_probe
from ha.experiment.failures import unwrapped_errors
from ha.spec import Experiment, Topology
from ha.spec.custom.templates import Scope
from ha.spec.kubernetes.operator_rules import as_system
from ha.spec.kubernetes.operators import Program
from ha.system import NotReadyError, StartFailedError, poll_ready
from ha.system.engine import Engine, Launch
from ha.system.logs import log_excerpt
from ha.world import Host, ProcessExit, World
from ha.world.real.confinement.policy import allowed_paths, plan_confinement
from ha.world.real.confinement.view import Confinement
from ha.world.real.world import RealWorld

_STEADY_S = 2.0
"""A program without a readiness probe is ready when it has run for this long."""
_PROBE_TIMEOUT_S = 1.0


class _Programs(Engine[Plan]):
    """The programs of a topology, as a part of the cluster."""

    programs: Mapping[str, str] = {"program": launcher.PROGRAM}

    def __init__(self, world: RealWorld) -> None:
        self._world = world

    def launch(self, plan: Plan, node: str) -> list[Launch]:
        launches = []
        for program in plan.topology.programs_on(node):
            planned = plan_node(self.scope(plan, program, node), intercepted=())
            config = msgspec.json.decode(planned.config, type=launcher.Config)
            env = {"KUBECONFIG": str(self._world.short_path(self.kubeconfig_path(plan))), **config.env}
            config = msgspec.structs.replace(config, env=env, confinement=self._confinement(program, node))
            launches.append(Launch(program.name, "program", config))
        return launches

    def _confinement(self, program: Program, node: str) -> Confinement:
        copies = self._world.private_copies
        allowed = allowed_paths(program.writable, program.here)
        copy = copies.of_program(program.name, node)
        return plan_confinement([program.here, self._world.directory], allowed, [copy], copies.directory)

    def scope(self, plan: Plan, program: Program, node: str) -> Scope:
        data = self._world.short_path(self._world.disk_path(node, program.name) / launcher.DATA)
        return Scope(as_system(plan.topology, program), node, plan.addresses, str(data))

    def kubeconfig_path(self, plan: Plan) -> Path:
        """Return a path that no fault wipes. A kubeconfig with a key lies among the keys, and is deleted with them."""
        assert plan.endpoint is not None, "ha.spec rejects programs without a control plane"
        if (admin := plan.certificates.admin.get(plan.endpoint.port)) is not None:
            return Path(admin.key).with_name("kubeconfig")
        return self._world.disk_path("programs", "kubeconfig")


class ClusterWithPrograms(Cluster):
    """A cluster that is ready only when the programs of its topology are."""

    def __init__(
        self,
        world: World,
        topology: Topology,
        name: str,
        experiments: Sequence[Experiment] | None,
        etcd_binary: str | None = None,
    ) -> None:
        assert isinstance(world, RealWorld), "ha.spec refuses to simulate a user's programs"
        self._engine = _Programs(world)
        super().__init__(
            world, plan_cluster(world, topology, name, experiments, self._engine, etcd_binary), experiments
        )
        self._replicas = {(node, one.name): one for node in self.nodes for one in topology.programs_on(node)}
        self._running_since: dict[int, float] = {}
        """By pid: when a program without a readiness probe was first seen."""
        self._has_started = False
        path = self._engine.kubeconfig_path(self.plan)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch(mode=0o600)
        path.write_text(kubeconfig(self.plan, name), encoding="utf-8")

    async def boot_all(self) -> None:
        if not self._has_started:
            for node, name in self._replicas:
                await self.hold("down", node, name)
        await super().boot_all()

    def exit_cause(self, node: str, end: ProcessExit) -> str | None:
        if (node, end.name) not in self._replicas:
            return super().exit_cause(node, end)
        return "" if end.code is None else USER_PROGRAM

    async def wait_programs(self, host: Host, timeout_s: float, on_wait: Callable[[str], None]) -> None:
        """Start the programs at the first call, and wait until those that no fault keeps down are ready.

        Raises NotReadyError, and StartFailedError if a program exits at its first start. Both show the end of its log.
        """
        if self._has_started:
            await self._poll_programs(host, timeout_s, on_wait)
            return
        self._has_started = True
        with unwrapped_errors():
            async with background(partial(self._fail_on_exit, self.world.exits())):
                for node, name in self._replicas:
                    await self.release("down", node, name)
                await self._poll_programs(host, timeout_s, on_wait)

    async def _fail_on_exit(self, exits: AsyncIterator[tuple[str, ProcessExit]]) -> None:
        async for node, end in exits:
            if (node, end.name) in self._replicas:
                status = describe_status(-end.signal if end.signal else end.code or 0)
                reason = f"the program {end.name} on {node} ended with {status}"
                raise StartFailedError(reason, log_excerpt(self.world, node, end.name))

    async def _poll_programs(self, host: Host, timeout_s: float, on_wait: Callable[[str], None]) -> None:
        unready = dict.fromkeys(self._replicas, "")

        async def probe() -> list[str]:
            nonlocal unready
            unready = {key: reason for key in self._replicas if (reason := await self._probe(host, *key))}
            return [f"{name} on {node} is not ready ({reason})" for (node, name), reason in unready.items()]

        try:
            await poll_ready(probe, timeout_s, on_wait)
        except NotReadyError as error:
            raise NotReadyError(error.reason, log_excerpt(self.world, *next(iter(unready)))) from None

    async def _probe(self, host: Host, node: str, name: str) -> str:
        """Return why a program is not ready, or an empty string."""
        program = self._replicas[node, name]
        if node in self._off or self.is_held(node, name):
            return ""
        pid = (await self._pids(node, name)).get(name)
        if pid is None:
            return "it does not run"
        if program.ready is None:
            since_s = self._running_since.setdefault(pid, trio.current_time())
            return "" if trio.current_time() - since_s >= _STEADY_S else "it has only just started"
        ready = expand_probe(program.ready, self._engine.scope(self.plan, program, node))
        return (await run_probe(host.net, self.plan.addresses[node], ready, "ready", _PROBE_TIMEOUT_S)).reason
