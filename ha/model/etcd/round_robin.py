"""The etcd client of upstream's API server: clientv3 on gRPC's ``round_robin``.

Requests rotate over the members whose connection is ready (`ha.model.etcd.connections`), and wait while there is none.
A request stays on its member until the response, the deadline, or the end of the connection. So a member that is cut
from its peers keeps its share of the requests, because it still answers pings.

A range is retried after the code Unavailable. Any other request is retried only if it was never sent (clientv3's
``retry.go``). Only watches require a leader.

Upstream has one client for each resource, for each health check and for compaction. Here each prefix of keys has a
`_Channel`, with its own rotation and connections. So each resource detects a bad member separately.

Deviation: upstream has a watch for each resource, and our API server has one for all. That watch ends with the first
connection to its member that ends, as the watch of the busiest resource does.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from itertools import count
from math import inf
from typing import NoReturn, TypeVar

import msgspec
import trio

from ha.http import HttpError
from ha.model.etcd.api import RangeRequest, TxnRequest, WatchCreateRequest
from ha.model.etcd.client import EtcdClient, decode_http
from ha.model.etcd.client_watch import WatchReader, open_watch
from ha.model.etcd.connections import Connection, Keepalive, Peer
from ha.model.etcd.errors import DEADLINE_EXCEEDED, UNAVAILABLE, EtcdError, EtcdTimeoutError, EtcdUnavailableError
from ha.world import Address, Credentials, Host, with_tls

T = TypeVar("T")

READ_TIMEOUT_S, _WRITE_TIMEOUT_S = 60.0, 34.0
"""The deadlines of API requests: ``--request-timeout``, and ``requestTimeoutUpperBound`` in ``handlers/rest.go``."""
_ATTEMPTS_MAX, _RETRY_PAUSE_S = 100, 0.025
"""From clientv3's ``options.go``. It pauses after each quorum of attempts."""
_START_POLL_S = 0.05


class _NotSentError(Exception):
    """The connection had ended before the request was sent."""


class _Channel:
    """One gRPC client: a connection to each member, and the rotation over them."""

    def __init__(self, host: Host, peers: Sequence[Peer], keepalive: Keepalive) -> None:
        self._random = host.random
        self._changed = trio.lowlevel.ParkingLot()
        self.connections = [Connection(peer, keepalive, host.random, self._update) for peer in peers]
        self._update()

    def _update(self) -> None:
        self._ready = [connection for connection in self.connections if connection.is_ready]
        self._turn = self._random.randrange(len(self._ready) or 1)
        self._changed.unpark_all()

    async def pick(self) -> Connection:
        while not self._ready:
            await self._changed.park()
        self._turn += 1
        return self._ready[self._turn % len(self._ready)]


