"""Kubernetes as a `ha.system.System`."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from functools import partial

from ha.cluster.cluster import Cluster, plan_cluster
from ha.cluster.hiccups import hiccups
from ha.cluster.invariants import CHECKERS, has_monitors
from ha.cluster.monitors import monitored
from ha.cluster.plan import PROGRAMS
from ha.cluster.small_buffers import small_buffers
from ha.mutants import planted
from ha.spec import Experiment, Scenario, Topology
from ha.spec.engines import engine_of
from ha.system import Findings, System
from ha.world import Random, World


def deploy(world: World, topology: Topology, name: str, experiments: Sequence[Experiment] | None) -> Cluster:
    """See `ha.system.System`."""
    cluster = _new_cluster(world, topology, name, experiments)
    if engine_of(topology, "etcd").is_real:
        from ha.world.real.etcd_restore import restore  # noqa: PLC0415  (a simulation does not need the real world)

        cluster.restore_tool = partial(restore, world, topology.etcd.binary)
    return cluster


def _new_cluster(world: World, topology: Topology, name: str, experiments: Sequence[Experiment] | None) -> Cluster:
    if not topology.programs:
        return Cluster(world, plan_cluster(world, topology, name, experiments), experiments)
    from ha.cluster.programs import ClusterWithPrograms  # noqa: PLC0415  (it imports the real world)

    return ClusterWithPrograms(world, topology, name, experiments)


class _Kubernetes:
    programs: Collection[str] = PROGRAMS
    checkers = CHECKERS
    deploy = staticmethod(deploy)

    @contextmanager
    def instrument(self, scenario: Scenario, findings: Findings, random: Callable[[], Random]) -> Iterator[None]:
        internals = scenario.experiment.internals
        with (
            planted(scenario.mutant),
            small_buffers() if "small-buffers" in internals else nullcontext(),
            hiccups(random) if "hiccups" in internals else nullcontext(),
            monitored(findings) if has_monitors(scenario) else nullcontext(),
        ):
            yield


KUBERNETES: System = _Kubernetes()
