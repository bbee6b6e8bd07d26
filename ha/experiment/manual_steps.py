"""Runs steps by hand on a cluster that stays up: for ``ha step`` and the live view."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

import trio

from ha.experiment.steps import StepRunner
from ha.history import Event, StepEvent
from ha.spec import Step, Topology, step_rules
from ha.spec.problems import Problems
from ha.system import EventLog, Running
from ha.world import Host, Random


class ManualSteps:
    """All manual steps of one cluster. They run one at a time. `emit` receives all their events."""

    def __init__(
        self,
        running: Running,
        topology: Topology,
        host: Host,
        emit: Callable[[Event], None],
        now_s: Callable[[], float],
    ) -> None:
        self.performed: list[Step] = []
        """All steps that have begun. The number of a step in its events is its index here."""
        self.after_each: Callable[[], Awaitable[None]] = trio.lowlevel.checkpoint
        """Called when a step has ended, before its caller learns of it."""
        self._topology, self._emit = topology, emit
        self._events: list[Event] = []
        self._lock = trio.Lock()
        log = EventLog(self._record, now_s, self._events)
        self._runner = StepRunner(running, topology, host, log, Random(host.random.getrandbits(64)))
        self._on_event: Callable[[Event], None] = lambda _: None

    def check(self, step: Step) -> None:
        """Raise SpecError if a step does not fit the topology."""
        problems = Problems("step")
        step_rules.manual_step(self._topology, step, problems.report)
        problems.raise_any()

    async def run(self, step: Step, on_event: Callable[[Event], None] = lambda _: None) -> StepEvent:
        """Run a step that passed `check`. A cancellation interrupts it. `on_event` receives its events."""
        async with self._lock:
            self.performed.append(step)
            self._on_event = on_event
            try:
                return await self._runner.run(step)
            finally:
                with trio.CancelScope(shield=True):
                    await self.after_each()

    def _record(self, event: Event) -> None:
        self._events.append(event)
        self._emit(event)
        self._on_event(event)
