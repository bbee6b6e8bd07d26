"""Waits for lines in log files. The kernel reports each write (inotify), so waiting uses no CPU time."""

from __future__ import annotations

import ctypes
import os
from collections.abc import Collection
from contextlib import ExitStack
from pathlib import Path

import trio

from ha.world.real import linux

_IN_MODIFY = 0x2
_EVENTS_BYTES = 4096
_libc = ctypes.CDLL(None, use_errno=True)


async def wait_line(files: Collection[Path], text: str) -> tuple[Path, str]:
    """Return the next complete line that contains the text, and its file. Files that do not exist are ignored.

    Raises OSError.
    """
    inotify = linux.checked(_libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC), "inotify")
    with linux.closing_fd(inotify), ExitStack() as stack:
        logs = [stack.enter_context(file.open("rb")) for file in files if file.exists()]
        for log in logs:
            linux.checked(_libc.inotify_add_watch(inotify, os.fsencode(log.name), _IN_MODIFY), "inotify")
            log.seek(0, os.SEEK_END)
        while True:
            await trio.lowlevel.wait_readable(inotify)
            os.read(inotify, _EVENTS_BYTES)
            for log in logs:
                begun = log.tell()
                for line in log:
                    if not line.endswith(b"\n"):
                        break  # the rest is not written yet
                    begun += len(line)
                    if text.encode() in line:
                        return Path(log.name), line.decode(errors="replace").strip()
                log.seek(begun)