class RoundRobinClient(EtcdClient):
    """Requests wait until `run` runs. `time_scale` multiplies the durations that upstream has as constants."""

    def __init__(
        self,
        host: Host,
        endpoints: Sequence[Address],
        *,
        tls: Credentials | None,
        keepalive: Keepalive,
        time_scale: float = 1.0,
    ) -> None:
        net = with_tls(host.net, tls)
        super().__init__(net, endpoints, timeout_s=READ_TIMEOUT_S * time_scale)
        self._host, self._keepalive, self._time_scale = host, keepalive, time_scale
        self._peers = [Peer(net, host.net, address, time_scale=time_scale) for address in endpoints]
        self.connected = trio.Event()
        """Set after the first handshake with any member."""
        self._channels: dict[bytes, _Channel] = {}
        self._opened, self._to_run = trio.open_memory_channel[Connection](inf)

    async def run(self) -> NoReturn:
        """Keep the connections until cancelled."""
        async with trio.open_nursery() as nursery:
            for peer in self._peers:
                nursery.start_soon(peer.run)
            await self._wait_first_member()
            self.connected.set()
            async for connection in self._to_run:
                nursery.start_soon(connection.run)
        raise AssertionError("the channel of connections stays open")

    async def _wait_first_member(self) -> None:
        """Unlike upstream, poll without backoff, so that a cluster starts quickly."""

        async def poll(peer: Peer) -> None:
            while not await peer.ping():
                await trio.sleep(_START_POLL_S)
            nursery.cancel_scope.cancel()

        async with trio.open_nursery() as nursery:
            for peer in self._peers:
                nursery.start_soon(poll, peer)

    async def aclose(self) -> None:
        await super().aclose()
        for peer in self._peers:
            await peer.aclose()

    async def _call(self, kind: type[T], path: str, request: object, *, idempotent: bool = False) -> T:
        body = msgspec.json.encode(request)

        async def attempt(connection: Connection) -> T:
            sent_s = trio.current_time()
            response = await connection.peer.endpoint.request("POST", path, body, timeout_s=inf)
            connection.read_s = trio.current_time()
            connection.peer.record_response(sent_s)
            return decode_http(kind, response)

        is_read = idempotent and not isinstance(request, TxnRequest)
        return await self._send(_prefix(request), attempt, is_read=is_read)

    @asynccontextmanager
    async def _watch(self, request: WatchCreateRequest, *, progress_notify: bool) -> AsyncIterator[WatchReader]:
        async with AsyncExitStack() as stack:

            async def attempt(connection: Connection) -> tuple[Connection, WatchReader]:
                endpoint = connection.peer.endpoint
                reader = await open_watch(stack, endpoint, request, timeout_s=inf, progress_notify=progress_notify)
                return connection, reader

            connection, reader = await self._send(b"watch", attempt, is_read=True)

            def record_read() -> None:
                connection.read_s = trio.current_time()

            record_read()
            reader.ignore_silence(on_data=record_read)
            if connection.is_ready:
                with connection.stream() as scope:
                    connection.peer.watches[scope] = None
                    stack.callback(connection.peer.watches.pop, scope)
                    yield reader
                    return
            raise _lost(connection, definite=True)

    async def _send(self, prefix: bytes, attempt: Callable[[Connection], Awaitable[T]], *, is_read: bool) -> T:
        """Make attempts on the connections in turn, as far as clientv3 does. Raises EtcdError."""
        channel, is_sent = self._channel(prefix), False
        with trio.move_on_after((READ_TIMEOUT_S if is_read else _WRITE_TIMEOUT_S) * self._time_scale):
            for attempts in count(1):
                connection = await channel.pick()
                is_sent = True
                try:
                    return await _try(connection, attempt)
                except _NotSentError:
                    is_sent = False
                except EtcdError as error:
                    if not is_read or error.code != UNAVAILABLE or attempts >= _ATTEMPTS_MAX:
                        raise
                    if attempts % (len(self._peers) // 2 + 1) == 0:
                        await trio.sleep(_RETRY_PAUSE_S)
        raise EtcdTimeoutError(DEADLINE_EXCEEDED, "context deadline exceeded", definite=not is_sent)

    def _channel(self, prefix: bytes) -> _Channel:
        if prefix not in self._channels:
            self._channels[prefix] = _Channel(self._host, self._peers, self._keepalive)
            for connection in self._channels[prefix].connections:
                self._opened.send_nowait(connection)
        return self._channels[prefix]


async def _try(connection: Connection, attempt: Callable[[Connection], Awaitable[T]]) -> T:
    """Make one attempt. Raises EtcdError, _NotSentError."""
    with connection.stream():
        try:
            return await attempt(connection)
        except HttpError as error:
            connection.peer.reset()
            if error.definite:
                raise _NotSentError from error
    raise _lost(connection, definite=False)


def _lost(connection: Connection, *, definite: bool) -> EtcdError:
    message = f"the connection to {connection.peer.endpoint.address} ended"
    return EtcdUnavailableError(UNAVAILABLE, message, definite=definite)


def _prefix(request: object) -> bytes:
    """Return the first two segments of a request's key, which name its resource: ``/registry/pods``."""
    key = b""
    if isinstance(request, RangeRequest):
        key = request.key
    elif isinstance(request, TxnRequest) and request.compare:
        key = request.compare[0].key
    return b"/".join(key.split(b"/", 3)[:3])
