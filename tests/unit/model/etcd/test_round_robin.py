"""Upstream's client: which failures of a member end its connection, and when."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator
from functools import partial

import orjson
import pytest
import trio

from ha import http
from ha.model.etcd.api import Compare, PutRequest
from ha.model.etcd.connections import Keepalive
from ha.model.etcd.errors import EtcdError, EtcdTimeoutError, EtcdUnavailableError
from ha.model.etcd.round_robin import RoundRobinClient
from ha.model.etcd.wire import encode_error
from ha.world import Address, Host
from tests.fakes.world import FakeWorld

pytestmark = pytest.mark.usefixtures("autojump_clock")
HEADER = {"header": {"revision": "5"}}


class Cluster:
    """Three fake members and a client."""

    def __init__(self, world: FakeWorld) -> None:
        self.world = world
        self.served: Counter[str] = Counter()
        self.leaderless: set[str] = set()
        self.watched = ""
        addresses = [Address(world.address(name), 2379) for name in "abc"]
        self.client = RoundRobinClient(world.host("client"), addresses, tls=None, keepalive=Keepalive())

    async def start(self, name: str) -> None:
        async def serve(host: Host, *, task_status: trio.TaskStatus[None]) -> None:
            await http.serve(await host.net.listen(2379), partial(self._handle, name), task_status=task_status)

        await self.world.start(name, serve)

    async def _handle(self, name: str, request: http.Request) -> http.Response | http.StreamingResponse:
        if request.path == "/v3/watch":
            self.watched = name
            return http.StreamingResponse(200, _idle_watch)
        if request.path != "/version":
            assert "grpc-metadata-hasleader" not in request.headers
            self.served[name] += 1
            if name in self.leaderless:
                await trio.sleep(7)
                return http.Response(*encode_error(14, "etcdserver: request timed out"))
        return http.Response(200, orjson.dumps(HEADER))

    async def write(self, key: bytes = b"/registry/pods/a") -> None:
        await self.client.txn([Compare(key, "MOD", mod_revision=0)], [PutRequest(key, b"v")])

    async def failures_s(self, duration_s: int, *, rate: int = 3) -> list[float]:
        """Write at a rate, with a timeout of 2 s. Return when the failed writes began."""
        failed_s: list[float] = []

        async def write(at_s: float) -> None:
            try:
                with trio.fail_after(2):
                    await self.write()
            except (trio.TooSlowError, EtcdError):
                failed_s.append(at_s)

        async with trio.open_nursery() as nursery:
            for i in range(duration_s * rate):
                nursery.start_soon(write, i / rate)
                await trio.sleep(1 / rate)
        return sorted(failed_s)


async def _idle_watch(send: http.Send) -> None:
    await send(orjson.dumps({"result": {**HEADER, "created": True}}) + b"\n")
    await trio.sleep_forever()


@pytest.fixture
async def cluster() -> AsyncIterator[Cluster]:
    async with FakeWorld(seed=3) as world, trio.open_nursery() as nursery:
        cluster = Cluster(world)
        for name in "abc":
            await cluster.start(name)
        nursery.start_soon(cluster.client.run)
        await cluster.write()
        assert await cluster.failures_s(1) == []
        cluster.served.clear()
        yield cluster
        nursery.cancel_scope.cancel()


async def test_requests_rotate(cluster: Cluster) -> None:
    assert await cluster.failures_s(2) == []
    assert cluster.served == {"a": 2, "b": 2, "c": 2}


async def test_frozen_member_gets_a_third_until_the_keepalive_fails(cluster: Cluster) -> None:
    await cluster.world.signal("a", "pause")
    failed_s = await cluster.failures_s(70)
    assert 38 <= failed_s[-1] <= 40
    assert 39 <= len(failed_s) <= 40
    await cluster.world.signal("a", "resume")
    await trio.sleep(3)
    cluster.served.clear()
    assert await cluster.failures_s(1) == []
    assert cluster.served["a"] == 1


async def test_each_resource_finds_a_frozen_member_by_itself(cluster: Cluster) -> None:
    await cluster.world.signal("a", "pause")
    await cluster.failures_s(45)
    began_s = trio.current_time()
    with pytest.raises(EtcdUnavailableError) as raised:  # noqa: PT012  (one of the three)
        for _ in range(3):
            await cluster.write(b"/registry/secrets/a")
    assert not raised.value.definite
    assert trio.current_time() - began_s == pytest.approx(10, abs=0.1), "an idle connection pings with its next request"


@pytest.mark.parametrize("link", [("client", "a"), ("a", "client")])
async def test_dropped_packets_end_the_connection_after_the_user_timeout(cluster: Cluster, link: tuple) -> None:
    cluster.world.cut(*link)
    failed_s = await cluster.failures_s(20)
    assert 9 <= failed_s[-1] - failed_s[0] <= 10.01


async def test_member_without_a_leader_stays_in_rotation(cluster: Cluster) -> None:
    cluster.leaderless.add("a")
    assert len(await cluster.failures_s(60)) == 60


async def test_only_reads_are_retried_after_unavailable(cluster: Cluster) -> None:
    cluster.leaderless.update("ab")
    for _ in range(2):
        assert (await cluster.client.range(b"/registry/pods/a")).revision == 5
    cluster.served.clear()
    with pytest.raises(EtcdTimeoutError) as raised:
        await cluster.write()
    assert not raised.value.definite
    assert cluster.served == {"a": 1}


async def test_killed_member_costs_no_write_and_returns_after_the_backoff(cluster: Cluster) -> None:
    await cluster.world.kill("a")
    await trio.sleep(0.1)
    assert await cluster.failures_s(1) == []
    await cluster.start("a")
    await trio.sleep(3)
    assert await cluster.failures_s(1) == []
    assert cluster.served["a"] == 1


async def test_write_waits_for_a_connection_until_its_deadline(cluster: Cluster) -> None:
    for name in "abc":
        await cluster.world.kill(name)
    await trio.sleep(0.1)
    began_s = trio.current_time()
    with pytest.raises(EtcdTimeoutError) as raised:
        await cluster.write()
    assert raised.value.definite
    assert trio.current_time() - began_s == pytest.approx(34)


async def test_idle_watch_lasts_until_its_connection_ends(cluster: Cluster) -> None:
    async def freeze() -> None:
        await trio.sleep(70)
        await cluster.world.signal(cluster.watched, "pause")

    began_s = trio.current_time()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(freeze)
        with pytest.raises(EtcdUnavailableError):
            async with cluster.client.watch(b"k") as batches:
                await anext(batches)
    assert trio.current_time() - began_s == pytest.approx(100, abs=0.1), "pings at 30, 60 and 90 s"
