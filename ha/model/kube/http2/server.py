"""The API server's end of HTTP/2: a task for each stream, with the handler that also serves HTTP/1.1.

The connection answers pings however the handlers fare. As upstream, it sends GOAWAY in four cases:

* The server shuts down.
* ``--goaway-chance`` picks a request (k8s.io/apiserver, ``filters/goaway.go``). The frame leaves when the handler has
  ended, also if the client has reset the stream.
* A request is not authenticated, for example because the client's certificate has expired.
* No stream was open for `Limits.idle_timeout_s`.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from math import inf

import trio

from ha.http import Handler, Limits, Request, Response, StreamingResponse, Tunnel
from ha.http.drain import Drain
from ha.model.grpc.connection import Connection, ConnectionFailed, DataReceived, Event, RequestReceived, StreamReset
from ha.model.grpc.hpack import encode_headers
from ha.tcp import identity_of, peer_of
from ha.world import Random, Stream

MAX_STREAMS = 100
"""kube-apiserver's default."""
_LIMITS = Limits()
_RECEIVE_BYTES = 64 << 10


@dataclass(frozen=True, slots=True)
class Http2Server:
    handler: Handler
    random: Random
    drain: Drain
    goaway_chance: float = 0.0
    max_streams: int = MAX_STREAMS

    async def serve(self, stream: Stream, received: bytes) -> None:
        """Serve one connection. See ``http2`` of `ha.http.serve`."""
        with self.drain.delayed():
            async with trio.open_nursery() as nursery:
                await _Session(self, stream, nursery).run(received)
                nursery.cancel_scope.cancel()


@dataclass(slots=True)
class _Call:
    headers: Mapping[str, str]
    body: bytearray = field(default_factory=bytearray)
    scope: trio.CancelScope | None = None
    """That of the handler. None: the request is still arriving."""


class _Session:
    def __init__(self, server: Http2Server, stream: Stream, nursery: trio.Nursery) -> None:
        self._server = server
        self._stream = stream
        self._nursery = nursery
        self._connection = Connection(server.max_streams)
        self._calls: dict[int, _Call] = {}
        self._has_output = trio.lowlevel.ParkingLot()
        self._has_sent = trio.lowlevel.ParkingLot()
        self._idle_since_s = trio.current_time()

    async def run(self, data: bytes | bytearray) -> None:
        """Receive until the client has closed the connection."""
        self._nursery.start_soon(self._keep_sending)
        self._nursery.start_soon(self._leave_when_due)
        while True:
            for event in self._connection.receive(data):
                self._on_event(event)
            self._flush()
            try:
                data = await self._stream.receive_some(_RECEIVE_BYTES)
            except (trio.BrokenResourceError, trio.ClosedResourceError):
                return
            if not data:
                return

    def _flush(self) -> None:
        if self._connection.has_output or self._connection.is_finished:
            self._has_output.unpark_all()

    async def _keep_sending(self) -> None:
        connection, scope = self._connection, self._nursery.cancel_scope
        while connection.has_output or not connection.is_finished:
            if not connection.has_output:
                await self._has_output.park()
                continue
            try:
                await self._stream.send_all(connection.take_output())
            except (trio.BrokenResourceError, trio.ClosedResourceError):
                scope.cancel()
            self._has_sent.unpark_all()
        scope.deadline = trio.current_time() + _LIMITS.linger_s  # a reset would destroy the last response

    async def _leave_when_due(self) -> None:
        closing, idle_s = self._server.drain.closing, _LIMITS.idle_timeout_s
        while not closing.is_set() and trio.current_time() < self._idle_since_s + idle_s:
            with trio.move_on_at(min(self._idle_since_s, trio.current_time()) + idle_s):
                await closing.wait()
        self._connection.go_away()
        self._flush()

    def _on_event(self, event: Event) -> None:
        if isinstance(event, ConnectionFailed):
            return  # `_keep_sending` ends the connection
        if isinstance(event, RequestReceived):
            self._calls[event.stream_id] = _Call(event.headers)
            self._idle_since_s = inf
        if (call := self._calls.get(event.stream_id)) is None:
            return
        if isinstance(event, StreamReset):
            self._forget(event.stream_id)
            if call.scope is not None:
                call.scope.cancel()
        elif call.scope is None:
            if isinstance(event, DataReceived):
                call.body += event.data
                self._connection.open_window(event.stream_id)
            if event.ended or len(call.body) > _LIMITS.body_bytes:
                call.scope = trio.CancelScope()
                self._nursery.start_soon(self._respond, event.stream_id, call, call.scope)

    def _forget(self, stream_id: int) -> None:
        self._calls.pop(stream_id, None)
        if not self._calls:
            self._idle_since_s = trio.current_time()

    async def _respond(self, stream_id: int, call: _Call, scope: trio.CancelScope) -> None:
        connection, chance = self._connection, self._server.goaway_chance
        is_last = chance > 0 and self._server.random.random() < chance

        async def send(piece: bytes) -> None:
            await trio.lowlevel.checkpoint_if_cancelled()
            connection.send_data(stream_id, piece)
            self._flush()
            while connection.is_sending(stream_id):
                await self._has_sent.park()

        with scope:
            response = await self._handle(call)
            if is_last or response.status == 401:
                connection.go_away()
            head = {":status": str(response.status), "content-type": response.content_type, **response.headers}
            connection.send_headers(stream_id, encode_headers((name.lower(), value) for name, value in head.items()))
            self._flush()
            if call.headers.get(":method") != "HEAD":
                if isinstance(response, StreamingResponse):
                    await response.source(send)
                else:
                    connection.send_data(stream_id, response.body)
            connection.end(stream_id, b"")
        if is_last:
            connection.go_away()
        self._forget(stream_id)
        self._flush()

    async def _handle(self, call: _Call) -> Response | StreamingResponse:
        if len(call.body) > _LIMITS.body_bytes:
            return Response(413, b"the body is too large\n", "text/plain")
        headers = {name: value for name, value in call.headers.items() if not name.startswith(":")}
        method, target, stream = call.headers.get(":method", ""), call.headers[":path"], self._stream
        request = Request(method, target, headers, bytes(call.body), peer_of(stream), identity_of(stream))
        response = await self._server.handler(request)
        return (
            Response(505, b"this request needs HTTP/1.1\n", "text/plain") if isinstance(response, Tunnel) else response
        )
