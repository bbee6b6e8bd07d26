"""Compute the outages that one failure causes in a comparison. Times count from the first fault."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from ha.check.availability import unavailability
from ha.check.redundancy import redundant_at_s
from ha.check.summary import group_of
from ha.history import MemberSample, Operation, PhaseEvent
from ha.history.comparison import FailureRun, GroupOutage
from ha.history.result import FaultRecord, Run, Window
from ha.spec import Experiment

_DIGITS = 4
"""Times are rounded to 0.1 ms, which keeps the file of 200 rounds small."""


def summarize(run: Run, experiment: Experiment, round_: int, directory: str = "") -> FailureRun:
    """Return the figures of a full run."""
    result = run.result
    repaired_s = max(map(_ended_s, result.faults), default=0.0)
    redundant_s = redundant_at_s(run.events, repaired_s) if result.faults else None
    figures = FailureRun(
        round=round_,
        topology=result.topology,
        experiment=result.experiment,
        seed=result.seed,
        verdict=result.verdict,
        reason=result.reason,
        hit_leader=any(_hit_leader(run, fault) for fault in result.faults),
        recovery_s={phase: taken_s for phase, taken_s in result.recovery.items() if taken_s is not None},
        redundant_s=None if redundant_s is None else redundant_s - repaired_s,
        took_s=result.duration_s if result.wall_s is None else result.wall_s,
        directory=directory,
    )
    if not result.faults or not all(fault.attested for fault in result.faults):
        return figures
    start_s = next(one.at_s for one in run.events if isinstance(one, PhaseEvent) and one.phase == "faults")
    operations = [one for one in run.operations if one.invoked_s >= start_s]
    return with_outages(figures, result.faults, operations, Window(start_s, start_s + experiment.duration_s))


def _hit_leader(run: Run, fault: FaultRecord) -> bool:
    samples = [one for one in run.events if isinstance(one, MemberSample) and one.at_s <= fault.injected_s]
    return next((one.leader for one in reversed(samples) if one.leader), None) in fault.nodes


def with_outages(
    run: FailureRun, faults: Sequence[FaultRecord], operations: Sequence[Operation], load: Window
) -> FailureRun:
    """Return the run with its faults, and the outages of each operation group."""
    # Use a fixed threshold. A short round consists mostly of the failure, which would raise an adaptive threshold.
    operations = [one for one in operations if one.invoked_s <= load.end_s]
    found = unavailability(operations, load.start_s, load.end_s, medians=0)
    zero_s = min(fault.injected_s for fault in faults)
    repaired_s = max(map(_ended_s, faults))

    def shifted(start_s: float, end_s: float) -> Window:
        return Window(round(start_s - zero_s, _DIGITS), round(end_s - zero_s, _DIGITS))

    def outage(group: str) -> GroupOutage:
        windows = [window for window in found[group].windows if window.end_s > zero_s]
        sent = [one for one in operations if group_of(one) == group and one.invoked_s >= zero_s]
        return GroupOutage(
            longest_s=round(max((window.end_s - window.start_s for window in windows), default=0.0), _DIGITS),
            until_repair=any(_lasts_until_repair(window, zero_s, repaired_s) for window in windows),
            sent=len(sent),
            failed=sum(map(_is_failed, sent)),
            windows=[shifted(window.start_s, window.end_s) for window in windows],
        )

    return msgspec.structs.replace(
        run,
        machines=sorted({node for fault in faults for node in fault.nodes}),
        faults=[shifted(fault.injected_s, _ended_s(fault)) for fault in faults],
        outages={group: outage(group) for group in found},
    )


def _ended_s(fault: FaultRecord) -> float:
    """When a fault was undone. Restarts and resets undo themselves."""
    return fault.injected_s + fault.took_s if fault.undone_s is None else fault.undone_s


def _lasts_until_repair(window: Window, zero_s: float, repaired_s: float) -> bool:
    """Whether an outage covers at least the second half of the failure. Machines that return may cause a short one."""
    return window.start_s <= (zero_s + repaired_s) / 2 and window.end_s >= repaired_s


def _is_failed(operation: Operation) -> bool:
    """Whether the request was not served. A conflict or a missing object is a normal response."""
    is_rejected = operation.outcome == "fail" and (operation.error or "").startswith(("404", "409", "422"))
    return operation.outcome != "ok" and not is_rejected
