"""Load balancers share a virtual IP by the rules of VRRP 3 (RFC 5798), as keepalived does with ``nopreempt``.

The holder advertises its priority once in each interval. Another node takes the address when it has heard nothing for
three intervals and its skew, which is shorter for a higher priority. There is no quorum: nodes that cannot hear each
other all hold the address. When they hear each other again, the highest priority keeps it.

A node whose load balancer refuses connections resigns, and the next one takes over after its skew alone. A frozen load
balancer still accepts connections, so its node keeps the address. A killed process leaves the address on its node, and
removes it at its next start.

Deviation: advertisements use TCP, because the faults of a simulation and of loopback act on connections. The receiver
dials, and drops a silent connection, so that no old advertisement arrives when a partition heals.
"""

from __future__ import annotations

from contextlib import suppress
from math import inf
from typing import NoReturn

import msgspec
import trio

from ha import tcp
from ha.world import Address, Host, Stream

_STANDBY, _RESIGNED = 0, 255
"""Messages are one byte. Any other value is the priority of a holder."""
_CONNECT_S = 1.0


class Config(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    address: str
    """The virtual IP."""
    priority: int
    """From 1 to 254, and unique."""
    peers: list[str]
    """The addresses of the other nodes."""
    port: int
    tracked_port: int
    """The load balancer of this node is alive while it accepts connections here."""
    advert_interval_s: float
    garp_refresh_s: float
    """How often the holder repeats its announcement. 0: never."""


class Election:
    """The state of one node. Pure. Each method that returns True asks for an announcement of the address."""

    def __init__(self, priority: int, interval_s: float) -> None:
        self.holds = False
        self.takeover_at = inf
        """When it takes the address, unless it hears a holder first."""
        self._priority = priority
        self._skew_s = (256 - priority) / 256 * interval_s
        self.down_s = 3 * interval_s + self._skew_s
        self._is_healthy = False

    @property
    def message(self) -> int:
        return self._priority if self.holds else _STANDBY if self._is_healthy else _RESIGNED

    def track(self, now: float, *, is_healthy: bool) -> None:
        if is_healthy != self._is_healthy:
            self._is_healthy = is_healthy
            self._stand_by(now)

    def receive(self, now: float, message: int, previous: int) -> bool:
        """`previous`: the message of the same peer before this one."""
        if message not in (_STANDBY, _RESIGNED):
            if self.holds and message < self._priority:
                return True  # the clients may have heard the other holder last
            self._stand_by(now)
        elif message == _RESIGNED and previous not in (_STANDBY, _RESIGNED):
            if self._is_healthy and not self.holds:
                self.takeover_at = min(self.takeover_at, now + self._skew_s)
            return self.holds
        return False

    def tick(self, now: float) -> bool:
        if now < self.takeover_at:
            return False
        self.holds, self.takeover_at = True, inf
        return True

    def _stand_by(self, now: float) -> None:
        self.holds, self.takeover_at = False, now + self.down_s if self._is_healthy else inf


async def serve(host: Host, config: Config, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    """Take part in the election until cancelled, and then resign. Raises OSError."""
    node = _Node(host, config)
    host.net.release_address(config.address)
    async with await host.net.listen(config.port) as listener, trio.open_nursery() as nursery:
        task_status.started()
        for peer in config.peers:
            nursery.start_soon(node.follow, Address(peer, config.port))
        nursery.start_soon(node.track)
        nursery.start_soon(node.hold)
        await tcp.accept_forever(listener, lambda stream: nursery.start_soon(node.advertise, stream), host.log)


class _Node:
    def __init__(self, host: Host, config: Config) -> None:
        self._host, self._config = host, config
        self._election = Election(config.priority, config.advert_interval_s)
        self._wake = trio.CancelScope()
        self._changed = trio.Event()
        self._announce_at = inf

    async def hold(self) -> NoReturn:
        """Keep the address on this node exactly while the election says so."""
        election, config, held = self._election, self._config, False
        try:
            while True:
                with trio.CancelScope() as self._wake:
                    await trio.sleep_until(min(election.takeover_at, self._announce_at if held else inf))
                now = trio.current_time()
                if election.tick(now) or (election.holds and now >= self._announce_at):
                    self._host.net.hold_address(config.address)
                    self._announce_at = now + (config.garp_refresh_s or inf)
                elif held and not election.holds:
                    self._host.net.release_address(config.address)
                if held != election.holds:
                    held = election.holds
                    self._host.log("took the virtual IP" if held else "gave up the virtual IP", address=config.address)
                    self._changed.set()
                    self._changed = trio.Event()
        finally:
            self._host.net.release_address(config.address)

    async def track(self) -> NoReturn:
        """Check the load balancer of this node. A check that hangs changes nothing."""
        while True:
            try:
                stream = await self._host.net.dial(Address(self._host.address, self._config.tracked_port))
            except OSError:
                self._election.track(trio.current_time(), is_healthy=False)
            else:
                self._election.track(trio.current_time(), is_healthy=True)
                await trio.aclose_forcefully(stream)
            self._wake.cancel()
            await trio.sleep(self._config.advert_interval_s)

    async def advertise(self, stream: Stream) -> None:
        """Send this node's state to a peer, until the peer drops the connection."""
        try:
            with suppress(trio.BrokenResourceError):
                while True:
                    changed = self._changed
                    await stream.send_all(bytes([self._election.message]))
                    with trio.move_on_after(self._config.advert_interval_s):
                        await changed.wait()
        except trio.Cancelled:
            with trio.move_on_after(self._config.advert_interval_s) as scope, suppress(trio.BrokenResourceError):
                scope.shield = True
                await stream.send_all(bytes([_RESIGNED]))
            raise
        finally:
            await trio.aclose_forcefully(stream)

    async def follow(self, peer: Address) -> NoReturn:
        """Receive the messages of a peer. A peer that cannot be reached is silent."""
        while True:
            with suppress(OSError, trio.BrokenResourceError, trio.TooSlowError):
                with trio.fail_after(max(_CONNECT_S, self._election.down_s)):
                    stream = await self._host.net.dial(peer)
                try:
                    await self._receive(stream)
                finally:
                    await trio.aclose_forcefully(stream)
            await trio.sleep(self._config.advert_interval_s / 2)

    async def _receive(self, stream: Stream) -> None:
        previous = _STANDBY
        while True:
            with trio.fail_after(self._election.down_s):
                messages = await stream.receive_some()
            if not messages:
                return
            for message in messages:
                if self._election.receive(trio.current_time(), message, previous):
                    self._announce_at = trio.current_time()
                previous = message
            self._wake.cancel()
