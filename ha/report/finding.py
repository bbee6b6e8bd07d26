"""The finding of a run in one sentence: the headline of the report, and the verdict in the terminal.

It answers what an operator asks first: which check or limit failed, or what the clients suffered and which fault was
the cause. The sentence is derived from the result and the recorded observations alone.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import inf
from typing import NamedTuple, TypeAlias

from ha.check.availability import FLOOR_S, PAUSE_S
from ha.check.causes import causes, in_force, measured_operations, step_causes
from ha.check.claims import LIMITS, OF_REPAIRS
from ha.check.exits import STOPPED_BY_STEP
from ha.check.reachability import hit_nodes
from ha.check.repair import steps_of
from ha.check.summary import due_s, ended_s, split_by_group
from ha.history import BackendChange, ComponentExit, LeaderClaim, MemberSample, NodeCondition, NodeReady, Operation
from ha.history.result import DegradedWindow, FaultRecord, Result, Run, Window
from ha.report import repair, text
from ha.report.fault_text import describe
from ha.spec import Checker

_LONG_OUTAGE_S = 1.0
_SERVED_SHARE = 0.9
"""An operation group counts as available during an outage if this share of its requests succeeds."""
_INCIDENTS_EXAMINED = 20
_HALTING_STEPS = ("stop", "restart", "add-control-plane", "remove-control-plane")
"""A Node is expected to be NotReady during these."""


class _Incident(NamedTuple):
    """An outage or a degradation. `is_open`: it was not over when the load ended."""

    group: str
    window: Window
    is_open: bool

    @property
    def cost_s(self) -> float:
        """The length of an outage that affects as many requests."""
        return self.window.length_s * (self.window.share if isinstance(self.window, DegradedWindow) else 1)

    def __str__(self) -> str:
        if isinstance(self.window, DegradedWindow):
            return text.degradation(self.group, self.window, is_open=self.is_open)
        at_least = "at least " if self.is_open else ""
        return f"{text.GROUPS[self.group]} stopped for {at_least}{text.seconds(self.window.length_s)}"


_Incidents: TypeAlias = Sequence[tuple[_Incident, list[FaultRecord]]]


def finding(run: Run, incidents: _Incidents | None = None) -> str:
    """Return one sentence without a full stop. `incidents`: those of the run, if they are known."""
    result = run.result
    expected = result.expected_conviction
    if result.verdict == "inconclusive":
        return result.reason.strip().removesuffix(".")
    step = repair.failed_step(run)
    less_grave = (*LIMITS, "ready", expected)  # half a repair is seldom ready
    if step is not None and result.verdict == "fail" and not set(result.convicted_by).difference(less_grave):
        return text.capitalized(f"{repair.step_name(step)} {repair.step_outcome(step, is_brief=True)}")
    if expected is not None:
        return _of_expected_violation(result, expected)
    if result.verdict == "fail":
        return text.capitalized(_failure(run))
    incidents = _incidents(run) if incidents is None else incidents
    if result.repair is not None:
        return text.capitalized(_cost_of_steps(run, incidents))
    return "; ".join(filter(None, (text.capitalized(_cost(run, incidents)), repair.stays_down(result))))


def _of_expected_violation(result: Result, expected: Checker) -> str:
    kind = "bug" if result.repair is None else "damage"
    if result.verdict == "pass":
        return f"{kind.title()} confirmed: {_violation(result, expected)}"
    if broken := [checker for checker in result.convicted_by if checker in OF_REPAIRS]:
        return text.capitalized(_violation(result, broken[0]))
    return f"Expected {kind} not found in {text.suspect(result)}"


def partial_outage(run: Run) -> list[str]:
    """Return clauses that describe which requests failed during the longest write outage, and which continued.

    Empty if the outage was short, or if it stopped all requests.
    """
    writes = run.result.unavailability.get("write")
    if writes is None or writes.longest_s < _LONG_OUTAGE_S or not writes.windows:
        return []
    outage = max(writes.windows, key=lambda window: window.end_s - window.start_s)
    sent = split_by_group(one for one in measured_operations(run) if outage.start_s <= one.invoked_s < outage.end_s)
    served = [group for group, found in sent.items() if found and _stayed_available(run.result, group, found, outage)]
    if not served or "write" in served:
        return []
    clauses = [f"{text.enumeration([text.GROUPS[group] for group in served], 'and')} continued"]
    failed_reads = [one for one in sent.get("read", []) if one.outcome != "ok"]
    if failed_reads and "read" not in served:
        slowest_s = max((one.completed_s or inf) - one.invoked_s for one in failed_reads)
        delay = "or timed out" if slowest_s == inf else f"within {text.seconds(slowest_s)}"
        clauses.insert(0, f"consistent reads failed {delay}")
    return clauses


def _stayed_available(result: Result, group: str, requests: Sequence[Operation], outage: Window) -> bool:
    """Report whether a group had no long outage, and most requests succeeded without waiting long."""
    own = result.unavailability.get(group)
    if own is not None and any(one.overlaps(outage) and one.length_s >= outage.length_s / 10 for one in own.windows):
        return False
    prompt = sum(one.outcome == "ok" and ended_s(one) - due_s(one) < outage.length_s / 2 for one in requests)
    return prompt >= _SERVED_SHARE * len(requests)


def findings(run: Run) -> tuple[str, list[str]]:
    """Return the finding, and a clause for the worst outage that no fault explains unless the finding states it."""
    incidents = _incidents(run)
    headline, worst = finding(run, incidents), next((one for one, faults in incidents if not faults), None)
    has_cause = run.result.faults or run.result.repair
    clause = "" if worst is None or not has_cause else _unexplained(run, worst)
    return headline, [clause] if clause and text.capitalized(clause) != headline else []


def lost_nodes(run: Run) -> list[str]:
    """Return a clause if Nodes were marked NotReady although no fault hit their kubelets, or cut them off."""
    result = run.result
    since_s = min((fault.injected_s for fault in result.faults), default=inf)
    hit = {node for fault in result.faults for node in hit_nodes(fault, "kubelet", result.nodes)}
    hit |= {node for step in steps_of(run.events) if step.step in _HALTING_STEPS for node in step.nodes}
    lost_s: dict[str, float] = {}
    for event in run.events:
        if (
            isinstance(event, NodeCondition)
            and event.ready != "True"
            and event.at_s > since_s
            and event.node not in hit
        ):
            lost_s.setdefault(event.node, event.at_s)
    if not lost_s:
        return []
    nodes = f"{len(lost_s)} other nodes were" if len(lost_s) > 1 else f"{next(iter(lost_s))} was"
    return [f"{nodes} marked NotReady after {text.seconds(max(lost_s.values()) - since_s)}"]


def reactions(run: Run) -> list[str]:
    """Return a clause for each reason why Kubernetes ended components on purpose, such as a failed probe."""
    by_cause: dict[str, list[ComponentExit]] = {}
    for event in run.events:
        if isinstance(event, ComponentExit) and event.cause and event.cause != STOPPED_BY_STEP:
            by_cause.setdefault(event.cause, []).append(event)
    return [
        f"{first.process} on {first.node} exited: {cause}"
        + (f" (and {text.plural(len(others), 'more such exit')})" if others else "")
        for cause, (first, *others) in by_cause.items()
    ]


def _failure(run: Run) -> str:
    """The gravest failure: safety first, then limits on time."""
    result = run.result
    safety = [checker for checker in result.convicted_by if checker not in LIMITS]
    if "durability" in safety:
        return _violation(result, "durability")
    if safety:
        return _violation(result, safety[0])
    if not result.convicted_by:
        return result.reason.removesuffix(".")
    checker = result.convicted_by[0]
    claim = next((claim for claim in result.claims if claim.checker == checker and claim.held is False), None)
    if claim is not None and claim.at_s is not None:
        windows = [(group, one) for group, found in result.unavailability.items() for one in found.windows]
        episodes = [(group, one) for group, found in result.degradation.items() for one in found.episodes]
        for group, window in windows if "outage" in claim.expectation else episodes:
            is_measured = window.start_s == claim.at_s and f" {group} " in claim.expectation
            if is_measured and (faults := causes(run, group, window)):
                return f"{_violation(result, checker)}; {describe(run, faults, window)}"
    return _violation(result, checker)


def _violation(result: Result, checker: Checker) -> str:
    claim = next((claim for claim in result.claims if claim.checker == checker and claim.held is False), None)
    if checker == "durability":
        if result.system is not None and claim is not None:
            return claim.measured.partition(", ")[0]  # "647 of 801 acknowledged writes lost"
        return f"{text.plural(result.checks.lost_writes or 0, 'acknowledged write')} lost"
    if checker == "linearizability":
        undecided = result.checks.linearizable is None
        return "linearizability could not be decided" if undecided else "the history is not linearizable"
    if claim is None:
        return f"{checker} check failed"
    if checker in LIMITS:
        return f"{claim.expectation} (measured: {claim.measured})"
    return f"{claim.measured} (expected: {claim.expectation})"


def _cost(run: Run, incidents: _Incidents) -> str:
    """What the faults cost the clients of a run that passed. What a fault explains comes first."""
    for incident, faults in incidents:
        if faults:
            return f"{incident}: {describe(run, faults, incident.window)}"
    faults = [fault for fault in run.result.faults if fault.nodes and fault.attested]
    since_s = min((fault.injected_s for fault in faults), default=0.0)
    later = next((incident for incident, _ in incidents if incident.window.end_s > since_s), None)
    if later is not None:
        return _unexplained(run, later)
    if not faults:
        return "No outage and no violation"
    spans = [in_force(fault) for fault in faults]
    requests = (Window(due_s(one), ended_s(one)) for one in run.operations)
    if all(span.length_s > PAUSE_S for span in spans) and not any(r.overlaps(s) for r in requests for s in spans):
        return f"No request was due while {describe(run, faults)}"
    bound_s = max((found.bound_s for found in run.result.unavailability.values()), default=0.0)
    limit = f" longer than {text.seconds(bound_s)}" if bound_s else ""
    return f"No outage{limit} while {describe(run, faults)}"


def _cost_of_steps(run: Run, incidents: _Incidents) -> str:
    """How long the steps took, what the clients noticed, which writes are gone, and what stays down."""
    result, loss = run.result, repair.loss_of(run.result)
    refused = [repair.step_name(step) for step in steps_of(run.events) if step.outcome == "refused"]
    found = [incident for incident, _ in incidents]
    worst = next((one for one in found if one.group == "write"), found[0] if found else None)
    is_measured = any(not one.unobserved for one in result.unavailability.values())
    clauses = [
        repair.duration(run),
        f"{text.enumeration(refused, 'and')} {'were' if refused[1:] else 'was'} refused" if refused else "",
        str(worst) if worst else "no outage" if is_measured else "",
        repair.gone(loss) if loss else "no write is lost" if result.checks.lost_writes == 0 else "",
        repair.stays_down(result),
    ]
    return "; ".join(filter(None, clauses))


def _incidents(run: Run) -> _Incidents:
    """Return the worst outages and degradations, each with its causes. Of equal ones, writes come first."""
    found = [
        _Incident(group, window, outages.open_ended and window is outages.windows[-1])
        for group, outages in run.result.unavailability.items()
        for window in outages.windows
    ]
    found += [
        _Incident(group, window, degraded.is_open(window))
        for group, degraded in run.result.degradation.items()
        for window in degraded.windows
    ]
    worst = sorted(found, key=lambda one: (one.cost_s, one.group), reverse=True)[:_INCIDENTS_EXAMINED]
    return [(one, causes(run, one.group, one.window)) for one in worst]


def _unexplained(run: Run, incident: _Incident) -> str:
    """``writes stopped for 648 ms, 1.25 s after the fault began, during an etcd election``."""
    if steps := step_causes(run, incident.group, incident.window):
        return f"{incident}, after {repair.step_name(steps[0])} began"
    start_s, article = incident.window.start_s, "the" if len(run.result.faults) == 1 else "a"
    spans = [in_force(fault) for fault in run.result.faults if fault.nodes]
    moments = [(span.start_s, "began") for span in spans] + [(span.end_s, "ended") for span in spans]
    at_s, what = max((moment for moment in moments if moment[0] <= start_s), default=(None, ""))
    early = "before the first fault" if spans else "without a fault"
    when = early if at_s is None else f"{text.seconds(start_s - at_s)} after {article} fault {what}"
    active = [one for one in run.result.faults if one.nodes and one.injected_s <= start_s < in_force(one).end_s]
    when += f" ({describe(run, active)})" if active else ""
    return ", ".join(filter(None, (str(incident), when, _observed(run, incident.window))))


def _observed(run: Run, window: Window) -> str:  # noqa: PLR0911  (a table)
    """Return what the observer saw change during a window, if anything."""
    samples = [event for event in run.events if isinstance(event, MemberSample) and event.term]
    term = max((sample.term or 0 for sample in samples if sample.at_s < window.start_s), default=inf)
    if any((sample.term or 0) > term for sample in samples if sample.at_s <= window.end_s + FLOOR_S):
        return "during an etcd election"
    for event in run.events:
        # A Service loses its endpoints a moment after their Nodes are marked.
        lead_s = PAUSE_S if isinstance(event, NodeCondition) else 0.0
        if not window.start_s - lead_s <= event.at_s <= window.end_s:
            continue
        if isinstance(event, ComponentExit):
            return f"when {event.process} on {event.node} exited" + (f" ({event.cause})" if event.cause else "")
        if isinstance(event, BackendChange) and not event.up:
            return f"when the load balancer removed {event.backend}"
        if isinstance(event, NodeCondition) and event.ready != "True":
            return f"when {event.node} was marked NotReady"
        if isinstance(event, LeaderClaim) and event.leads:
            return f"when {event.node} became the leader"
        if isinstance(event, NodeReady) and not event.ready:
            return f"when {event.node} was not ready"
    return ""
