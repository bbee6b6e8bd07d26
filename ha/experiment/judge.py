"""Computes the `Result` of a run from its recording."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime

import msgspec

from ha.check import (
    availability,
    claims,
    data,
    degradation,
    exits,
    recovery,
    repair,
    summary,
    verdict,
)
from ha.check.checker import RecordedRun, as_claims, check
from ha.check.durability import LostWrite
from ha.check.epochs import rollbacks_of, split
from ha.check.linearizability import Linearizability, counterexample
from ha.check.load import idle_workloads, late_timers, overload, unsent
from ha.check.refusals import without_refusals
from ha.check.violation import Violation
from ha.experiment.environment import machine, versions
from ha.experiment.recording import Recording
from ha.experiment.run import ActiveRun, Observed
from ha.history import ComponentExit, Event, FaultEvent, MemberSample, NodeReady, Operation, ProcessRestart
from ha.history.columns import Columns
from ha.history.result import (
    Checks,
    Claim,
    FaultRecord,
    Repair,
    Restart,
    Result,
    Run,
    ShownOperation,
    SystemRecord,
    Unavailability,
)
from ha.history.watch import WatchRecord
from ha.spec import Checker, Conviction, Scenario
from ha.spec.certificates import EXPIRY
from ha.spec.comparison import SettlingExperiment
from ha.spec.durations import format_duration
from ha.system import System

_HICCUP_S = 2.0
"""How long a healthy machine may delay the clients."""
_LATE_TIMER_S = 0.25
"""We do not know the timers of a user's system. Few would work if they were this late."""
_UNPACED = ("deployment", "stateful-set", "rollout", "replacement", "eviction", "churn", "chores", "query", "watch")
"""Types of workloads that record no operations, or only long ones. Their pauses are no sign of idle clients."""


def judge(
    system: System,
    scenario: Scenario,
    observed: Observed,
    recording: Recording,
    *,
    seed: int,
    started: datetime,
    world: str,
    repeat: str,
) -> Run:
    """Return the run with its result. `started` is in UTC. `repeat`: the command that repeats the run."""
    topology, experiment = scenario.topology, scenario.experiment
    load = [o for o in recording.operations if observed.load_start_s <= o.invoked_s <= observed.load_end_s]
    run = _recorded(scenario, observed, recording.operations, recording.events, recording.watches)
    measured = load if topology.system is None else without_refusals(load, _first_fault_s(run, observed))
    outages = availability.unavailability(measured, observed.load_start_s, observed.load_end_s)
    slow_s = _slow_s(scenario, measured)
    degraded = degradation.degradation(measured, observed.load_start_s, observed.load_end_s, slow_s=slow_s)
    recoveries = recovery.recoveries(recording.events, measured, run.nodes)
    repaired, of_repair = _repair(run, observed, outages.get("write"))
    expect = experiment.expect.for_front(has_virtual_ip=topology.has_virtual_ip)
    limits = [*of_repair, *claims.evaluate(expect, outages, recoveries, degraded)]
    if topology.system is None:
        decision, claimed, checks = _check(system, run, observed, load, limits, repaired, is_real=world == "real")
    else:
        decision, claimed, checks = _check_promises(system, run, observed, load, limits)
    expected = _expected_violation(scenario)
    result = Result(
        verdict=decision.verdict,
        reason=decision.reason,
        convicted_by=decision.convicted_by,
        expected_conviction=expected.by if expected is not None else None,
        topology=topology.name,
        experiment=experiment.name,
        claim=experiment.claim,
        claims=claimed,
        checks=checks,
        arrivals=observed.arrivals,
        operations=summary.counts(load),
        watches=summary.watch_counts(recording.watches),
        unavailability=outages,
        degradation=degraded,
        recovery=recovery.worst(recoveries),
        recoveries=recoveries,
        faults=list(run.faults),
        repair=repaired,
        down=_down(run, observed),
        nodes=observed.nodes,
        world=world,
        behaviour=topology.behaviour,
        network=topology.network if world == "real" else None,
        system=SystemRecord.of(topology),
        mutant=scenario.mutant,
        engine=topology.etcd.engine,
        timings=topology.timings_name,
        timings_s=msgspec.structs.asdict(topology.timings),
        seed=seed,
        started=started.isoformat(timespec="seconds").replace("+00:00", "Z"),
        duration_s=recording.now_s(),
        ready_s=observed.ready_s,
        memory_bytes=observed.memory_bytes,
        memory_total_bytes=sum(observed.memory_bytes.values()),
        versions=versions(topology),
        machine=machine(),
        run_dir=str(recording.directory or ""),
        repeat=repeat,
    )
    events = sorted(recording.events, key=lambda event: event.at_s)
    return Run(result=result, operations=recording.operations, events=events)


