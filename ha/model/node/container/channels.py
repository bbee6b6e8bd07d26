"""The channels of ``kubectl exec`` and ``attach``, over WebSocket or SPDY.

The client sends stdin and the size of its terminal. It receives stdout, stderr, and at last a Status with the exit
code. Upstream: k8s.io/apimachinery/pkg/util/remotecommand.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Literal, Protocol, TypeAlias

import trio

from ha.http import Request
from ha.http.spdy import SpdyError, SpdySession, SpdyStream, accept_spdy, offered_spdy_protocols
from ha.http.websocket import WebSocket, accept_websocket, offered_protocols
from ha.world import Stream

Output: TypeAlias = Literal["stdout", "stderr", "error"]
_Input: TypeAlias = tuple[str, bytes]

_WEBSOCKET_PROTOCOLS = ("v5.channel.k8s.io", "v4.channel.k8s.io")
_SPDY_PROTOCOL = "v4.channel.k8s.io"
_NUMBERS: Mapping[Output, bytes] = {"stdout": b"\1", "stderr": b"\2", "error": b"\3"}
_STDIN, _RESIZE, _CLOSE = 0, 4, 255
_TIMEOUT_S = 10.0
"""How long a client may take to open its streams, and to disconnect at the end."""


class Channels(Protocol):
    """The channels of one session."""

    async def receive(self) -> tuple[str, bytes] | None:
        """The next input on stdin or resize, without data when the channel has ended. None: the client is gone."""
        ...

    async def send(self, output: Output, data: bytes) -> None:
        """Raises BrokenResourceError."""
        ...


def is_supported(request: Request) -> bool:
    """Whether a client speaks one of the protocols."""
    return _websocket_protocol(request) is not None or _SPDY_PROTOCOL in offered_spdy_protocols(request)


def _websocket_protocol(request: Request) -> str | None:
    return next((name for name in _WEBSOCKET_PROTOCOLS if name in offered_protocols(request)), None)


@asynccontextmanager
async def open_channels(
    request: Request, names: Collection[str], stream: Stream, received: bytes
) -> AsyncIterator[Channels]:
    """Accept a request and open the channels with these names. Leaving the context ends them.

    Raises BrokenResourceError, SpdyError, TooSlowError.
    """
    protocol = _websocket_protocol(request)
    if protocol is not None:
        socket = await accept_websocket(request, protocol, stream, received)
        yield _WebSocketChannels(socket)
        await socket.close()
        with trio.move_on_after(_TIMEOUT_S):
            while await socket.receive() is not None:
                pass
        return
    session = await accept_spdy(_SPDY_PROTOCOL, stream, received)
    async with trio.open_nursery() as nursery:
        inputs, received_inputs = trio.open_memory_channel[_Input | None](0)

        async def run() -> None:
            with suppress(trio.BrokenResourceError, SpdyError):
                await session.run()
            await inputs.send(None)

        nursery.start_soon(run)
        channels = _SpdyChannels(await _open_streams(session, names), received_inputs)
        for name in {"stdin", "resize"}.intersection(names):
            nursery.start_soon(channels.read, name, inputs)
        yield channels
        await channels.close()
        with trio.move_on_after(_TIMEOUT_S):
            async for _ in session.opened:  # until the client disconnects, because closing could destroy data
                pass
        nursery.cancel_scope.cancel()


class _WebSocketChannels:
    """Implements `Channels`. The first byte of a message is the number of its channel."""

    def __init__(self, socket: WebSocket) -> None:
        self._socket = socket

    async def receive(self) -> tuple[str, bytes] | None:
        while message := await self._socket.receive():
            number, data = message[0], message[1:]
            if number == _STDIN and data:
                return "stdin", data
            if number == _RESIZE:
                return "resize", data
            if number == _CLOSE and data == bytes([_STDIN]):
                return "stdin", b""
        return None

    async def send(self, output: Output, data: bytes) -> None:
        await self._socket.send_on(_NUMBERS[output], data)


async def _open_streams(session: SpdySession, names: Collection[str]) -> dict[str, SpdyStream]:
    streams: dict[str, SpdyStream] = {}
    with trio.fail_after(_TIMEOUT_S):
        while streams.keys() < set(names):
            try:
                stream = await session.opened.receive()
            except trio.EndOfChannel:
                raise trio.BrokenResourceError("the client disconnected") from None
            streams[stream.headers.get("streamtype", "")] = stream
    return streams


class _SpdyChannels:
    """Implements `Channels`. Each channel is a stream."""

    def __init__(self, streams: Mapping[str, SpdyStream], received: trio.MemoryReceiveChannel[_Input | None]) -> None:
        self._streams, self._received = streams, received

    async def read(self, name: str, inputs: trio.MemorySendChannel[_Input | None]) -> None:
        """Pass on the input of one stream, until its end."""
        data = b"-"
        while data:
            data = await self._streams[name].receive()
            await inputs.send((name, data))

    async def receive(self) -> tuple[str, bytes] | None:
        return await self._received.receive()

    async def send(self, output: Output, data: bytes) -> None:
        if output in self._streams:
            await self._streams[output].send(data)

    async def close(self) -> None:
        for stream in self._streams.values():
            await stream.close()
