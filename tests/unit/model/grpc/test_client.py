"""The client calls our own server, which `test_server` tests with an independent client."""

from __future__ import annotations

import pytest
from trio.testing import MockClock, memory_stream_pair

from ha.model import grpc
from ha.model.grpc.client import request
from tests.unit.model.grpc.test_server import echo_method, grpc_server


async def test_request_returns_the_response(autojump_clock: MockClock) -> None:
    async with grpc_server({"/echo": echo_method}) as server:
        for message in (b"", b"x" * 10_000):
            assert await request(await server.dial(), "/echo", message, authority="a") == message


async def test_failed_call_raises_its_status(autojump_clock: MockClock) -> None:
    async with grpc_server({}) as server:
        with pytest.raises(grpc.StatusError, match="unknown method /other"):
            await request(await server.dial(), "/other", b"", authority="a")


@pytest.mark.parametrize(
    "response",
    [
        pytest.param(b"", id="nothing"),
        pytest.param(b"HTTP/1.1 400 Bad Request\r\n\r\n", id="HTTP/1.1"),
        pytest.param(bytes.fromhex("000001 01 05 00000001 80"), id="malformed headers"),
        pytest.param(bytes.fromhex("000001 01 05 00000001 88"), id="no gRPC status"),
        pytest.param(bytes.fromhex("000004 03 00 00000001 00000008"), id="reset"),
        pytest.param(bytes.fromhex("000001 06 00 00000000 00"), id="short ping"),
    ],
)
async def test_a_bad_response_fails_the_call(response: bytes) -> None:
    ours, theirs = memory_stream_pair()
    await theirs.send_all(response)
    await theirs.send_eof()
    with pytest.raises(grpc.StatusError):
        await request(ours, "/echo", b"", authority="a")
