"""When a client that behaves as client-go does leaves its connection, and when it stays."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

import pytest
import trio

from ha import http
from ha.concurrency import background, gather
from ha.http.drain import Drain
from ha.model.kube.http2.server import Http2Server
from ha.model.kube.http2.transport import Transport
from ha.world import Random, Stream
from tests.fakes.world import FakeWorld
from tests.unit.http.served import served

pytestmark = pytest.mark.usefixtures("autojump_clock")


@dataclass
class Pair:
    world: FakeWorld = field(init=False)
    transport: Transport = field(init=False)
    drain: Drain = field(default_factory=Drain)
    connections: int = 0
    handled: int = 0

    async def handle(self, request: http.Request) -> http.Response:
        self.handled += 1
        await trio.sleep(float(request.query.get("sleep", 0)))
        return http.Response(int(request.query.get("status", 200)), request.body, headers={"Retry-After": "1"})

    async def post(self, query: str = "", body: bytes = b"x", timeout_s: float = 2) -> http.Response:
        return await self.transport.request("POST", f"/?{query}", body=body, headers={}, timeout_s=timeout_s)


@asynccontextmanager
async def connected(goaway_chance: float = 0) -> AsyncIterator[Pair]:
    pair = Pair()
    server = Http2Server(pair.handle, Random(1), pair.drain, goaway_chance)

    async def serve(stream: Stream, received: bytes) -> None:
        pair.connections += 1
        await server.serve(stream, received)

    async with served(pair.handle, http2=serve) as running:
        pair.world, pair.transport = running.world, Transport(running.host.net, running.address)
        async with background(pair.transport.run):
            await pair.post()
            yield pair
        assert running.logged == []


async def test_concurrent_bodies_larger_than_the_windows_arrive_whole() -> None:
    bodies = [b"", b"a" * 2_500_000, b"b" * 2_500_000]
    async with connected() as pair:
        responses = await gather(lambda body: pair.post(body=body, timeout_s=60), bodies)
        assert ([one.body for one in responses], pair.connections) == (bodies, 1)
        assert (await pair.post(body=bytes(4 << 20), timeout_s=60)).status == 413


@pytest.mark.parametrize(("goaway_chance", "stays"), [(0, True), (0.1, False)])
async def test_only_goaway_moves_a_client_from_a_server_that_answers_pings(
    goaway_chance: float, *, stays: bool
) -> None:
    async with connected(goaway_chance) as pair:
        for _ in range(120):
            with pytest.raises(http.RequestTimeout):
                await pair.post("sleep=60")
        assert (pair.connections == 1) is stays


async def test_a_silent_server_loses_its_client_after_a_ping_and_the_write_is_unknown() -> None:
    async with connected() as pair:
        await pair.world.signal("server", "pause")
        began_s = trio.current_time()
        with pytest.raises(http.ConnectionLost) as raised:
            await pair.post(timeout_s=300)
        assert trio.current_time() - began_s == pytest.approx(45, abs=0.1)
        assert not raised.value.definite


async def test_a_busy_client_dials_again_when_unanswered_resets_fill_the_streams() -> None:
    async with connected() as pair:
        await pair.world.signal("server", "pause")
        for _ in range(100):
            with pytest.raises(http.RequestTimeout):
                await pair.post(timeout_s=0.1)
        with pytest.raises(http.ConnectError):
            await pair.post(timeout_s=0.1)


async def test_goaway_neither_fails_nor_repeats_a_write() -> None:
    async def post(number: int) -> int:
        await trio.sleep(number / 5000)
        return (await pair.post("sleep=0.002", timeout_s=60)).status

    async with connected(0.1) as pair:
        assert await gather(post, range(100)) == [200] * 100
        assert pair.handled == 101
        assert pair.connections > 1


async def test_a_shutdown_waits_for_the_open_request() -> None:
    async with connected() as pair, trio.open_nursery() as nursery:
        began_s = trio.current_time()
        nursery.start_soon(pair.post, "sleep=1.5")
        await trio.sleep(0.5)
        pair.drain.finished.set()  # there is no connection with HTTP/1.1
        await pair.drain.run()
        assert trio.current_time() - began_s == pytest.approx(1.5, abs=0.1)


@pytest.mark.parametrize(("status", "attempts", "connections"), [(429, 2, 1), (503, 1, 1), (401, 1, 2)])
async def test_only_a_rejected_write_is_repeated(status: int, attempts: int, connections: int) -> None:
    async with connected() as pair:
        assert (await pair.post(f"status={status}")).status == status
        assert pair.handled == 1 + attempts
        await pair.post()
        assert pair.connections == connections


async def test_a_server_without_http2_is_a_definite_failure() -> None:
    async with served(Pair().handle) as running:
        transport = Transport(running.host.net, running.address)
        async with background(transport.run):
            with pytest.raises(http.ConnectError):
                await transport.request("POST", "/", headers={}, timeout_s=2)
