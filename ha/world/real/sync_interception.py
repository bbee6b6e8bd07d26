"""Disk faults for a program of another project, such as the real etcd.

Before the process executes the program, it installs a seccomp filter. From then on the kernel suspends each fsync(2)
and fdatasync(2) of the program, and notifies a helper process (seccomp_unotify(2)). The helper delays the call, lets it
fail, or lets it continue. This needs no privileges, but Linux 5.5. It costs the program about 0.1 ms per sync, so it is
only used where faults may hit the disk.

The helper is a fork of the process from before execve(2), and takes over its connection to the zygote. So disturbances
reach the program like any other process. The helper belongs to the process group of the node, and is killed and paused
with it. It dies with the program. Rejected: ptrace(2) (stops the program at every signal), and ``LD_PRELOAD`` (Go
programs do not call the C library).

A process that starts programs as its children needs no helper: it answers them itself (`answer_syncs`).
"""

from __future__ import annotations

import errno
import heapq
import os
import select
import signal
import socket
import time
import traceback
from typing import NoReturn

import trio

from ha.world.real import seccomp
from ha.world.real.disk import DiskFaults
from ha.world.real.disturbances import ProcessDisturbances
from ha.world.real.lifeline import die_with_parent, set_process_title
from ha.world.real.zygote import protocol


def intercept_syncs(zygote: socket.socket, disturbances: ProcessDisturbances, faults: DiskFaults) -> None:
    """Intercept the syncs of the program that this process is about to execute.

    `zygote` is the connection of this process, which the helper takes over. Raises OSError if the kernel does not
    support it.
    """
    parent, notifications = os.getpid(), seccomp.intercept("fsync", "fdatasync")
    if os.fork() == 0:
        try:
            die_with_parent(parent)
            _Helper(notifications, zygote, disturbances, faults).run()
        except BaseException:  # noqa: BLE001  (the process ends here, whatever it was)
            traceback.print_exc()
        finally:
            os._exit(1)
    os.close(notifications)


async def answer_syncs(faults: DiskFaults, *, task_status: trio.TaskStatus[None]) -> None:
    """Apply disk faults to the syncs of all children that this process starts from now on.

    This process must never sync a file afterwards. Raises OSError at the start if the kernel does not support it.
    """

    async def answer(call: seccomp.Call) -> None:
        try:
            await faults.before_sync(grows=False)
        except OSError as error:
            seccomp.respond(notifications, call.id, error.errno or errno.EIO)
        else:
            seccomp.respond(notifications, call.id)

    notifications = seccomp.intercept("fsync", "fdatasync")
    task_status.started()
    async with trio.open_nursery() as nursery:
        while True:
            await trio.lowlevel.wait_readable(notifications)
            if call := seccomp.receive(notifications):
                nursery.start_soon(answer, call)


class _Helper:
    """Answers the notifications of one program, and the disturbances for it. Never syncs a file itself: it would wait
    for its own answer.
    """

    def __init__(
        self, notifications: int, zygote: socket.socket, disturbances: ProcessDisturbances, faults: DiskFaults
    ) -> None:
        self._notifications, self._zygote = notifications, zygote
        self._disturbances, self._faults = disturbances, faults
        self._delayed: list[tuple[float, int, float]] = []
        """A heap: when to answer, the id of the notification, and when it arrived."""

    def run(self) -> NoReturn:
        """Serve until the program ends, which kills this process, or until the zygote closes the connection."""
        set_process_title("etcd-disk")
        signal.signal(signal.SIGTERM, signal.SIG_IGN)  # a program that is terminated still syncs its files
        self._close_other_files()
        self._zygote.setblocking(True)
        frames = protocol.FrameDecoder(protocol.MESSAGES)
        while True:
            wait_s = max(0.0, self._delayed[0][0] - time.monotonic()) if self._delayed else None
            readable, _, _ = select.select([self._notifications, self._zygote.fileno()], [], [], wait_s)
            if self._zygote.fileno() in readable:
                data = self._zygote.recv(65536)
                if not data:
                    os._exit(0)
                for message in frames.feed(data):
                    if isinstance(message, protocol.SetDisturbances):
                        self._zygote.sendall(protocol.encode_frame(self._disturbances.apply(message)))
                        self._release()
            if self._notifications in readable:
                self._receive()
            while self._delayed and self._delayed[0][0] <= time.monotonic():
                self._answer(heapq.heappop(self._delayed)[1])

    def _close_other_files(self) -> None:
        kept = sorted((self._notifications, self._zygote.fileno()))
        for first, last in ((3, kept[0]), (kept[0] + 1, kept[1]), (kept[1] + 1, os.sysconf("SC_OPEN_MAX"))):
            os.closerange(first, last)

    def _receive(self) -> None:
        if call := seccomp.receive(self._notifications):
            now_s = time.monotonic()
            heapq.heappush(self._delayed, (now_s + self._faults.sync_delay_s(), call.id, now_s))

    def _release(self) -> None:
        """Shorten the waits for a disturbance that was lifted."""
        latency_s = self._faults.latency_s
        self._delayed = sorted((min(at, since + latency_s), number, since) for at, number, since in self._delayed)

    def _answer(self, number: int) -> None:
        try:
            self._faults.before_write(grows=False)
        except OSError as error:
            seccomp.respond(self._notifications, number, error.errno or errno.EIO)
        else:
            seccomp.respond(self._notifications, number)
