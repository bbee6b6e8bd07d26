"""Runs the tasks of `ha.fuzz.tasks`.

Results depend on the arguments only. The exception is how far shrinking gets within its time.
"""

from __future__ import annotations

import os  # noqa: TID251  (processor time)
import traceback
from time import monotonic  # noqa: TID251  (the time limit of shrinking is real time)

import msgspec

from ha.experiment.branching import BranchingSimulator
from ha.experiment.simulation import run_scenario
from ha.fuzz import drawing
from ha.fuzz.cases import cases
from ha.fuzz.features import features
from ha.fuzz.tasks import Judged, Shrunk, Space
from ha.spec import Scenario

_simulator = BranchingSimulator()
_WORST = "durability"
"""Lost writes come first. Other checkers keep the order of the result."""


def judge(space: Space, seed: int) -> Judged:
    return _judge(drawing.draw(cases(space, seed), seed), seed)


def judge_from_boot(space: Space, seed: int) -> Judged:
    """As `judge`, but simulate the past again instead of branching from it."""
    return _judge(drawing.draw(cases(space, seed), seed), seed, branch=False)


def end_past() -> float:
    """End the process that keeps the last past. Return the processor seconds of this process and all its forks."""
    _simulator.close()  # `os.times` includes a child only after it has exited
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system


def shrink(space: Space, seed: int, kind: str, limit_s: float) -> Shrunk:
    judged: dict[bytes, Judged] = {}
    deadline = monotonic() + limit_s

    def fails(case: Scenario) -> bool:
        key = msgspec.json.encode(case)
        if key not in judged:
            if monotonic() > deadline:
                raise drawing.EnoughError
            judged[key] = _judge(case, seed)
        return kind in judged[key].kinds

    smallest = drawing.shrink(cases(space, seed), seed, fails)
    first = judged.get(msgspec.json.encode(smallest)) or _judge(smallest, seed)
    again = _judge(smallest, seed)
    return Shrunk(
        scenario=smallest,
        judged=again,
        tried=len(judged),
        repeats=(first.kinds, first.digest) == (again.kinds, again.digest),
    )


def _judge(case: Scenario, seed: int, *, branch: bool = True) -> Judged:
    try:
        assert case.seed is not None, "drawn"
        run = _simulator.run(case, seed=case.seed) if branch else run_scenario(case, seed=case.seed)[0]
    except Exception as error:  # noqa: BLE001  (a defect of ours has a seed that repeats it)
        reason = "".join(traceback.format_exception_only(error)).strip()
        return Judged(seed=seed, verdict="defect", kinds=[type(error).__name__], reason=reason)
    return Judged(
        seed=seed,
        verdict=run.result.verdict,
        kinds=sorted(run.result.convicted_by, key=lambda kind: kind != _WORST),
        reason=run.result.reason,
        virtual_s=run.result.duration_s,
        attested_faults=sum(fault.attested for fault in run.result.faults),
        digest=run.result.trace_digest,
        features=features(run),
    )
