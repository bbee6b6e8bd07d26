"""The replacements for parts of trio that a simulation installs: `ha.world.shortcuts`, and those for virtual time.

Without them, a simulation has the same digest. `loop` describes the one exception.
"""
# ruff: noqa: SLF001  (trio is pinned)

from __future__ import annotations

from contextlib import AbstractContextManager

import trio
from trio._core import _run

from ha.world.shortcuts import task_patches
from ha.world.sim.clock import SimClock, sleep
from ha.world.sim.escape import patched
from ha.world.sim.loop import run_loop

_CONTEXT = _run.GLOBAL_RUN_CONTEXT


def shortcuts(clock: SimClock) -> AbstractContextManager[None]:
    """Speed up the run loop, sleeping, reading the time, cancel scopes, and blocking and waking tasks."""
    patches: list[tuple[object, str, object]] = [
        (_run, "unrolled_run", run_loop),
        (trio, "sleep", sleep),
        (trio, "current_time", clock.current_time),
        (_run, "current_time", clock.current_time),
        *task_patches(lambda: clock.now),
    ]
    return patched(patches)


def uncancelled_task() -> _run.Task | None:
    """As ``checkpoint_if_cancelled``, without a coroutine. Return the current task, or None if a checkpoint raises."""
    task = _CONTEXT.task
    if task._cancel_status.effectively_cancelled or (task._runner.ki_pending and task is task._runner.main_task):
        return None
    task._cancel_points += 1
    return task
