"""The client: a pool of connections to one address, and the errors it raises.

A connection is either idle in the pool or owned by one request. After a complete keep-alive response it returns to the
pool. After an error, a timeout, a cancellation or a partly read response it is closed. So a response can never be taken
for that of another request.

The last returned connection is reused first, which keeps the pool as small as the load allows. Before reuse the client
checks that the connection was not idle too long and is not readable: readable means end of file or garbage. The check
cannot be perfect, because the server may close just when the client sends. In that case no byte of a response arrives.
The client then retries a GET or HEAD once on a new connection. Other requests fail with `ConnectionLost`, and their
outcome is unknown.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager

import trio

from ha.http.encoding import encode_headers, encode_request
from ha.http.messages import Response
from ha.http.parsing import ResponseReader
from ha.world import Address, Dialler, Stream

_RECEIVE_BYTES = 64 * 1024
_IDLE_S = 60.0
"""Shorter than the idle timeout of our server and of kube-apiserver (90 s)."""
_RETRIED = frozenset({"GET", "HEAD"})


class HttpError(Exception):
    """A request without a response. `definite`: the request certainly had no effect.

    If it is false the outcome is unknown: the request may still take effect, now or later.
    """

    definite: bool = False


class ConnectError(HttpError):
    """No connection: refused, unreachable, or not established in time. Nothing was sent."""

    definite = True


class RequestTimeout(HttpError):  # noqa: N818  (the usual name)
    """No complete response in time."""


class ConnectionLost(HttpError):  # noqa: N818  (the usual name)
    """The connection ended before the response did."""


class ProtocolError(HttpError):
    """The response is not valid HTTP."""


class _Connection:
    """A stream and its parser."""

    __slots__ = ("idle_since", "reader", "stream")

    def __init__(self, stream: Stream) -> None:
        self.stream = stream
        self.reader = ResponseReader()
        self.idle_since = 0.0

    def is_stale(self) -> bool:
        """Report whether the connection is unfit for another request."""
        if trio.current_time() - self.idle_since > _IDLE_S:
            return True
        probe = getattr(self.stream, "is_readable", None)
        return probe is not None and bool(probe())

    async def send(self, data: bytes) -> None:
        """Send a request. Ignores a broken connection: the server may have responded before it closed."""
        try:
            await self.stream.send_all(data)
        except trio.BrokenResourceError:
            self.reader.keep_alive = False

    async def receive(self) -> None:
        """Read the next bytes of the response. Raises ConnectionLost, ProtocolError."""
        reader = self.reader
        try:
            data = await self.stream.receive_some(_RECEIVE_BYTES)
        except trio.BrokenResourceError as error:
            raise ConnectionLost(f"connection reset: {error.__cause__ or error}") from error
        if data:
            reader.feed(data)
        elif not reader.finish():
            raise ConnectionLost(
                "connection closed during the response" if reader.started else "connection closed without a response"
            )
        if reader.error is not None:
            raise ProtocolError(reader.error)


class StreamedResponse:
    """A response whose body is read while it arrives: ``async for piece in response``.

    Pieces are split anywhere. Iteration raises ConnectionLost if the connection ends before the body, and
    ProtocolError. It has no timeout.
    """

    __slots__ = ("_connection", "headers", "status")

    def __init__(self, connection: _Connection) -> None:
        self._connection = connection
        self.status = connection.reader.status
        self.headers: Mapping[str, str] = connection.reader.headers

    def __aiter__(self) -> StreamedResponse:
        return self

    async def __anext__(self) -> bytes:
        connection, reader = self._connection, self._connection.reader
        while not reader.body:
            if reader.complete:
                raise StopAsyncIteration
            await connection.receive()
        pieces, reader.body = reader.body, []
        return b"".join(pieces)

    async def read(self) -> bytes:
        """Return the rest of the body."""
        return b"".join([piece async for piece in self])


class Client:
    """HTTP/1.1 to one address. Every request carries `headers`. The pool keeps up to `max_idle` idle connections.

    Tasks can share a client. Each request has its own connection.
    """

    def __init__(
        self, net: Dialler, address: Address, *, headers: Mapping[str, str] | None = None, max_idle: int = 8
    ) -> None:
        self.address = address
        self._net = net
        self._fixed = encode_headers({"host": str(address), **(headers or {})})
        self._max_idle = max_idle
        self._idle: list[_Connection] = []
        self._closed = False

    async def request(
        self,
        method: str,
        target: str,
        *,
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
        timeout_s: float,
    ) -> Response:
        """Send a request and return the complete response, within `timeout_s`.

        Raises ConnectError (also if the timeout passes before there is a connection), RequestTimeout, ConnectionLost,
        ProtocolError. A response with an error status is a Response, not an exception.
        """
        deadline = trio.current_time() + timeout_s
        data = encode_request(method, target, self._fixed, headers or {}, body)
        connection = await self._send_request(method, data, deadline, whole=True)
        reader = connection.reader
        response = Response(
            reader.status, b"".join(reader.body), reader.headers.get("content-type", ""), reader.headers
        )
        await self._release(connection)
        return response

    @asynccontextmanager
    async def stream(
        self,
        method: str,
        target: str,
        *,
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
        connect_timeout_s: float,
    ) -> AsyncIterator[StreamedResponse]:
        """Send a request and wait up to `connect_timeout_s` for the head of the response.

        The body is read while it arrives. Raises the same errors as `request`. Leaving the context before the end of
        the body closes the connection.
        """
        deadline = trio.current_time() + connect_timeout_s
        data = encode_request(method, target, self._fixed, headers or {}, body)
        connection = await self._send_request(method, data, deadline, whole=False)
        try:
            yield StreamedResponse(connection)
        finally:
            await self._release(connection)

    async def connect(self, *, timeout_s: float) -> None:
        """Put a connection into the pool, unless it has one. Raises ConnectError."""
        await self._keep(await self._take_idle() or await self._dial(trio.current_time() + timeout_s))

    async def aclose(self) -> None:
        """Close the idle connections, and the others when their requests are done."""
        self._closed = True
        while self._idle:
            await trio.aclose_forcefully(self._idle.pop().stream)

    async def _send_request(self, method: str, data: bytes, deadline: float, *, whole: bool) -> _Connection:
        """Send a request on a pooled or new connection, and read the response or only its head."""
        if self._closed:
            raise trio.ClosedResourceError("this client is closed")
        head_only = method == "HEAD"
        connection = await self._take_idle()
        if connection is not None:
            try:
                await _exchange(connection, data, deadline, head_only=head_only, whole=whole)
            except ConnectionLost:
                if method not in _RETRIED or connection.reader.started:
                    raise
            else:
                return connection
        connection = await self._dial(deadline)
        await _exchange(connection, data, deadline, head_only=head_only, whole=whole)
        return connection

    async def _take_idle(self) -> _Connection | None:
        while self._idle:
            connection = self._idle.pop()
            if not connection.is_stale():
                return connection
            await trio.aclose_forcefully(connection.stream)
        return None

    async def _dial(self, deadline: float) -> _Connection:
        with trio.CancelScope(deadline=deadline):
            try:
                return _Connection(await self._net.dial(self.address))
            except OSError as error:
                raise ConnectError(f"{self.address}: {error}") from error
        raise ConnectError(f"{self.address}: connect timeout")

    async def _release(self, connection: _Connection) -> None:
        reader = connection.reader
        if reader.complete and reader.keep_alive:
            await self._keep(connection)
        else:
            await trio.aclose_forcefully(connection.stream)

    async def _keep(self, connection: _Connection) -> None:
        if len(self._idle) < self._max_idle and not self._closed:
            connection.idle_since = trio.current_time()
            self._idle.append(connection)
        else:
            await trio.aclose_forcefully(connection.stream)


async def _exchange(connection: _Connection, data: bytes, deadline: float, *, head_only: bool, whole: bool) -> None:
    """Send a request and read the response or only its head. Closes the connection on failure."""
    reader = connection.reader
    reader.expect(head_only=head_only)
    scope = trio.CancelScope(deadline=deadline)
    try:
        with scope:
            await connection.send(data)
            while not (reader.complete if whole else reader.status):
                await connection.receive()
    except BaseException:
        await trio.aclose_forcefully(connection.stream)
        raise
    if scope.cancelled_caught:
        await trio.aclose_forcefully(connection.stream)
        raise RequestTimeout("no response in time" if not reader.status else "no complete response in time")
