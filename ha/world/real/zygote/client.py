"""A client of the zygote, for the supervisor and for every process of the run.

One task runs `ZygoteClient.run`; any number of other tasks send requests, whose replies are matched by id. Cancelling a
request leaves the stream intact: its frame is sent completely, and a late reply is dropped. Every open `ExitStream`
receives all exits. It buffers them without limit, since an exit is small and must not get lost.

When the connection ends, pending requests and exit streams raise `WorldLostError`. After `close` the exit streams end
normally instead.
"""

from __future__ import annotations

import socket
import struct
import weakref
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Generic, TypeVar

import msgspec
import trio

from ha.world import Holds, Link, NotAttestedError, ProcessInfo, Signal
from ha.world.real.namespaces.refusals import NamespacesRefusedError
from ha.world.real.zygote import protocol

T = TypeVar("T")

_SEND_S = 5.0


class WorldLostError(Exception):
    """The zygote died, and with it every process of the run."""


class ExitStream(Generic[T]):
    """An async iterator over all exits since its creation. It needs no closing."""

    def __init__(self, convert: Callable[[protocol.Exited], T]) -> None:
        self._convert = convert
        self._exits: deque[protocol.Exited] = deque()
        self._changed = trio.Event()
        self._ended = False
        self._error: str | None = None

    def push(self, exited: protocol.Exited) -> None:
        self._exits.append(exited)
        self._changed.set()

    def end(self, error: str | None) -> None:
        """End the stream after the buffered exits: with WorldLostError, or normally when `error` is None."""
        self._ended, self._error = True, error
        self._changed.set()

    def __aiter__(self) -> ExitStream[T]:
        return self

    async def __anext__(self) -> T:
        await trio.lowlevel.checkpoint()
        while not self._exits:
            if self._error is not None:
                raise WorldLostError(self._error)
            if self._ended:
                raise StopAsyncIteration
            self._changed = trio.Event()
            await self._changed.wait()
        return self._convert(self._exits.popleft())


class _PendingRequest:
    def __init__(self) -> None:
        self.answered = trio.Event()
        self.reply: protocol.Reply | None = None


