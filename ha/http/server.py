"""The server: handles the connections of one listener with one handler.

One task per connection reads a request, runs the handler and writes the response. There is no nursery, cancel scope or
second task per request. That makes the common case fast: a handler that responds from memory, without blocking.

*Disconnects.* If a handler blocks for a while, or a response streams, a second task per connection reads ahead. It
cancels the connection at the end of file, and queues further requests (up to `Limits.pipelined`). A client that shuts
down its sending side while a handler blocks counts as disconnected, as in Go's net/http.

Most blocked handlers finish soon, such as a write to the store, and a second task would cost more than they do. So
`call_if_blocked` steps a handler by hand to its first suspension, and one task per server checks `_PATIENCE_S` later
which handlers are still blocked. Reading ahead continues across requests as long as handlers keep blocking for so long.

*Timeouts.* A cancel scope per wait would cost as much as parsing. Instead each connection has a `deadline`, and one
task per server, `_expire_connections`, checks all of them. It runs at the earliest deadline, and at least once per
shortest timeout, so it misses none that is set in between. While a handler runs, its connection has no deadline: the
handler limits its own work.

*Errors.* An exception in a handler is logged and becomes a 500; once a stream has begun, it cuts the connection. An
exception in a connection is logged and ends that connection. Neither ends the server. Cancelling `serve` closes the
listener and every connection at once, including those with stalled readers.
"""

from __future__ import annotations

import logging
import traceback
from collections.abc import Callable
from dataclasses import dataclass, field
from math import inf
from typing import NoReturn

import trio

from ha.http.drain import Drain
from ha.http.encoding import CONTINUE, LAST_CHUNK, encode_chunk, encode_date, encode_response, encode_stream_head
from ha.http.messages import Handler, Limits, Log, Request, Response, StreamingResponse, Takeover, Tunnel
from ha.http.parsing import Incoming, Rejection, RequestReader
from ha.tcp import accept_forever, identity_of, peer_of
from ha.world import Listener, Stream
from ha.world.blocking import call_if_blocked

_HTTP2_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
"""The first bytes of every HTTP/2 client."""
_RECEIVE_BYTES = 64 * 1024
_WRITE_BYTES = 64 * 1024
"""Larger responses take several writes, each with its own send timeout.

A client that reads this much in time is slow, not stalled.
"""

_PATIENCE_S = 0.25
"""After this time a second task checks whether the client of a blocked handler is still connected."""


class _ClientDisconnectedError(Exception):
    """The connection broke while a response was being sent."""


async def serve(
    listener: Listener,
    handler: Handler,
    *,
    limits: Limits | None = None,
    log: Log | None = None,
    wall_clock: Callable[[], float] | None = None,
    http2: Takeover | None = None,
    drain: Drain | None = None,
    task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
) -> NoReturn:
    """Respond to every request on `listener` with `handler`, until cancelled.

    `log` is `Host.log`; without it, errors go to the logger ``ha.http``. Responses have a Date header only with a
    `wall_clock`, because RFC 9110 6.6.1 forbids one from a server without a clock. `http2` takes over the connections
    of clients that begin with HTTP/2.
    """
    service = _Service(handler, limits or Limits(), log or _log_to_logging, wall_clock, http2)
    async with listener, trio.open_nursery() as nursery:
        nursery.start_soon(_expire_connections, service)
        nursery.start_soon(_check_blocked_handlers, service)
        task_status.started()
        with trio.CancelScope() as accepting:
            if drain is not None:
                nursery.start_soon(_drain, drain, accepting, service)
            await accept_forever(listener, lambda stream: nursery.start_soon(_serve_one, stream, service), service.log)
        await listener.aclose()
        await trio.sleep_forever()


async def _drain(drain: Drain, accepting: trio.CancelScope, service: _Service) -> None:
    await drain.closing.wait()
    accepting.cancel()
    service.is_closing = True
    while service.connections:
        for connection in service.connections:
            connection.close_if_idle()
        await trio.sleep(_PATIENCE_S)
    drain.finished.set()


