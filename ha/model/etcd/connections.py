"""The life of a gRPC connection to a member, as grpc-go manages it, imitated over HTTP/1.1.

A connection is *ready* from its handshake until one of three things ends it. Errors and timeouts of requests do not.

* A reset or a refusal: the process is gone. It ends the connection immediately.
* ``TCP_USER_TIMEOUT``: sent data stays unacknowledged for `Keepalive.timeout_s`. The machine or the network is silent.
* The keepalive: nothing was read for `Keepalive.idle_s`, and a ping stays unanswered for `Keepalive.timeout_s`. The
  process is frozen, but its kernel still acknowledges. Without an open request the ping waits for the next request.

Then the client reconnects with exponential backoff. Sources: grpc-go's ``http2_client.go`` (``keepalive``),
``clientconn.go`` (``resetTransport``) and ``backoff.go``.

HTTP/1.1 needs a socket for each request, and streams do not report acknowledgements. So a `Connection` is only state,
and all connections to a member share the sockets of one `Peer`. The handshake and the ping are ``GET /version``, which
a member answers without a leader. A TCP handshake stands in for the acknowledgement, because the kernel completes it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from itertools import count
from math import inf
from typing import NoReturn

import msgspec
import trio

from ha.http import Client, HttpError, RequestTimeout
from ha.model.etcd.endpoints import Endpoint
from ha.world import Address, Dialler, Random, Stream

_BACKOFF_FIRST_S, _BACKOFF_MAX_S, _BACKOFF_FACTOR, _BACKOFF_JITTER = 1.0, 120.0, 1.6, 0.2
_CONNECT_S = 20.0
_UNANSWERED_DIALS_MAX = 16
"""More sockets wait for a ping. They would fill the backlog of a frozen member, and then its kernel would look dead."""
_REDIAL_S = 0.1


class Keepalive(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The defaults are the API server's (k8s.io/apiserver, ``storagebackend/factory/etcd3.go``)."""

    idle_s: float = 30.0
    timeout_s: float = 10.0


class Peer:
    """One member: the sockets that all connections to it share. `tcp` dials without TLS."""

    def __init__(self, net: Dialler, tcp: Dialler, address: Address, *, time_scale: float) -> None:
        self.endpoint = Endpoint(self, address, patience_s=lambda: inf)
        self.connections: list[Connection] = []
        self.watches: dict[trio.CancelScope, None] = {}
        """They end with any of the connections."""
        self.up_since_s: float | None = None
        """The time of the first handshake since the last reset."""
        self.acknowledged_s = -inf
        """Everything that was sent until this time has arrived."""
        self.time_scale = time_scale
        self._net, self._tcp = net, tcp
        self._pings = Client(net, address)
        self._pinging = trio.lowlevel.ParkingLot()
        self._wants_ping = trio.Event()
        self._knocking = trio.Lock()
        self._unanswered_dials = 0

    async def run(self) -> NoReturn:
        """Send one ping at a time, for all tasks that wait for one."""
        while True:
            await self._wants_ping.wait()
            sent_s = trio.current_time()
            try:
                await self._pings.request("GET", "/version", timeout_s=_CONNECT_S * self.time_scale)
            except HttpError as error:
                if self._is_silence(error):
                    await trio.sleep(_REDIAL_S * self.time_scale)
                    if self._pinging:
                        continue
                else:
                    self.reset()
            else:
                self.record_response(sent_s)
                self.up_since_s = sent_s if self.up_since_s is None else self.up_since_s
            self._wants_ping = trio.Event()
            self._pinging.unpark_all()

    @staticmethod
    def _is_silence(error: HttpError) -> bool:
        """Whether a request failed without any sign of the member's machine."""
        return isinstance(error, RequestTimeout) or (
            error.definite and not isinstance(error.__cause__, ConnectionError)
        )

    async def ping(self) -> bool:
        """Wait until the process responds. Return False if it is gone."""
        self._wants_ping.set()
        await self._pinging.park()
        return self.up_since_s is not None

    async def wait_acknowledged(self, sent_s: float) -> None:
        """Wait until the member's kernel has received what was sent at a time."""
        async with self._knocking:
            if self.acknowledged_s < sent_s:
                dialled_s = trio.current_time()
                try:
                    await trio.aclose_forcefully(await self._dial(self._tcp))
                except ConnectionError:
                    self.reset()
                self.acknowledged_s = max(self.acknowledged_s, dialled_s)

    async def dial(self, address: Address) -> Stream:
        """Connect for a request. Raises ConnectionError."""
        if self._unanswered_dials >= _UNANSWERED_DIALS_MAX and not await self.ping():
            raise ConnectionRefusedError(f"connection to {address} refused")
        self._unanswered_dials += 1
        return await self._dial(self._net)

    async def _dial(self, net: Dialler) -> Stream:
        while True:
            try:
                return await net.dial(self.endpoint.address)
            except ConnectionError:
                raise
            except OSError:  # a timeout or an unreachable host, which does not end an established connection
                await trio.sleep(_REDIAL_S * self.time_scale)

    def record_response(self, sent_s: float) -> None:
        self.acknowledged_s = max(self.acknowledged_s, sent_s)
        self._unanswered_dials = 0

    def reset(self) -> None:
        """End all connections, because the member has reset or refused one."""
        self.up_since_s = None
        for connection in self.connections:
            connection.close()

    async def aclose(self) -> None:
        await self._pings.aclose()
        await self.endpoint.http.aclose()


