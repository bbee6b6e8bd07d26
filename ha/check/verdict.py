"""The verdict of a run, and the sentence that explains it.

* *fail*: a checker found a violation, or a limit of the experiment was broken. A linearizability search that gave up
  also fails the run: nothing proves that the history is correct.
* *inconclusive*: the run did not test the claim. A fault left no evidence, something could not be measured, the clients
  sent no requests, or the machine was too busy.
* *pass*: everything else.

*fail* has precedence over *inconclusive*. If the machine was too busy, the caller first drops violations of time limits
(see `ha.check.load`), so that only violations of safety can fail the run.

An experiment may claim that an engine is broken, and name the checker that shows it. Then the run passes if that
checker finds a violation. If it finds none, the run fails, or is inconclusive if it did not test the claim. Other
checkers do not matter. The same holds for a wrong procedure, but its steps, its loss and what stays down must still be
as expected.

If an experiment expects that something stays down, the invariants that need it are *not observed*. The run can pass,
and its reason names them. But a cluster that still serves must be read back.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain
from math import inf
from typing import NamedTuple, get_args

from ha.check.claims import LIMITS, OF_REPAIRS, TIMED
from ha.check.durability import LostWrite
from ha.check.linearizability import Linearizability
from ha.check.repair import ALL_STEPS
from ha.check.summary import group_of
from ha.history import Operation
from ha.history.result import Claim, FaultRecord, Loss, Verdict
from ha.spec import Checker, Conviction
from ha.spec.expect import CLUSTER

_PROMISES = ("linearizability", "durability", "transactions")
"""Checkers of what a user's system promises. The measurement of such a claim is a sentence."""


class Decision(NamedTuple):
    """The verdict and its reason. `convicted_by`: every checker that found a violation, in the order of `Checker`."""

    verdict: Verdict
    reason: str
    convicted_by: list[Checker]


def decide(
    *,
    load: Sequence[Operation],
    load_problems: Sequence[str],
    overload: str | None,
    linearizability: Linearizability,
    lost: Sequence[LostWrite],
    unverified: Sequence[str],
    claims: Sequence[Claim],
    faults: Sequence[FaultRecord],
    faults_planned: int,
    faults_may_miss: bool,
    conviction: Conviction | None,
    promises: Sequence[str] = (),
    expected_down: Sequence[str] = (),
    loss: Loss | None = None,
) -> Decision:
    """Return the verdict on a run.

    `load`: operations of the clients under load, without set-up and final reads.
    `load_problems`: sentences about differences between the planned load and the real one.
    `overload`: why the machine was too busy, and what to do. None: it was fast enough.
    `unverified`: keys with acknowledged writes that no final read covers.
    `faults_planned`: entries of the schedule. Each makes at least one fault.
    `faults_may_miss`: the claim is about the faults that took effect.
    `conviction`: the violation that the experiment claims for the engine of this run.
    `promises`: those of a user's system. Its `claims` cover them, so `linearizability` and `lost` report nothing.
    `expected_down`: what the experiment expects to stay down. `loss`: what its repairs abandoned.
    """
    found = list(_violations(linearizability, lost, claims, is_overloaded=overload is not None))
    failed = {checker for checker, _ in found}
    convicted_by: list[Checker] = [checker for checker in get_args(Checker) if checker in failed]
    of_engine = f" of {conviction.engine}" if conviction is not None and conviction.engine else ""
    if conviction is not None:
        is_undecided = conviction.by == "linearizability" and linearizability.verdict is None
        proof = next((reason for checker, reason in found if checker == conviction.by and not is_undecided), None)
        if proof is not None and all(claim.held for claim in claims if claim.checker in OF_REPAIRS):
            return Decision("pass", f"As claimed, {conviction.by} found a violation{of_engine}: {proof}", convicted_by)
    if unexpected := [reason for checker, reason in found if conviction is None or checker in OF_REPAIRS]:
        return Decision("fail", unexpected[0], convicted_by)
    unobserved: list[str] = []
    if expected_down:
        open_claims = [claim for claim in claims if claim.held is None and claim.checker not in (*TIMED, *LIMITS)]
        unobserved = [*(["durability"] if unverified else []), *(claim.checker for claim in open_claims)]
        claims = [claim for claim in claims if claim not in open_claims]
        unverified = [] if CLUSTER in expected_down else unverified
    effective = [] if faults_may_miss else faults
    missed = () if faults_may_miss else _missed(faults, faults_planned)
    inconclusive_reason = next(
        chain(missed, _inconclusive_reasons(load, load_problems, unverified, claims, effective)), None
    )
    if overload is not None and (
        inconclusive_reason is not None or conviction is not None or linearizability.verdict is None
    ):
        return Decision("inconclusive", overload, convicted_by)
    if inconclusive_reason is not None:
        return Decision("inconclusive", inconclusive_reason, convicted_by)
    if conviction is not None:
        instead = f" Instead: {found[0][1]}" if found else ""
        reason = f"{conviction.by} found no violation{of_engine}, contrary to the claim.{instead}"
        return Decision("fail", reason, convicted_by)
    return Decision("pass", _reason_of_pass(claims, promises, expected_down, unobserved, loss), convicted_by)


