"""Outages of each group of operations, measured while they happen. Pure.

`ha.check.availability` defines an outage and measures it. Here it measures only what is new since the last success of
the group, so the cost does not depend on how long the cluster has been running.

Clients that send only a few requests per second need a stricter rule. One of them that waits for a broken server would
look like an outage until another one succeeds. So at least two must begin to wait, or fail, since the last success.
A short wait counts as slow, not as down. Otherwise a slow network would show an outage after nearly every success.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from ha.check.availability import FLOOR_S, unavailability
from ha.check.summary import split_by_group
from ha.history import Operation
from ha.history.result import Window
from ha.report.lanes import Change, is_lost_race, success

SPARSE_FLOOR_S = 0.8
_SLOW_S, _SLOW_FOR_S = 0.2, 1.5
"""A request that takes over `_SLOW_S` marks its group as slow for `_SLOW_FOR_S`."""


class Group(msgspec.Struct):
    """One group of operations."""

    measured_to_s: float
    """The last success: everything before it is measured."""
    unmeasured: list[Operation] = []
    outages: list[Window] = []
    """They have ended."""
    down_since_s: float | None = None
    """Begin of the current outage."""
    changes: list[Change] = []
    """Whether all requests succeeded, or only some, or slowly."""
    slow_until_s: float = 0.0

    @property
    def is_slow(self) -> bool:
        return self.measured_to_s < self.slow_until_s


class Availability:
    """Add every operation that has ended, and call `measure` a few times per second.

    `is_sparse`: the clients send only a few requests per second.
    """

    def __init__(self, *, is_sparse: bool) -> None:
        self._is_sparse = is_sparse
        self.groups: dict[str, Group] = {}
        self._new: list[Operation] = []

    def add(self, operation: Operation) -> None:
        """Ignores lost races. At a few requests per second each would look like an outage until the next success."""
        if not is_lost_race(operation):
            self._new.append(operation)

    def measure(self, now_s: float, outstanding: Iterable[Operation] = ()) -> list[tuple[str, Window]]:
        """Measure up to now. Returns the outages that have ended since the last call.

        `outstanding`: operations without a response. They show an outage before they time out.
        """
        new, self._new = split_by_group(self._new), []
        waiting = split_by_group(outstanding)
        ended: list[tuple[str, Window]] = []
        for name in sorted(new.keys() | waiting.keys()):
            operations = new.get(name, [])
            if name not in self.groups:
                if not operations:
                    continue
                self.groups[name] = Group(measured_to_s=min(one.invoked_s for one in operations))
            group = self.groups[name]
            if self._is_sparse and any((one.completed_s or now_s) - one.invoked_s > _SLOW_S for one in operations):
                group.slow_until_s = now_s + _SLOW_FOR_S
            _note_success(group, operations)
            group.unmeasured += operations
            ended += [(name, window) for window in self._measure(name, group, waiting.get(name, []), now_s)]
        return sorted(ended, key=lambda one: one[1].end_s)

    def forget(self, before_s: float) -> None:
        """Drop what ended before a time."""
        for group in self.groups.values():
            group.outages = [window for window in group.outages if window.end_s > before_s]
            old = [change for change in group.changes if change.at_s <= before_s]
            group.changes = [*old[-1:], *group.changes[len(old) :]]

    def _measure(self, name: str, group: Group, waiting: list[Operation], now_s: float) -> list[Window]:
        """Returns the outages that have ended."""
        operations = [*group.unmeasured, *waiting]
        found = unavailability(operations, group.measured_to_s, now_s).get(name)

        windows = list(found.windows) if found is not None else []
        if self._is_sparse:
            windows = [window for window in windows if _is_common(window, operations, now_s)]
        is_down = found is not None and found.open_ended and windows[-1:] == found.windows[-1:]
        group.down_since_s = windows.pop().start_s if is_down else None
        group.outages += windows
        for operation in group.unmeasured:
            if operation.outcome == "ok" and operation.completed_s is not None:
                group.measured_to_s = max(group.measured_to_s, operation.completed_s)
        group.unmeasured = [one for one in group.unmeasured if (one.completed_s or now_s) > group.measured_to_s]
        return windows


def _is_common(window: Window, operations: Iterable[Operation], now_s: float) -> bool:
    """Report whether several clients noticed an outage, and long enough for a busy machine not to be the cause."""
    clients = {
        (one.workload, one.client)
        for one in operations
        if window.start_s <= one.invoked_s < window.end_s
        and (one.outcome == "fail" or (one.completed_s or now_s) - one.invoked_s > FLOOR_S)
    }
    return len(clients) > 1 and window.end_s - window.start_s >= SPARSE_FLOOR_S


def _note_success(group: Group, operations: list[Operation]) -> None:
    if not operations:
        return
    complete = all(one.outcome == "ok" for one in operations)
    change = success(min(one.completed_s or one.invoked_s for one in operations), complete=complete)
    if complete and change.at_s < group.slow_until_s:
        change = change._replace(state="part", title="some requests were slow")
    if not group.changes or group.changes[-1].title != change.title:
        group.changes.append(change)
