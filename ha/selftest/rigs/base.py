"""The shared parts of all rigs: `Rig`, which records a violation, and a network without latency."""

from __future__ import annotations

from collections.abc import Callable
from math import inf
from typing import cast

import trio

from ha.selftest.monitors.conduct import logged_exceptions
from ha.world import Address, CopyResult, Host, Stream
from ha.world.copying import copy_streams
from ha.world.sim import SimWorld
from ha.world.sim.network import SimNetwork

INSTANT_S = 1e-7
"""Times that differ by less are equal."""


class Rig:
    """One round of a rig. The first violation cancels `scope`."""

    def __init__(self, world: SimWorld, name: str, number: int) -> None:
        self.number = number
        self.random = world.random(name)
        self.scope = trio.CancelScope()
        self.problem = ""
        self._world = world

    def require(self, holds: object, problem: str) -> None:
        """Report a violation unless a rule holds. Never raises, because the component might catch that."""
        if not holds and not self.scope.cancel_called:
            self.problem = problem
            self.scope.cancel()

    def require_at(self, due_s: float, what: str) -> None:
        late_s = trio.current_time() - due_s
        self.require(abs(late_s) < INSTANT_S, f"{what} {abs(late_s):.3f} s too {'late' if late_s > 0 else 'early'}")

    def host(self, node: str, net: Network) -> Host:
        host = self._world.new_host(node, f"rig-{self.number}")
        host.net = cast(SimNetwork, net)
        return host

    def check_logs(self) -> None:
        """Report a logged exception."""
        for *_, message, fields in self._world.logs:
            for error in logged_exceptions(fields):
                self.require(False, f"{message}: {error}")


class End(trio.abc.HalfCloseableStream):
    """One end of a connection. `on_close` is called when it is first closed."""

    def __init__(self, other: End | None = None) -> None:
        self.other: End = other or End(self)
        self.on_close: Callable[[], None] = lambda: None
        self.is_closed = self._has_eof = False
        self._data = b""
        self._arrival = trio.lowlevel.ParkingLot()

    def is_readable(self) -> bool:
        return bool(self._data) or self._has_eof

    def feed(self, data: bytes) -> None:
        """Deliver data to this end. Empty data marks the end of file."""
        self._data += data
        self._has_eof |= not data
        self._arrival.unpark_all()

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        await trio.lowlevel.checkpoint_if_cancelled()
        if self.other.is_closed:
            raise trio.BrokenResourceError("the peer has closed the connection")
        if data:
            self.other.feed(bytes(data))

    async def wait_send_all_might_not_block(self) -> None:
        await trio.lowlevel.checkpoint()

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        await trio.lowlevel.checkpoint_if_cancelled()
        if not self.is_readable():
            await self._arrival.park()
        data = self._data[:max_bytes]
        self._data = self._data[len(data) :]
        return data

    async def send_eof(self) -> None:
        self.other.feed(b"")
        await trio.lowlevel.checkpoint()

    def close(self) -> None:
        if not self.is_closed:
            self.is_closed = True
            self.feed(b"")
            self.other.feed(b"")
            self.on_close()

    async def aclose(self) -> None:
        self.close()
        await trio.lowlevel.checkpoint()


class Port(trio.abc.Listener[End]):
    """A listener."""

    def __init__(self) -> None:
        self._sender, self._receiver = trio.open_memory_channel[End](inf)
        self.is_open = True

    def connect(self) -> End:
        """Return the client's end of a new connection."""
        end = End()
        self._sender.send_nowait(end.other)
        return end

    async def accept(self) -> End:
        return await self._receiver.receive()

    async def aclose(self) -> None:
        self.is_open = False
        await trio.lowlevel.checkpoint()


class Network:
    """The part of `ha.world.Network` that components use. Addresses differ only in their ports."""

    def __init__(self) -> None:
        self.ports: dict[int, Port] = {}

    async def listen(self, port: int, **_: object) -> Port:
        self.ports[port] = Port()
        await trio.lowlevel.checkpoint()
        return self.ports[port]

    async def dial(self, address: Address, **_: object) -> Stream:
        await trio.lowlevel.checkpoint_if_cancelled()
        port = self.ports.get(address.port)
        if port is None or not port.is_open:
            raise ConnectionRefusedError(f"connection to {address} refused")
        return port.connect()

    async def copy(self, source: Stream, sink: Stream, count: Callable[[int], None]) -> CopyResult:
        return await copy_streams(source, sink, count)
