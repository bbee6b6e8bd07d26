"""Counts and latencies of groups of operations."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from math import inf
from typing import get_args

from ha.history import Operation
from ha.history.lists import ReadList
from ha.history.result import OperationCounts, WatchCounts
from ha.history.store import Range
from ha.history.watch import WatchBegun, WatchEnded, WatchMessage, WatchRecord
from ha.spec import OperationGroup

GROUPS: tuple[OperationGroup, ...] = get_args(OperationGroup)
CONFLICT = "conflict"
"""The error of a transaction that a user's system has aborted begins with this."""


def group_of(operation: Operation) -> str:
    """The group with the name of the type, if there is one. Every other type is a write.

    A transaction that only reads is a read: a database that cannot commit may still serve it.
    """
    if operation.transaction and all(isinstance(step, ReadList) for step in operation.transaction):
        return "read"
    return operation.type if operation.type in GROUPS else "write"


def due_s(operation: Operation) -> float:
    """Return when a request was due. It was sent later if no client was free."""
    return operation.invoked_s if operation.due_s is None else operation.due_s


def ended_s(operation: Operation) -> float:
    """Return when an operation ended. Without a response it never did."""
    return inf if operation.completed_s is None else operation.completed_s


def is_failed(operation: Operation) -> bool:
    """Report whether a request was not served. A conflict, a missing object or an expired lease is a response."""
    if operation.outcome != "fail":
        return operation.outcome == "info"
    if operation.store is not None:
        return operation.store.refusal in (None, "other")
    if operation.error is None:
        return operation.type != "cas"
    return operation.type == "service" or not operation.error.startswith(("404", "409", "422", CONFLICT))


def is_consistent(operation: Operation) -> bool:
    """Report whether only a store with a quorum can answer."""
    request = operation.store and operation.store.request
    return not (isinstance(request, Range) and request.serializable)


def split_by_group(operations: Iterable[Operation]) -> dict[str, list[Operation]]:
    """Operations by group. Writes and reads are always present, other groups only with operations."""
    groups: dict[str, list[Operation]] = {group: [] for group in GROUPS}
    for operation in operations:
        groups[group_of(operation)].append(operation)
    return {group: members for group, members in groups.items() if members or group in ("write", "read")}


def counts(operations: Iterable[Operation]) -> dict[str, OperationCounts]:
    """Outcomes and latency by group, as in `split_by_group`."""
    return {group: _count(members) for group, members in split_by_group(operations).items()}


def latencies_ms(operations: Iterable[Operation]) -> list[float]:
    """Milliseconds from invocation to response of each successful operation.

    In an open loop a busy client sends requests late. This delay is not included (coordinated omission): see
    `ArrivalCounts`.
    """
    return [
        (operation.completed_s - operation.invoked_s) * 1000
        for operation in operations
        if operation.outcome == "ok" and operation.completed_s is not None
    ]


def watch_counts(records: Sequence[WatchRecord]) -> dict[str, WatchCounts]:
    """Counts of watches by server, in the order of the watchers. Watchers that never got a watch are ignored."""
    begun = [record for record in records if isinstance(record, WatchBegun)]
    servers = dict(sorted(((record.workload, record.client), record.server) for record in begun))
    by_server: dict[str, list[WatchRecord]] = {server: [] for server in servers.values()}
    for record in records:
        server = servers.get((record.workload, record.client))
        if server is not None:
            by_server[server].append(record)
    return {server: _count_watches(of_server) for server, of_server in by_server.items()}


def _count_watches(records: Sequence[WatchRecord]) -> WatchCounts:
    messages = [record.events for record in records if isinstance(record, WatchMessage)]
    ends = [record.reason for record in records if isinstance(record, WatchEnded)]
    return WatchCounts(
        watchers=len({(record.workload, record.client) for record in records}),
        events=sum(map(len, messages)),
        bookmarks=messages.count([]),
        resumed=sum(isinstance(record, WatchBegun) and record.resumed for record in records),
        lost=ends.count("lost"),
        compacted=ends.count("compacted"),
    )


def _count(operations: Sequence[Operation]) -> OperationCounts:
    import numpy as np  # noqa: PLC0415  (slow to import, and most commands load this module)

    outcomes = [operation.outcome for operation in operations]
    taken = latencies_ms(operations)
    p50, p99, highest = np.percentile(taken, [50, 99, 100]).tolist() if taken else (None, None, None)
    return OperationCounts(
        ok=outcomes.count("ok"),
        fail=outcomes.count("fail"),
        info=outcomes.count("info"),
        p50_ms=p50,
        p99_ms=p99,
        max_ms=highest,
    )
