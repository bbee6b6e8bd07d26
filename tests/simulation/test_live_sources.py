"""The observer and the clients of the live view, on a simulated cluster."""

from functools import partial

import trio

from ha.cluster.cluster import Cluster
from ha.cluster.plan import plan
from ha.concurrency import background
from ha.experiment.manual_faults import ManualFaults
from ha.live.observations import Observations
from ha.live.presentation import presentation_for
from ha.live.snapshot import health
from ha.live.sources import observe
from ha.world.sim import open_world, simulate
from tests.simulation.test_overlaps import NODE, TOPOLOGY


def test_the_live_view_finds_the_leader_and_is_served() -> None:
    async def main() -> None:
        async with open_world(nodes=[NODE], seed=1) as world, world.client("test") as host:
            cluster = Cluster(world, plan(TOPOLOGY, {NODE: world.address(NODE)}, cluster_token="t"))
            await cluster.boot_all()
            await cluster.wait_ready(host, timeout_s=30)
            faults = ManualFaults(cluster, host, trio.current_time)
            seen = Observations(cluster.supervisor.records(), presentation_for(TOPOLOGY), is_sparse=True)
            async with background(partial(observe, host, cluster, TOPOLOGY, faults, seen, trio.current_time)):
                await trio.sleep(3)
                seen.measure(trio.current_time())
            assert (seen.leader, health(seen).state) == (NODE, "healthy")

    simulate(main, seed=1)
