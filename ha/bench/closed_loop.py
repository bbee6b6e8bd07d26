"""Clients that cost next to nothing: one thread and one epoll for all of them.

Each client sends the next request as soon as it has a response. Clients share the machine with the server under test,
so every microsecond that they take is missing there. They have no tasks, streams or deadlines, and parse HTTP only to
find the end of a response.
"""

from __future__ import annotations

import select
import socket  # noqa: TID251  (real connections to real servers, as cheap as possible)
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from time import perf_counter, thread_time  # noqa: TID251  (the cost of requests is real time)
from typing import Self

import httptools
import trio

from ha.compare.measure import CannotMeasureError
from ha.world import Address

_TIMEOUT_S = 10.0
_buffer = memoryview(bytearray(256 * 1024))
"""Shared by all clients: they run in one thread."""


@dataclass(frozen=True, slots=True)
class LoopResult:
    """The latency of each request, and the duration and processor time of the whole run."""

    latencies_s: list[float]
    duration_s: float
    clients_cpu_s: float


class _Client:
    """One connection. `number`: that of its current request."""

    __slots__ = ("_is_complete", "_parser", "number", "sent_s", "socket")

    def __init__(self, address: Address, source: str, number: int) -> None:
        self.socket = socket.create_connection(address, timeout=_TIMEOUT_S, source_address=(source, 0))
        self.socket.settimeout(None)  # a timeout would cost a system call per request
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.number = number
        self.sent_s = 0.0
        self._is_complete = False
        self._parser = httptools.HttpResponseParser(self)

    def on_message_complete(self) -> None:
        """Called by httptools."""
        self._is_complete = True

    def receive(self) -> bool:
        """Return whether the response is complete. Raises CannotMeasureError unless its status is 200."""
        try:
            size = self.socket.recv_into(_buffer)
            self._parser.feed_data(_buffer[:size])
        except (OSError, httptools.HttpParserError) as error:
            raise CannotMeasureError(f"the server broke a connection: {error}") from error
        if not size:
            raise CannotMeasureError("the server closed a connection")
        if not self._is_complete:
            return False
        self._is_complete = False
        if self._parser.get_status_code() != 200:
            raise CannotMeasureError(f"the server responded {bytes(_buffer[: min(size, 300)])!r}")
        return True


class ClosedLoop:
    """A context with `clients` connections to servers that hold the same data. Blocks: call it in a thread.

    `requests` are encoded HTTP requests, which the clients send in turn. Entering the context opens every connection
    and uses it once. With `reconnect`, each request has a new connection, and its latency includes the handshake.
    Raises CannotMeasureError when a server does not respond with status 200.
    """

    def __init__(
        self,
        servers: Sequence[Address],
        source: str,
        requests: Sequence[bytes],
        *,
        clients: int,
        reconnect: bool = False,
    ) -> None:
        self._servers, self._source, self._requests, self._count = servers, source, requests, clients
        self._reconnect = reconnect
        self._clients: dict[int, _Client] = {}
        self._epoll = select.epoll()

    def __enter__(self) -> Self:
        try:
            for number in range(self._count):
                self._connect(number)
            self.run(0.0)
        except OSError as error:
            self._close()
            raise CannotMeasureError(f"{self._names}: {error}") from error
        except BaseException:
            self._close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self._close()

    def run(self, duration_s: float) -> LoopResult:
        """Send requests for `duration_s`, then wait for the last responses."""
        latencies_s = list[float]()
        cpu_s, begun_s = thread_time(), perf_counter()
        end_s = begun_s + duration_s
        for client in list(self._clients.values()):
            self._send(client)
        waiting = self._count
        while waiting:
            ready = self._epoll.poll(_TIMEOUT_S)
            if not ready:
                raise CannotMeasureError(f"{self._names}: {waiting} requests had no response within {_TIMEOUT_S} s")
            for descriptor, _ in ready:
                client = self._clients[descriptor]
                if client.receive():
                    now_s = perf_counter()
                    latencies_s.append(now_s - client.sent_s)
                    client.number += self._count
                    if now_s < end_s:
                        self._send(client)
                    else:
                        waiting -= 1
        return LoopResult(latencies_s, perf_counter() - begun_s, thread_time() - cpu_s)

    def _send(self, client: _Client) -> None:
        """Does not block: the request is small, and nothing else is in the buffer."""
        sent_s = perf_counter()
        if self._reconnect:
            del self._clients[client.socket.fileno()]
            client.socket.close()
            client = self._connect(client.number)
        client.sent_s = sent_s
        client.socket.sendall(self._requests[client.number % len(self._requests)])

    def _connect(self, number: int) -> _Client:
        client = _Client(self._servers[number % self._count % len(self._servers)], self._source, number)
        self._clients[client.socket.fileno()] = client
        self._epoll.register(client.socket, select.EPOLLIN)
        return client

    @property
    def _names(self) -> str:
        return ", ".join(map(str, self._servers))

    def _close(self) -> None:
        self._epoll.close()
        for client in self._clients.values():
            client.socket.close()


@asynccontextmanager
async def in_thread(loop: ClosedLoop) -> AsyncIterator[ClosedLoop]:
    """Open and close the connections without blocking trio."""
    await trio.to_thread.run_sync(loop.__enter__)
    try:
        yield loop
    finally:
        with trio.CancelScope(shield=True):
            await trio.to_thread.run_sync(loop.__exit__)
