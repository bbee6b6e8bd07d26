"""The workers of a search: processes of this machine. `ha.fuzz.dask` has workers on other machines.

A simulation keeps its whole process busy, so each worker is a process. It is spawned, not forked, since the parent runs
trio. It dies with the parent. A call that is cancelled kills its worker, which also ends simulations that hang.
A call that has a real cluster to take down is *recalled* first: see `wait_recalled`.
"""

from __future__ import annotations

import signal
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, closing, contextmanager, suppress
from contextvars import ContextVar
from multiprocessing import current_process, get_context, resource_tracker
from multiprocessing.connection import Connection
from typing import Protocol, TypeVar

import trio

from ha.world.real.lifeline import die_with_parent

T = TypeVar("T")

_SPAWN = get_context("spawn")
_CALLER: ContextVar[Connection] = ContextVar("caller")


class WorkerLostError(Exception):
    """A worker ended during a call. The message describes how."""


class Workers(Protocol):
    """Runs up to `count` calls at once. Consecutive calls reuse a worker if possible."""

    @property
    def count(self) -> int: ...

    async def call(self, function: Callable[..., T], *arguments: object) -> T:
        """Call a module-level function that does not raise. Raises WorkerLostError."""
        ...


@asynccontextmanager
async def processes(count: int, *, grace_s: float = 0.0) -> AsyncIterator[Workers]:
    """Yield local worker processes. They start on demand and end with the context.

    `grace_s`: how long a cancelled call may take to return.
    """
    with closing(_Processes(count, grace_s)) as workers:
        yield workers


class _Processes:
    def __init__(self, count: int, grace_s: float) -> None:
        self.count = count
        self._grace_s = grace_s
        self._idle: list[_Worker] = []

    async def call(self, function: Callable[..., T], *arguments: object) -> T:
        worker = self._idle.pop() if self._idle else _Worker()
        try:
            answer: T = await worker.call(function, arguments, self._grace_s)
        except BaseException:
            worker.end()
            raise
        self._idle.append(worker)
        return answer

    def close(self) -> None:
        """End the idle workers. A busy one ends with its call."""
        for worker in self._idle:
            worker.end()


class _Worker:
    def __init__(self) -> None:
        self._connection, theirs = _SPAWN.Pipe()
        self._process = _SPAWN.Process(target=work, args=(theirs, current_process().pid), daemon=True)
        with _without_signals():
            self._process.start()
        theirs.close()

    async def call(self, function: Callable[..., T], arguments: tuple[object, ...], grace_s: float) -> T:
        try:
            self._connection.send((function, arguments))
            await self._wait_answer(grace_s)
            answer: T = self._connection.recv()
        except (EOFError, OSError) as error:
            self._process.join()
            raise WorkerLostError(f"a worker process ended with exit code {self._process.exitcode}") from error
        return answer

    async def _wait_answer(self, grace_s: float) -> None:
        try:
            await trio.lowlevel.wait_readable(self._connection.fileno())
        except trio.Cancelled:
            with suppress(OSError):  # the worker has ended
                self._connection.send(None)
            with trio.move_on_after(grace_s, shield=True):
                await trio.lowlevel.wait_readable(self._connection.fileno())
                return  # the caller gets the answer, and is cancelled at its next checkpoint
            raise

    def end(self) -> None:
        self._process.kill()
        self._process.join()
        self._process.close()
        self._connection.close()


@contextmanager
def _without_signals() -> Iterator[None]:
    """Block SIGINT and SIGTERM in processes that start in this context. Only the parent should handle Ctrl-C."""
    resource_tracker.ensure_running()  # before the mask: starting the tracker unblocks these signals
    before = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT, signal.SIGTERM})
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def work(connection: Connection, parent: int) -> None:
    """Serve calls until the connection closes or the process `parent` exits."""
    die_with_parent(parent)
    _CALLER.set(connection)
    while True:
        try:
            call = connection.recv()
        except EOFError:
            return
        if call is not None:  # else the recall of a call that has returned
            function, arguments = call
            connection.send(function(*arguments))


async def wait_recalled() -> None:
    """In a worker: wait until the current call is cancelled."""
    await trio.lowlevel.wait_readable(_CALLER.get().fileno())
