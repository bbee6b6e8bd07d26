"""Run the steps of the check, and decide."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from ha.check.transactions.cycles import forbidden_cycles
from ha.check.transactions.dependencies import derive
from ha.check.transactions.explain import explain_cycle, explain_finding
from ha.check.transactions.graph import KIND, WR, on_cycles
from ha.check.transactions.result import ISOLATIONS, Isolation, IsolationResult
from ha.check.transactions.versions import Finding, UnreadableError, Versions
from ha.check.transactions.wording import name_text
from ha.check.transactions.write_conflicts import Conflict, GaveUpError, find_conflict
from ha.history import Operation
from ha.history.result import Anomaly

_MAX_KEYS = 5


def check(operations: Iterable[Operation], isolation: Isolation, *, is_complete: bool = True) -> IsolationResult:
    """Check the transactions on lists among the operations. Other operations are ignored.

    `is_complete` False: transactions may be missing, so an element without a writer makes the result inconclusive.
    """
    if isolation not in ISOLATIONS:
        raise ValueError(f"unknown isolation level {isolation!r}; allowed: {', '.join(ISOLATIONS)}")
    history = [operation for operation in operations if operation.transaction]
    try:
        versions = Versions(history, has_snapshots=isolation != "read-committed", is_complete=is_complete)
        anomalies = _anomalies(history, versions, isolation)
    except UnreadableError as error:
        return IsolationResult(isolation=isolation, inconclusive_reason=str(error))
    except GaveUpError:
        reason = "too many appends that no read saw could overlap; read every key at the end"
        return IsolationResult(isolation=isolation, inconclusive_reason=reason)
    if anomalies or any(key.order for key in versions.keys):
        return IsolationResult(isolation=isolation, anomalies=anomalies)
    reason = "no successful read returned an element" if any(versions.committed) else "no transaction succeeded"
    return IsolationResult(isolation=isolation, inconclusive_reason=reason)


def _anomalies(history: Sequence[Operation], versions: Versions, isolation: Isolation) -> list[Anomaly]:
    edges, unordered = derive(versions)
    # Only transactions on a common cycle matter: all others can run one after another.
    edges = on_cycles(edges[edges[:, KIND] <= WR] if isolation == "read-committed" else edges)
    cycles = forbidden_cycles(edges, isolation) if len(edges) else {}
    found = [explain_cycle(name, cycle, versions.keys, history) for name, cycle in cycles.items()]
    found += [explain_finding(name, finding, history) for name, finding in versions.findings.items()]
    if not found and isolation == "snapshot-isolation" and (conflict := find_conflict(edges, unordered)):
        found.append(explain_finding("write-conflict", _finding(conflict, versions), history))
    return found


def _finding(conflict: Conflict, versions: Versions) -> Finding:
    keys = [versions.keys[index].name for index in conflict.keys]
    names = " or ".join(map(name_text, keys[:_MAX_KEYS])) + (" or another" if keys[_MAX_KEYS:] else "")
    who = "T1 and T2" if len(conflict.transactions) == 2 else "two of these transactions"
    sentence = f"{who} both appended to key {names}, although the reads show that they overlapped"
    return Finding(sentence, conflict.transactions, keys)
