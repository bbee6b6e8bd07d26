"""The client against well-behaved and broken servers, in virtual time."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

import pytest
import trio
from trio.testing import MockClock

from ha import http
from ha.world import Address, Stream
from tests.fakes.world import FakeHost, FakeWorld
from tests.unit.http.served import PORT, echo, served

OK = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok"


class Scripted:
    """A server that responds to each request with the next bytes of its script, and then closes the connection."""

    def __init__(self, world: FakeWorld, *scripts: list[bytes]) -> None:
        self.world = world
        self.scripts = list(scripts)
        self.connections = 0
        self.requests: list[bytes] = []
        self.client = http.Client(world.host("client").net, Address(world.address("server"), PORT))

    async def serve(self, host: FakeHost, *, task_status: trio.TaskStatus[None]) -> None:
        listener = await host.net.listen(PORT)
        task_status.started()
        await trio.serve_listeners(self.handle, [listener])

    async def handle(self, stream: Stream) -> None:
        script = self.scripts[self.connections]
        self.connections += 1
        with suppress(trio.BrokenResourceError):
            for data in script:
                request = bytes(await stream.receive_some())
                if not request:
                    break
                self.requests.append(request)
                await stream.send_all(data)


@asynccontextmanager
async def scripted(*scripts: list[bytes]) -> AsyncIterator[Scripted]:
    """Run a server with one script per connection."""
    async with FakeWorld() as world:
        server = Scripted(world, *scripts)
        await world.start("server", server.serve)
        yield server


async def test_request_uses_the_connection_that_was_opened_ahead(autojump_clock: MockClock) -> None:
    async with scripted([OK]) as s:
        await s.client.connect(timeout_s=1)
        await s.client.connect(timeout_s=1)
        await trio.testing.wait_all_tasks_blocked()
        assert (s.connections, s.requests) == (1, [])
        response = await s.client.request("POST", "/", timeout_s=1)
        assert (s.connections, response.body) == (1, b"ok")


async def test_request_is_one_write_with_all_headers(autojump_clock: MockClock) -> None:
    async with scripted([OK, OK, OK]) as s:
        client = http.Client(s.world.host("x").net, s.client.address, headers={"user-agent": "test"})
        await client.request("GET", "/a?b=c", headers={"accept": "text/plain"}, timeout_s=1)
        await client.request("POST", "/", body=b"{}", timeout_s=1)
        await client.request("PUT", "/", timeout_s=1)
        host = b"host: %s\r\nuser-agent: test\r\n" % str(s.client.address).encode()
        assert s.requests == [
            b"GET /a?b=c HTTP/1.1\r\n" + host + b"accept: text/plain\r\n\r\n",
            b"POST / HTTP/1.1\r\n" + host + b"content-type: application/json\r\ncontent-length: 2\r\n\r\n{}",
            b"PUT / HTTP/1.1\r\n" + host + b"content-length: 0\r\n\r\n",
        ]
        assert s.connections == 1


@pytest.mark.parametrize(("target", "headers"), [("/a b", {}), ("/a\r\nx: y", {}), ("/", {"x": "a\r\ny: b"})])
async def test_request_with_a_line_break_in_its_head_is_not_sent(
    target: str, headers: dict[str, str], autojump_clock: MockClock
) -> None:
    async with scripted([OK]) as s:
        with pytest.raises(ValueError, match=r"request line|line break"):
            await s.client.request("GET", target, headers=headers, timeout_s=1)
        assert s.connections == 0


@pytest.mark.parametrize(
    ("data", "body"),
    [
        (b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello", b"hello"),
        (b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhe\r\n3\r\nllo\r\n0\r\nX: y\r\n\r\n", b"hello"),
        (b"HTTP/1.1 200 OK\r\n\r\nhello", b"hello"),
        (b"HTTP/1.0 200 OK\r\n\r\nhello", b"hello"),
        (b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello", b"hello"),
        (b"HTTP/1.1 204 No Content\r\n\r\n", b""),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", b""),
    ],
)
async def test_body_ends_by_length_last_chunk_or_end_of_connection(
    data: bytes, body: bytes, autojump_clock: MockClock
) -> None:
    async with scripted([data]) as s:
        response = await s.client.request("GET", "/", timeout_s=1)
        assert response.body == body
        assert "x" not in response.headers, "a trailer is not a header"


async def test_header_names_are_lower_case(autojump_clock: MockClock) -> None:
    async with scripted([b"HTTP/1.1 404 Not\r\nContent-Type: a/b\r\nX-Y: z\r\nContent-Length: 1\r\n\r\n!"]) as s:
        response = await s.client.request("GET", "/", timeout_s=1)
        assert response.status == 404
        assert response.content_type == "a/b"
        assert response.headers == {"content-type": "a/b", "x-y": "z", "content-length": "1"}


async def test_response_to_head_has_no_body(autojump_clock: MockClock) -> None:
    head = b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n"
    async with scripted([head], [OK]) as s:
        response = await s.client.request("HEAD", "/", timeout_s=1)
        assert (response.body, response.headers["content-length"]) == (b"", "5")
        assert (await s.client.request("GET", "/", timeout_s=1)).body == b"ok"


@pytest.mark.parametrize(
    "data",
    [b"", b"HTTP/1.1 2", b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhell",
     b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n"],
)  # fmt: skip
async def test_truncated_response_raises_connection_lost(data: bytes, autojump_clock: MockClock) -> None:
    async with scripted([data]) as s:
        with pytest.raises(http.ConnectionLost) as caught:
            await s.client.request("GET", "/", timeout_s=1)
        assert not caught.value.definite


@pytest.mark.parametrize(
    "data",
    [b"SSH-2.0-OpenSSH_9.6\r\n", b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\nContent-Length: 6\r\n\r\nhello",
     b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nnonsense\r\n",
     b"HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n",
     b"HTTP/1.1 200 OK\r\n" + (b"x: " + b"y" * 10_000 + b"\r\n") * 200],
)  # fmt: skip
async def test_invalid_response_raises_protocol_error(data: bytes, autojump_clock: MockClock) -> None:
    async with scripted([data]) as s:
        with pytest.raises(http.ProtocolError) as caught:
            await s.client.request("GET", "/", timeout_s=5)
        assert not caught.value.definite


# Errors


async def test_refused_connection_is_definite(autojump_clock: MockClock) -> None:
    async with FakeWorld() as world:
        client = http.Client(world.host("client").net, Address(world.address("nobody"), PORT))
        with pytest.raises(http.ConnectError) as caught:
            await client.request("POST", "/", timeout_s=1)
        assert caught.value.definite
        assert isinstance(caught.value.__cause__, ConnectionRefusedError)


async def test_connect_timeout_is_definite(autojump_clock: MockClock) -> None:
    async with scripted([OK]) as s:
        s.world.partition(["client"], ["server"])
        start = trio.current_time()
        with pytest.raises(http.ConnectError) as caught:
            await s.client.request("POST", "/", timeout_s=2)
        assert caught.value.definite
        assert trio.current_time() - start == pytest.approx(2)


async def test_request_timeout_is_not_definite_and_closes_the_connection(autojump_clock: MockClock) -> None:
    cancelled: list[float] = []

    async def handler(request: http.Request) -> http.Response:
        try:
            await trio.sleep_forever()
        except trio.Cancelled:
            cancelled.append(trio.current_time())
            raise

    async with served(handler) as s:
        start = trio.current_time()
        with pytest.raises(http.RequestTimeout) as caught:
            await s.client().request("POST", "/", timeout_s=2)
        assert not caught.value.definite
        await trio.sleep(0.1)
        [at] = cancelled
        assert at - start < 2.01
        assert s.connections == 0


async def test_timeout_includes_the_body(autojump_clock: MockClock) -> None:
    async def source(send: http.Send) -> None:
        while True:
            await send(b"more")
            await trio.sleep(0.5)

    async def handler(request: http.Request) -> http.StreamingResponse:
        return http.StreamingResponse(200, source)

    async with served(handler) as s:
        start = trio.current_time()
        with pytest.raises(http.RequestTimeout):
            await s.client().request("GET", "/", timeout_s=2)
        assert trio.current_time() - start == pytest.approx(2)


async def test_cancelled_request_closes_its_connection(autojump_clock: MockClock) -> None:
    async def handler(request: http.Request) -> http.Response:
        await trio.sleep(10)
        return await echo(request)

    async with served(handler) as s:
        client = s.client()
        with trio.move_on_after(1):
            await client.request("GET", "/", timeout_s=100)
        await trio.sleep(0.1)
        assert s.connections == 0
        assert (await client.request("GET", "/again", timeout_s=100)).body == b"GET /again "


# Connection pool


async def test_connections_are_reused_but_not_shared(autojump_clock: MockClock) -> None:
    async def handler(request: http.Request) -> http.Response:
        await trio.sleep(0.1)
        return await echo(request)

    async with served(handler) as s:
        client = s.client(max_idle=3)
        for _ in range(3):
            async with trio.open_nursery() as nursery:
                for i in range(5):
                    nursery.start_soon(lambda i=i: client.request("GET", f"/{i}", timeout_s=1))
            await trio.sleep(0.1)
            assert s.connections == 3
        for _ in range(3):
            await client.request("GET", "/", timeout_s=1)
        assert s.connections == 3
        await client.aclose()
        await trio.sleep(0.1)
        assert s.connections == 0
        with pytest.raises(trio.ClosedResourceError):
            await client.request("GET", "/", timeout_s=1)


async def test_get_on_a_closed_pooled_connection_is_retried(autojump_clock: MockClock) -> None:
    async with scripted([OK, b""], [OK]) as s:
        await s.client.request("GET", "/", timeout_s=1)
        assert (await s.client.request("GET", "/", timeout_s=1)).body == b"ok"
        assert s.connections == 2


async def test_get_is_retried_only_once(autojump_clock: MockClock) -> None:
    async with scripted([OK, b""], [b""], [OK]) as s:
        await s.client.request("GET", "/", timeout_s=1)
        with pytest.raises(http.ConnectionLost):
            await s.client.request("GET", "/", timeout_s=1)
        assert s.connections == 2


async def test_get_is_not_retried_after_the_response_has_begun(autojump_clock: MockClock) -> None:
    async with scripted([OK, b"HTTP/1.1 200"], [OK]) as s:
        await s.client.request("GET", "/", timeout_s=1)
        with pytest.raises(http.ConnectionLost):
            await s.client.request("GET", "/", timeout_s=1)
        assert s.connections == 1


async def test_post_on_a_closed_pooled_connection_is_not_retried(autojump_clock: MockClock) -> None:
    async with scripted([OK, b""], [OK]) as s:
        await s.client.request("GET", "/", timeout_s=1)
        with pytest.raises(http.ConnectionLost) as caught:
            await s.client.request("POST", "/", timeout_s=1)
        assert not caught.value.definite
        assert s.connections == 1


@pytest.mark.parametrize(
    "data",
    [
        b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\nconnection: close\r\n\r\nok",
        OK + b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nnoise",
        OK + b"noise",
        b"HTTP/1.0 200 OK\r\ncontent-length: 2\r\n\r\nok",
    ],
)
async def test_connection_that_cannot_be_reused_is_not_pooled(data: bytes, autojump_clock: MockClock) -> None:
    async with scripted([data, b""], [OK]) as s:
        assert (await s.client.request("POST", "/", timeout_s=1)).body == b"ok"
        assert (await s.client.request("POST", "/", timeout_s=1)).body == b"ok"
        assert s.connections == 2


async def test_connection_is_not_reused_after_a_long_idle_time(autojump_clock: MockClock) -> None:
    async with scripted([OK, b""], [OK]) as s:
        await s.client.request("POST", "/", timeout_s=1)
        await trio.sleep(61)
        await s.client.request("POST", "/", timeout_s=1)
        assert s.connections == 2


async def test_readable_idle_connection_is_not_reused(autojump_clock: MockClock) -> None:
    async with scripted([OK], [OK]) as s:
        await s.client.request("POST", "/", timeout_s=1)
        await trio.sleep(1)  # the server closes the connection
        await s.client.request("POST", "/", timeout_s=1)
        assert s.connections == 2


async def test_early_response_to_a_large_request_is_read(autojump_clock: MockClock) -> None:
    async with served(echo, limits=http.Limits(body_bytes=1000)) as s:
        response = await s.client().request("POST", "/", body=bytes(2_000_000), timeout_s=5)
        assert response.status == 413


# Streams


async def ticks(send: http.Send) -> None:
    for i in range(3):
        await send(b"tick %d" % i)
        await trio.sleep(1)


async def ticking(request: http.Request) -> http.Response | http.StreamingResponse:
    return http.StreamingResponse(200, ticks, "x/y") if request.path == "/" else await echo(request)


async def test_stream_is_read_while_it_arrives_and_keeps_its_connection(autojump_clock: MockClock) -> None:
    async with served(ticking) as s:
        client = s.client()
        start = trio.current_time()
        async with client.stream("GET", "/", connect_timeout_s=0.5) as response:
            assert (response.status, response.headers["content-type"]) == (200, "x/y")
            seen = [(piece, round(trio.current_time() - start)) async for piece in response]
        assert seen == [(b"tick 0", 0), (b"tick 1", 1), (b"tick 2", 2)]
        assert len(client._idle) == 1
        async with client.stream("GET", "/", connect_timeout_s=0.5) as response:
            assert await response.read() == b"tick 0tick 1tick 2"
        assert s.connections == 1


async def test_leaving_a_stream_early_closes_its_connection(autojump_clock: MockClock) -> None:
    async with served(ticking) as s:
        client = s.client()
        async with client.stream("GET", "/", connect_timeout_s=0.5) as response:
            assert await response.__anext__() == b"tick 0"
        await trio.sleep(0.1)
        assert s.connections == 0
        assert (await client.request("GET", "/x", timeout_s=1)).body == b"GET /x "


async def test_connect_timeout_covers_the_head_of_a_stream(autojump_clock: MockClock) -> None:
    async def handler(request: http.Request) -> http.Response:
        await trio.sleep_forever()
        raise AssertionError

    async with served(handler) as s:
        for error, definite in ((http.RequestTimeout, False), (http.ConnectError, True)):
            start = trio.current_time()
            with pytest.raises(error) as caught:
                async with s.client().stream("GET", "/", connect_timeout_s=1):
                    raise AssertionError("there was no head")
            assert trio.current_time() - start == pytest.approx(1)
            assert caught.value.definite == definite
            s.world.partition(["client"], ["server"])


async def test_truncated_stream_raises_connection_lost(autojump_clock: MockClock) -> None:
    async with served(ticking) as s, s.client().stream("GET", "/", connect_timeout_s=1) as response:
        with pytest.raises(http.ConnectionLost):  # noqa: PT012  (any iteration may raise)
            async for _ in response:
                await s.world.kill("server")
