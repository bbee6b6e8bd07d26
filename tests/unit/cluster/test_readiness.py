"""A cluster is ready when every component on a running node is ready."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

import msgspec
import pytest
import trio

from ha import http
from ha.cluster.cluster import Cluster
from ha.cluster.plan import Plan, plan
from ha.http import Request, Response
from ha.spec.load import load_topology
from ha.system import NotReadyError
from tests.fakes.world import FakeHost, FakeWorld
from tests.unit.chaos.small_world import SmallWorld

_STATUS = b'{"header":{"member_id":"%d","revision":"7"},"leader":"%d","raftTerm":"3"}'


class FakeCluster:
    """Fake API servers and etcd members at the addresses of external-3. The attributes control their responses."""

    def __init__(self, world: FakeWorld) -> None:
        topology = load_topology("external-3")
        balancer = msgspec.structs.replace(topology.load_balancer, engine="haproxy", binary="haproxy")
        topology = msgspec.structs.replace(topology, load_balancer=balancer)
        nodes = list(topology.node_roles)
        self.world = world
        self.plan: Plan = plan(topology, {node: world.address(node) for node in nodes}, cluster_token="t")
        self.cluster = Cluster(SmallWorld(nodes, {node: ["kube-proxy"] for node in nodes}), self.plan)
        self.leader = 1
        self.unready: set[str] = set()
        self.ejected: set[str] = set()
        self.write_answer = (200, b'{"metadata":{"name":"ha-ready-x"}}')

    async def start(self) -> None:
        await self.cluster.boot_all()
        for number, (node, address) in enumerate(self.plan.members.items(), start=1):
            await self.serve(node, address.port, partial(self.member, number))
        for node in (*self.plan.api_servers, "load-balancer"):
            await self.serve(node, 6443, self.api_server)
        await self.serve("load-balancer", 8404, self.statistics, process="statistics")

    async def serve(self, node: str, port: int, handle: Callable[[Request], Response], process: str = "main") -> None:
        async def main(host: FakeHost, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
            async def answer(request: Request) -> Response:
                return handle(request)

            await http.serve(await host.net.listen(port), answer, task_status=task_status)

        await self.world.start(node, main, process=process)

    def statistics(self, _request: Request) -> Response:
        rows = [f"apiservers,{node},{'DOWN' if node in self.ejected else 'UP'},," for node in self.plan.api_servers]
        return Response(200, "\n".join(["# pxname,svname,status,check_status,last_chk", *rows]).encode())

    def member(self, number: int, _request: Request) -> Response:
        return Response(200, _STATUS % (number, self.leader))

    def api_server(self, request: Request) -> Response:
        if request.path == "/readyz":
            return Response(200, b"ok")
        if request.method in ("POST", "DELETE"):
            return Response(*self.write_answer)
        items = ",".join(
            f'{{"metadata":{{"name":"{node}"}},"status":{{"conditions":'
            f'[{{"type":"Ready","status":"{node not in self.unready}"}}]}}}}'
            for node in self.plan.kubernetes_nodes
        )
        return Response(200, f'{{"metadata":{{"resourceVersion":"7"}},"items":[{items}]}}'.encode())

    async def missing(self) -> str:
        with pytest.raises(NotReadyError) as caught:
            await self.cluster.wait_ready(self.world.host("client"), timeout_s=5)
        return str(caught.value)


@pytest.fixture
async def fake(world: FakeWorld) -> FakeCluster:
    fake = FakeCluster(world)
    await fake.start()
    return fake


async def test_cluster_is_ready_when_everything_responds(fake: FakeCluster) -> None:
    await fake.cluster.wait_ready(fake.world.host("client"), timeout_s=5)


async def test_cluster_is_not_ready_without_all_members(fake: FakeCluster) -> None:
    """With external etcd, the API servers work without the third member."""
    await fake.world.kill("etcd-2")
    assert "the etcd member on etcd-2 does not respond" in await fake.missing()


async def test_cluster_is_not_ready_without_an_etcd_leader(fake: FakeCluster) -> None:
    fake.leader = 0
    assert "the etcd member on etcd-1 has no leader" in await fake.missing()


async def test_cluster_is_not_ready_without_all_nodes(fake: FakeCluster) -> None:
    fake.unready = {"worker-2"}
    assert "Node worker-2 is not Ready" in await fake.missing()


async def test_cluster_is_not_ready_until_the_load_balancer_uses_all_api_servers(fake: FakeCluster) -> None:
    fake.ejected = {"control-plane-2"}
    assert "the load balancer does not use control-plane-2" in await fake.missing()


async def test_nodes_that_are_off_are_not_required(fake: FakeCluster) -> None:
    await fake.cluster.power_off("etcd-2")
    await fake.world.kill("etcd-2")
    await fake.cluster.wait_ready(fake.world.host("client"), timeout_s=5)


async def test_cluster_is_not_ready_without_writes(fake: FakeCluster) -> None:
    """Nodes stay Ready for their grace period after the last successful write."""
    fake.write_answer = (503, b'{"kind":"Status","message":"no leader","reason":"ServiceUnavailable"}')
    assert "does not serve: " in await fake.missing()
