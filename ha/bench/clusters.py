"""Real clusters for benchmarks: ours, and the same one with the real etcd."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import NamedTuple

import trio

from ha.cluster.certificates import issue_certificates
from ha.cluster.cluster import Cluster
from ha.cluster.observer import Observer
from ha.cluster.plan import Plan, plan
from ha.cluster.view import View
from ha.experiment import worlds
from ha.history import Event
from ha.spec import Topology, benchmarks
from ha.world import Host, World
from ha.world.real.external_programs import locate_programs

_READY_S = 120.0
_POLL_S = 0.1
"""More frequent polls would slow down the start of the cluster."""
_SEED = 1


class RunningCluster(NamedTuple):
    """A cluster that is ready. `ready_s`: how long it took to start."""

    world: World
    layout: Plan
    cluster: Cluster
    host: Host
    view: View
    ready_s: float

    @property
    def engine(self) -> str:
        return self.layout.topology.etcd.engine


def with_real_etcd(topology: Topology, name: str) -> Topology:
    """The same topology on the real etcd of this machine. `name`: the one in the file. Raises SpecError."""
    return locate_programs(benchmarks.with_real_etcd(topology), name)


@asynccontextmanager
async def running_cluster(
    topology: Topology, directory: Path, *, emit: Callable[[Event], None] | None = None, spare_nodes: Sequence[str] = ()
) -> AsyncIterator[RunningCluster]:
    """A cluster that is ready until the context ends. `emit` gets its events. Raises NotReadyError.

    `spare_nodes` are added to the world, but do not join the cluster.
    """
    begun_s = trio.current_time()
    nodes = list(topology.node_roles)
    async with AsyncExitStack() as stack:
        world = await stack.enter_async_context(
            worlds.real(nodes=[*nodes, *spare_nodes], directory=directory, seed=_SEED, network=topology.network)
        )
        layout = plan(
            topology,
            {node: world.address(node) for node in nodes},
            cluster_token=directory.name,
            certificates=issue_certificates(world, topology),
        )
        cluster = Cluster(world, layout)
        host = await stack.enter_async_context(world.client("bench", layout.certificates.admin))
        async with trio.open_nursery() as nursery:
            await nursery.start(cluster.supervise)
            if emit is not None:
                observer = Observer(
                    host, layout, emit=emit, now_s=lambda: trio.current_time() - begun_s, poll_s=_POLL_S
                )
                nursery.start_soon(observer.run)
            await cluster.boot_all()
            await cluster.wait_ready(host, timeout_s=_READY_S)
            ready_s = trio.current_time() - begun_s
            yield RunningCluster(world, layout, cluster, host, View(host, layout), ready_s)
            nursery.cancel_scope.cancel()
