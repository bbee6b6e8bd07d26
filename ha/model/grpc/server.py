"""Serves gRPC calls on one HTTP/2 connection.

One task per connection receives, and every call runs in a worker task. So a call can wait for the store while others
continue. Starting a task is expensive, so workers are reused until the connection ends.
There is at most one task that sends. It starts when there is output, so the responses of calls that end together share
one write.

A method is a function of its `Call`. It is cancelled when the client resets the stream, when the time in its
``grpc-timeout`` is over, and when the connection ends. A `StatusError` ends the call with this status. Any other
exception in a method is logged, and ends only its call, too.

*Batches.* A task for each call costs more than a read of the store. So a `BatchMethod` serves all unary calls that
arrive together in one task. It is cancelled only when all of these calls are reset or past their deadlines.
Each call still ends at its own deadline, even if its request is incomplete.

*Memory.* A message may have at most `message_bytes`. All messages of a connection that wait for their methods may have
at most `_BUFFERED_BYTES`. A call that exceeds this limit fails. `Call.send` waits until the client has accepted the
previous message.
"""

from __future__ import annotations

import traceback
from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from math import inf
from struct import Struct
from typing import NamedTuple, TypeAlias

import trio

from ha.http import Log, Takeover
from ha.model.grpc.connection import Connection, ConnectionFailed, DataReceived, RequestReceived, StreamReset
from ha.model.grpc.hpack import encode_headers
from ha.model.grpc.status import (
    CANCELLED,
    DEADLINE_EXCEEDED,
    INTERNAL,
    OK,
    OK_TRAILERS,
    RESOURCE_EXHAUSTED,
    RESPONSE_HEADERS,
    UNIMPLEMENTED,
    UNKNOWN,
    StatusError,
    encode_trailers,
    parse_timeout,
)
from ha.world import Stream
from ha.world.blocking import call_if_blocked

_RECEIVE_BYTES = 64 << 10
_BUFFERED_BYTES = 32 << 20
_SEND_TIMEOUT_S = 15.0
"""A client that does not accept a write for this time is disconnected."""
_BATCH_CALLS = 128
"""The responses of a full batch are sent at once. So the client works on them while the next batch is served."""
_LINGER_S = 1.0
"""How long a client that violated the protocol may read the reason before the connection is closed."""
_PREFIX = Struct(">BL")
"""Every message follows a flag (compressed) and its length."""
_PREFIX_BYTES = _PREFIX.size
_NOT_GRPC = encode_headers([(":status", "415")])


