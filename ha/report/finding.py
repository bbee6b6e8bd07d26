"""The finding of a run in one sentence: the headline of the report, and the verdict in the terminal.

It answers what an operator asks first: what failed, or how long requests failed and which fault was the cause. The
sentence is derived from the result and the recorded events alone.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import inf

from ha.check.summary import split_by_group
from ha.history import MemberSample, Operation
from ha.history.result import FaultRecord, Result, Run, Window
from ha.report import text
from ha.spec import Checker, FaultName

_VICTIM_STATES: dict[FaultName, str] = {
    "kill": "down",
    "pause": "frozen",
    "restart": "restarting",
    "partition": "cut off",
    "ring-partition": "partly cut off",
    "bridge-partition": "partly cut off",
    "delay": "on a slow network",
    "bandwidth": "on a slow network",
    "refuse": "refusing connections",
    "reset": "losing connections",
    "disk-full": "out of disk space",
    "disk-error": "unable to write to disk",
    "slow-disk": "on a slow disk",
    "bit-flip": "on a corrupt disk",
    "wipe-disk": "without its data",
    "torn-write": "on a failing disk",
    "clock-offset": "on a wrong clock",
    "clock-rate": "on a wrong clock",
}
_NUMBERS = ("no", "one", "two", "three", "four", "five", "six", "seven")
_LIMITS = ("availability", "recovery", "liveness")
"""The checkers of limits on time."""
_JUST_BEFORE_S = 0.1
"""An outage may begin slightly before the injection of its fault is recorded."""
_LONG_OUTAGE_S = 1.0
_SERVED_SHARE = 0.9
"""An operation group counts as available during an outage if this share of its requests succeeds."""


def finding(run: Run) -> str:
    """One sentence without a full stop."""
    result = run.result
    expected = result.expected_conviction
    if result.verdict == "inconclusive":
        return result.reason.strip().removesuffix(".")
    if expected is not None:
        if result.verdict == "pass":
            return f"Bug confirmed: {_violation(result, expected)}"
        return f"Expected bug not found in {result.engine}"
    if result.verdict == "fail":
        return text.capitalized(_failure(run))
    return _cost(run)


def partial_outage(run: Run) -> list[str]:
    """Return clauses that describe which requests failed during the longest write outage, and which continued.

    Empty if the outage was short, or if it stopped all requests.
    """
    writes = run.result.unavailability.get("write")
    if writes is None or writes.longest_s < _LONG_OUTAGE_S or not writes.windows:
        return []
    outage = max(writes.windows, key=lambda window: window.end_s - window.start_s)
    sent = split_by_group(one for one in run.operations if outage.start_s <= one.invoked_s < outage.end_s)
    served = [group for group, found in sent.items() if found and _stayed_available(found, writes.longest_s)]
    if not served or "write" in served:
        return []
    clauses = [f"{text.enumeration([text.GROUPS[group] for group in served], 'and')} continued"]
    failed_reads = [one for one in sent.get("read", []) if one.outcome != "ok"]
    if failed_reads and "read" not in served:
        slowest_s = max((one.completed_s or inf) - one.invoked_s for one in failed_reads)
        how = "or timed out" if slowest_s == inf else f"within {text.seconds(slowest_s)}"
        clauses.insert(0, f"consistent reads failed {how}")
    return clauses


def _stayed_available(requests: Sequence[Operation], outage_s: float) -> bool:
    """Report whether most requests succeeded without waiting for the end of the outage."""
    prompt = sum(one.outcome == "ok" and (one.completed_s or inf) - one.invoked_s < outage_s / 2 for one in requests)
    return prompt >= _SERVED_SHARE * len(requests)


def victim_state(fault: str) -> str:
    """The state of a node that a fault hit. Completes "the node is"."""
    return _VICTIM_STATES.get(fault, "disturbed")  # type: ignore[call-overload,no-any-return]


def leader_node(run: Run, at_s: float) -> str | None:
    """The node of the etcd member that led at a time."""
    leader: str | None = None
    for event in run.events:
        if isinstance(event, MemberSample) and event.at_s <= at_s and event.leader == event.member:
            leader = event.node
    return leader


def _failure(run: Run) -> str:
    """The gravest failure: safety first, then limits on time."""
    result = run.result
    safety = [checker for checker in result.convicted_by if checker not in _LIMITS]
    if "durability" in safety:
        return _violation(result, "durability")
    if safety:
        return _violation(result, safety[0])
    if "availability" in result.convicted_by:
        return _longest_outage(run) or _violation(result, "availability")
    return _violation(result, result.convicted_by[0]) if result.convicted_by else result.reason.removesuffix(".")


def _violation(result: Result, checker: Checker) -> str:
    if checker == "durability":
        return f"{text.plural(result.checks.lost_writes or 0, 'acknowledged write')} lost"
    if checker == "linearizability":
        undecided = result.checks.linearizable is None
        return "linearizability could not be decided" if undecided else "the history is not linearizable"
    claim = next((claim for claim in result.claims if claim.checker == checker and claim.held is False), None)
    if claim is None:
        return f"{checker} check failed"
    if checker in _LIMITS:
        return f"{claim.expectation} (measured: {claim.measured})"
    return f"{claim.measured} (expected: {claim.expectation})"


def _cost(run: Run) -> str:
    """What the faults cost the clients of a run that passed."""
    outage = _longest_outage(run)
    if outage is not None:
        return outage
    if not run.result.faults:
        return "No outage and no violation"
    thresholds_s = [found.threshold_s for found in run.result.unavailability.values() if found.threshold_s is not None]
    limit = f" longer than {text.seconds(max(thresholds_s))}" if thresholds_s else ""
    cause = _cause(run, run.result.faults[0].injected_s)
    return f"No outage{limit}" + (f" while {cause}" if cause else "")


def _longest_outage(run: Run) -> str | None:
    """``Writes stopped for 6.5 s: two of three etcd members were down``; None without an outage.

    An outage during a fault comes before a longer one that no fault explains.
    """
    outages = [
        (_cause_of(run, window), window.end_s - window.start_s, group, found.open_ended)
        for group, found in run.result.unavailability.items()
        for window in found.windows
    ]
    if not outages:
        return None
    cause, length_s, group, open_ended = max(outages, key=lambda one: (one[0] is not None, one[1], one[2]))
    at_least = "at least " if open_ended else ""
    stopped = f"{text.capitalized(text.GROUPS[group])} stopped for {at_least}{text.seconds(length_s)}"
    return f"{stopped}: {cause}" if cause else stopped


def _cause_of(run: Run, outage: Window) -> str | None:
    """The faults in force when an outage began, or else during it: a rollout may begin before its fault."""
    during_s = [one.injected_s for one in run.result.faults if outage.start_s < one.injected_s < outage.end_s]
    return next(filter(None, (_cause(run, at_s) for at_s in (outage.start_s, *during_s))), None)


def _cause(run: Run, at_s: float) -> str | None:
    """``two of three etcd members were down``: the faults in force at a time; None if there were none."""
    active = [
        fault
        for fault in run.result.faults
        if fault.nodes and fault.injected_s - _JUST_BEFORE_S <= at_s <= text.in_force_until_s(fault, inf)
    ]
    if not active:
        return None
    states = {victim_state(fault.fault) for fault in active}
    subject, is_plural = _victims(run, active)
    return f"{subject} {'were' if is_plural else 'was'} {states.pop() if len(states) == 1 else 'disturbed'}"


def _victims(run: Run, active: list[FaultRecord]) -> tuple[str, bool]:
    members = {node.name for node in run.result.nodes if "etcd" in node.components}
    hit = {node for fault in active for node in fault.nodes}
    members_hit = {
        node
        for fault in active
        for node in fault.nodes
        if node in members and (not fault.processes or f"{node}/etcd" in fault.processes)
    }
    if len(members) > 1 and len(members_hit) > len(members) // 2:
        return f"{_number(len(members_hit))} of {_number(len(members))} etcd members", True
    processes = sorted({process for fault in active for process in fault.processes})
    if leader_node(run, min(fault.injected_s for fault in active)) in members_hit:
        return ("the etcd leader" if processes else "the etcd leader's node"), False
    names = processes or sorted(hit)
    return (names[0], False) if len(names) == 1 else (f"{_number(len(names))} nodes", True)


def _number(n: int) -> str:
    return _NUMBERS[n] if n < len(_NUMBERS) else str(n)
