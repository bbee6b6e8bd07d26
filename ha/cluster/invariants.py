"""The invariants of Kubernetes and etcd, which must hold in every run of every experiment."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ha.check import (
    committed,
    convergence,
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
from ha.check.checker import Checker, CheckResult, RecordedRun
from ha.cluster.engines import BALANCERS
from ha.history import BudgetChange, EndpointsSample, PodRun
from ha.spec import Scenario, Timings
from ha.spec.engines import engine_of

_SLACK_S = 5.0
"""Time to schedule a Pod, start it, and observe that it is ready."""


def _store(run: RecordedRun) -> Iterator[CheckResult]:
    """Invariants of etcd, checked on the responses to its own clients. API servers compact the store as well."""
    if not run.facts.operations:
        return
    was_read = any(read.store is not None for read in run.final_reads)
    unproven = "" if was_read else "no final read of the store succeeded"
    found = store_model.violations(run.facts, is_only_client=not _api_servers(run))
    yield CheckResult("store-model", "all responses of the store fit one history", found, unproven)
    if leases.applies(run.facts):
        found = leases.violations(run.facts, run.events, run.faults)
        yield CheckResult("leases", "leases and their keys expire on time, never early", found, unproven)
    if locks.applies(run.facts):
        yield CheckResult("locks", "no lock has two holders, and fencing rejects old ones", locks.violations(run.facts))


def _watches(run: RecordedRun) -> Iterator[CheckResult]:
    if run.watches:
        objects = [operation for operation in run.operations if operation.store is None]
        found = watch_guarantees.violations(run.watches, run.facts, objects, is_only_client=not _api_servers(run))
        unproven = "a watch did not reach the end of the history" if watch_guarantees.unfinished(run.watches) else ""
        invariant = "watches deliver every event once and in order, also after a reconnect"
        yield CheckResult("watch-guarantees", invariant, found, unproven)


def _members(run: RecordedRun) -> Iterator[CheckResult]:
    events, topology = run.events, run.scenario.topology
    yield CheckResult("leaders", "at most one etcd member leads in a term", leaders.violations(events))
    if run.monitored is not None and has_monitors(run.scenario):
        yield CheckResult("monitors", "the invariants inside the components hold", run.monitored)
    if committed.applies(events):
        found = committed.violations(events)
        yield CheckResult("committed", "committed entries are equal on all members and never change", found)
    if run.is_recovered:
        unseen = convergence.unsampled_members(events, topology.names(topology.etcd_role))
        revisions = convergence.differing_revisions(events)
        unproven = f"no data from {', '.join(unseen)}" if unseen else ""
        if revisions:
            unproven = f"members were only seen at different revisions: {', '.join(map(str, revisions))}"
        found = convergence.violations(events)
        yield CheckResult("convergence", "after recovery all etcd members hold the same data", found, unproven)


def _control_plane(run: RecordedRun) -> Iterator[CheckResult]:
    if not _api_servers(run):
        return
    events, timings = run.events, run.scenario.topology.timings
    found = takeovers.violations(events, run.operations, timings.lease_duration)
    yield CheckResult("takeovers", "no two active schedulers or controller-managers", found)
    if any(operation.type == "cached-read" for operation in run.operations):
        found = watch_cache.invented_reads(run.operations)
        yield CheckResult("watch-cache", "cached reads return only values that a client wrote", found)
    if run.is_recovered:
        unanswered = watch_cache.unknown_caches(events, _api_servers(run))
        unproven = f"no response from {', '.join(unanswered)}" if unanswered else ""
        found = watch_cache.violations(events)
        yield CheckResult("watch-cache", "after recovery the cache of every API server is current", found, unproven)
    has_hiccups = "hiccups" in run.scenario.experiment.internals
    found = pods.violations(events, run.faults, run.nodes, _eviction(timings), has_hiccups=has_hiccups)
    unproven = "the Deployments could not be read after recovery" if pods.deployments_unknown(events) else ""
    has_identities = any(workload.type == "stateful-set" for workload in run.scenario.experiment.workloads)
    if has_identities and not any(isinstance(event, PodRun) for event in events):
        unproven = "no Pod of the StatefulSet was seen running"
    yield CheckResult("pods", "Pods stay on one node, and are replaced when it is lost", found, unproven)
    has_budgets = any(isinstance(event, BudgetChange) for event in events)
    if has_budgets or any(workload.type == "eviction" for workload in run.scenario.experiment.workloads):
        unproven = "" if has_budgets else "no Pod with a disruption budget was evicted"
        yield CheckResult("pods", "evictions respect the disruption budget", pods.exceeded_budgets(events), unproven)


def _routing(run: RecordedRun) -> Iterator[CheckResult]:
    events, topology = run.events, run.scenario.topology
    closes_connections = topology.is_hardened and topology.count("load-balancer")
    if closes_connections and BALANCERS[topology.load_balancer.engine].reports_connections:
        found = routing.stale_connections(events)
        yield CheckResult("ejection", "the load balancer closes its connections to servers that are down", found)
    if run.is_recovered and any(workload.type == "churn" for workload in run.scenario.experiment.workloads):
        was_read = any(isinstance(event, EndpointsSample) for event in events)
        unproven = "" if was_read else "the endpoints could not be read after recovery"
        found = routing.wrong_endpoints(events)
        yield CheckResult("endpoints", "after recovery the endpoints of a Service are its ready Pods", found, unproven)


CHECKERS: Sequence[Checker] = (_store, _watches, _members, _control_plane, _routing)


def has_monitors(scenario: Scenario) -> bool:
    """Report whether a simulation has monitors. They do not apply to the stock engine."""
    return "monitors" in scenario.experiment.internals and engine_of(scenario.topology, "etcd").has_own_raft


def _api_servers(run: RecordedRun) -> list[str]:
    return run.scenario.topology.names("control-plane")


def _eviction(timings: Timings) -> pods.Eviction:
    """Time to elect another controller-manager, to evict nodes at their rate, and to tolerate the loss.

    A new leader may first give every node its grace period again.
    """
    takeover_s = timings.lease_duration + 2 * timings.lease_retry_period
    within_s = takeover_s + timings.node_eviction_period + timings.pod_eviction_toleration + _SLACK_S
    return pods.Eviction(within_s, within_s + takeover_s + timings.node_monitor_grace + 2 * timings.node_monitor_period)
