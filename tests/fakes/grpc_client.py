"""A gRPC client on ``h2``, whose flow-control window a test can narrow.

    async with open_client(stream, window_bytes=100) as client:
        assert await client.request("/service/Method", b"request") == b"response"
        call = await client.call("/service/Method")

It is an independent implementation of HTTP/2, so it also checks the frames of the server.
"""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from urllib.parse import unquote

import trio
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.events import (
    ConnectionTerminated,
    DataReceived,
    ResponseReceived,
    StreamEnded,
    StreamReset,
    TrailersReceived,
    WindowUpdated,
)
from h2.settings import SettingCodes, Settings

from ha.model.grpc import StatusError

HEADERS = {
    ":method": "POST",
    ":scheme": "http",
    ":authority": "test",
    ":path": "/",
    "content-type": "application/grpc",
    "te": "trailers",
}


class ClientCall:
    """One call. `headers` are those of the response, with its trailers."""

    def __init__(self, client: GrpcClient, stream_id: int) -> None:
        self.headers: dict[str, str] = {}
        self.ended = False
        self.reset: int | None = None
        self.received_bytes = 0
        self.unread_bytes = 0
        self._client = client
        self._stream_id = stream_id
        self._buffer = b""
        self._messages: deque[bytes] = deque()

    async def send(self, message: bytes, *, end: bool = False, flag: bytes = b"\0") -> None:
        """Send a message, as far as the window of the server allows."""
        await self.send_raw(flag + len(message).to_bytes(4) + message, end=end)

    async def send_raw(self, data: bytes, *, end: bool = False) -> None:
        client, stream_id = self._client, self._stream_id
        while not self.ended and self.reset is None:
            size = min(client.h2.local_flow_control_window(stream_id), client.h2.max_outbound_frame_size, len(data))
            if size or not data:
                client.h2.send_data(stream_id, data[:size], end_stream=end and size == len(data))
                await client.flush()
                data = data[size:]
                if not data:
                    return
            else:
                await client.changed.park()

    async def receive(self) -> bytes:
        """Return the next message. Raises StatusError at the end."""
        while not self._messages:
            if self.ended:
                raise StatusError(int(self.headers["grpc-status"]), unquote(self.headers.get("grpc-message", "")))
            if self.reset is not None:
                raise ConnectionResetError(ErrorCodes(self.reset).name)
            await self._client.changed.park()
        return self._messages.popleft()

    async def cancel(self) -> None:
        self._client.h2.reset_stream(self._stream_id, ErrorCodes.CANCEL)
        await self._client.flush()

    async def acknowledge(self) -> None:
        """Open the window again for everything received. Only needed if the client does not `read`."""
        size, self.unread_bytes = self.unread_bytes, 0
        self._client.h2.acknowledge_received_data(size, self._stream_id)
        await self._client.flush()

    def add(self, data: bytes) -> None:
        self.received_bytes += len(data)
        self._buffer += data
        while len(self._buffer) >= 5 and len(self._buffer) >= (end := 5 + int.from_bytes(self._buffer[1:5])):
            self._messages.append(self._buffer[5:end])
            self._buffer = self._buffer[end:]


class GrpcClient:
    def __init__(self, stream: trio.abc.Stream, window_bytes: int, *, reads: bool) -> None:
        self.h2 = H2Connection(H2Configuration(client_side=True, header_encoding="latin-1"))
        self.changed = trio.lowlevel.ParkingLot()
        self.terminated: tuple[ErrorCodes, bytes] | None = None
        self.reads = reads
        """Open the window again as soon as data arrives."""
        self._stream = stream
        self._calls: dict[int, ClientCall] = {}
        self._sending = trio.Lock()
        self.h2.local_settings = Settings(initial_values={SettingCodes.INITIAL_WINDOW_SIZE: window_bytes})
        self.h2.initiate_connection()

    async def request(self, path: str, message: bytes, metadata: Mapping[str, str] | None = None) -> bytes:
        """Return the response of a unary method. Raises StatusError."""
        call = await self.call(path, metadata)
        await call.send(message, end=True)
        response = await call.receive()
        try:
            await call.receive()
        except StatusError as status:
            if status.code == 0:
                return response
            raise
        raise AssertionError("a second response")

    async def call(self, path: str, metadata: Mapping[str, str] | None = None) -> ClientCall:
        stream_id = self.h2.get_next_available_stream_id()
        call = self._calls[stream_id] = ClientCall(self, stream_id)
        self.h2.send_headers(stream_id, list((HEADERS | {":path": path} | dict(metadata or {})).items()))
        await self.flush()
        return call

    async def batch(self, path: str, *requests: bytes | tuple[bytes, Mapping[str, str]]) -> list[ClientCall]:
        """Send small unary requests in one write. A tuple adds metadata."""
        calls = []
        for request in requests:
            message, metadata = request if isinstance(request, tuple) else (request, {})
            stream_id = self.h2.get_next_available_stream_id()
            calls.append(self._calls.setdefault(stream_id, ClientCall(self, stream_id)))
            self.h2.send_headers(stream_id, list({**HEADERS, ":path": path, **metadata}.items()))
            self.h2.send_data(stream_id, b"\0" + len(message).to_bytes(4) + message, end_stream=True)
        await self.flush()
        return calls

    async def flush(self) -> None:
        async with self._sending:
            while data := self.h2.data_to_send(10_000):
                await self._stream.send_all(data)

    async def run(self) -> None:
        while data := await self._stream.receive_some(50_000):
            for event in self.h2.receive_data(bytes(data)):
                self._handle(event)
            await self.flush()
            self.changed.unpark_all()

    def _handle(self, event: object) -> None:
        match event:
            case ResponseReceived() | TrailersReceived():
                self._calls[event.stream_id].headers |= dict(event.headers)
            case DataReceived():
                call = self._calls[event.stream_id]
                call.add(event.data)
                if self.reads:
                    self.h2.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
                else:
                    call.unread_bytes += event.flow_controlled_length
            case StreamEnded():
                self._calls[event.stream_id].ended = True
            case StreamReset():
                self._calls[event.stream_id].reset = event.error_code
            case ConnectionTerminated():
                self.terminated = event.error_code, event.additional_data
            case WindowUpdated():
                pass  # `run` wakes those who wait to send


@asynccontextmanager
async def open_client(
    stream: trio.abc.Stream, *, window_bytes: int = 65_535, reads: bool = True
) -> AsyncIterator[GrpcClient]:
    """Speak gRPC on a connection. Closes it."""
    client = GrpcClient(stream, window_bytes, reads=reads)
    async with stream, trio.open_nursery() as nursery:
        await client.flush()
        nursery.start_soon(client.run)
        yield client
        nursery.cancel_scope.cancel()