class ZygoteClient:
    def __init__(
        self,
        sock: socket.socket,
        set_disturbances: Callable[[protocol.SetDisturbances], protocol.DisturbancesSet] | None = None,
    ) -> None:
        """`set_disturbances` changes the disturbances of this process. The supervisor has none."""
        self._set_disturbances = set_disturbances
        self._stream = trio.SocketStream(trio.socket.from_stdlib_socket(sock))
        self._send_lock = trio.Lock()
        self._next_id = 1
        self._pending: dict[int, _PendingRequest] = {}
        self._exit_streams: weakref.WeakSet[ExitStream[Any]] = weakref.WeakSet()
        self._ended = False
        self._closing = False
        self.lost: str | None = None
        """Why the connection ended, if this side did not close it."""
        self.ready: protocol.Ready | protocol.Failed | None = None
        self._ready = trio.Event()
        self.holds = Holds()
        """The holds on the node of this process."""

    async def run(self) -> str:
        """Receive until the connection ends. Returns the reason."""
        try:
            reason = await self._receive()
        except (trio.BrokenResourceError, protocol.ProtocolError) as error:
            reason = f"the connection to the zygote broke: {error}"
        except trio.ClosedResourceError:
            reason = "closed"
        self._end(reason)
        return reason

    async def _receive(self) -> str:
        frames = protocol.FrameDecoder(protocol.MESSAGES)
        while data := await self._stream.receive_some(65536):
            for message in frames.feed(bytes(data)):
                if isinstance(message, protocol.SetDisturbances):
                    assert self._set_disturbances is not None, "the supervisor cannot be disturbed"
                    await self.send(self._set_disturbances(message))
                elif isinstance(message, protocol.SetHolds):
                    self.holds = message.holds
                else:
                    self._handle(message)
        return "the zygote closed the connection"

    def _handle(self, message: protocol.Ready | protocol.Reply | protocol.Exited) -> None:
        match message:
            case protocol.Exited():
                for stream in list(self._exit_streams):
                    stream.push(message)
            case protocol.Ready() | protocol.Failed(id=0):
                self._closing = isinstance(message, protocol.Failed)  # the zygote exits after this failure
                self.ready = message
                self._ready.set()
            case _:
                pending = self._pending.get(message.id)
                if pending is not None:  # else it was cancelled
                    pending.reply = message
                    pending.answered.set()

    def _end(self, reason: str | None) -> None:
        """Fail everything that waits for the zygote. `reason` None: this side closed the connection."""
        if self._ended:
            return
        self._ended, self.lost = True, None if self._closing else reason
        self._ready.set()
        for pending in self._pending.values():
            pending.answered.set()
        for stream in list(self._exit_streams):
            stream.end(self.lost)

    async def wait_ready(self) -> None:
        """Wait until the zygote accepts requests. Raises WorldLostError, ValueError, NamespacesRefusedError."""
        await self._ready.wait()
        if isinstance(self.ready, protocol.Failed):
            raise _to_exception(self.ready)
        if self.ready is None:
            raise WorldLostError(self.lost or "closed")

    async def send_descriptor(self, descriptor: int) -> None:
        """Send an open file with one byte. Raises WorldLostError."""
        rights = [(socket.SOL_SOCKET, socket.SCM_RIGHTS, struct.pack("i", descriptor))]
        try:
            await self._stream.socket.sendmsg([b"."], rights)
        except OSError as error:
            raise WorldLostError(self.lost or f"the zygote is gone: {error}") from error

    async def send(self, request: protocol.Setup | protocol.Request) -> None:
        """Send one complete frame, even when cancelled. Raises WorldLostError."""
        async with self._send_lock:
            with trio.move_on_after(_SEND_S, shield=True) as sending:
                try:
                    await self._stream.send_all(protocol.encode_frame(request))
                except (trio.BrokenResourceError, trio.ClosedResourceError) as error:
                    raise WorldLostError(self.lost or f"the zygote is gone: {error}") from error
            if sending.cancelled_caught:
                self._end(f"the zygote did not read for {_SEND_S} s")
                raise WorldLostError(self.lost or "closed")

    async def start(
        self,
        node: str,
        name: str,
        program: str,
        config: bytes,
        labels: dict[str, str],
        *,
        address: str | None = None,
        boot: bool,
    ) -> ProcessInfo:
        """See `ha.world.Processes.start`."""
        request = protocol.Start(0, node, name, program, config, labels, address, boot)
        reply = await self._request(request, protocol.Started)
        return reply.process

    async def list(self, node: str) -> list[ProcessInfo]:
        """All processes of a node, sorted by name."""
        reply = await self._request(protocol.List(0, node), protocol.Listed)
        return reply.processes

    async def request_network(self, request: protocol.NetworkRequest) -> protocol.NetworkReply:
        return await self._request(request, protocol.NetworkReply)

    async def signal(self, node: str, name: str | None, signal: Signal, *, observe: bool) -> dict[str, object]:
        """Send a signal. With `observe`, wait for its effect and return the evidence."""
        reply = await self._request(protocol.SendSignal(0, node, name, signal, observe), protocol.SignalSent)
        return reply.evidence

    async def set_holds(self, node: str, holds: Holds) -> None:
        """See `ha.world.World.set_holds`."""
        await self._request(protocol.SetHolds(0, node, holds), protocol.HoldsSet)

    async def set_disturbances(
        self,
        nodes: Sequence[str],
        active: Sequence[protocol.ActiveDisturbance],
        clocks: Mapping[str, protocol.ClockError],
        reset: Sequence[Link] = (),
        lifted: int | None = None,
    ) -> protocol.AllDisturbancesSet:
        """Replace the disturbances in force, and wait until all running processes of these nodes apply them."""
        request = protocol.SetDisturbances(0, list(nodes), list(active), dict(clocks), list(reset), lifted)
        return await self._request(request, protocol.AllDisturbancesSet)

    async def close(self) -> None:
        """Make the zygote kill all processes and exit. Exit streams then end normally. Raises WorldLostError."""
        self._closing = True
        await self._request(protocol.Close(0), protocol.Closing)

    def exits(self, convert: Callable[[protocol.Exited], T]) -> ExitStream[T]:
        """Every exit from now on."""
        stream = ExitStream(convert)
        if self._ended:
            stream.end(self.lost)
        self._exit_streams.add(stream)
        return stream

    async def aclose(self) -> None:
        self._end(None)
        await trio.aclose_forcefully(self._stream)

    async def _request(self, request: protocol.Request, reply_type: type[T]) -> T:
        """Send a request under a new id and wait for the reply."""
        if self._ended:
            await trio.lowlevel.checkpoint()
            raise WorldLostError(self.lost or "the world is closed")
        number = self._next_id
        self._next_id += 1
        pending = self._pending[number] = _PendingRequest()
        try:
            await self.send(msgspec.structs.replace(request, id=number))
            await pending.answered.wait()
        finally:
            del self._pending[number]
        if pending.reply is None:
            raise WorldLostError(self.lost or "the world is closed")
        if isinstance(pending.reply, protocol.Failed):
            raise _to_exception(pending.reply)
        assert isinstance(pending.reply, reply_type), pending.reply
        return pending.reply


def _to_exception(failed: protocol.Failed) -> Exception:
    match failed.kind:
        case "value":
            return ValueError(failed.message)
        case "lookup":
            return LookupError(failed.message)
        case "os":
            return OSError(failed.errno, failed.message)
        case "not-attested":
            return NotAttestedError(failed.message)
        case "refused":
            return NamespacesRefusedError(failed.message, failed.advice)
