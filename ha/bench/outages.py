"""Compute the outages that one failure causes in a comparison. Times count from the first fault.

An outage that ends with its fault has two explanations: the cluster needed the repair, or its takeover was still under
way. Only a fault that outlasts the takeover separates them. After a shorter fault, the outage is reported as a lower
bound. So it is in an inconclusive run: a short round ends before the repair, and a busy machine delays the takeover.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeVar

import msgspec

from ha.check.availability import requests_by_group, unavailability
from ha.check.causes import in_force
from ha.check.degradation import degradation
from ha.check.redundancy import redundant_at_s
from ha.check.summary import due_s, ended_s, group_of, is_failed
from ha.history import MemberSample, Operation, PhaseEvent
from ha.history.comparison import FailureRun, GroupOutage
from ha.history.result import DegradedWindow, FaultRecord, Run, Window
from ha.spec import Scenario, Topology
from ha.spec.comparison import takeover_s
from ha.spec.faults import INSTANT

_W = TypeVar("_W", Window, DegradedWindow)
_DIGITS = 4
"""Times are rounded to 0.1 ms, which keeps the file of 200 rounds small."""


def summarize(run: Run, scenario: Scenario, round_: int, directory: str = "") -> FailureRun:
    """Return the figures of a full run."""
    result = run.result
    repaired_s = max(map(_undone_s, result.faults), default=0.0)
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
    load = Window(start_s, start_s + scenario.experiment.duration_s)
    return with_outages(figures, scenario.topology, result.faults, operations, load)


def _hit_leader(run: Run, fault: FaultRecord) -> bool:
    samples = [one for one in run.events if isinstance(one, MemberSample) and one.at_s <= fault.injected_s]
    return next((one.leader for one in reversed(samples) if one.leader), None) in fault.nodes


def with_outages(
    run: FailureRun, topology: Topology, faults: Sequence[FaultRecord], operations: Sequence[Operation], load: Window
) -> FailureRun:
    """Return the run with its faults, and the outages and degradations of each operation group."""
    # Use a fixed threshold. A short round consists mostly of the failure, which would raise an adaptive threshold.
    operations = [one for one in operations if one.invoked_s <= load.end_s]
    found = unavailability(operations, load.start_s, load.end_s, medians=0)
    degraded = {} if run.is_short else degradation(operations, load.start_s, load.end_s)
    zero_s = min(fault.injected_s for fault in faults)
    held = [Window(one.injected_s, min(_undone_s(one), load.end_s)) for one in faults if one.fault not in INSTANT]
    machines = sorted({node for fault in faults for node in fault.nodes})
    roles = topology.node_roles
    pods_lost = "worker" not in roles.values() or any(roles[node] == "worker" for node in machines)
    requests = requests_by_group(operations, load.start_s, load.end_s)
    unfinished_s = {
        group: max((_unfinished_s(requests[group], one.windows, fault) for fault in held), default=0.0)
        for group, one in found.items()
    }
    # Every takeover and eviction needs writes. Without them, no other group can be waiting for one.
    needs_repair = unfinished_s.get("write", 0.0) >= takeover_s(topology.timings, "write")

    def shifted(window: _W) -> _W:
        start_s, end_s = (round(at_s - zero_s, _DIGITS) for at_s in (window.start_s, window.end_s))
        return msgspec.structs.replace(window, start_s=start_s, end_s=end_s)

    def since_fault(windows: Sequence[_W]) -> list[_W]:
        return [shifted(window) for window in windows if window.end_s > zero_s]

    def outage(group: str) -> GroupOutage:
        windows = since_fault(found[group].windows)
        sent = [one for one in operations if group_of(one) == group and one.invoked_s >= zero_s]
        needed_s = takeover_s(topology.timings, group, pods_lost=pods_lost)
        outlasts = unfinished_s[group] >= needed_s or (needs_repair and unfinished_s[group] > 0)
        until_repair = outlasts and run.verdict != "inconclusive"
        longest_s = max((window.length_s for window in windows), default=0.0)
        is_cut_off = found[group].open_ended and bool(windows) and windows[-1].length_s == longest_s
        at_least_s = longest_s if is_cut_off else unfinished_s[group]
        waits = (Window(due_s(one), ended_s(one)) for one in requests[group])
        unobserved_s = sum(one.end_s - max(0.0, one.start_s) for one in since_fault(found[group].unobserved))
        return GroupOutage(
            longest_s=round(longest_s, _DIGITS),
            until_repair=until_repair,
            sent=len(sent),
            failed=sum(map(is_failed, sent)),
            windows=windows,
            at_least_s=None if until_repair else round(at_least_s, _DIGITS) or None,
            open_ended=found[group].open_ended,
            observed=not held or any(wait.overlaps(fault) for wait in waits for fault in held),
            unobserved_s=round(unobserved_s, _DIGITS),
            degraded=since_fault(degraded[group].windows) if group in degraded else None,
        )

    return msgspec.structs.replace(
        run,
        machines=machines,
        faults=[shifted(Window(fault.injected_s, _undone_s(fault))) for fault in faults],
        outages={group: outage(group) for group in found},
    )


def _undone_s(fault: FaultRecord) -> float:
    """When a fault ended. One without an undo counts as ended with its injection."""
    return fault.injected_s + fault.took_s if fault.undone_s is None else in_force(fault).end_s


def _unfinished_s(requests: Sequence[Operation], outages: Sequence[Window], fault: Window) -> float:
    """Return how long an outage had lasted when the fault ended, or 0 if the group had recovered by then.

    The second half of the fault must have no success, because machines that return may cause a short outage.
    """
    successes_s = (ended_s(one) for one in requests if one.outcome == "ok" and ended_s(one) < fault.end_s)
    since_s = max([fault.start_s, *successes_s])
    if since_s > (fault.start_s + fault.end_s) / 2:
        return 0.0
    return max([0.0, *(min(fault.end_s, one.end_s) - max(since_s, one.start_s) for one in outages)])
