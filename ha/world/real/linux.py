"""Features of Linux that some builds of Python do not expose, and helpers for system calls.

Python defines a function or a constant only if the headers of its build machine do. conda-forge and uv build on old
systems, so their Pythons lack these even on a recent kernel. Every build uses this module, so all run the same code.

Every module must be importable on macOS. So the constants of Linux that an import needs are here too.
"""

from __future__ import annotations

import ctypes
import os
import platform
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

TCP_NOTSENT_LOWAT = 25
EPOLLERR, EPOLLHUP, EPOLLRDHUP = 0x8, 0x10, 0x2000
SPLICE_F_MOVE, SPLICE_F_NONBLOCK = 1, 2
NETLINK_ROUTE = 0

_PIDFD_SEND_SIGNAL, _PIDFD_OPEN, _PIDFD_GETFD = 424, 434, 438
"""Numbers of system calls. They are the same on x86, Arm, RISC-V, PowerPC and s390."""
_TGKILL = {"x86_64": 234, "aarch64": 131, "riscv64": 131}.get(platform.machine())
_AT_FDCWD, _RENAME_EXCHANGE = -100, 2
_libc = ctypes.CDLL(None, use_errno=True)


def pidfd_open(pid: int) -> int:
    """Like `os.pidfd_open`. Needs Linux 5.3."""
    return system_call(_PIDFD_OPEN, pid, 0)


def pidfd_send_signal(pidfd: int, number: int) -> None:
    """Like `signal.pidfd_send_signal`."""
    system_call(_PIDFD_SEND_SIGNAL, pidfd, number, 0, 0)


def signal_thread(pid: int, thread: int, number: int) -> None:
    """Like tgkill(2). On an unknown architecture, the kernel chooses the thread."""
    if _TGKILL is None:
        os.kill(pid, number)
    else:
        system_call(_TGKILL, pid, thread, number)


def exchange(first: Path, second: Path) -> None:
    """Swap two names, in one step if the C library and the file system can."""
    rename = getattr(_libc, "renameat2", None)
    if rename is None or rename(_AT_FDCWD, bytes(first), _AT_FDCWD, bytes(second), _RENAME_EXCHANGE):
        aside = first.rename(f"{first}.exchanging")
        second.rename(first)
        aside.rename(second)


def mount(source: str | None, target: Path, flags: int, kind: str | None = None, options: str | None = None) -> None:
    """Create or change a mount. Raises OSError."""
    source_, kind_, options_ = (None if text is None else os.fsencode(text) for text in (source, kind, options))
    checked(_libc.mount(source_, bytes(target), kind_, ctypes.c_ulong(flags), options_), f"mount {target}")


@contextmanager
def closing_fd(descriptor: int) -> Iterator[int]:
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def open_unnoticed(path: Path) -> AbstractContextManager[int]:
    """Open a file for reads that do not change its access time, which is evidence of a program's reads."""
    return closing_fd(os.open(path, os.O_RDONLY | os.O_NOATIME))


def borrow_fd(pid: int, descriptor: int) -> AbstractContextManager[int]:
    """Duplicate a descriptor of another process. Needs Linux 5.6."""
    with closing_fd(pidfd_open(pid)) as process:
        return closing_fd(system_call(_PIDFD_GETFD, process, descriptor, 0))


def open_memory(pid: int) -> AbstractContextManager[int]:
    """Open the memory of a process, for `os.pread` and `os.pwrite`. After its exit they transfer nothing."""
    return closing_fd(os.open(f"/proc/{pid}/mem", os.O_RDWR | os.O_CLOEXEC))


def checked(result: int, call: str = "") -> int:
    """Return the result of a C function, or raise its OSError. `call` begins the message."""
    if result < 0:
        code = ctypes.get_errno()
        raise OSError(code, f"{call}: {os.strerror(code)}" if call else os.strerror(code))
    return result


def system_call(*arguments: int) -> int:
    return checked(_libc.syscall(*map(ctypes.c_long, arguments)))


def flush_file_system(path: Path) -> None:
    """Write back what any program has written to the file system of a path. Raises OSError if the path is missing."""
    with closing_fd(os.open(path, os.O_RDONLY)) as fd:
        _libc.syncfs(fd)  # it fails for the write errors of other programs, which do not concern the caller
