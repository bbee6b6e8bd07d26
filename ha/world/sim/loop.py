"""trio's run loop for virtual time. It runs the same tasks in the same order as trio's own, at a lower cost per step.

It leaves out what a simulation never uses: waiting in real time, guest mode, and the hooks of instruments around I/O.
It also polls the operating system rarely. That delays the cleanup of an abandoned asynchronous generator, so the
period of the polls is part of what a seed means.
"""
# ruff: noqa: SLF001  (trio is pinned)

from __future__ import annotations

from collections.abc import Awaitable, Callable, Generator
from operator import attrgetter
from typing import Any

import outcome
import trio
from trio._core import _run, _traps

from ha.world.shortcuts import Wait
from ha.world.sim.clock import SimClock

_POLL_EVERY = 256
"""Passes between two polls of the operating system. Only Ctrl-C and the finalizers of generators arrive from there."""
_AGE = attrgetter("_counter")


def run_loop(
    runner: _run.Runner, main: Callable[..., Awaitable[object]], args: tuple[object, ...]
) -> Generator[float, Any, None]:
    """As ``trio._core._run.unrolled_run``: yield a timeout to poll the operating system, and receive its events."""
    try:
        runner.entry_queue.wakeup.wakeup_on_signals()
        runner.init_task = runner.spawn_impl(runner.init, (main, args), None, "<init>", system_task=True)
        yield from _run_passes(runner)
    except trio.TrioInternalError:
        raise
    except BaseException as error:
        raise trio.TrioInternalError("error in the run loop, or in an event of the clock") from error
    finally:
        runner.close()
        _run.GLOBAL_RUN_CONTEXT.__dict__.clear()
        if runner.ki_pending:
            interrupt = KeyboardInterrupt()
            if isinstance(runner.main_task_outcome, outcome.Error):
                interrupt.__context__ = runner.main_task_outcome.error
            runner.main_task_outcome = outcome.Error(interrupt)


def _run_passes(runner: _run.Runner) -> Generator[float, Any, None]:
    """Each pass expires deadlines, advances the clock if nothing else happens, and steps the runnable tasks once."""
    clock, runnable, deadlines = runner.clock, runner.runq, runner.deadlines
    assert isinstance(clock, SimClock)
    context, hooks = _run.GLOBAL_RUN_CONTEXT.__dict__, runner.instruments.data
    passes = 0
    while runner.tasks:
        passes += 1
        is_idle = not runnable
        if is_polling := passes % _POLL_EVERY == 0:
            events = yield 0
            runner.io_manager.process_events(events)
            is_idle = is_idle and not events
        now, heap = clock.current_time(), deadlines._heap
        if (is_polling or (heap and heap[0][0] <= now)) and deadlines.expire(now):  # `expire` also prunes the heap
            is_idle = False
        if is_idle:
            if runner.waiting_for_idle:
                _wake_idle_waiters(runner)
            else:
                clock._autojump()
        if len(runnable) == 1:
            _step(runner, runnable.pop(), context, hooks)
        elif runnable:
            batch = sorted(runnable, key=_AGE)
            runnable.clear()
            _run._r.shuffle(batch)
            while batch:
                _step(runner, batch.pop(), context, hooks)


def _wake_idle_waiters(runner: _run.Runner) -> None:
    """Wake the tasks in ``wait_all_tasks_blocked`` that have the shortest cushion."""
    waiting = runner.waiting_for_idle
    shortest, _ = waiting.keys()[0]
    for key in [key for key in waiting if key[0] == shortest]:
        runner.reschedule(waiting.pop(key))


def _step(runner: _run.Runner, task: _run.Task, context: dict[str, Any], hooks: dict[str, Any]) -> None:
    """Run a task until it blocks or ends. `context`: the attributes of trio's ``GLOBAL_RUN_CONTEXT``."""
    context["task"] = task
    if "before_task_step" in hooks:
        runner.instruments.call("before_task_step", task)
    send: Any = task._next_send_fn
    value = task._next_send
    task._next_send_fn = task._next_send = None
    result: outcome.Outcome[object] | None = None
    try:
        trap = task.context.run(send, value)
    except StopIteration as stop:
        result = outcome.Value(stop.value)
    except BaseException as error:  # noqa: BLE001  (the task's nursery raises it)
        result = outcome.Error(error.with_traceback(error.__traceback__ and error.__traceback__.tb_next))
    if result is not None:
        runner.task_exited(task, result)  # outside the handlers, or their exception would become the context of others
    elif type(trap) is Wait:
        task._schedule_points += 1
        task._cancel_points += 1
        task._abort_func = trap.abort_func
        if runner.ki_pending and task is runner.main_task:
            task._attempt_delivery_of_pending_ki()
        if task._cancel_status.effectively_cancelled:
            task._attempt_delivery_of_any_pending_cancel()
    else:
        assert trap is _traps.CancelShieldedCheckpoint, f"{task.name} awaits something that is not trio's: {trap!r}"
        task._schedule_points += 1
        runner.reschedule(task)
    if "after_task_step" in hooks:
        runner.instruments.call("after_task_step", task)
    del context["task"], value, result  # a traceback in them may refer to this frame
