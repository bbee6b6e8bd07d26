"""Real clusters for benchmarks: ours, and the same one with the real etcd."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import NamedTuple, TypeVar

import trio

from ha.cluster.cluster import Cluster
from ha.cluster.plan import PROGRAMS, Plan
from ha.cluster.system import deploy
from ha.cluster.view import View
from ha.compare.measure import CannotMeasureError
from ha.experiment import worlds
from ha.experiment.failures import unwrapped_errors
from ha.experiment.user_files import uses_private_files
from ha.history import Event
from ha.history.benchmark import Row
from ha.http import HttpError
from ha.model.etcd.errors import EtcdError
from ha.model.kube.errors import ApiError
from ha.spec import Experiment, Topology, benchmarks
from ha.spec.kubernetes.engines import engine_of
from ha.spec.override import override_topology
from ha.spec.problems import SpecError
from ha.system import EventLog, NoLeaderSeenError, NotReadyError, bring_up
from ha.world import Host, NotAttestedError, World
from ha.world.real.external_programs import locate_programs, program_versions
from ha.world.real.namespaces.refusals import NamespacesRefusedError
from ha.world.real.requirements import require_programs

T = TypeVar("T")
_SEED = 1
OURS, WITH_ETCD = "ours", "with etcd"
"""The sides of a step."""


class RunningCluster(NamedTuple):
    """A cluster that is ready. `ready_s`: how long it took to start."""

    world: World
    plan: Plan
    cluster: Cluster
    host: Host
    view: View
    ready_s: float

    @property
    def engine(self) -> str:
        return self.plan.topology.etcd.engine


def with_real_etcd(topology: Topology, name: str) -> Topology:
    """The same topology on the real etcd of this machine. `name`: the one in the file. Raises SpecError."""
    return locate_programs(benchmarks.with_real_etcd(topology), name)


def sides(topology: Topology, name: str) -> dict[str, Topology]:
    """Return a topology and its reference. One that already has the real etcd has no reference. Raises SpecError."""
    if engine_of(topology, "etcd").is_real:
        return {OURS: topology}
    return {OURS: topology, WITH_ETCD: with_real_etcd(topology, name)}


def missing_reference(rows: Sequence[Row]) -> str | None:
    """Return what a report says instead of the reference, if no row has one."""
    return None if any(row.reference_rounds for row in rows) else "none, because the cluster has the real etcd"


def on_real_programs(topology: Topology, name: str) -> Topology | str:
    """Return the topology as with ``--real``, or what this machine lacks for it."""
    try:
        return require_programs(override_topology(topology, real=True), name)
    except SpecError as error:
        return "; ".join(f"{problem.message}: use {problem.allowed}" for problem in error.problems)
    except NamespacesRefusedError as error:
        return str(error)


def versions_of(topologies: Iterable[Topology]) -> dict[str, str]:
    """Return the versions of the real programs of all topologies."""
    return {name: version for topology in topologies for name, version in program_versions(topology).items()}


@asynccontextmanager
async def running_cluster(
    topology: Topology,
    directory: Path,
    *,
    emit: Callable[[Event], None] | None = None,
    spare_nodes: Sequence[str] = (),
    experiments: Sequence[Experiment] = (),
) -> AsyncIterator[RunningCluster]:
    """A cluster that is ready until the context ends. `emit` gets its events. Raises NotReadyError.

    `spare_nodes` are added to the world, but do not join the cluster. It is ready for the faults of `experiments`.
    """
    begun_s = trio.current_time()
    log = None if emit is None else EventLog(emit, lambda: trio.current_time() - begun_s)
    nodes = [*topology.node_roles, *spare_nodes]
    is_private = uses_private_files([topology], experiments)
    async with worlds.real(
        PROGRAMS, nodes=nodes, directory=directory, seed=_SEED, network=topology.network, is_private=is_private
    ) as world:
        cluster = deploy(world, topology, directory.name, experiments)
        cluster.ready_limit_s *= 2  # a slow start is a measurement
        async with bring_up(cluster, "bench", log) as host:
            yield RunningCluster(world, cluster.plan, cluster, host, cluster.view(host), trio.current_time() - begun_s)


def run_in_trio(main: Callable[..., Awaitable[T]], *arguments: object) -> T:
    """Run a function in trio. Ctrl-C raises KeyboardInterrupt, even if a cleanup then fails.

    It is raised only where `main` waits. At any other place it would leave a task in the middle of a change.
    """
    try:
        with unwrapped_errors():
            return trio.run(main, *arguments, restrict_keyboard_interrupt_to_checkpoints=True)
    except BaseExceptionGroup as group:
        if group.subgroup(KeyboardInterrupt) is None:
            raise
        raise KeyboardInterrupt from group


def run_steps(main: Callable[..., Awaitable[T]], *arguments: object) -> T:
    """Run a measurement in trio. Raises CannotMeasureError if the cluster does not serve it."""
    try:
        return run_in_trio(main, *arguments)
    except (NotReadyError, NoLeaderSeenError, NotAttestedError, HttpError, ApiError, EtcdError) as error:
        raise CannotMeasureError(str(error)) from error
