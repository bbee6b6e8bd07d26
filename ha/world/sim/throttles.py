"""Limits the processor time of simulated processes.

Work takes no virtual time, so each step of a task is charged a fixed time instead. A process whose quota is used up
waits for the next period (`ha.world.cpu_quota`).
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol

import trio

from ha.world import Throttle
from ha.world.cpu_quota import CpuQuota
from ha.world.disturbances import index_in_force
from ha.world.sim.host import SimHost
from ha.world.sim.scheduling import Gate

_STEP_S = 0.0001
"""The order of what a step of our components costs in a real process."""


class _Process(Protocol):
    host: SimHost
    is_killed: bool


@dataclass(slots=True)
class _Limit:
    throttle: Throttle
    quota: CpuQuota
    runs_at: float = 0.0
    stalls: int = 0


class SimThrottles:
    def __init__(self, gate: Gate) -> None:
        self._gate = gate
        self._limits: list[_Limit] = []

    def impose(self, throttle: Throttle) -> None:
        self._limits.append(_Limit(throttle, CpuQuota(throttle.share)))
        self._gate.throttle(self._charge)

    def lift(self, throttle: Throttle) -> int:
        """Returns how often the quota was used up."""
        limit = self._limits.pop(index_in_force(throttle, [limit.throttle for limit in self._limits]))
        self._gate.throttle(self._charge if self._limits else None)
        return limit.stalls

    def _charge(self, process: _Process) -> float:
        """Charge one step. Returns when it may run."""
        now_s = runs_at = trio.current_time()
        for limit in () if process.is_killed else self._limits:
            if limit.throttle.node == process.host.node and limit.throttle.process in (None, process.host.process):
                before, limit.runs_at = limit.runs_at, limit.quota.charge(_STEP_S, now_s)
                limit.stalls += limit.runs_at > max(now_s, before)
                runs_at = max(runs_at, limit.runs_at)
        return runs_at