def violations_so_far(
    system: System, scenario: Scenario, run: ActiveRun, monitored: list[Violation]
) -> dict[Checker, str]:
    """Check a simulation that has not ended. Return the reason of each checker that fails.

    Outstanding requests have an unknown outcome. An exit counts only if it has an error code, because a fault that is
    still being injected may explain other exits.
    """
    operations = [*run.recording.operations, *run.load.outstanding]
    events = [event for event in run.recording.events if not isinstance(event, ComponentExit) or event.code]
    observed = Observed(nodes=run.nodes, ready_s=0.0, load_start_s=0.0, load_end_s=0.0, monitored=monitored)
    so_far = _recorded(scenario, observed, operations, events, run.recording.watches)
    claimed = [_no_crash(so_far), *check(system.checkers, so_far, is_overloaded=False)[0]]
    found = {claim.checker: claim.measured for claim in claimed if claim.held is False}
    if so_far.epochs[-1].objects and (linear := data.linearizability(so_far.epochs)[0]).verdict is False:
        found["linearizability"] = linear.explanation[0]
    return found


def _recorded(
    scenario: Scenario, observed: Observed, operations: list[Operation], events: list[Event], watches: list[WatchRecord]
) -> RecordedRun:
    epochs = split(operations, rollbacks_of(events))
    return RecordedRun(
        scenario=scenario,
        nodes=observed.nodes,
        operations=operations,
        final_reads=observed.final_reads,
        watches=watches,
        events=events,
        faults=fault_records(events),
        facts=epochs[-1].facts,
        is_recovered=observed.not_recovered is None,
        monitored=observed.monitored,
        epochs=epochs,
        off=observed.off,
    )


def _repair(run: RecordedRun, observed: Observed, writes: Unavailability | None) -> tuple[Repair | None, list[Claim]]:
    """Return the measurements of the repair, and the claims about their limits."""
    experiment = run.scenario.experiment
    repaired = repair.measure(
        repair.steps_of(run.events),
        len(experiment.steps),
        (fault.injected_s for fault in run.faults if fault.is_permanent),
        writes,
        run.epochs,
        is_verified=bool(run.epochs[1:] and observed.final_reads)
        and not data.unverified_keys(run.epochs, run.final_reads),
    )
    span_s = repair.span_possible_s(run.epochs, repaired.loss) if repaired and repaired.loss else 0.0
    writes_s = repair.writes_possible_s(repaired, writes)
    return repaired, list(claims.evaluate_repair(experiment.expect, repaired, span_s, writes_s))


def _down(run: RecordedRun, observed: Observed) -> list[str]:
    """A user's system has no final diagnosis. Its readiness probes show what is down."""
    ready = {event.node: event.ready for event in run.events if isinstance(event, NodeReady) and not run.is_recovered}
    unready = (node for node in run.nodes if ready.get(node.name) is False and node.name not in run.off)
    return observed.down or sorted(f"{node.name}/{node.role}" for node in unready)


