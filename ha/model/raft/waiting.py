"""How callers wait for a result, and how the driver waits for work.

An event and a cancel scope for each call would cost more than the rest of the member's work for it. So this module
suspends and reschedules tasks directly, and one task handles the timeouts of all calls.
"""

from __future__ import annotations

from math import inf
from typing import NoReturn

import trio

from ha.model.raft.errors import RaftError, RequestTimeoutError


class Pending:
    """A call that waits for its result. Only the first result or error counts."""

    __slots__ = ("_task", "command", "deadline", "error", "is_done", "result", "was_sent")

    def __init__(self, deadline: float, command: bytes = b"") -> None:
        self.deadline = deadline
        self.command = command
        self.was_sent = False
        self.result: object = None
        self.error: RaftError | None = None
        self.is_done = False
        """Also True when the caller was cancelled."""
        self._task: trio.lowlevel.Task | None = None

    def finish(self, result: object = None) -> None:
        if not self.is_done:
            self.result = result
            self._wake()

    def fail(self, error: RaftError) -> None:
        if not self.is_done:
            self.error = error
            self._wake()

    def _wake(self) -> None:
        self.is_done = True
        if self._task is not None:
            trio.lowlevel.reschedule(self._task)

    async def wait_done(self) -> None:
        """Wait for `finish` or `fail`. They have no effect after this was cancelled."""
        if self.is_done:
            await trio.lowlevel.checkpoint()
        else:
            self._task = trio.lowlevel.current_task()
            await trio.lowlevel.wait_task_rescheduled(self._cancel)

    def _cancel(self, _: object) -> trio.lowlevel.Abort:
        self.is_done = True  # now: the task is already scheduled, and a result may come before it runs
        return trio.lowlevel.Abort.SUCCEEDED


class Timeouts:
    """Fails calls that take longer than `timeout_s`. `run` must run as a task."""

    def __init__(self, timeout_s: float) -> None:
        self._timeout_s = timeout_s
        self._pending: dict[Pending, None] = {}
        self._next_check = inf
        self._earlier = trio.lowlevel.ParkingLot()

    def deadline(self) -> float:
        """Return the deadline of a call that begins now."""
        return trio.current_time() + self._timeout_s

    async def wait(self, call: Pending) -> object:
        """Wait for the result. Raises the call's error, or RequestTimeoutError."""
        if call.deadline < self._next_check:
            self._next_check = call.deadline
            self._earlier.unpark_all()
        self._pending[call] = None
        try:
            await call.wait_done()
        finally:
            del self._pending[call]
        if call.error is not None:
            raise call.error
        return call.result

    async def run(self) -> NoReturn:
        """Fail calls at their deadlines, until cancelled."""
        while True:
            with trio.move_on_at(self._next_check):
                await self._earlier.park()
                continue
            now = trio.current_time()
            for call in self._pending:
                if call.deadline <= now:
                    call.fail(RequestTimeoutError("request timed out"))
            self._next_check = min((call.deadline for call in self._pending if call.deadline > now), default=inf)


class Alarm:
    """Wakes one task when it rings or at a deadline. `run` must run as a task.

    Postponing a deadline costs nothing. The deadlines of heartbeats and elections are nearly always postponed.
    """

    def __init__(self) -> None:
        self._is_ringing = False
        self._deadline = inf
        self._wakes_at = inf
        """When `run` compares the deadline with the time: never after it, but perhaps before."""
        self._scope = trio.CancelScope()
        self._task: trio.lowlevel.Task | None = None

    def ring(self) -> None:
        """Wake the task in `wait`, or let the next `wait` return at once."""
        self._is_ringing = True
        if self._task is not None:
            task, self._task = self._task, None
            trio.lowlevel.reschedule(task)

    async def wait(self, deadline: float) -> None:
        """Wait until the alarm rings or the deadline passes."""
        self._deadline = deadline
        if deadline < self._wakes_at:
            self._wakes_at = self._scope.deadline = deadline
        if self._is_ringing or deadline <= trio.current_time():
            await trio.lowlevel.checkpoint()
        else:
            self._task = trio.lowlevel.current_task()
            await trio.lowlevel.wait_task_rescheduled(self._cancel)
        self._is_ringing = False

    def _cancel(self, _: object) -> trio.lowlevel.Abort:
        self._task = None
        return trio.lowlevel.Abort.SUCCEEDED

    async def run(self) -> NoReturn:
        """Ring at each deadline, until cancelled."""
        while True:
            with trio.CancelScope(deadline=self._wakes_at) as self._scope:
                await trio.sleep_forever()
            if self._deadline <= trio.current_time():
                self._wakes_at = inf
                self.ring()
            else:
                self._wakes_at = self._deadline