def _log_to_logging(message: str, **fields: object) -> None:
    logging.getLogger("ha.http").error("%s %s", message, fields)


@dataclass(slots=True, eq=False)
class _Service:
    """State that the connections of one server share."""

    handler: Handler
    limits: Limits
    log: Log
    wall_clock: Callable[[], float] | None
    http2: Takeover | None
    is_closing: bool = False
    connections: dict[_Connection, None] = field(default_factory=dict)
    connected: trio.lowlevel.ParkingLot = field(default_factory=trio.lowlevel.ParkingLot)
    blocked: dict[_Connection, int] = field(default_factory=dict)
    """Connections whose handler is blocked, with their number of blocked handlers so far."""
    some_blocked: trio.lowlevel.ParkingLot = field(default_factory=trio.lowlevel.ParkingLot)

    def date(self) -> bytes:
        """Return the Date header line, or nothing without a clock."""
        return b"" if self.wall_clock is None else encode_date(int(self.wall_clock()))


async def _expire_connections(service: _Service) -> NoReturn:
    limits = service.limits
    shortest_s = min(limits.head_timeout_s, limits.idle_timeout_s, limits.send_timeout_s)
    while True:
        if not service.connections:
            await service.connected.park()
        now = trio.current_time()
        wake = now + shortest_s
        for connection in service.connections:
            if connection.deadline <= now:
                connection.expire()
            elif connection.deadline < wake:
                wake = connection.deadline
        await trio.sleep_until(wake)


async def _check_blocked_handlers(service: _Service) -> NoReturn:
    while True:
        if not service.blocked:
            await service.some_blocked.park()
        before = list(service.blocked.items())
        await trio.sleep(_PATIENCE_S)
        for connection, number in before:
            if service.blocked.get(connection) == number:
                connection.start_reading_ahead()


async def _serve_one(stream: Stream, service: _Service) -> None:
    """Serve one connection, and log its exceptions."""
    try:
        connection = _Connection(stream, service)
        service.connections[connection] = None
        service.connected.unpark_all()
        try:
            await connection.run()
        finally:
            del service.connections[connection]
            connection.discard()
        first, takeover, rest = connection.http2_data, connection.takeover, connection.rest
        del connection  # the other protocol keeps its connection for long
        if takeover is not None:
            await takeover(stream, rest)
        elif service.http2 is not None and first is not None and first.startswith(_HTTP2_PREFACE):
            await service.http2(stream, first.removeprefix(_HTTP2_PREFACE))
    except (trio.BrokenResourceError, trio.ClosedResourceError):
        pass  # the client of a takeover disconnected
    except Exception:  # noqa: BLE001  (one connection must not end the others)
        service.log("connection failed", traceback=traceback.format_exc())
    finally:
        await trio.aclose_forcefully(stream)


