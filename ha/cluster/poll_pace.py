"""Lets the observer of a real run poll less often while nothing changes.

Polls of real processes compete with the cluster for the processors. But the times of an election and of the load
balancer's reaction are only as exact as the polls. So the polls of a subject *rest* only while no such time can be due:

| subject | rests while |
|---|---|
| members | all that respond name the same leader, and that leader responds |
| load balancer | it uses exactly the API servers that are ready |
| API servers | one is ready, except under load before the first fault: a late response then shows a busy machine |

Nothing rests during a step, or under a fault other than a kill. A dead process changes nothing more, but a slow disk or
a bad link can at any time. Everything rests while the cluster boots, because a run measures nothing then.

A simulation never rests. Its polls take no virtual time from the cluster, and they are part of what a seed repeats.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import inf
from typing import Literal, NoReturn, TypeAlias, get_args

import trio

from ha.history import (
    BackendChange,
    ComponentExit,
    Event,
    FaultEvent,
    MemberSample,
    PhaseEvent,
    ReadyChange,
    StepBegin,
    StepEvent,
)

Subject: TypeAlias = Literal["members", "load-balancer", "api-servers"]

_STEADY_POLL_S = 0.25
_HOLD_S = 0.5
"""Nothing rests for this long after a fault or a step, so that a poll can time out and show its effect."""


class PollPace:
    """Follows the growing `events` of a run. `is_injecting`: a fault has begun or ended, but has no event yet."""

    def __init__(self, events: Sequence[Event], is_injecting: Callable[[], bool], *, poll_s: float) -> None:
        self._events = events
        self._is_injecting = is_injecting
        self._poll_s = poll_s
        self._resting = {subject: trio.lowlevel.ParkingLot() for subject in get_args(Subject)}
        self._phase = ""
        self._disturbed_s = -inf
        self._lasting_faults: set[int] = set()
        self._running_steps: set[int] = set()
        self._members: dict[str, MemberSample] = {}
        self._is_ready: dict[str, bool] = {}
        self._is_used: dict[str, bool] = {}

    async def run(self) -> NoReturn:
        """End each rest within one `poll_s` of a change."""
        seen = 0
        while True:
            for event in self._events[seen:]:
                self._follow_schedule(event)
                self._follow_cluster(event)
            seen = len(self._events)
            if self._is_injecting() or self._lasting_faults or self._running_steps:
                self._disturbed_s = trio.current_time()
            for subject, tasks in self._resting.items():
                if not self._may_rest(subject):
                    tasks.unpark_all()
            await trio.sleep(self._poll_s)

    async def rest(self, subject: Subject, *, paused_s: float) -> None:
        """Extend a pause between two polls, as long as the subject is steady."""
        if paused_s < _STEADY_POLL_S and self._may_rest(subject):
            with trio.move_on_after(_STEADY_POLL_S - paused_s):
                await self._resting[subject].park()

    def _follow_schedule(self, event: Event) -> None:
        if isinstance(event, FaultEvent | StepEvent):
            self._disturbed_s = trio.current_time()
        match event:
            case PhaseEvent():
                self._phase = event.phase
            case FaultEvent(action="inject") if event.fault != "kill":
                self._lasting_faults.add(event.index)
            case FaultEvent(action="undo") if self._phase != "core":  # healing a core undoes only parts of a fault
                self._lasting_faults.discard(event.index)
            case StepBegin():
                self._running_steps.add(event.index)
            case StepEvent():
                self._running_steps.discard(event.index)

    def _follow_cluster(self, event: Event) -> None:
        match event:
            case MemberSample():
                self._members[event.node] = event
            case ReadyChange():
                self._is_ready[event.node] = event.ready
            case ComponentExit(process="kube-apiserver"):  # the poll of a real one takes a second to time out
                self._is_ready[event.node] = False
            case BackendChange():
                self._is_used[event.backend] = event.up

    def _may_rest(self, subject: Subject) -> bool:
        if self._phase == "up":
            return True
        if trio.current_time() - self._disturbed_s < _HOLD_S:
            return False
        if subject == "members":
            responding = {node for node, sample in self._members.items() if sample.reachable}
            leaders = {self._members[node].leader for node in responding}
            return len(leaders) == 1 and leaders <= responding
        if subject == "load-balancer":
            return self._is_used == self._is_ready
        is_before_first_fault = self._phase == "faults" and self._disturbed_s == -inf
        return any(self._is_ready.values()) and not is_before_first_fault
