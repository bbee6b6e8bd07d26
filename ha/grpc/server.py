"""Serves gRPC calls on one HTTP/2 connection.

One task per connection receives, and every call runs in a worker task. So a call can wait for the store while others
continue. Starting a task is expensive, so workers are reused until the connection ends.
There is at most one task that sends. It starts when there is output, so the responses of calls that end together share
one write.

A method is a function of its `Call`. It is cancelled when the client resets the stream, when the time in its
``grpc-timeout`` is over, and when the connection ends. A `StatusError` ends the call with this status. Any other
exception in a method is logged, and ends only its call, too.

*Memory.* A message may have at most `message_bytes`. All messages of a connection that wait for their methods may have
at most `_BUFFERED_BYTES`. A call that exceeds this limit fails. `Call.send` waits until the client has accepted the
previous message.
"""

from __future__ import annotations

import traceback
from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from math import inf
from typing import TypeAlias

import trio

from ha.grpc.connection import Connection, ConnectionFailed, DataReceived, Event, RequestReceived, StreamReset
from ha.grpc.hpack import encode_headers
from ha.grpc.status import (
    DEADLINE_EXCEEDED,
    INTERNAL,
    OK,
    RESOURCE_EXHAUSTED,
    RESPONSE_HEADERS,
    UNIMPLEMENTED,
    UNKNOWN,
    StatusError,
    encode_trailers,
    parse_timeout,
)
from ha.http import Log, Takeover
from ha.world import Stream
from ha.world.blocking import call_if_blocked

_RECEIVE_BYTES = 64 << 10
_BUFFERED_BYTES = 32 << 20
_SEND_TIMEOUT_S = 15.0
"""A client that does not accept a write for this time is disconnected."""
_LINGER_S = 1.0
"""How long a client that violated the protocol may read the reason before the connection is closed."""
_PREFIX_BYTES = 5
"""Every message follows a flag (compressed) and its length."""
_NOT_GRPC = encode_headers([(":status", "415")])


class Call:
    """One call: the messages that the client sends, and those that it receives."""

    def __init__(self, connection: _Connection, stream_id: int, metadata: Mapping[str, str], timeout_s: float) -> None:
        self.metadata = metadata
        """The headers of the request."""
        self.scope = trio.CancelScope(deadline=trio.current_time() + timeout_s)
        self._connection = connection
        self._core = connection.core
        self._stream_id = stream_id
        self._buffer = bytearray()
        self._messages: deque[bytes] = deque()
        self._error: StatusError | None = None
        self._ended = self._has_headers = False
        self._received: trio.lowlevel.ParkingLot | None = None
        """Created by the first wait. Most calls never wait: their only message has already arrived."""

    async def receive(self) -> bytes | None:
        """Return the client's next message, or None if it sends no more. Raises StatusError."""
        while not self._messages:
            if self._error is not None:
                raise self._error
            if self._ended:
                return None
            if self._received is None:
                self._received = trio.lowlevel.ParkingLot()
            await self._received.park()
        message = self._messages.popleft()
        self._connection.buffered_bytes -= len(message)
        if not self._messages and not self._ended:
            self._core.open_window(self._stream_id)
            self._connection.flush()
        return message

    async def send(self, message: bytes, *, last: bool = False) -> None:
        """Send a message, after the client has accepted the previous one. `last`: send it together with the status."""
        while self._core.is_sending(self._stream_id):
            await self._connection.written.park()
        if not self._has_headers:
            self._has_headers = True
            self._core.send_headers(self._stream_id, RESPONSE_HEADERS)
        self._core.send_data(self._stream_id, b"\0" + len(message).to_bytes(4) + message)
        if not last:
            self._connection.flush()

    def feed(self, data: bytes, *, ended: bool) -> None:
        """Add data from the client."""
        self._ended = ended
        if self._error is None:
            self._buffer += data
            self._connection.buffered_bytes += len(data)
            try:
                self._split()
            except StatusError as error:
                self._error = error
                self._discard()
        if not self._messages and self._error is None:
            self._core.open_window(self._stream_id)  # for the rest of an incomplete message
        if self._received:
            self._received.unpark_all()

    def end(self, code: int, message: str) -> None:
        """End the call after the messages that were sent."""
        trailers = encode_trailers(code, message)
        self._core.end(self._stream_id, trailers if self._has_headers else RESPONSE_HEADERS + trailers)
        if self._buffer or self._messages:
            self._discard()

    def _split(self) -> None:
        """Take complete messages out of the buffer."""
        buffer, limit = self._buffer, self._connection.message_bytes
        while len(buffer) >= _PREFIX_BYTES:
            length = int.from_bytes(buffer[1:_PREFIX_BYTES])
            if buffer[0]:
                raise StatusError(UNIMPLEMENTED, "grpc: compressed messages are not supported")
            if length > limit:
                raise StatusError(RESOURCE_EXHAUSTED, f"grpc: received message larger than max ({length} vs. {limit})")
            end = _PREFIX_BYTES + length
            if len(buffer) < end:
                break
            self._messages.append(bytes(buffer[_PREFIX_BYTES:end]))
            del buffer[:end]
            self._connection.buffered_bytes -= _PREFIX_BYTES
        if self._ended and buffer:
            raise StatusError(INTERNAL, "grpc: incomplete message")
        if self._connection.buffered_bytes > _BUFFERED_BYTES:
            raise StatusError(RESOURCE_EXHAUSTED, "grpc: too many large requests on one connection")

    def _discard(self) -> None:
        self._connection.buffered_bytes -= len(self._buffer) + sum(map(len, self._messages))
        self._buffer.clear()
        self._messages.clear()