class Call:
    """One call: the messages that the client sends, and those that it receives."""

    __slots__ = (
        "_buffer", "_connection", "_ended", "_error", "_has_headers", "_messages", "_received", "_stream_id",
        "deadline", "job", "metadata",
    )  # fmt: skip

    def __init__(self, connection: _Connection, stream_id: int, metadata: Mapping[str, str], deadline: float) -> None:
        self.metadata = metadata
        """The headers of the request."""
        self.deadline = deadline
        self.job: _Job | None = None
        """The job that serves this call. None while a call of a `BatchMethod` waits for its request."""
        self._connection = connection
        self._stream_id = stream_id
        self._buffer = bytearray()
        self._messages: list[bytes] = []
        self._error: StatusError | None = None
        self._ended = self._has_headers = False
        self._received: trio.lowlevel.ParkingLot | None = None
        """Created by the first wait. Most calls never wait: their only message has already arrived."""

    async def receive(self) -> bytes | None:
        """Return the client's next message, or None if it sends no more. Raises StatusError."""
        while not (self._messages or self._error or self._ended):
            if self._received is None:
                self._received = trio.lowlevel.ParkingLot()
            await self._received.park()
        return self.receive_nowait()

    def receive_nowait(self) -> bytes | None:
        """Return the next message that has arrived, or None. Raises StatusError."""
        if not self._messages:
            if self._error is not None:
                raise self._error
            return None
        message = self._messages.pop(0)
        self._connection.buffered_bytes -= len(message)
        if not self._ended and not self._messages:
            self._connection.core.open_window(self._stream_id)
            self._connection.flush()
        return message

    async def send(self, message: bytes) -> None:
        """Send a message, after the client has accepted the previous one."""
        core = self._connection.core
        while core.is_sending(self._stream_id):
            await self._connection.written.park()
        if not self._has_headers:
            self._has_headers = True
            core.send_headers(self._stream_id, RESPONSE_HEADERS)
        core.send_data(self._stream_id, _PREFIX.pack(0, len(message)) + message)
        self._connection.flush()

    def flush(self) -> None:
        """Send the responses so far. Otherwise they wait until the method returns."""
        self._connection.flush()

    def respond(self, message: bytes) -> None:
        """End a unary call with its response."""
        if self._close():
            data = _PREFIX.pack(0, len(message)) + message
            self._connection.core.respond(self._stream_id, RESPONSE_HEADERS, data, OK_TRAILERS)

    def end(self, code: int, message: str) -> None:
        """End the call after the messages that were sent. Does nothing if it has ended."""
        if self._close():
            trailers = encode_trailers(code, message)
            self._connection.core.end(self._stream_id, trailers if self._has_headers else RESPONSE_HEADERS + trailers)

    def feed(self, data: bytes, ended: bool) -> bool:  # noqa: FBT001  (keyword arguments are slower)
        """Add data from the client. Return whether `receive` can return at once."""
        self._ended = ended
        if self._error is None:
            self._buffer += data
            self._connection.buffered_bytes += len(data)
            try:
                self._split()
            except StatusError as error:
                self._error = error
                self._discard()
        if self._received is not None:
            self._received.unpark_all()
        if self._messages or self._error:
            return True
        self._connection.core.open_window(self._stream_id)  # for the rest of an incomplete message
        return ended

    def _close(self) -> bool:
        """Remove the call from its connection. Return False if it had already ended."""
        if self._connection.calls.pop(self._stream_id, None) is None:
            return False
        if self._buffer or self._messages:
            self._discard()
        if self.job is not None:
            self.job.open_calls -= 1
        return True

    def _split(self) -> None:
        """Take complete messages out of the buffer."""
        buffer, connection = self._buffer, self._connection
        while len(buffer) >= _PREFIX_BYTES:
            is_compressed, length = _PREFIX.unpack_from(buffer)
            if is_compressed:
                raise StatusError(UNIMPLEMENTED, "grpc: compressed messages are not supported")
            if length > (limit := connection.message_bytes):
                raise StatusError(RESOURCE_EXHAUSTED, f"grpc: received message larger than max ({length} vs. {limit})")
            end = _PREFIX_BYTES + length
            if len(buffer) < end:
                break
            self._messages.append(bytes(buffer[_PREFIX_BYTES:end]))
            del buffer[:end]
            connection.buffered_bytes -= _PREFIX_BYTES
        if self._ended and buffer:
            raise StatusError(INTERNAL, "grpc: incomplete message")
        if connection.buffered_bytes > _BUFFERED_BYTES:
            raise StatusError(RESOURCE_EXHAUSTED, "grpc: too many large requests on one connection")

    def _discard(self) -> None:
        self._connection.buffered_bytes -= len(self._buffer) + sum(map(len, self._messages))
        self._buffer.clear()
        self._messages.clear()


class BatchMethod(NamedTuple):
    """A unary method. `serve` gets calls whose requests have arrived, and ends each with `respond` or `end`."""

    serve: Callable[[list[Call]], Awaitable[None]]


Method: TypeAlias = Callable[[Call], Awaitable[None]] | BatchMethod