@dataclass(slots=True, eq=False)
class _Connection:
    """One connection. `run` responds; `_read_ahead` reads while a handler is blocked."""

    _stream: Stream
    _service: _Service
    _reader: RequestReader = field(init=False)
    deadline: float = inf
    http2_data: bytes | None = field(init=False)
    """The first bytes of a client as long as they may begin HTTP/2, else None."""
    takeover: Takeover | None = None
    """What continues on this connection after `run`."""
    _message_deadline: float = inf
    _nursery: trio.Nursery = field(init=False, repr=False)
    _request_ready: trio.lowlevel.ParkingLot = field(default_factory=trio.lowlevel.ParkingLot)
    """`run` waits here until the read-ahead task has a request."""
    _queue_space: trio.lowlevel.ParkingLot = field(default_factory=trio.lowlevel.ParkingLot)
    """The read-ahead task waits here for space in the queue of requests."""
    _reading_ahead: bool = False
    """Whether the read-ahead task runs, so that no other task may receive."""
    _blocked: bool = False
    """Whether a handler was blocked for `_PATIENCE_S` since the read-ahead task last delivered a request."""
    _blocks_total: int = 0
    _awaiting_request: bool = False
    _writing: bool = False
    _disconnected: bool = False
    _expired: bool = False

    def __post_init__(self) -> None:
        self._reader = RequestReader(self._service.limits, peer_of(self._stream))
        self.http2_data = None if self._service.http2 is None else b""

    async def run(self) -> None:
        """Respond until either side closes the connection."""
        async with trio.open_nursery() as self._nursery:
            try:
                await self._respond_to_all()
            except _ClientDisconnectedError:
                pass  # disconnected while sending
            except (trio.BrokenResourceError, trio.ClosedResourceError):
                pass  # disconnected while receiving
            self._nursery.cancel_scope.cancel()
        if self._expired and self._awaiting_request and self._reader.in_message:
            with trio.move_on_after(self._service.limits.linger_s):
                await self._send_rejection(Rejection(408, "request timeout"))

    @property
    def rest(self) -> bytes:
        """What the client has sent after a request to switch the protocol."""
        return bytes(self._reader.rest)

    def discard(self) -> None:
        self._reader.discard()

    def expire(self) -> None:
        """End the connection, because its deadline has passed."""
        self.deadline = inf
        self._expired = True
        self._nursery.cancel_scope.cancel()

    def close_if_idle(self) -> None:
        if self._awaiting_request and not self._reader.in_message:
            self.expire()

    async def _respond_to_all(self) -> None:
        while (incoming := await self._next_request()) is not None:
            if not await self._respond(incoming) or self._disconnected:
                return
            if self._reader.requests:
                await trio.lowlevel.checkpoint()  # let other connections run between pipelined requests
        if self._reader.rejection is not None:
            await self._reject(self._reader.rejection)

    # Reading

    async def _next_request(self) -> Incoming | None:
        """Return the next request, or None if there will be none: rejected, closing, or disconnected."""
        reader = self._reader
        while not reader.requests:
            if reader.closing or self._disconnected:
                return None
            if reader.wants_continue:
                reader.wants_continue = False
                await self._send(CONTINUE)
            self._awaiting_request = True
            self._set_deadline()
            if self._reading_ahead:
                await self._request_ready.park()
            else:
                data = await self._stream.receive_some(_RECEIVE_BYTES)
                if not data:
                    return None
                if self.http2_data is not None:
                    self.http2_data += data
                    if self.http2_data.startswith(_HTTP2_PREFACE):
                        return None
                    if _HTTP2_PREFACE.startswith(self.http2_data):
                        continue
                    data, self.http2_data = self.http2_data, None
                reader.identity = identity_of(self._stream)
                reader.feed(data)
        self._awaiting_request = False
        self.deadline = self._message_deadline = inf
        incoming = reader.requests.popleft()
        if self._reading_ahead:
            self._queue_space.unpark()
        return incoming

    def _set_deadline(self) -> None:
        """Set the deadline for the client's next step."""
        now = trio.current_time()
        limits = self._service.limits
        if not self._reader.in_message:
            self.deadline = now + limits.idle_timeout_s
        elif self._message_deadline == inf or not self._reader.in_head:
            self.deadline = self._message_deadline = now + limits.head_timeout_s
        else:
            self.deadline = self._message_deadline  # further bytes of a head do not extend its deadline

    def _note_block(self) -> None:
        self._blocks_total += 1
        service = self._service
        service.blocked[self] = self._blocks_total
        if service.some_blocked:
            service.some_blocked.unpark_all()

    def start_reading_ahead(self) -> None:
        self._blocked = True
        if not self._reading_ahead:
            self._reading_ahead = True
            self._nursery.start_soon(self._read_ahead)

    async def _read_ahead(self) -> None:
        reader = self._reader
        try:
            while True:
                if len(reader.requests) >= self._service.limits.pipelined:
                    await self._queue_space.park()
                    continue
                data = await self._stream.receive_some(_RECEIVE_BYTES)
                if not data:
                    break
                reader.feed(data)
                if not self._awaiting_request:
                    continue
                if reader.requests or reader.closing or reader.wants_continue:
                    self._awaiting_request = False
                    self._request_ready.unpark()
                    if not self._blocked:
                        self._reading_ahead = False
                        return
                    self._blocked = False
                else:
                    self._set_deadline()
        except (trio.BrokenResourceError, trio.ClosedResourceError):
            self._writing = False  # the current response has no reader
        self._disconnected = True
        if not self._writing:
            self._nursery.cancel_scope.cancel()

    # Responding

    async def _respond(self, incoming: Incoming) -> bool:
        """Respond to one request. Returns whether the connection can continue."""
        service = self._service
        request, keep_alive, http_1_0 = incoming
        head_only = request.method == "HEAD"
        try:
            blocks = self._blocks_total
            try:
                response = await call_if_blocked(service.handler(request), self._note_block)
            finally:
                if self._blocks_total != blocks:
                    del service.blocked[self]
            keep_alive = keep_alive and not service.is_closing
            if isinstance(response, Tunnel):
                self.takeover = response.takeover
                return False
            if isinstance(response, StreamingResponse):
                keep_alive = keep_alive and not http_1_0
                data = encode_stream_head(response, date=service.date(), keep_alive=keep_alive, http_1_0=http_1_0)
            else:
                data = encode_response(
                    response, date=service.date(), keep_alive=keep_alive, http_1_0=http_1_0, head_only=head_only
                )
        except Exception:  # noqa: BLE001  (any exception in a handler becomes a 500)
            self._log_failure("handler failed", request)
            response = Response(500, b"internal server error\n", "text/plain")
            data = encode_response(
                response, date=service.date(), keep_alive=keep_alive, http_1_0=http_1_0, head_only=head_only
            )
        if isinstance(response, StreamingResponse) and not head_only:
            return await self._stream_body(request, response, data, chunked=not http_1_0) and keep_alive
        self._writing = True
        await self._send(data)
        self._writing = False
        return keep_alive

    async def _stream_body(self, request: Request, response: StreamingResponse, head: bytes, *, chunked: bool) -> bool:
        self.start_reading_ahead()
        await self._send(head)

        async def send(piece: bytes) -> None:
            if piece:
                await self._send(encode_chunk(piece) if chunked else piece)
            else:
                await trio.lowlevel.checkpoint()

        try:
            await response.source(send)
        except _ClientDisconnectedError:
            raise
        except Exception:  # noqa: BLE001  (the client notices the cut connection)
            self._log_failure("streaming response failed", request)
            return False
        if chunked:
            await self._send(LAST_CHUNK)
        return True

    async def _reject(self, rejection: Rejection) -> None:
        """Send an error as the last response, and let the client read it before the connection closes.

        Closing a socket while data arrives resets it, and a reset destroys data that the client has not read yet.
        """
        await self._send_rejection(rejection)
        with trio.move_on_after(self._service.limits.linger_s):
            await self._stream.send_eof()
            if self._reading_ahead:
                await trio.sleep_forever()  # the read-ahead task discards the data, and cancels this on disconnect
            while await self._stream.receive_some(_RECEIVE_BYTES):
                pass

    async def _send_rejection(self, rejection: Rejection) -> None:
        response = Response(rejection.status, f"{rejection.message}\n".encode(), "text/plain")
        date = self._service.date()
        await self._send(encode_response(response, date=date, keep_alive=False, http_1_0=False, head_only=False))

    async def _send(self, data: bytes) -> None:
        """Send all data, as long as the client accepts some of it within the send timeout."""
        timeout_s = self._service.limits.send_timeout_s
        try:
            if len(data) <= _WRITE_BYTES:
                self.deadline = trio.current_time() + timeout_s
                await self._stream.send_all(data)
            else:
                for start in range(0, len(data), _WRITE_BYTES):
                    self.deadline = trio.current_time() + timeout_s
                    await self._stream.send_all(memoryview(data)[start : start + _WRITE_BYTES])
        except (trio.BrokenResourceError, trio.ClosedResourceError) as error:
            raise _ClientDisconnectedError from error
        self.deadline = inf

    def _log_failure(self, message: str, request: Request) -> None:
        self._service.log(
            message,
            method=request.method,
            target=request.target,
            peer=request.peer,
            traceback=traceback.format_exc(),
        )
