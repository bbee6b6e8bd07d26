"""Anomalies in words. Each sentence states what was recorded, so that a reader can verify it in the history."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from ha.check.transactions.graph import KEY, KIND, POSITION, SOURCE, WR, WW, Edges
from ha.check.transactions.versions import Finding, Key
from ha.check.transactions.wording import element_text, list_text, name_text
from ha.history import Operation
from ha.history.calls import client_name
from ha.history.lists import Append, Step
from ha.history.result import Anomaly, Dependency, ShownTransaction

_MAX_TRANSACTIONS = 20
_MAX_STEPS = 8
_CYCLES = {
    "G0": "the appends of {} transactions are in contradictory orders",
    "G1c": "each of {} transactions builds on an append of the one before it",
    "G-single": "in a cycle of {} transactions, one misses an append and yet depends on its writer",
    "G-nonadjacent": "no order of commits explains which appends {} transactions saw and missed",
    "G2": "no serial order explains which appends {} transactions missed",
}


def explain_finding(name: str, finding: Finding, history: Sequence[Operation]) -> Anomaly:
    shown = [_transaction(history[index], finding.keys) for index in finding.transactions[:_MAX_TRANSACTIONS]]
    omitted = len(finding.transactions) - len(shown)
    return Anomaly(name=name, summary=finding.sentence, transactions=shown, omitted=omitted)


def explain_cycle(name: str, cycle: Edges, keys: Sequence[Key], history: Sequence[Operation]) -> Anomaly:
    transactions, dependencies = [], []
    for at, edge in enumerate(cycle[:_MAX_TRANSACTIONS].tolist()):
        following = (at + 1) % len(cycle)
        key, previous_key = keys[edge[KEY]], keys[cycle[at - 1, KEY]]
        transactions.append(_transaction(history[edge[SOURCE]], (key.name, previous_key.name)))
        names = f"T{at + 1}", f"T{following + 1}"
        dependencies.append(_dependency(edge[KIND], key, edge[POSITION], int(cycle[following, SOURCE]), names))
    return Anomaly(
        name=name,
        summary=_CYCLES[name].format(f"{len(cycle):,}"),
        transactions=transactions,
        cycle=dependencies,
        omitted=len(cycle) - len(transactions),
    )


def _dependency(kind: int, key: Key, position: int, target: int, names: tuple[str, str]) -> Dependency:
    first, second = names
    where, before = f"key {name_text(key.name)}", key.order[:position]
    if kind == WR:
        reason = f"{first} appended {element_text(before[-1])} to {where}, and {second} read it"
        return Dependency(kind="wr", key=key.name, reason=reason)
    is_seen = position < len(key.order)
    known = set(before)
    unseen = (element for element, writer in key.writers.items() if writer == target and element not in known)
    element = element_text(key.order[position] if is_seen else next(unseen))
    if kind == WW:
        reason = f"{first} appended {element_text(before[-1])} to {where}, and {second} appended {element} after it"
        reason += "" if is_seen else f": the longest read ends with {element_text(before[-1])}"
        return Dependency(kind="ww", key=key.name, reason=reason)
    reason = f"{first} read {where} as {list_text(before)}, without the {element} that {second} appended"
    return Dependency(kind="rw", key=key.name, reason=reason)


def _transaction(operation: Operation, keys: Collection[str]) -> ShownTransaction:
    """Of a long transaction, only steps on `keys` are shown."""
    steps = operation.transaction or ()
    shown = steps if len(steps) <= _MAX_STEPS else [step for step in steps if step.key in keys][:_MAX_STEPS]
    more = [f"and {len(steps) - len(shown):,} more"] if len(shown) < len(steps) else []
    return ShownTransaction(
        client=name_text(client_name(operation)),
        steps=[*(_step(step, is_ok=operation.outcome == "ok") for step in shown), *more],
        start=operation.invoked_s,
        end=operation.completed_s,
        outcome=operation.outcome,
    )


def _step(step: Step, *, is_ok: bool) -> str:
    if isinstance(step, Append):
        return f"append {element_text(step.element)} to {name_text(step.key)}"
    return f"read {name_text(step.key)} -> {list_text(step.elements or ()) if is_ok else '?'}"