Method: TypeAlias = Callable[[Call], Awaitable[None]]


def server(methods: Mapping[str, Method], *, message_bytes: int, log: Log) -> Takeover:
    """Return a server of gRPC calls for `ha.http.serve`.

    `methods` are named by their paths: ``/package.Service/Method``.
    """

    async def serve(stream: Stream, data: bytes) -> None:
        await _Connection(stream, methods, message_bytes, log).run(data)

    return serve


async def _reject(call: Call) -> None:
    raise StatusError(UNIMPLEMENTED, f"unknown method {call.metadata[':path']}")


def _status_of(error: BaseException) -> StatusError:
    """Return the status of a call whose method raised an exception, perhaps in a nursery."""
    while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
        error = error.exceptions[0]
    return error if isinstance(error, StatusError) else StatusError(UNKNOWN, "internal error")


class _Connection:
    def __init__(self, stream: Stream, methods: Mapping[str, Method], message_bytes: int, log: Log) -> None:
        self.core = Connection()
        self.message_bytes = message_bytes
        self.buffered_bytes = 0
        self.written = trio.lowlevel.ParkingLot()
        """Calls wait here until the client has accepted their messages."""
        self._stream = stream
        self._methods = methods
        self._log = log
        self._calls: dict[int, Call] = {}
        self._unserved: deque[tuple[int, Call, Method]] = deque()
        """Calls whose workers have not run yet."""
        self._idle_workers = trio.lowlevel.ParkingLot()
        self._is_writing = False
        self._nursery: trio.Nursery

    async def run(self, data: bytes | bytearray) -> None:
        """Serve the connection, on which `data` has been received."""
        async with trio.open_nursery() as self._nursery:
            try:
                self._receive(data)
                while not self.core.failed and (data := await self._stream.receive_some(_RECEIVE_BYTES)):
                    self._receive(data)
                with trio.move_on_after(_LINGER_S):
                    while await self._stream.receive_some(_RECEIVE_BYTES):
                        pass  # the client has not read the reason yet
            except (trio.BrokenResourceError, trio.ClosedResourceError):
                pass  # disconnected
            self._nursery.cancel_scope.cancel()

    def flush(self) -> None:
        """Start a task that sends, if there is something to send and no task sends already."""
        if self.core.has_output and not self._is_writing:
            self._is_writing = True
            self._nursery.start_soon(self._write)

    async def _write(self) -> None:
        """Send until there is no more output."""
        scope = self._nursery.cancel_scope

        def limit_time() -> None:
            scope.deadline = trio.current_time() + _SEND_TIMEOUT_S

        try:
            while output := self.core.take_output():
                await call_if_blocked(self._stream.send_all(output), limit_time)
                if scope.deadline != inf:
                    scope.deadline = inf
                self.written.unpark_all()
        except (trio.BrokenResourceError, trio.ClosedResourceError):
            scope.cancel()  # disconnected
        self._is_writing = False

    def _receive(self, data: bytes | bytearray) -> None:
        for event in self.core.receive(data):
            self._handle(event)
        self.flush()

    def _handle(self, event: Event) -> None:
        match event:
            case RequestReceived():
                self._begin(event.stream_id, event.headers)
                if event.ended:
                    self._feed(event.stream_id, b"", ended=True)
            case DataReceived():
                self._feed(event.stream_id, event.data, ended=event.ended)
            case StreamReset():
                if event.stream_id in self._calls:
                    self._calls[event.stream_id].scope.cancel()
            case ConnectionFailed():
                self._log("client violated HTTP/2", reason=event.reason)
                for call in self._calls.values():
                    call.scope.cancel()

    def _feed(self, stream_id: int, data: bytes, *, ended: bool) -> None:
        if stream_id in self._calls:
            self._calls[stream_id].feed(data, ended=ended)

    def _begin(self, stream_id: int, headers: Mapping[str, str]) -> None:
        """Pass a new call to a worker."""
        if headers.get(":method") != "POST" or not headers.get("content-type", "").startswith("application/grpc"):
            self.core.end(stream_id, _NOT_GRPC)
            return
        try:
            timeout_s = parse_timeout(headers.get("grpc-timeout"))
        except StatusError as error:
            self.core.end(stream_id, RESPONSE_HEADERS + encode_trailers(error.code, error.message))
            return
        call = self._calls[stream_id] = Call(self, stream_id, headers, timeout_s)
        self._unserved.append((stream_id, call, self._methods.get(headers[":path"], _reject)))
        if not self._idle_workers.unpark():
            self._nursery.start_soon(self._work)

    async def _work(self) -> None:
        while True:
            await self._serve(*self._unserved.popleft())
            await self._idle_workers.park()

    async def _serve(self, stream_id: int, call: Call, method: Method) -> None:
        code, message = DEADLINE_EXCEEDED, "context deadline exceeded"
        with call.scope:
            try:
                await method(call)
                code, message = OK, ""
            except Exception as error:  # noqa: BLE001  (one call must not end the others)
                status = _status_of(error)
                code, message = status.code, status.message
                if status.code == UNKNOWN:
                    self._log("call failed", method=call.metadata[":path"], traceback=traceback.format_exc())
        del self._calls[stream_id]
        call.end(code, message)
        if self._calls or self._is_writing:
            self.flush()  # the responses of several calls share one write
        else:
            self._is_writing = True
            await self._write()
