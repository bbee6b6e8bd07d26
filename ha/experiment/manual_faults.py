"""Injects faults by hand into a cluster that stays up: for ``ha chaos`` and the live view.

``ha chaos`` opens a connection for each fault. It sends one line: the token, a space, and the `Fault` in JSON. It
receives one line for each event: the injection, the restart of each killed process, and the undo. When it closes its
side, the fault is undone: so no fault outlives the command that injected it. A crash of single processes ends as soon
as all of them run again.

The listener refuses other users. The token also keeps out Pods, which run as the owner of the cluster.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from hmac import compare_digest
from math import inf
from typing import TypeAlias

import msgspec
import trio

from ha.chaos import Injector
from ha.chaos.injector import has_seen
from ha.history import Event, FaultEvent, ProcessRestart
from ha.spec import Fault, Topology, rules
from ha.spec.faults import INSTANT, is_crash
from ha.spec.problems import Problems
from ha.system import Running
from ha.world import Host, Listener, Random, Stream

PORT = 7070
"""On the address of the process that keeps the cluster."""
_MAX_LINE_BYTES = 1 << 20
_Progress: TypeAlias = FaultEvent | ProcessRestart


class ManualFault(msgspec.Struct, frozen=True, kw_only=True):
    """A fault that was injected by hand."""

    fault: Fault
    scope: trio.CancelScope
    """Its cancellation undoes the fault."""


class ManualFaults:
    """All manual faults of one cluster. `now_s` is the clock of their events."""

    def __init__(self, running: Running, host: Host, now_s: Callable[[], float]) -> None:
        self.token = host.secret_bytes(16).hex()
        """The secret that a client must send with each fault."""
        self.on_event: Callable[[Event], None] = lambda _: None
        """Receives every event."""
        self.injected: list[ManualFault] = []
        """All faults so far, also those that are undone. The number of a fault in its events is its index here."""
        self.changes = trio.lowlevel.ParkingLot()
        """Tasks that wait for the moment when a fault is injected or undone."""
        self.changed_at = -inf
        """When a fault was last injected or undone, on trio's clock."""
        self.injected_at = -inf
        """When a fault was last injected, on trio's clock."""
        self.world = running.supervisor.world
        self._running = running
        self._host = host
        self._now_s = now_s

    async def run(
        self,
        fault: Fault,
        emit: Callable[[FaultEvent], None] = lambda _: None,
        on_restart: Callable[[ProcessRestart], None] = lambda _: None,
    ) -> None:
        """Inject a fault and wait until it is undone. A cancellation undoes it. The callbacks receive its events."""
        index = len(self.injected)
        manual = ManualFault(fault=fault, scope=trio.CancelScope())
        self.injected.append(manual)
        self.injected_at = trio.current_time()
        self._announce_change()
        crashed: set[str] = set()

        def record(event: Event) -> None:
            assert isinstance(event, _Progress), event
            numbered = msgspec.structs.replace(event, index=index)
            self._announce_change()
            self.on_event(numbered)
            if isinstance(numbered, ProcessRestart):
                on_restart(numbered)
                crashed.remove(numbered.process)
            else:
                emit(numbered)
                if numbered.action == "undo" or fault.fault in INSTANT or not numbered.nodes:
                    manual.scope.cancel()
                else:
                    crashed.update(one for one in numbered.processes if has_seen(numbered.evidence, one, "exited"))
            if is_crash(fault) and not crashed:
                manual.scope.cancel()

        random = Random(self._host.random.getrandbits(64))
        view = self._running.view(self._host)
        injector = Injector(self._running.supervisor, view, random, emit=record, now_s=self._now_s)
        with manual.scope:
            await injector.run([fault], load_s=inf)

    def undo(self, index: int) -> None:
        """Undo a fault in the background."""
        self._announce_change()
        self.injected[index].scope.cancel()

    def _announce_change(self) -> None:
        self.changed_at = trio.current_time()
        self.changes.unpark_all()

    async def serve(self, listener: Listener, topology: Topology) -> None:
        """Serve ``ha chaos`` until cancelled. Then undo its faults. Rejects faults that do not fit the topology."""
        await trio.serve_listeners(partial(self._serve_one, topology), [listener])

    async def _serve_one(self, topology: Topology, stream: Stream) -> None:
        async with stream:
            try:
                token, _, text = (await _read_line(stream)).partition(b" ")
                if not compare_digest(token, self.token.encode()):
                    self._host.log("fault rejected: wrong token")
                    return
                fault = msgspec.json.decode(text, type=Fault)
            except (msgspec.MsgspecError, trio.BrokenResourceError) as error:
                self._host.log("invalid fault", error=str(error))
                return
            problems = Problems("fault")
            rules.manual_fault(topology, fault, problems.report)
            if problems.found:
                self._host.log("invalid fault", error=str(problems.found[0]))
                return
            to_send, events = trio.open_memory_channel[_Progress](inf)
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._send, events, stream)
                async with trio.open_nursery() as running:
                    running.start_soon(self._cancel_at_end, stream, running.cancel_scope)
                    with to_send:
                        await self.run(fault, to_send.send_nowait, to_send.send_nowait)
                    running.cancel_scope.cancel()

    async def _cancel_at_end(self, stream: Stream, scope: trio.CancelScope) -> None:
        """Undo the fault when the client closes its side."""
        try:
            while await stream.receive_some():
                pass
        except trio.BrokenResourceError:
            self._host.log("client of a manual fault disconnected")
        scope.cancel()

    async def _send(self, events: trio.MemoryReceiveChannel[_Progress], stream: Stream) -> None:
        try:
            async for event in events:
                await stream.send_all(msgspec.json.encode(event) + b"\n")
        except trio.BrokenResourceError:
            self._host.log("client disconnected before its fault was reported")


async def _read_line(stream: Stream) -> bytes:
    line = b""
    while not line.endswith(b"\n") and len(line) < _MAX_LINE_BYTES:
        data = await stream.receive_some()
        if not data:
            break
        line += data
    return line
