from __future__ import annotations

import trio

from ha.bench.scale import measure_start
from ha.cluster.cluster import Cluster
from ha.cluster.plan import plan
from ha.cluster.view import View
from ha.compare.clusters import RunningCluster
from ha.spec.load import load_topology
from ha.spec.scale_benchmark import ScaleCase
from ha.world.sim import open_world, simulate


def test_pods_run_on_hollow_nodes() -> None:
    shape = load_topology("single-node", world="sim")

    async def main() -> None:
        async with open_world(nodes=list(shape.node_roles), seed=1) as world:
            layout = plan(shape, {node: world.address(node) for node in shape.node_roles}, cluster_token="t")
            cluster = Cluster(world, layout)
            async with world.client("test") as host, trio.open_nursery() as nursery:
                await nursery.start(cluster.supervise)
                await cluster.boot_all()
                await cluster.wait_ready(host, timeout_s=30)
                up = RunningCluster(world, layout, cluster, host, View(host, layout), ready_s=0.0)
                figures = await measure_start(up, ScaleCase(nodes=3, pods=20))
                nursery.cancel_scope.cancel()
        assert 0 < figures.pods_ready_s < 10
        assert 0 < figures.api_p50_s <= figures.api_p99_s < 1

    simulate(main, seed=1)
