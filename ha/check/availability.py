"""Availability: when a group of operations (writes, reads, rollouts and so on) had no success, and for how long.

* A *success* is an operation that ended ok. A refusal, such as that of a cas over an old revision, does not count,
  because a server may refuse without the store. Serializable reads are ignored: any member answers them from memory.
* A *window* without success lies between two consecutive successes. It begins only when a client is waiting: at the
  earlier success, or at the first invocation after it. It ends with the next success, even if that comes after the
  measured interval, provided that it was requested within it. Without requests there is no evidence, so no window.
* A window is *unavailability* if it is longer than a threshold: ten times the median of all windows, but at least the
  floor of the group and at most `CEILING_S`. The median is used because faults must not move the threshold that
  detects them. The ceiling limits how much a service that is always slow can raise the threshold. With fewer than
  twenty windows the median means little, so the threshold is the floor.
* A rollout or a replacement lasts until its Pods are ready. That takes a fraction of a second on a healthy cluster, so
  the threshold is always `CEILING_S`. The window shows how long no client got new Pods.

A window includes the latency of the success that ends it, so its length is how long a client waited.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from itertools import pairwise
from math import inf
from statistics import median

import numpy as np

from ha.check.summary import split_by_group
from ha.history import Operation
from ha.history.result import Unavailability, Window
from ha.history.store import Range

CEILING_S = 1.0
"""Longer windows always are unavailability."""
FLOOR_S = 0.1
"""Shorter windows never are. A healthy machine delays its clients for up to 75 ms."""
_FLOORS_S: Mapping[str, float] = {"rollout": CEILING_S, "replacement": CEILING_S}
_MEDIANS = 10
_MIN_WINDOWS = 20


def unavailability(
    operations: Sequence[Operation], start_s: float, end_s: float, *, medians: int = _MEDIANS
) -> dict[str, Unavailability]:
    """Unavailability within ``[start_s, end_s]``, for each group with a request in that interval.

    With `medians` 0, the threshold is always the floor.
    """
    found = {}
    for group, members in split_by_group(operations).items():
        requested = [o for o in members if o.invoked_s < end_s and _end_s(o) > start_s and not _is_serializable(o)]
        if requested:
            found[group] = _measure(requested, start_s, end_s, _FLOORS_S.get(group, FLOOR_S), medians)
    return found


def _is_serializable(operation: Operation) -> bool:
    request = operation.store and operation.store.request
    return isinstance(request, Range) and request.serializable


def _measure(
    requested: Sequence[Operation], start_s: float, end_s: float, floor_s: float, medians: int
) -> Unavailability:
    late_success_s = min((_end_s(o) for o in requested if o.outcome == "ok" and _end_s(o) > end_s), default=None)
    windows = _windows(requested, start_s, end_s if late_success_s is None else late_success_s)
    median_s = median(map(_length_s, windows)) if len(windows) >= _MIN_WINDOWS else 0.0
    threshold_s = min(max(floor_s, medians * median_s), CEILING_S)
    long = [window for window in windows if _length_s(window) > threshold_s]
    lengths_s = [_length_s(window) for window in long]
    return Unavailability(
        longest_s=max(lengths_s, default=0.0),
        total_s=sum(lengths_s),
        windows=long,
        open_ended=bool(long) and late_success_s is None and long[-1].end_s >= end_s,
        threshold_s=threshold_s,
    )


def _length_s(window: Window) -> float:
    return window.end_s - window.start_s


def _windows(requested: Sequence[Operation], start_s: float, end_s: float) -> list[Window]:
    """All windows without success in order, however short. The interval begins as if with a success."""
    successes = sorted(_end_s(o) for o in requested if o.outcome == "ok" and start_s <= _end_s(o) <= end_s)
    by_end = sorted(requested, key=_end_s)
    ends = [_end_s(o) for o in by_end]
    # By position in `by_end`: the earliest invocation of all operations from there on.
    earliest_from = np.minimum.accumulate([o.invoked_s for o in reversed(by_end)])[::-1].tolist()
    windows = []
    for previous_s, next_s in pairwise([start_s, *successes, end_s]):
        first_waiting = bisect_right(ends, previous_s)
        if first_waiting < len(ends):
            begin_s = max(previous_s, earliest_from[first_waiting])
            if begin_s < next_s:
                windows.append(Window(begin_s, next_s))
    return windows


def _end_s(operation: Operation) -> float:
    return inf if operation.completed_s is None else operation.completed_s
