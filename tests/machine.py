"""A readers-writer lock on the machine, across the processes of pytest-xdist.

Every test holds a shared lock. A test that needs all cores holds it exclusively, and the other workers pause between
two tests. ``flock`` lets readers overtake a waiting writer, so both take a second lock first: the turnstile.

Tests at idle priority take no shared lock, because the kernel makes them yield. They still compete for caches and
memory, so the gate starts them after the tests marked `heavy`.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from fcntl import LOCK_EX, LOCK_SH, LOCK_UN, flock
from pathlib import Path

import trio

from ha.spec.platforms import IS_LINUX
from ha.world.real.doctor import check_load
from ha.world.real.machine_load import measure_load
from tests.programs import IN_CI, unavailable

# Any two paths that all workers know will do. These two need no cleanup.
_LOCK = os.open(__file__, os.O_RDONLY)
_TURNSTILE = os.open(Path(__file__).parent, os.O_RDONLY)
_is_exclusive = False


@contextmanager
def shared() -> Iterator[None]:
    """Wait until no test needs the whole machine, unless this process has idle priority."""
    if not IS_LINUX or os.sched_getscheduler(0) != os.SCHED_IDLE:
        _acquire(LOCK_SH)
    try:
        yield
    finally:
        flock(_LOCK, LOCK_UN)


@contextmanager
def exclusive() -> Iterator[None]:
    """Wait until the other running tests have ended, and keep new ones from starting. Calls may be nested."""
    global _is_exclusive  # noqa: PLW0603  (the lock belongs to the process)
    if _is_exclusive:
        yield
        return
    flock(_LOCK, LOCK_UN)  # otherwise two callers would wait for each other
    remaining_s, _ = signal.setitimer(signal.ITIMER_REAL, 0)  # the wait does not count towards the test's timeout
    _acquire(LOCK_EX)
    signal.setitimer(signal.ITIMER_REAL, remaining_s)
    _is_exclusive = True
    try:
        yield
    finally:
        _is_exclusive = False
        flock(_LOCK, LOCK_SH)


@contextmanager
def alone() -> Iterator[None]:
    """Like `exclusive`, for a real run. Skip the test if other programs keep the machine busy, but never in CI."""
    with exclusive():
        if not IN_CI and (load := check_load(trio.run(measure_load))).grade != "ok":
            unavailable(f"the machine is too busy for a real run: {load.found}")
        yield


def _acquire(mode: int) -> None:
    flock(_TURNSTILE, LOCK_EX)
    try:
        flock(_LOCK, mode)
    finally:
        flock(_TURNSTILE, LOCK_UN)
