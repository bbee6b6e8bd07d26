"""Forks a process in which a simulation runs. Both copies of the simulation continue in the same way.

trio keeps an epoll instance and two pairs of sockets, to wake itself up. A fork shares them: one copy would then take
the wake-ups of the other. So the new process replaces them. On macOS trio keeps a kqueue, which a fork loses.
"""
# ruff: noqa: SLF001  (trio is pinned)

from __future__ import annotations

import gc
import os
import pickle
import select
import socket
import traceback
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, TypeVar

import trio
from trio._core import _run
from trio._core._wakeup_socketpair import WakeupSocketpair

T = TypeVar("T")


def fork() -> int:
    """As `os.fork`, within a simulation."""
    pid = os.fork()
    if pid == 0:
        runner: Any = _run.GLOBAL_RUN_CONTEXT.runner
        io = runner.io_manager
        _replace(io._force_wakeup)
        _replace(runner.entry_queue.wakeup)
        if hasattr(io, "_epoll"):
            _replace_epoll(io)
        else:
            _replace_kqueue(io)
    return pid


def _replace_epoll(io: Any) -> None:  # noqa: ANN401  (its class depends on the platform)
    io._epoll = type(io._epoll)()
    io._epoll.register(io._force_wakeup.wakeup_sock, select.POLLIN)
    for descriptor, waiters in list(io._registered.items()):
        waiters.current_flags = 0
        io._update_registrations(descriptor)


def _replace_kqueue(io: Any) -> None:  # noqa: ANN401  (its class depends on the platform)
    bsd: Any = select  # the types of Linux lack these names
    with suppress(OSError):  # The descriptor is gone. An older Python would close its number later, when it is reused.
        io._kqueue.close()
    io._kqueue = bsd.kqueue()
    events = [bsd.kevent(io._force_wakeup_fd, bsd.KQ_FILTER_READ, bsd.KQ_EV_ADD)]
    events += [bsd.kevent(descriptor, kind, bsd.KQ_EV_ADD | bsd.KQ_EV_ONESHOT) for descriptor, kind in io._registered]
    io._kqueue.control(events, 0)


async def run_in_fork(function: Callable[[trio.Nursery], Awaitable[T]]) -> T:
    """Run `function` in a copy of the simulation, and return its result. This simulation does not advance meanwhile.

    The copy ends when `function` returns, without waiting for the tasks in its nursery. Raises what `function` raises,
    and ChildProcessError if the copy crashed.
    """
    readable, writable = os.pipe()
    gc.freeze()  # so that garbage collection in the child does not copy the shared pages
    pid = fork()
    if pid == 0:
        try:
            os.close(readable)
            async with trio.open_nursery() as nursery:
                try:
                    result: T | Exception = await function(nursery)
                except Exception as error:  # noqa: BLE001  (the parent raises it)
                    error.add_note(traceback.format_exc())
                    result = error
                with os.fdopen(writable, "wb") as pipe:
                    pickle.dump(result, pipe)
                os._exit(0)
        finally:
            traceback.print_exc()
            os._exit(1)
    gc.unfreeze()
    result = pickle.loads(_wait_output(pid, readable, writable))  # noqa: S301  (from our own copy)
    if isinstance(result, Exception):
        raise result
    return result


def _wait_output(pid: int, readable: int, writable: int) -> bytes:
    """Return what a child process writes to a pipe. Raises ChildProcessError if the process fails."""
    os.close(writable)
    with os.fdopen(readable, "rb") as pipe:
        output = pipe.read()
    if code := os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]):
        raise ChildProcessError(f"a copy of the simulation ended with exit code {code}")
    return output


def _replace(pair: WakeupSocketpair) -> None:
    """Replace both sockets by new ones with the same file descriptors. A pending wake-up stays pending."""
    try:
        is_woken = bool(pair.wakeup_sock.recv(1, socket.MSG_PEEK))
    except BlockingIOError:
        is_woken = False
    fresh = WakeupSocketpair()
    os.dup2(fresh.wakeup_sock.fileno(), pair.wakeup_sock.fileno(), inheritable=False)
    os.dup2(fresh.write_sock.fileno(), pair.write_sock.fileno(), inheritable=False)
    fresh.close()
    if is_woken:
        pair.wakeup_thread_and_signal_safe()
