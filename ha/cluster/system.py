"""Kubernetes as a `ha.system.System`."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from pkgutil import resolve_name

from ha.cluster.binaries import find_binary, first_binary
from ha.cluster.cluster import Cluster, plan_cluster
from ha.cluster.invariants import CHECKERS
from ha.cluster.plan import PROGRAMS
from ha.spec import Experiment, Scenario, Topology
from ha.spec.kubernetes.engines import engine_of
from ha.system import Findings, System
from ha.world import Random, World


def deploy(world: World, topology: Topology, name: str, experiments: Sequence[Experiment] | None) -> Cluster:
    """See `ha.system.System`."""
    cluster = _new_cluster(world, topology, name, experiments)
    if engine_of(topology, "etcd").is_real:
        from ha.world.real.etcd_restore import restore  # noqa: PLC0415  (a simulation does not need the real world)

        cluster.restore_tool = partial(restore, world, topology.etcd.binary)
    if copies := getattr(world, "private_copies", None):  # only the real world runs commands
        cluster.shell.find_private = copies.find
    if topology.network == "namespaces":
        from ha.cluster.kubeadm.node import KubeadmNode  # noqa: PLC0415  (it imports the real world)

        cluster.shell.new_machine = partial(KubeadmNode, cluster)
    return cluster


def _new_cluster(world: World, topology: Topology, name: str, experiments: Sequence[Experiment] | None) -> Cluster:
    binary = first_binary(topology, experiments)
    if topology.programs:
        from ha.cluster.programs import ClusterWithPrograms  # noqa: PLC0415  (it imports the real world)

        cluster: Cluster = ClusterWithPrograms(world, topology, name, experiments, binary)
    else:
        cluster = Cluster(world, plan_cluster(world, topology, name, experiments, etcd_binary=binary), experiments)
    if engine_of(topology, "etcd").is_real:
        cluster.find_binary = lambda step: find_binary(topology, step).path
    return cluster


class _Kubernetes:
    programs: Collection[str] = PROGRAMS
    checkers = CHECKERS
    has_secrets = True
    deploy = staticmethod(deploy)

    def instrument(
        self, scenario: Scenario, findings: Findings, random: Callable[[], Random]
    ) -> AbstractContextManager[None]:
        if not (scenario.experiment.internals or scenario.mutant):
            return nullcontext()
        instrument: Callable[..., AbstractContextManager[None]] = resolve_name("ha.selftest.instruments:instrument")
        return instrument(scenario, findings, random)


KUBERNETES: System = _Kubernetes()
