"""Calls over HTTP/2 in virtual time. The client is `h2`, an independent implementation."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import Any

import pytest
import trio
import trio.testing
from trio.testing import MockClock

from ha.model import grpc
from ha.model.grpc import StatusError
from tests.fakes.grpc_client import GrpcClient, open_client
from tests.unit.http.served import RunningServer, echo, exchange, ok_response, served

MESSAGE_BYTES = 1 << 20


async def echo_method(call: grpc.Call) -> None:
    while (message := await call.receive()) is not None:
        await call.send(message)


@asynccontextmanager
async def grpc_server(methods: Mapping[str, grpc.Method]) -> AsyncIterator[RunningServer]:
    logged: list[str] = []

    def log(message: str, **fields: object) -> None:
        logged.append(message)

    server = grpc.server(methods, message_bytes=MESSAGE_BYTES, log=log)
    async with served(echo, http2=server) as running:
        running.grpc_log = logged
        yield running


@asynccontextmanager
async def connected(methods: Mapping[str, grpc.Method], **settings: Any) -> AsyncIterator[GrpcClient]:
    async with grpc_server(methods) as server, open_client(await server.dial(), **settings) as client:
        yield client


async def status_of(client: GrpcClient, path: str, message: bytes = b"", **metadata: str) -> tuple[int, str]:
    """Return the status of a call that fails."""
    with pytest.raises(StatusError) as error:
        await client.request(path, message, {name.replace("_", "-"): value for name, value in metadata.items()})
    return error.value.code, error.value.message


async def test_method_receives_and_sends_messages(autojump_clock: MockClock) -> None:
    async with connected({"/echo": echo_method}) as client:
        assert await client.request("/echo", b"hello") == b"hello"
        assert await client.request("/echo", b"") == b""
        call = await client.call("/echo")
        for i in range(3):
            await call.send(b"%d" % i)
            assert await call.receive() == b"%d" % i
        await call.send_raw(b"", end=True)
        with pytest.raises(StatusError) as status:
            await call.receive()
        assert status.value.code == 0


async def test_call_ends_with_the_status_that_its_method_raises(autojump_clock: MockClock) -> None:
    async def fail(call: grpc.Call) -> None:
        raise StatusError(11, 'not "found": 100 % of ü\n')

    async def fail_in_a_nursery(call: grpc.Call) -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(fail, call)

    async def fail_later(call: grpc.Call) -> None:
        await call.send(b"first")
        raise StatusError(5, "later")

    async with connected({"/fail": fail, "/nursery": fail_in_a_nursery, "/later": fail_later}) as client:
        assert await status_of(client, "/fail") == (11, 'not "found": 100 % of ü\n')
        assert await status_of(client, "/nursery") == (11, 'not "found": 100 % of ü\n')
        call = await client.call("/later")
        assert await call.receive() == b"first"
        with pytest.raises(StatusError, match="later"):
            await call.receive()


@pytest.mark.parametrize("window_bytes", [7, 65_535])
async def test_calls_that_arrive_together_form_a_batch(window_bytes: int, autojump_clock: MockClock) -> None:
    sizes = []

    async def repeat(calls: list[grpc.Call]) -> None:
        sizes.append(len(calls))
        for call in calls[:3]:
            call.respond(call.receive_nowait() * 100)
        raise StatusError(5, "the rest")

    async with connected({"/repeat": grpc.BatchMethod(repeat)}, window_bytes=window_bytes) as client:
        *calls, last = await client.batch("/repeat", b"a", b"", b"c" * 200, b"d")
        assert [await call.receive() for call in calls] == [b"a" * 100, b"", b"c" * 20_000]
        with pytest.raises(StatusError, match="the rest"):
            await last.receive()
        assert await client.request("/repeat", b"e") == b"e" * 100  # its headers and its data arrive separately
        assert sizes == [4, 1]


async def test_unknown_method_is_unimplemented(autojump_clock: MockClock) -> None:
    async with connected({}) as client:
        assert await status_of(client, "/a.B/C") == (12, "unknown method /a.B/C")


async def test_exception_in_a_method_ends_only_its_call(autojump_clock: MockClock) -> None:
    async def fail(call: grpc.Call) -> None:
        raise LookupError("secret")

    async with grpc_server({"/fail": fail, "/echo": echo_method}) as server:
        async with open_client(await server.dial()) as client:
            other = await client.call("/echo")
            assert await status_of(client, "/fail") == (2, "internal error")
            await other.send(b"still there")
            assert await other.receive() == b"still there"
        assert server.grpc_log == ["call failed"]


async def test_request_that_is_not_grpc_is_rejected(autojump_clock: MockClock) -> None:
    async with connected({"/echo": echo_method}) as client:
        for metadata in ({":method": "GET"}, {"content-type": "text/plain"}):
            call = await client.call("/echo", metadata)
            while not call.ended:
                await client.changed.park()
            assert call.headers == {":status": "415"}


# Cancellation


@pytest.fixture
def cancelled() -> list[float]:
    """The times at which `block` was cancelled."""
    return []


@pytest.fixture
def block(cancelled: list[float]) -> grpc.Method:
    async def method(call: grpc.Call) -> None:
        try:
            await trio.sleep_forever()
        finally:
            cancelled.append(trio.current_time())

    return method


@pytest.mark.parametrize(("text", "seconds"), [("300m", 0.3), ("2S", 2), ("1M", 60), ("1500000u", 1.5), ("0n", 0)])
async def test_method_is_cancelled_when_its_time_is_over(
    text: str, seconds: float, block: grpc.Method, cancelled: list[float], autojump_clock: MockClock
) -> None:
    async with connected({"/block": block}) as client:
        started_s = trio.current_time()
        assert await status_of(client, "/block", grpc_timeout=text) == (4, "context deadline exceeded")
        assert cancelled == [pytest.approx(started_s + seconds, abs=0.01)]


@pytest.mark.parametrize("text", ["", "5", "S", "-1S", "1.5S", "123456789S"])
async def test_malformed_timeout_is_an_error(text: str, autojump_clock: MockClock) -> None:
    async with connected({"/echo": echo_method}) as client:
        code, message = await status_of(client, "/echo", grpc_timeout=text)
        assert (code, "grpc-timeout" in message) == (13, True)


async def test_method_is_cancelled_when_the_client_cancels(
    block: grpc.Method, cancelled: list[float], autojump_clock: MockClock
) -> None:
    async with connected({"/block": block, "/echo": echo_method}) as client:
        call = await client.call("/block")
        await trio.sleep(1)
        assert not cancelled
        await call.cancel()
        assert await client.request("/echo", b"other calls continue") == b"other calls continue"
        assert len(cancelled) == 1


async def test_batch_is_cancelled_only_with_its_last_call(
    block: grpc.Method, cancelled: list[float], autojump_clock: MockClock
) -> None:
    async with connected({"/block": grpc.BatchMethod(block)}) as client:
        first, second = await client.batch("/block", b"a", b"b")
        await first.cancel()
        await trio.sleep(1)
        assert not cancelled
        await second.cancel()
        await trio.sleep(1)
        assert len(cancelled) == 1


async def test_batch_is_cancelled_at_its_latest_deadline(
    block: grpc.Method, cancelled: list[float], autojump_clock: MockClock
) -> None:
    async with connected({"/block": grpc.BatchMethod(block)}) as client:
        started_s = trio.current_time()
        for call in await client.batch("/block", (b"a", {"grpc-timeout": "2S"}), (b"b", {"grpc-timeout": "1S"})):
            with pytest.raises(StatusError, match="deadline exceeded"):
                await call.receive()
        assert cancelled == [pytest.approx(started_s + 2, abs=0.01)]


async def test_each_call_of_a_batch_ends_at_its_own_deadline(block: grpc.Method, autojump_clock: MockClock) -> None:
    async with connected({"/block": grpc.BatchMethod(block)}) as client:
        unlimited, limited = await client.batch("/block", b"a", (b"b", {"grpc-timeout": "1S"}))
        with trio.fail_after(1.1), pytest.raises(StatusError, match="deadline exceeded"):
            await limited.receive()
        assert not unlimited.ended


async def test_deadline_ends_a_call_that_waits_for_its_batch(block: grpc.Method, autojump_clock: MockClock) -> None:
    async with connected({"/block": grpc.BatchMethod(block)}) as client:
        call = await client.call("/block", {"grpc-timeout": "1S"})
        await call.send_raw(b"\0\0\0\0\x09half")
        with trio.fail_after(1.1), pytest.raises(StatusError, match="deadline exceeded"):
            await call.receive()


async def test_methods_are_cancelled_when_the_client_disconnects(
    block: grpc.Method, cancelled: list[float], autojump_clock: MockClock
) -> None:
    async with grpc_server({"/block": block}) as server:
        async with open_client(await server.dial()) as client:
            for _ in range(3):
                await client.call("/block")
            await trio.sleep(1)
        await trio.sleep(1)
        assert len(cancelled) == 3
        assert server.connections == 0


async def test_client_that_accepts_nothing_is_disconnected(autojump_clock: MockClock) -> None:
    async def flood(call: grpc.Call) -> None:
        while True:
            await call.send(b"x" * 50_000)

    async with grpc_server({"/flood": flood}) as server:
        stream = await server.dial()
        client = GrpcClient(stream, 2**31 - 1, reads=True)
        client.h2.increment_flow_control_window(2**31 - 70_000)
        await client.flush()
        await client.call("/flood")
        await trio.sleep(14)
        assert server.connections == 1
        await trio.sleep(2)
        assert server.connections == 0


# Flow control


@pytest.mark.parametrize("window_bytes", [1, 7, 1000, 65_535, 2**31 - 1])
async def test_response_is_complete_whatever_the_window(window_bytes: int, autojump_clock: MockClock) -> None:
    size = min(500 * window_bytes, 700_000)
    message = (bytes(range(256)) * 3000)[:size]

    async def large(call: grpc.Call) -> None:
        await call.send(message)

    async with connected({"/large": large}, window_bytes=window_bytes) as client:
        assert await client.request("/large", b"") == message


async def test_stream_that_is_not_read_does_not_stall_others(autojump_clock: MockClock) -> None:
    sent = 0

    async def flood(call: grpc.Call) -> None:
        nonlocal sent
        while True:
            await call.send(b"x" * 100)
            sent += 1

    async with connected({"/flood": flood, "/echo": echo_method}, window_bytes=1000, reads=False) as client:
        unread = await client.call("/flood")
        await trio.sleep(1)
        assert (unread.received_bytes, sent) == (1000, 10)  # the tenth is incomplete
        other = await client.call("/echo")
        await other.send(b"hello", end=True)
        assert await other.receive() == b"hello"
        await unread.acknowledge()
        await trio.sleep(1)
        assert unread.received_bytes == 2000


async def test_client_waits_for_a_method_that_does_not_read(autojump_clock: MockClock) -> None:
    proceed = trio.Event()
    received = []

    async def read_later(call: grpc.Call) -> None:
        await proceed.wait()
        while (message := await call.receive()) is not None:
            received.append(len(message))

    async with connected({"/slow": read_later, "/echo": echo_method}) as client:
        call = await client.call("/slow")
        sent = 0
        with trio.move_on_after(1):
            while True:
                await call.send(b"x" * 995)
                sent += 1
        assert sent == 65
        assert await client.request("/echo", b"x" * 200_000) == b"x" * 200_000
        proceed.set()
        with trio.fail_after(1):
            while client.h2.local_flow_control_window(3) < 40_000:
                await client.changed.park()
    assert received == [995] * 65


async def test_large_request_needs_no_reader(autojump_clock: MockClock) -> None:
    async with connected({"/echo": echo_method}) as client:
        message = b"x" * MESSAGE_BYTES
        assert await client.request("/echo", message) == message


# Limits


async def test_request_above_the_limit_is_rejected(autojump_clock: MockClock) -> None:
    async with connected({"/echo": echo_method}) as client:
        call = await client.call("/echo")
        await call.send_raw(b"\0" + (MESSAGE_BYTES + 1).to_bytes(4))
        with pytest.raises(StatusError, match=f"larger than max \\({MESSAGE_BYTES + 1} vs. {MESSAGE_BYTES}"):
            await call.receive()


async def test_compressed_and_incomplete_messages_are_rejected(autojump_clock: MockClock) -> None:
    async with connected({"/echo": echo_method}) as client:
        call = await client.call("/echo")
        await call.send(b"zip", flag=b"\1")
        with pytest.raises(StatusError, match="compressed"):
            await call.receive()
        call = await client.call("/echo")
        await call.send_raw(b"\0\0\0\0\5abc", end=True)
        with pytest.raises(StatusError, match="incomplete"):
            await call.receive()


async def test_incomplete_requests_on_a_connection_are_limited(autojump_clock: MockClock) -> None:
    async with connected({"/echo": echo_method}) as client:
        calls = [await client.call("/echo") for _ in range(40)]
        for call in calls:
            with trio.move_on_after(1):
                await call.send_raw(b"\0" + MESSAGE_BYTES.to_bytes(4) + b"x" * (MESSAGE_BYTES - 1))
        rejected = [call for call in calls if call.ended]
        assert len(rejected) == 40 - 32
        assert {call.headers["grpc-status"] for call in rejected} == {"8"}
        for call in calls:
            if not call.ended:
                await call.cancel()
        assert await client.request("/echo", b"x" * MESSAGE_BYTES) == b"x" * MESSAGE_BYTES


async def test_violation_of_the_protocol_is_explained_before_the_connection_ends(
    block: grpc.Method, cancelled: list[float], autojump_clock: MockClock
) -> None:
    async with grpc_server({"/block": block}) as server:
        stream = await server.dial()
        async with open_client(stream) as client:
            await client.call("/block")
            await stream.send_all(b"\0\0\0\6\0\0\0\0\0")  # PING without its eight bytes
            with trio.fail_after(0.5):
                while client.terminated is None:
                    await client.changed.park()
            assert client.terminated[0].name == "FRAME_SIZE_ERROR"
            assert len(cancelled) == 1
            await trio.sleep(2)
            assert server.connections == 0
        assert server.grpc_log == ["client violated HTTP/2"]


# One port for two protocols


@pytest.mark.parametrize("size", [1, 3, 10, 24, 30])
async def test_protocol_is_found_in_a_preface_that_arrives_in_pieces(size: int, autojump_clock: MockClock) -> None:
    class Slow(trio.abc.Stream):
        async def send_all(self, data: bytes) -> None:
            for start in range(0, len(data), size):
                await stream.send_all(data[start : start + size])
                await trio.sleep(0.01)

        async def wait_send_all_might_not_block(self) -> None:
            await stream.wait_send_all_might_not_block()

        async def receive_some(self, max_bytes: int | None = None) -> bytes:
            return await stream.receive_some(max_bytes)

        async def aclose(self) -> None:
            await stream.aclose()

    async with grpc_server({"/echo": echo_method}) as server:
        stream = await server.dial()
        async with open_client(Slow()) as client:
            assert await client.request("/echo", b"hello") == b"hello"


async def test_http_1_is_served_on_the_same_port(autojump_clock: MockClock) -> None:
    async with grpc_server({}) as server:
        async with await server.dial() as stream:
            await stream.send_all(b"P")
            await trio.sleep(0.1)
            await stream.send_all(b"R")  # neither POST nor PUT
            await trio.sleep(0.1)
            assert (await exchange(stream, b"X / HTTP/1.1\r\n\r\n")).startswith(b"HTTP/1.1 400")
        async with await server.dial() as stream:
            await stream.send_all(b"P")
            await trio.sleep(0.1)
            assert await exchange(stream, b"UT /1 HTTP/1.1\r\nHost: a\r\n\r\n") == ok_response(b"PUT /1 ")
