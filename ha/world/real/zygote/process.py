"""The zygote as an operating system process, and the guarantee that no process of the run survives it.

The zygote leads a session, and no process of the run leaves it. So the session is the run. After the zygote has exited
and before it is reaped (which frees its pid), any process that ``/proc`` still shows in this session is a leftover. It
is killed and awaited through a pidfd, which cannot hit an unrelated process.
"""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
import traceback
from contextlib import suppress
from pathlib import Path

import trio

from ha.world.real import lifeline, linux
from ha.world.real.host import open_log
from ha.world.real.zygote import heap
from ha.world.real.zygote.child import reset_descriptors
from ha.world.real.zygote.server import main

_EXIT_S = 3.0
_SWEEP_S = 5.0


class LeftoverError(Exception):
    """Processes of the run survived SIGKILL."""


class ZygoteProcess:
    """The running zygote. `socket` is the supervisor's end of their connection."""

    def __init__(self, pid: int, sock: socket.socket) -> None:
        self.socket = sock
        self.pid = pid
        self._pidfd = linux.pidfd_open(pid)

    @classmethod
    def spawn(cls, directory: Path, import_path: list[str]) -> ZygoteProcess:
        """Start the zygote. It dies with the calling thread. Its stderr is ``logs/world/zygote.log``."""
        ours, theirs = socket.socketpair()
        log_fd = open_log(directory, "world", "zygote")
        try:
            process = subprocess.Popen(  # noqa: S603  (our own interpreter and file)
                [sys.executable, "-P", lifeline.__file__, str(os.getpid()), str(theirs.fileno())],
                pass_fds=[theirs.fileno()],
                stdin=subprocess.DEVNULL,
                stdout=log_fd,
                stderr=log_fd,
                cwd=directory,
                env=os.environ | {"PYTHONPATH": os.pathsep.join(import_path)},
                start_new_session=True,
            )
        except OSError:
            ours.close()
            raise
        finally:
            theirs.close()
            os.close(log_fd)
        process.returncode = 0  # `wait_gone` reaps it
        return cls(process.pid, ours)

    @classmethod
    def fork(cls, directory: Path) -> ZygoteProcess:
        """Like `spawn`, but share the imported modules with the zygote. Only for a process without threads and trio."""
        assert len(list(Path("/proc/self/task").iterdir())) == 1, "a process with threads cannot be forked"
        ours, theirs = socket.socketpair()
        log_fd, parent = open_log(directory, "world", "zygote"), os.getpid()
        heap.freeze()
        if (pid := os.fork()) == 0:
            try:
                lifeline.die_with_parent(parent)
                os.setsid()
                os.chdir(directory)
                reset_descriptors(log_fd, kept=theirs.fileno())
                main(theirs.detach())
            finally:  # reached only after an exception, because `main` never returns
                traceback.print_exc()
                os._exit(1)
        theirs.close()
        os.close(log_fd)
        return cls(pid, ours)

    def kill(self) -> None:
        """Send SIGKILL. The children of the zygote die with it."""
        os.kill(self.pid, signal.SIGKILL)

    async def wait_gone(self) -> None:
        """Wait until the zygote and all processes of the run are gone, and kill them if necessary.

        Raises LeftoverError.
        """
        try:
            with trio.move_on_after(_EXIT_S) as waiting:
                await trio.lowlevel.wait_readable(self._pidfd)
            if waiting.cancelled_caught:
                self.kill()
                with trio.move_on_after(_EXIT_S):
                    await trio.lowlevel.wait_readable(self._pidfd)
            await self._kill_leftovers()
        finally:
            with suppress(ChildProcessError):  # raised if SIGCHLD is ignored
                os.waitpid(self.pid, os.WNOHANG)  # noqa: ASYNC222  (does not block)
            os.close(self._pidfd)

    async def _kill_leftovers(self) -> None:
        with trio.move_on_after(_SWEEP_S) as sweep:
            while leftovers := self._leftovers():
                for pid in leftovers:
                    await self._kill(pid)
        if sweep.cancelled_caught:
            raise LeftoverError(f"still alive after SIGKILL: {self._leftovers()}")

    async def _kill(self, pid: int) -> None:
        with suppress(ProcessLookupError), linux.closing_fd(linux.pidfd_open(pid)) as pidfd:
            if pid in self._leftovers():  # it still is, so the pidfd refers to this process
                linux.pidfd_send_signal(pidfd, signal.SIGKILL)
                await trio.lowlevel.wait_readable(pidfd)

    def _leftovers(self) -> list[int]:
        return [int(entry.name) for entry in Path("/proc").iterdir() if entry.name.isdecimal() and self._is_ours(entry)]

    def _is_ours(self, process: Path) -> bool:
        """Report whether a process is alive and in our session: fields 3 and 6 of proc_pid_stat(5)."""
        try:
            fields = (process / "stat").read_text().rpartition(")")[2].split()
        except (FileNotFoundError, ProcessLookupError):
            return False
        return fields[0] not in "ZX" and int(fields[3]) == self.pid