def _reason_of_pass(
    claims: Sequence[Claim], promises: Sequence[str], down: Sequence[str], unobserved: Sequence[str], loss: Loss | None
) -> str:
    if promises:
        return f"No promise was broken: {', '.join(promises)}."
    others = f" and {_count(len(claims), 'claim')} held" if claims else ""
    sentences = [f"As expected, these stay down: {', '.join(down)}."] if down else []
    kept = "" if "durability" in unobserved else ", nothing acknowledged was lost"
    if loss is not None and (loss.writes or loss.uncertain):
        more = f", and perhaps {loss.uncertain} more" if loss.uncertain else ""
        sentences.append(f"The repair lost {_count(loss.writes, 'acknowledged write')} of {loss.span_s:.1f} s{more}.")
        kept = kept.replace("acknowledged", "else")
    sentences.append(f"The history is linearizable{kept}{others}.")
    if unobserved:
        sentences.append(f"Not observed: {', '.join(dict.fromkeys(unobserved))}.")
    return " ".join(sentences)


def _violations(
    linearizability: Linearizability, lost: Sequence[LostWrite], claims: Sequence[Claim], *, is_overloaded: bool
) -> Iterator[tuple[Checker, str]]:
    """Yield the reasons to fail the run, the worst first: a checker and a sentence."""
    if linearizability.verdict is False:
        yield "linearizability", f"The history is not linearizable: {linearizability.explanation[0]}."
    if lost:
        yield "durability", f"{_count(len(lost), 'acknowledged write')} lost: {lost[0]}."
    if linearizability.verdict is None and not is_overloaded:
        yield "linearizability", f"Linearizability could not be decided: {linearizability.explanation[0]}."
    broken = [claim for claim in claims if claim.held is False]
    others = f" (and {_count(len(broken) - 1, 'more failed check')})" if broken[1:] else ""
    for claim in broken:
        what = "Limit broken" if claim.checker in LIMITS else "Does not hold"
        if claim.checker == "monitors":  # a monitor names the invariant itself
            yield claim.checker, f"A monitor reports: {claim.measured}{others}."
        elif claim.expectation == ALL_STEPS:
            yield claim.checker, f"The repair failed at {claim.measured.removesuffix('.')}."
        elif claim.checker in _PROMISES:
            yield claim.checker, f"{claim.measured[:1].upper()}{claim.measured[1:].removesuffix('.')}{others}."
        else:
            yield claim.checker, f"{what}: {claim.expectation}; measured: {claim.measured}{others}."


def _missed(faults: Sequence[FaultRecord], planned: int) -> Iterator[str]:
    """Yield a sentence for missing faults, and for each one without evidence."""
    if len(faults) < planned:
        yield f"Only {len(faults)} of {_count(planned, 'fault')} were injected."
    for fault in faults:
        if not fault.attested:
            reason = f": {fault.error}" if fault.error else ""
            yield f"Fault {fault.index} ({fault.fault} {fault.target}) is not attested{reason}."


def _inconclusive_reasons(
    load: Sequence[Operation],
    load_problems: Sequence[str],
    unverified: Sequence[str],
    claims: Sequence[Claim],
    faults: Sequence[FaultRecord],
) -> Iterator[str]:
    """Yield other reasons why the run did not test the claim, the most helpful first."""
    yield from load_problems
    for claim in claims:
        if claim.held is None:
            detail = "" if claim.measured == "not measured" else f" ({claim.measured})"
            yield f"Could not be measured: {claim.expectation}{detail}."
    first_fault_s = min((fault.injected_s for fault in faults), default=inf)
    idle = _group_without_success(load, first_fault_s)
    if idle is not None:
        yield f"Too few operations: no {idle} succeeded under load before the first fault."
    if unverified:
        yield f"No final read covers {_count(len(unverified), 'key')} of acknowledged writes, {unverified[0]} first."


def _group_without_success(load: Sequence[Operation], first_fault_s: float) -> str | None:
    """Return a group of operations without a success before the first fault, if there is one.

    Writes are always expected: without them nothing can be lost.
    """
    sent = {"write", *map(group_of, load)}
    worked = {
        group_of(o) for o in load if o.outcome == "ok" and o.completed_s is not None and o.completed_s < first_fault_s
    }
    return max(sent - worked, default=None)


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"