def _check(
    system: System,
    run: RecordedRun,
    observed: Observed,
    load: list[Operation],
    limits: list[Claim],
    repaired: Repair | None,
    *,
    is_real: bool,
) -> tuple[verdict.Decision, list[Claim], Checks]:
    """Run every checker, and decide. `limits`: the claims of the experiment."""
    scenario, operations, faults = run.scenario, run.operations, run.faults
    linear, columns = data.linearizability(run.epochs)
    lost, unverified = data.lost_writes(run.epochs, run.final_reads), data.unverified_keys(run.epochs, run.final_reads)
    too_busy, load_problems = _examine_load(run, observed, load, is_real=is_real)
    invariants, explanation = check(system.checkers, run, is_overloaded=too_busy is not None)
    claimed = [
        *_steps(run),
        *_recovered(run, observed),
        _no_crash(run),
        *invariants,
        *_served(scenario, observed),
        *limits,
    ]
    if too_busy is not None:
        claimed = claims.ignore_time_limits(claimed)
    experiment = scenario.experiment
    decision = verdict.decide(
        load=load,
        load_problems=load_problems,
        overload=too_busy,
        linearizability=linear,
        lost=lost,
        unverified=unverified,
        claims=claimed,
        faults=faults,
        faults_planned=_faults_planned(run),
        faults_may_miss=experiment.missed_faults == "ignored",
        conviction=_expected_violation(scenario),
        expected_down=experiment.expect.down,
        loss=repaired.loss if repaired else None,
    )
    checks = Checks(
        linearizable=linear.verdict,
        lost_writes=_count_lost(lost, unverified, operations, claimed),
        explanation=[*linear.explanation, *map(str, lost), *explanation],
        method=linear.method,
        counterexample=_counterexample(linear, columns, lost),
    )
    return decision, claimed, checks


def _check_promises(
    system: System, run: RecordedRun, observed: Observed, load: list[Operation], limits: list[Claim]
) -> tuple[verdict.Decision, list[Claim], Checks]:
    """Like `_check`, for a user's system. Only its own checkers judge the data, and it may be as slow as it likes."""
    scenario, experiment, spec = run.scenario, run.scenario.experiment, run.scenario.topology.system
    assert spec is not None, "it is a user's system"
    problems = idle_workloads(load, observed.load_start_s, observed.load_end_s, _allowed_pauses_s(scenario))
    sign = _lost_frames(observed) or next(late_timers(observed.timers, _LATE_TIMER_S), None)
    too_busy = sign and f"The machine was too busy: {sign}. Use a lower rate, fewer clients, or a quieter machine."
    if too_busy and observed.lost_frames:
        problems.insert(0, too_busy)
    results = {result.checker: result for checker in system.checkers for result in checker(run)}
    promised, explanation = as_claims(results.values(), is_overloaded=too_busy is not None)
    claimed = [*promised, *_steps(run), *_recovered(run, observed), _no_early_exit(run, observed), *limits]
    if too_busy is not None:
        claimed = claims.ignore_time_limits(claimed)
    decision = verdict.decide(
        load=load,
        load_problems=problems,
        overload=too_busy,
        linearizability=Linearizability(True),
        lost=[],
        unverified=[],
        claims=claimed,
        faults=run.faults,
        faults_planned=_faults_planned(run),
        faults_may_miss=experiment.missed_faults == "ignored",
        conviction=_expected_violation(scenario),
        promises=spec.promises,
    )
    held = {claim.checker: claim.held for claim in promised}
    checks = Checks(
        linearizable=held.get("linearizability"),
        lost_writes=None if held.get("durability") is None else len(results["durability"].violations),
        explanation=explanation,
        method=results["linearizability"].method if "linearizability" in results else "",
        counterexample=next((list(one.counterexample) for one in results.values() if one.counterexample), []),
    )
    return decision, claimed, checks


def _slow_s(scenario: Scenario, measured: Sequence[Operation]) -> dict[str, float]:
    """A user's system, or one with sites, is slow by its own standard, unless the experiment limits or compares it."""
    limits = scenario.experiment.expect.degradation
    is_known = scenario.topology.system is None and not scenario.topology.sites
    if is_known or limits or isinstance(scenario.experiment, SettlingExperiment):
        return {str(group): one.slow_s for group, one in limits.items() if one.slow_s is not None}
    return degradation.relative_slow_s(measured)


def _first_fault_s(run: RecordedRun, observed: Observed) -> float:
    """Return until when nothing disturbed the cluster: no fault, no step, and no alarm of the store."""
    alarms_s = (event.at_s for event in run.events if isinstance(event, MemberSample) and event.alarms)
    default_s = observed.load_start_s if run.scenario.experiment.expect.down else observed.load_end_s
    return min([*(one.injected_s for one in run.disturbances), *alarms_s], default=default_s)


