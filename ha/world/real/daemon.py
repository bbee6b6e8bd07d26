"""Start a process that outlives the command that started it, and find and stop it later.

A pid may be reused, so a process is identified by its pid and its start time.

Of several processes that compete for a name, the one that locks the lock file wins (`hold`). It keeps the lock until it
exits, for whatever reason, and writes its identity into the file. So `holder` can find it without locking.
"""

from __future__ import annotations

import fcntl
import os
import signal
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import IO, NoReturn

import trio

from ha.world.real import linux

_KILL_S = 5.0


def spawn(module: str, arguments: Sequence[str], output: IO[bytes]) -> tuple[int, str]:
    """Start ``python -m module`` in its own session. Returns its pid and start time."""
    process = subprocess.Popen(  # noqa: S603  (our own interpreter and module)
        [sys.executable, "-m", module, *arguments],
        stdin=subprocess.DEVNULL,
        stdout=output,
        stderr=output,
        start_new_session=True,
    )
    process.returncode = 0  # Popen would warn that this process did not wait for it
    return process.pid, _start_time(process.pid) or ""


def redirect(output: IO[bytes]) -> None:
    """Send all further output of this process and its new children to a file."""
    for stream in (sys.stdout, sys.stderr):
        os.dup2(output.fileno(), stream.fileno())


def identity() -> tuple[int, str]:
    """Pid and start time of this process."""
    return os.getpid(), _start_time(os.getpid()) or ""


def hold(lock: Path) -> IO[bytes] | None:
    """Lock a file until the returned file is closed or this process exits. Returns None when it is already locked.

    The holder may delete the file. That releases the name: the next process creates a new file.
    """
    while True:
        file = lock.open("ab")
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            file.close()
            return None
        if _is_at(lock, file):
            pid, started = identity()
            file.truncate(0)
            file.write(f"{pid} {started}\n".encode())
            file.flush()
            return file
        file.close()


def holder(lock: Path) -> tuple[int, str] | None:
    """Pid and start time of the process that holds a lock file. None when no living process does."""
    try:
        pid, started = lock.read_text(encoding="utf-8").split()
        return (int(pid), started) if is_alive(int(pid), started) else None
    except (FileNotFoundError, ValueError):  # empty: a process has locked it, but not written yet
        return None


def is_alive(pid: int, started: str) -> bool:
    """Report whether the process with this pid and start time is running. Zombies are not."""
    return _start_time(pid) == started


async def stop(pid: int, started: str, *, grace_s: float) -> bool:
    """Send SIGTERM, and SIGKILL if the process is still running after `grace_s`. Reports whether SIGTERM was enough."""
    try:
        with linux.closing_fd(linux.pidfd_open(pid)) as pidfd:
            for number, limit_s in ((signal.SIGTERM, grace_s), (signal.SIGKILL, _KILL_S)):
                if not is_alive(pid, started):  # if it is, the pidfd refers to it and not to another process
                    return True
                linux.pidfd_send_signal(pidfd, number)
                with trio.move_on_after(limit_s):
                    await trio.lowlevel.wait_readable(pidfd)
    except ProcessLookupError:
        return True  # it exited meanwhile
    return False


def leave_terminal() -> None:
    """Receive no Ctrl-C, and unblock all signals: programs inherit the mask, and a fault must be able to stop them."""
    if os.getpgrp() != os.getpid():
        os.setsid()
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # discards one that is pending
    signal.pthread_sigmask(signal.SIG_SETMASK, ())


def exit_now(code: int) -> NoReturn:
    """Exit at once, without cleanup. The kernel kills all processes of a world that this process opened."""
    os._exit(code)


def _is_at(path: Path, file: IO[bytes]) -> bool:
    """Report whether the file is still at its path."""
    try:
        return path.samefile(f"/proc/self/fd/{file.fileno()}")
    except FileNotFoundError:
        return False


def _start_time(pid: int) -> str | None:
    """Start time of a process in clock ticks since the machine booted. None when it is gone or a zombie."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_text(encoding="utf-8")
    except (FileNotFoundError, ProcessLookupError):
        return None
    state, *fields = stat.rpartition(") ")[2].split()
    return None if state in "ZX" else fields[18]