class Connection:
    """A connection of one client to one member. It calls `on_change` when `is_ready` has changed."""

    def __init__(self, peer: Peer, keepalive: Keepalive, random: Random, on_change: Callable[[], None]) -> None:
        self.peer = peer
        self.is_ready = peer.up_since_s is not None  # upstream opens all connections when it starts
        self.read_s = -inf if peer.up_since_s is None else peer.up_since_s
        """When the last byte was read."""
        self._keepalive, self._random, self._on_change = keepalive, random, on_change
        self._streams: dict[trio.CancelScope, None] = {}
        self._sent_s: deque[float] = deque()  # of data that may be unacknowledged
        self._sending = trio.lowlevel.ParkingLot()
        self._established = trio.CancelScope()
        peer.connections.append(self)

    @contextmanager
    def stream(self) -> Iterator[trio.CancelScope]:
        """Enclose a request or a watch. The end of the connection cancels the block."""
        self._record_sent()
        with trio.CancelScope() as scope:
            self._streams[scope] = None
            try:
                yield scope
            finally:
                del self._streams[scope]

    def close(self) -> None:
        if self.is_ready:
            self.is_ready = False
            self._sent_s.clear()
            for scope in (self._established, *self._streams, *self.peer.watches):
                scope.cancel()
            self._on_change()

    async def run(self) -> NoReturn:
        """Connect, and reconnect whenever the connection ends."""
        while True:
            if not self.is_ready:
                await self._connect()
            with self._established:
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(self._close_after, self._wait_ping_timeout)
                    nursery.start_soon(self._close_after, self._wait_user_timeout)
            await self.peer.endpoint.close_idle()  # they may lead to a process that is gone

    async def _close_after(self, wait: Callable[[], Awaitable[None]]) -> None:
        await wait()
        self.close()

    async def _connect(self) -> None:
        scale, base_s = self.peer.time_scale, _BACKOFF_FIRST_S
        for failures in count():
            backoff_s = base_s * (1 + _BACKOFF_JITTER * self._random.uniform(-1, 1) if failures else 1)
            with trio.move_on_after(max(_CONNECT_S, backoff_s) * scale):
                if await self.peer.ping():
                    break
            await trio.sleep(backoff_s * scale)
            base_s = min(base_s * _BACKOFF_FACTOR, _BACKOFF_MAX_S)
        self.is_ready, self.read_s, self._established = True, trio.current_time(), trio.CancelScope()
        self._on_change()

    async def _wait_ping_timeout(self) -> None:
        while True:
            if trio.current_time() < (due_s := self.read_s + self._keepalive.idle_s):
                await trio.sleep_until(due_s)
                continue
            if not self._streams:
                await self._sending.park()
            pinged_s = trio.current_time()
            with trio.move_on_after(self._keepalive.timeout_s):
                await self.peer.ping()
                self.read_s = trio.current_time()
            if self.read_s < pinged_s:
                return

    async def _wait_user_timeout(self) -> None:
        """Most data is acknowledged by a response. So the kernel is probed only in the second half of the timeout."""
        half_s = self._keepalive.timeout_s / 2
        while True:
            self._forget_acknowledged()
            if not self._sent_s:
                await self._sending.park()
                continue
            sent_s = self._sent_s[0]
            await trio.sleep_until(sent_s + half_s)
            if self.peer.acknowledged_s < sent_s:
                with trio.move_on_after(half_s):
                    await self.peer.wait_acknowledged(sent_s)
                if self.peer.acknowledged_s < sent_s:
                    return

    def _record_sent(self) -> None:
        self._forget_acknowledged()
        self._sent_s.append(trio.current_time())
        if self._sending:
            self._sending.unpark_all()

    def _forget_acknowledged(self) -> None:
        while self._sent_s and self._sent_s[0] <= self.peer.acknowledged_s:
            self._sent_s.popleft()
