"""The accounting of a `Throttle`, for both worlds.

It works as a CPU limit of Linux and Kubernetes does (``cpu.max``): in every period of 100 ms the processes may use
their share of it. Then they stop until the next period. So a limit causes stalls, not an even slowdown. Time that they
do not use is lost, and time that they use in excess is taken from the next periods.
"""

from __future__ import annotations

from math import floor

PERIOD_S = 0.1


class CpuQuota:
    def __init__(self, share: float) -> None:
        self._quota_s = share * PERIOD_S
        self._used = 0.0
        """The quotas of all periods before this number are used up, and this fraction of the next one."""

    def charge(self, cpu_s: float, now_s: float) -> float:
        """Account for processor time. Returns when the processes may run again: `now_s`, or the start of a period."""
        self._used = max(self._used, floor(now_s / PERIOD_S)) + cpu_s / self._quota_s
        return max(now_s, floor(self._used) * PERIOD_S)

    @property
    def left_s(self) -> float:
        """The processor time that they may use before they stop the next time."""
        return (1 - self._used % 1) * self._quota_s
