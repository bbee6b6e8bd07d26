"""Memory that all processes of a run share: effects of disturbances, and when links with a bandwidth are free.

The zygote creates it, so every forked process has it. The counters outlive the process that wrote them. Otherwise a
member that stops because of a disk error would take the evidence with it.

There are no locks, because a process that is paused while it holds a lock would block all others. So two increments at
the same moment may count once, and two processes may reserve a link for the same time. Both are rare and harmless.
"""

from __future__ import annotations

import mmap
import time
from collections.abc import Iterable
from typing import Literal, TypeAlias, get_args

from ha.world import Link

Effect: TypeAlias = Literal[
    "bytes_held", "connections_held", "connections_refused", "packets_lost", "refused", "slowed", "torn", "stalls"
]
_EFFECTS: tuple[Effect, ...] = get_args(Effect)
_DISTURBANCES = 1024
"""More disturbances than are ever in force at once."""


class SharedMemory:
    """Counters are identified by the number of their disturbance."""

    def __init__(self, nodes: Iterable[str]) -> None:
        self._index = {node: i for i, node in enumerate(sorted(nodes))}
        self._free_at_s = memoryview(mmap.mmap(-1, 8 * max(1, len(self._index) ** 2))).cast("d")
        self._counters = memoryview(mmap.mmap(-1, 8 * len(_EFFECTS) * _DISTURBANCES)).cast("q")

    def reset_counters(self, number: int) -> None:
        """Set the counters of a new disturbance to zero."""
        for i in range(len(_EFFECTS)):
            self._counters[self._position(number) + i] = 0

    def count(self, number: int, effect: Effect, by: int = 1) -> None:
        self._counters[self._position(number) + _EFFECTS.index(effect)] += by

    def counters(self, number: int) -> dict[str, int]:
        """The effects of a disturbance, without those that are zero."""
        counters = {effect: self._counters[self._position(number) + i] for i, effect in enumerate(_EFFECTS)}
        return {effect: count for effect, count in counters.items() if count}

    def reserve_link(self, link: Link, duration_s: float) -> float:
        """Reserve a link as soon as it is free. Returns the time in seconds until the reservation ends."""
        position, now_s = self._link_position(link), time.monotonic()
        self._free_at_s[position] = end_s = max(now_s, self._free_at_s[position]) + duration_s
        return end_s - now_s

    def free_link(self, link: Link) -> None:
        """Drop all reservations of a link."""
        self._free_at_s[self._link_position(link)] = 0.0

    def _link_position(self, link: Link) -> int:
        return self._index[link[0]] * len(self._index) + self._index[link[1]]

    def _position(self, number: int) -> int:
        return number % _DISTURBANCES * len(_EFFECTS)
