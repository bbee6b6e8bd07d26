"""Disk faults for a program of another project, such as the real etcd.

The kernel suspends each sync of the program, and notifies its `Listener`. The call passes three stages: the supervisor
may hold it as the moment of a fault, a slow disk delays it, and then it fails, continues, or waits for a power cut
(`ha.world.real.power`). This costs the program some time per sync, so it is only used where faults may hit the disk.
"""

from __future__ import annotations

import errno
import socket
import tempfile
import time
from collections.abc import Collection
from pathlib import Path

import msgspec

from ha.world.real import seccomp
from ha.world.real.clock_shift import ClockShift
from ha.world.real.disk import DiskFaults
from ha.world.real.disturbances import ProcessDisturbances
from ha.world.real.full_disk import add_writes
from ha.world.real.host import WallClock
from ha.world.real.listener import Listener
from ha.world.real.power.ledger import CALLS, RENAMES, SYNCS, Ledger
from ha.world.real.power.supply import Message, address_in, receive
from ha.world.real.zygote import protocol

_FAILING = ("fsync", "fdatasync", "msync")
_POLL_S = 0.01
"""How soon a delayed sync notices that the disk is fast again."""


def add_calls(
    listener: Listener, intercepted: Collection[str], faults: DiskFaults, clock: WallClock, disk: Path
) -> DiskCalls | None:
    """Add the groups of calls that `ha.spec.faults.intercepted_calls` names."""
    if "clock" in intercepted:
        clock.shift_programs = ClockShift(listener, clock.offset_s()).jump
    if "writes" in intercepted:
        add_writes(listener, faults, disk / "data")
    return DiskCalls(listener, faults, disk) if "syncs" in intercepted else None


def intercept_syncs(listener: Listener, zygote: socket.socket, disturbances: ProcessDisturbances) -> None:
    """Run a listener for the program that this process is about to execute. Raises OSError.

    Its helper takes over `zygote`, the connection of this process. So disturbances reach the program like any other
    process. The helper is killed and paused with the program.
    """
    frames = protocol.FrameDecoder(protocol.MESSAGES)

    def apply() -> None:
        zygote.setblocking(True)
        for message in frames.feed(zygote.recv(65536)):
            if isinstance(message, protocol.SetDisturbances):
                zygote.sendall(protocol.encode_frame(disturbances.apply(message)))

    listener.readers[zygote.fileno()] = apply
    listener.run_in_helper("etcd-disk")


class DiskCalls:
    """Adds the calls of the disk to a listener. `disk`: ``disks/<node>/<process>`` in the run directory."""

    def __init__(self, listener: Listener, faults: DiskFaults, disk: Path) -> None:
        self._listener, self._faults, self._disk = listener, faults, disk
        self._ledger = Ledger(disk / "data")
        self._supervisor = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.is_setting_up = False
        """Meanwhile all that is written is durable, and no call is the moment of a fault."""
        self._watched: list[str] = []
        self._reached: dict[int, seccomp.Call] = {}
        self._delayed: list[tuple[float, float, seccomp.Call]] = []
        """Each with its arrival and its delay."""
        self._is_stalled = self._has_reported = False
        self._syncs_held = 0
        for name, bits in CALLS.items():
            listener.add(name, self._receive, bits)
        listener.ticks.append(self._finish_due)
        listener.readers[self._supervisor.fileno()] = self._handle_message
        listener.on_start.append(self._connect)

    def _connect(self) -> None:
        with address_in(self._disk.parents[2]) as address:
            if self._supervisor.connect_ex(address):
                return  # the supervisor has no socket, and attests no power cut
        Message("hello", [self._disk.parent.name]).send(self._supervisor)
        self._handle_message()  # the very first call may be watched

    def _handle_message(self) -> None:
        match message := receive(self._supervisor)[0]:
            case Message("watch"):
                self._watched = message.words
                self._ledger.expect_held_sync(is_expected="sync" in self._watched)
            case Message("release"):
                self._delay(self._reached.pop(message.call_id))
            case Message("sync"):
                self._ledger.sync_all()
            case Message("stall"):
                self._is_stalled = True
                self._ledger.begin_stall()
                message.send(self._supervisor)
            case Message("report"):
                self._has_reported = True
                durable = self._ledger.durable()
                waiting = sum(call.name in SYNCS for call in self._reached.values()) + len(self._delayed)
                durable.syncs_held = self._syncs_held + waiting
                with tempfile.TemporaryFile(dir=self._disk.parents[2]) as file:
                    file.write(msgspec.msgpack.encode(durable))
                    file.flush()
                    file.seek(0)
                    message.send(self._supervisor, file.fileno())

    def _receive(self, call: seccomp.Call) -> bool:
        if not (self._watched or self._is_stalled or self.is_setting_up or self._faults.active):
            self._ledger.observe(call)
            return False
        kind = "sync" if call.name in SYNCS else "rename" if call.name in RENAMES else ""
        if kind in self._watched and not (self.is_setting_up or self._is_stalled):
            self._reached[call.id] = call
            Message("reached", [kind, self._ledger.file_of(call)], call.id).send(self._supervisor)
        else:
            self._delay(call)
        return True

    def _delay(self, call: seccomp.Call) -> None:
        if self._faults.active and call.name in SYNCS and (delay_s := self._faults.sync_delay_s()):
            self._delayed.append((time.monotonic(), delay_s, call))
        else:
            self._finish(call)

    def _finish_due(self) -> float | None:
        wait_s = None
        for delayed in self._delayed.copy():
            since_s, delay_s, call = delayed
            if (left_s := since_s + min(delay_s, self._faults.latency_s) - time.monotonic()) > 0:
                wait_s = min(left_s, wait_s or _POLL_S)
            else:
                self._delayed.remove(delayed)
                self._finish(call)
        return wait_s

    def _finish(self, call: seccomp.Call) -> None:
        if self._has_reported or (self._is_stalled and call.name in SYNCS):
            self._syncs_held += 1
            return
        error = None
        if self._faults.active and call.name in _FAILING:
            try:
                self._faults.before_write(grows=False)
            except OSError as refusal:
                error = refusal.errno or errno.EIO
        if not self.is_setting_up:
            self._ledger.observe(call, fails=error is not None)
        seccomp.respond(self._listener.fd, call.id, error)
