from __future__ import annotations

import msgspec
import trio

from ha.cluster.cluster import Cluster
from ha.cluster.plan import plan
from ha.concurrency import background
from ha.experiment.manual_faults import PORT, ManualFaults
from ha.spec import Etcd, Fault, NodeGroup, Target, Topology
from ha.world import Address
from ha.world.sim import open_world, simulate

NODE = "etcd-1"
TOPOLOGY = Topology(name="one", nodes=[NodeGroup(role="etcd", count=1)], etcd=Etcd(topology="external"))


def test_listener_rejects_a_fault_that_does_not_fit_the_topology() -> None:
    fault = Fault(fault="kill", target=Target(select="worker-9"), at_s=0.0)

    async def main() -> None:
        async with open_world(nodes=[NODE], seed=1) as world, world.client("test") as host, background() as nursery:
            cluster = Cluster(world, plan(TOPOLOGY, {NODE: world.address(NODE)}, cluster_token="t"))
            manual = ManualFaults(cluster, host, trio.current_time)
            nursery.start_soon(manual.serve, await host.net.listen(PORT), TOPOLOGY)
            async with await host.net.dial(Address(host.address, PORT)) as stream:
                await stream.send_all(f"{manual.token} ".encode() + msgspec.json.encode(fault) + b"\n")
                assert await stream.receive_some() == b""
            assert manual.injected == []

    simulate(main, seed=1)
