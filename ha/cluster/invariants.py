"""The invariants, which must hold in every run of every experiment.

Each checker makes one claim. A checker without data makes none: without clients that use leases, there is no claim
about leases.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ha.check import (
    committed,
    convergence,
    exits,
    leaders,
    leases,
    locks,
    pods,
    routing,
    store_model,
    takeovers,
    watch_cache,
    watch_guarantees,
)
from ha.check.store_facts import Facts
from ha.check.violation import Violation
from ha.experiment.recording import Recording
from ha.experiment.run import Observed
from ha.history import BudgetChange, EndpointsSample, Event, PodRun
from ha.history.result import Claim, FaultRecord, NodeRecord
from ha.spec import Checker, Scenario, Timings

_SLACK_S = 5.0
"""Time to schedule a Pod, start it, and observe that it is ready."""
_SHOWN = 10
"""Violations of one invariant that a result explains."""


class _Finding(NamedTuple):
    """The violations of one invariant. `doubt`: why the absence of violations proves nothing. Empty: it is a proof."""

    checker: Checker
    invariant: str
    violations: Sequence[Violation]
    doubt: str = ""


def invariants(
    scenario: Scenario,
    observed: Observed,
    recording: Recording,
    facts: Facts,
    faults: Sequence[FaultRecord],
    *,
    is_overloaded: bool,
) -> tuple[list[Claim], list[str]]:
    """Return one claim for each invariant, and sentences that explain the violations.

    `facts`: about the operations on the store. `is_overloaded`: the machine was too busy, so violations that may only
    be late do not count.
    """
    events, nodes = recording.events, observed.plan.records()
    findings = [*_store(observed, recording, facts, faults), *_watches(observed, recording, facts)]
    findings += _members(observed, events)
    if observed.plan.api_servers:
        findings += _control_plane(scenario, observed, recording, faults)
        findings += _routing(scenario, observed, events)
    claims, explanation = [_recovered(observed, faults), _no_crash(events, faults, nodes)], []
    for finding in findings:
        counted = [violation for violation in finding.violations if not (is_overloaded and violation.overdue)]
        claims.append(_claim(finding, counted))
        explanation += [f"{finding.checker}: {violation}" for violation in counted[:_SHOWN]]
    return claims, explanation


def _claim(finding: _Finding, violations: Sequence[Violation]) -> Claim:
    held: bool | None
    at_s = None
    if violations:
        at_s = violations[0].at_s
        more = f", and {len(violations) - 1} more like it" if violations[1:] else ""
        held, measured = False, violations[0].reason + more
    elif finding.violations:
        held, measured = None, f"too late on a busy machine: {finding.violations[0].reason}"
    else:
        held, measured = None if finding.doubt else True, finding.doubt or "no violation"
    return Claim(checker=finding.checker, expectation=finding.invariant, measured=measured, held=held, at_s=at_s)


def _store(observed: Observed, recording: Recording, facts: Facts, faults: Sequence[FaultRecord]) -> Iterator[_Finding]:
    """Invariants of etcd, checked on the responses to its own clients. API servers compact the store as well."""
    if not facts.operations:
        return
    was_read = any(read.store is not None for read in observed.final_reads)
    doubt = "" if was_read else "no final read of the store succeeded"
    found = store_model.violations(facts, sole=not observed.plan.api_servers)
    yield _Finding("store-model", "all responses of the store fit one history", found, doubt)
    if leases.applies(facts):
        found = leases.violations(facts, recording.events, faults)
        yield _Finding("leases", "leases and their keys expire on time, never early", found, doubt)
    if locks.applies(facts):
        yield _Finding("locks", "no lock has two holders, and fencing rejects old ones", locks.violations(facts))


def _watches(observed: Observed, recording: Recording, facts: Facts) -> Iterator[_Finding]:
    if recording.watches:
        objects = [operation for operation in recording.operations if operation.store is None]
        sole = not observed.plan.api_servers
        found = watch_guarantees.violations(recording.watches, facts, objects, sole=sole)
        doubt = "a watch did not reach the end of the history" if watch_guarantees.unfinished(recording.watches) else ""
        invariant = "watches deliver every event once and in order, also after a reconnect"
        yield _Finding("watch-guarantees", invariant, found, doubt)


def _members(observed: Observed, events: Sequence[Event]) -> Iterator[_Finding]:
    yield _Finding("leaders", "at most one etcd member leads in a term", leaders.violations(events))
    if observed.monitored is not None:
        yield _Finding("monitors", "the invariants inside the components hold", observed.monitored)
    if committed.applies(events):
        found = committed.violations(events)
        yield _Finding("committed", "committed entries are equal on all members and never change", found)
    if observed.not_recovered is None:
        unseen = convergence.unsampled_members(events, observed.plan.members)
        revisions = convergence.differing_revisions(events)
        doubt = f"no data from {', '.join(unseen)}" if unseen else ""
        if revisions:
            doubt = f"members were only seen at different revisions: {', '.join(map(str, revisions))}"
        found = convergence.violations(events)
        yield _Finding("convergence", "after recovery all etcd members hold the same data", found, doubt)


def _control_plane(
    scenario: Scenario, observed: Observed, recording: Recording, faults: Sequence[FaultRecord]
) -> Iterator[_Finding]:
    events, timings = recording.events, scenario.topology.timings
    found = takeovers.violations(events, recording.operations, timings.lease_duration)
    yield _Finding("takeovers", "no two active schedulers or controller-managers", found)
    if any(operation.type == "cached-read" for operation in recording.operations):
        found = watch_cache.invented_reads(recording.operations)
        yield _Finding("watch-cache", "cached reads return only values that a client wrote", found)
    if observed.not_recovered is None:
        unanswered = watch_cache.unknown_caches(events, list(observed.plan.api_servers))
        doubt = f"no response from {', '.join(unanswered)}" if unanswered else ""
        found = watch_cache.violations(events)
        yield _Finding("watch-cache", "after recovery the cache of every API server is current", found, doubt)
    has_hiccups = "hiccups" in scenario.experiment.internals
    found = pods.violations(events, faults, observed.plan.records(), _eviction(timings), has_hiccups=has_hiccups)
    doubt = "the Deployments could not be read after recovery" if pods.deployments_unknown(events) else ""
    has_identities = any(workload.type == "stateful-set" for workload in scenario.experiment.workloads)
    if has_identities and not any(isinstance(event, PodRun) for event in events):
        doubt = "no Pod of the StatefulSet was seen running"
    yield _Finding("pods", "Pods stay on one node, and are replaced when it is lost", found, doubt)
    has_budgets = any(isinstance(event, BudgetChange) for event in events)
    if has_budgets or any(workload.type == "eviction" for workload in scenario.experiment.workloads):
        doubt = "" if has_budgets else "no Pod with a disruption budget was evicted"
        yield _Finding("pods", "evictions respect the disruption budget", pods.exceeded_budgets(events), doubt)


def _routing(scenario: Scenario, observed: Observed, events: Sequence[Event]) -> Iterator[_Finding]:
    if observed.plan.balancer_stats is not None and scenario.topology.load_balancer.engine == "embedded":
        found = routing.stale_connections(events)
        yield _Finding("ejection", "the load balancer closes its connections to servers that are down", found)
    if observed.not_recovered is None and any(workload.type == "churn" for workload in scenario.experiment.workloads):
        was_read = any(isinstance(event, EndpointsSample) for event in events)
        doubt = "" if was_read else "the endpoints could not be read after recovery"
        found = routing.wrong_endpoints(events)
        yield _Finding("endpoints", "after recovery the endpoints of a Service are its ready Pods", found, doubt)


def _eviction(timings: Timings) -> pods.Eviction:
    """Time to elect another controller-manager, to evict nodes at their rate, and to tolerate the loss.

    A new leader may first give every node its grace period again.
    """
    takeover_s = timings.lease_duration + 2 * timings.lease_retry_period
    within_s = takeover_s + timings.node_eviction_period + timings.pod_eviction_toleration + _SLACK_S
    return pods.Eviction(within_s, within_s + takeover_s + timings.node_monitor_grace + 2 * timings.node_monitor_period)


def _recovered(observed: Observed, faults: Sequence[FaultRecord]) -> Claim:
    return Claim(
        checker="ready",
        expectation="the whole cluster is ready again after the last fault" if faults else "the cluster stays ready",
        measured="ready" if observed.not_recovered is None else observed.not_recovered,
        held=observed.not_recovered is None,
    )


def _no_crash(events: Sequence[Event], faults: Sequence[FaultRecord], nodes: Sequence[NodeRecord]) -> Claim:
    crashes = exits.unexplained(events, faults, nodes)
    expectation = "no component exits without a fault"
    if not crashes:
        return Claim(checker="crash", expectation=expectation, measured="none", held=True)
    first = crashes[0]
    measured = f"{len(crashes)}, first {first.process} on {first.node} at {first.at_s:.1f} s"
    return Claim(checker="crash", expectation=expectation, measured=measured, held=False, at_s=first.at_s)