def _faults_planned(run: RecordedRun) -> int:
    experiment = run.scenario.experiment
    expiries = sum(fault.fault == EXPIRY for fault in run.faults)  # it must not make up for a fault that is missing
    return expiries + sum(len(fault.occurrences_s(experiment.duration_s)) for fault in experiment.faults)


def _lost_frames(observed: Observed) -> str | None:
    return f"the switch lost {observed.lost_frames} frames that no fault asked for" if observed.lost_frames else None


def _counterexample(linear: Linearizability, columns: Columns, lost: Sequence[LostWrite]) -> list[ShownOperation]:
    """The few operations that show the gravest violation."""
    if linear.verdict is False:
        return counterexample.of_operations(linear, columns)
    return lost[0].counterexample() if lost else []


def _examine_load(
    run: RecordedRun, observed: Observed, load: Sequence[Operation], *, is_real: bool
) -> tuple[str | None, list[str]]:
    """Return why the machine was too busy, if it was, and the problems of the load. Both in sentences."""
    scenario, start_s, end_s = run.scenario, observed.load_start_s, observed.load_end_s
    problems = idle_workloads(load, start_s, end_s, _allowed_pauses_s(scenario))
    if not is_real:
        return None, problems
    first_fault_s = _first_fault_s(run, observed)
    rates_per_s = {
        name: arrivals.rate_per_s
        for name, arrivals in observed.arrivals.items()
        if arrivals.rate_per_s is not None and not name.startswith(_UNPACED)
    }
    distortion = _lost_frames(observed) or unsent(load, rates_per_s, start_s, first_fault_s)
    sign = distortion or overload(
        load,
        run.events,
        run.nodes,
        observed.timers,
        timings=scenario.topology.timings,
        ready_s=observed.ready_s,
        load_start_s=start_s,
        first_fault_s=first_fault_s,
    )
    if sign is None:
        return None, problems
    slower = "" if scenario.topology.timings_name == "upstream" else "--timings upstream, "
    reason = f"The machine was too busy: {sign}. Use {slower}a lower --max-rate, fewer clients, or a quieter machine."
    return reason, [reason, *problems] if distortion else problems


def _count_lost(
    lost: Sequence[LostWrite], unverified: Sequence[str], operations: Sequence[Operation], claimed: Sequence[Claim]
) -> int | None:
    """Return the number of acknowledged writes that are lost.

    None: it is unknown. There was no write, a key has no final read, or the store contradicted itself.
    """
    if lost:
        return len(lost)
    has_written = any(o.outcome == "ok" and summary.group_of(o) == "write" for o in operations)
    is_consistent = all(claim.held is not False for claim in claimed if claim.checker == "store-model")
    return 0 if has_written and is_consistent and not unverified else None


def _expected_violation(scenario: Scenario) -> Conviction | None:
    """The violation that the experiment claims for the engine of this run."""
    claimed = scenario.experiment.expect.expected_violation
    if scenario.topology.system is not None:
        return claimed
    return claimed if claimed is not None and claimed.engine in (None, scenario.topology.etcd.engine) else None


def fault_records(events: Sequence[Event]) -> list[FaultRecord]:
    """Return one record for each injection, from the events of the injection and its undoing.

    A fault may be undone in two steps: on the core, then on the other nodes. It is attested if all steps are.
    """
    injected = {e.index: e for e in events if isinstance(e, FaultEvent) and e.action == "inject"}
    undone: dict[int, list[FaultEvent]] = {}
    restarts: dict[int, list[Restart]] = {}
    for event in events:
        if isinstance(event, FaultEvent) and event.action == "undo":
            undone.setdefault(event.index, []).append(event)
        elif isinstance(event, ProcessRestart):
            restarts.setdefault(event.index, []).append(Restart(event.process, event.after_s, event.by))
    return [
        _fault_record(inject, undone.get(index, []), restarts.get(index, []))
        for index, inject in sorted(injected.items())
    ]


