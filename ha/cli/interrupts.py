"""Ctrl-C, SIGTERM and SIGHUP: the first one stops the work in order, the second one immediately.

No process stays behind either way, because every process of a run dies with the one that started it.
"""

from __future__ import annotations

import signal
import sys
from collections.abc import Awaitable, Callable
from typing import TypeVar

import trio

from ha.control import errors
from ha.experiment.failures import unwrapped_errors
from ha.world.real.daemon import exit_now

T = TypeVar("T")


class InterruptedByUserError(Exception):
    """The user stopped the work, and every fault was undone."""


def run_interruptible(work: Callable[[], Awaitable[T]]) -> T:
    """Run `work` in trio. Raises InterruptedByUserError after a signal."""

    async def supervised() -> T:
        async with trio.open_nursery() as nursery:
            scope = trio.CancelScope()
            await nursery.start(_watch_signals, scope)
            with scope:
                result = await work()
                nursery.cancel_scope.cancel()
                return result
            nursery.cancel_scope.cancel()
        raise InterruptedByUserError("interrupted: every fault undone, every process stopped")

    with unwrapped_errors():
        return trio.run(supervised)


def is_interrupt(error: BaseException) -> bool:
    """Whether an exception is, or contains, Python's own KeyboardInterrupt."""
    if isinstance(error, BaseExceptionGroup):
        return error.subgroup(KeyboardInterrupt) is not None
    return isinstance(error, KeyboardInterrupt)


async def _watch_signals(
    scope: trio.CancelScope, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED
) -> None:
    hangups = [] if signal.getsignal(signal.SIGHUP) == signal.SIG_IGN else [signal.SIGHUP]  # nohup ignores them
    with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM, *hangups) as signals:
        task_status.started()
        async for number in signals:
            if number != signal.SIGHUP:  # a terminal that closes sends it twice, and takes no more output
                if scope.cancel_called:
                    exit_now(errors.INTERRUPTED)
                print("ha: stopping; press Ctrl-C again to stop immediately", file=sys.stderr)
            scope.cancel()