class _Job:
    """A worker's unit of work: one call, or a batch."""

    __slots__ = ("calls", "method", "open_calls", "scope")

    def __init__(self, method: Method) -> None:
        self.method = method
        self.calls: list[Call] = []
        self.open_calls = 0
        self.scope = trio.CancelScope()

    def add(self, call: Call) -> None:
        call.job = self
        self.calls.append(call)
        self.open_calls += 1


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
        self.calls: dict[int, Call] = {}
        self.written = trio.lowlevel.ParkingLot()
        """Calls wait here until the client has accepted their messages."""
        self._stream = stream
        self._methods = methods
        self._log = log
        self._unserved: deque[_Job] = deque()
        """Jobs whose workers have not run yet."""
        self._idle_workers = trio.lowlevel.ParkingLot()
        self._is_writing = False
        self._expiry = trio.CancelScope()
        """Its deadline is no later than that of any call."""
        self._nursery: trio.Nursery

    async def run(self, data: bytes | bytearray) -> None:
        """Serve the connection, on which `data` has been received."""
        async with trio.open_nursery() as self._nursery:
            self._nursery.start_soon(self._expire_calls)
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

    async def _expire_calls(self) -> None:
        """End each call at its deadline, until cancelled."""
        while True:
            with self._expiry:
                await trio.sleep_forever()
            now = trio.current_time()
            for stream_id, call in list(self.calls.items()):
                if call.deadline <= now:
                    self._cancel(stream_id, DEADLINE_EXCEEDED, "context deadline exceeded")
            self._expiry = trio.CancelScope(deadline=min((call.deadline for call in self.calls.values()), default=inf))
            self.flush()

    def _receive(self, data: bytes | bytearray) -> None:
        batches: dict[str, _Job] = {}
        for event in self.core.receive(data):
            if type(event) is DataReceived:
                self._feed(event.stream_id, event.data, event.ended, batches)
            elif type(event) is RequestReceived:
                self._begin(event.stream_id, event.headers)
                if event.ended:
                    self._feed(event.stream_id, b"", True, batches)
            elif type(event) is StreamReset:
                self._cancel(event.stream_id)
            elif type(event) is ConnectionFailed:
                self._log("client violated HTTP/2", reason=event.reason)
                for stream_id in list(self.calls):
                    self._cancel(stream_id)
        self.flush()

    def _begin(self, stream_id: int, headers: Mapping[str, str]) -> None:
        """Add a call. Start its method, unless that is a `BatchMethod`."""
        if headers.get(":method") != "POST" or not headers.get("content-type", "").startswith("application/grpc"):
            self.core.end(stream_id, _NOT_GRPC)
            return
        call = self.calls[stream_id] = Call(self, stream_id, headers, inf)
        if "grpc-timeout" in headers:
            try:
                call.deadline = trio.current_time() + parse_timeout(headers["grpc-timeout"])
            except StatusError as error:
                call.end(error.code, error.message)
                return
            if call.deadline < self._expiry.deadline:  # noqa: PLR1730  (setting a deadline is slow)
                self._expiry.deadline = call.deadline
        method = self._methods.get(headers[":path"], _reject)
        if type(method) is not BatchMethod:
            self._start(method).add(call)

    def _feed(self, stream_id: int, data: bytes, ended: bool, batches: dict[str, _Job]) -> None:  # noqa: FBT001
        """Pass data to a call. If that completes the request of a `BatchMethod`, add the call to its batch."""
        call = self.calls.get(stream_id)
        if call is not None and call.feed(data, ended) and call.job is None:
            path = call.metadata[":path"]
            if path not in batches or batches[path].open_calls in (0, _BATCH_CALLS):
                batches[path] = self._start(self._methods[path])
            batches[path].add(call)

    def _cancel(self, stream_id: int, code: int = CANCELLED, message: str = "") -> None:
        """End a call. Cancel its job if that has no other open call."""
        if (call := self.calls.get(stream_id)) is not None:
            call.end(code, message)
            if call.job is not None and not call.job.open_calls:
                call.job.scope.cancel()

    def _start(self, method: Method) -> _Job:
        job = _Job(method)
        self._unserved.append(job)
        if not self._idle_workers.unpark():
            self._nursery.start_soon(self._work)
        return job

    async def _work(self) -> None:
        while True:
            await self._serve(self._unserved.popleft())
            await self._idle_workers.park()

    async def _serve(self, job: _Job) -> None:
        code, message = OK, ""
        method, calls = job.method, job.calls
        with job.scope:
            try:
                await (method.serve(calls) if isinstance(method, BatchMethod) else method(calls[0]))
            except Exception as error:  # noqa: BLE001  (one job must not end the others)
                status = _status_of(error)
                code, message = status.code, status.message
                if status.code == UNKNOWN:
                    self._log("call failed", method=calls[0].metadata[":path"], traceback=traceback.format_exc())
        if job.open_calls:
            for call in calls:
                call.end(code, message)
        is_full = len(calls) >= _BATCH_CALLS
        calls.clear()  # break the reference cycle with the job
        if self._is_writing or (self.calls and not is_full):
            self.flush()  # the responses of several jobs share one write
        else:
            self._is_writing = True
            await self._write()