def _fault_record(inject: FaultEvent, undone: Sequence[FaultEvent], restarts: list[Restart]) -> FaultRecord:
    return FaultRecord(
        index=inject.index,
        fault=inject.fault,
        target=inject.target,
        nodes=inject.nodes,
        processes=inject.processes,
        links=inject.links,
        injected_s=inject.at_s,
        took_s=inject.took_s,
        undone_s=undone[-1].at_s if undone else None,
        attested=inject.attested and all(undo.attested for undo in undone),
        evidence=inject.evidence,
        undo_evidence={what: seen for undo in undone for what, seen in undo.evidence.items()},
        error=next((event.error for event in (inject, *undone) if event.error), None),
        restarts=restarts,
        is_permanent=inject.is_permanent,
    )


def _allowed_pauses_s(scenario: Scenario) -> dict[str, float]:
    """How long each workload may send nothing: until its requests time out, and until the arrival after next."""
    system = scenario.topology.system  # its client may use the timeout twice: to connect, and for the call
    timeout_s = scenario.topology.timings.client_timeout if system is None else 2 * system.client.timeout_s
    return {
        workload.type: timeout_s + _HICCUP_S + (2 / workload.pace_per_s if workload.pace_per_s else 0.0)
        for workload in scenario.experiment.workloads
        if workload.type not in _UNPACED
    }


def _served(scenario: Scenario, observed: Observed) -> Iterator[Claim]:
    """The claim of an experiment with a core."""
    liveness = scenario.experiment.liveness
    if liveness is not None:
        within = format_duration(liveness.within_s)
        yield Claim(
            checker="liveness",
            expectation=f"the healed core ({', '.join(liveness.core)}) serves within {within} while others are broken",
            measured="it does" if observed.core_failed is None else observed.core_failed,
            held=observed.core_failed is None,
        )


def _steps(run: RecordedRun) -> list[Claim]:
    planned = len(run.scenario.experiment.steps)
    return [repair.steps_claim(repair.steps_of(run.events), planned)] if planned else []


def _recovered(run: RecordedRun, observed: Observed) -> Iterator[Claim]:
    experiment = run.scenario.experiment
    if experiment.expect.down:
        yield from repair.down_claims(experiment.expect.down, observed.down, observed.off)
        return
    expectation = "the whole cluster is ready again after the last fault" if run.faults else "the cluster stays ready"
    yield Claim(
        checker="ready",
        expectation="the cluster is ready after the last step" if experiment.steps else expectation,
        measured="ready" if observed.not_recovered is None else observed.not_recovered,
        held=observed.not_recovered is None,
    )


def _no_early_exit(run: RecordedRun, observed: Observed) -> Claim:
    """A user's program may exit on purpose, at its start or after a fault elsewhere. Such exits are only counted."""
    ends = [one for one in exits.unexplained(run.events, run.disturbances, run.nodes) if one.at_s > observed.ready_s]
    early = [one for one in ends if one.at_s < _first_fault_s(run, observed)]
    measured = f"{len(early or ends)}, first on {ends[0].node} at {ends[0].at_s:.1f} s" if ends else "none"
    return Claim(
        checker="crash",
        expectation="no process exits before the first fault" if run.faults else "no process exits under load",
        measured=f"none; later exits that no fault explains: {measured}" if ends and not early else measured,
        held=not early,
        at_s=early[0].at_s if early else None,
    )


def _no_crash(run: RecordedRun) -> Claim:
    is_real = run.scenario.topology.control_plane.engine == "kubernetes"
    crashes = exits.unexplained(run.events, run.disturbances, run.nodes, has_real_control_plane=is_real)
    down = run.scenario.experiment.expect.down  # what cannot start exits again and again
    crashes = [one for one in crashes if not any(repair.matches(name, f"{one.node}/{one.process}") for name in down)]
    expectation = "no component exits without a fault"
    if not crashes:
        early = len(exits.before_faults(run.events, run.disturbances, run.nodes))
        measured = f"none, except {early} by design before the first fault, as after a lost Lease" if early else "none"
        return Claim(checker="crash", expectation=expectation, measured=measured, held=True)
    first = crashes[0]
    measured = f"{len(crashes)}, first {first.process} on {first.node} at {first.at_s:.1f} s"
    return Claim(checker="crash", expectation=expectation, measured=measured, held=False, at_s=first.at_s)
