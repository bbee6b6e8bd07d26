"""The size of a member's database and its quota, as in etcd 3.5.

Our store is in memory, so this module models the size of etcd's file. The file grows with the data and never shrinks.
Compaction only frees pages for reuse, and defragmentation returns them. The model counts keys, values and a constant
for each version. A real file is larger, because it also holds half-empty pages and the copies of changed pages.

The size belongs to one member and is not replicated state. So it must not decide what a command does. As in etcd, a
member that applies a write beyond its quota *keeps the write*, returns NOSPACE, and raises the alarm. Only the alarm,
which is in the log, makes all members reject writes. A client cannot tell the two errors apart: the outcome is unknown.

A restart replays the log, and would repeat the growth before the last defragmentation. So a member stores the position
of that defragmentation, and the file has no free pages up to it.
"""

from __future__ import annotations

from collections.abc import Iterable

from ha.model.etcd.api import LeaseGrantRequest, PutRequest, RequestOp, TxnRequest
from ha.model.etcd.mvcc import Store

DEFAULT_QUOTA_BYTES = 2 << 30

_EMPTY_BYTES = 20 << 10
_VERSION_BYTES = 48
"""What bolt stores with a key and its value: an element of a page, the revision, and the other fields."""
_PUT_BYTES, _LEASE_BYTES = 256, 64
"""etcd's ``kvOverhead`` and ``leaseOverhead``."""


def cost_bytes(request: object) -> int:
    """Return what etcd charges for a request. It ignores nested transactions. A request without cost always passes."""
    match request:
        case PutRequest():
            return _PUT_BYTES + len(request.key) + len(request.value)
        case TxnRequest():
            return max(_puts_bytes(request.success), _puts_bytes(request.failure))
        case LeaseGrantRequest():
            return _LEASE_BYTES
        case _:
            return 0


def _puts_bytes(ops: Iterable[RequestOp]) -> int:
    return sum([cost_bytes(op.request_put) for op in ops if op.request_put])


def used_bytes(store: Store) -> int:
    """Return the size of the pages in use."""
    return _EMPTY_BYTES + store.size_bytes + _VERSION_BYTES * store.versions_total


class Space:
    """The database file of one member."""

    def __init__(self, quota_bytes: int = DEFAULT_QUOTA_BYTES, defragmented_at: tuple[int, int] = (0, 0)) -> None:
        self.quota_bytes = quota_bytes
        self.defragmented_at = defragmented_at
        """The revision and the compacted revision at the last defragmentation."""
        self.size_bytes = _EMPTY_BYTES

    def fits(self, cost: int) -> bool:
        return not cost or self.size_bytes + cost < self.quota_bytes

    def update(self, store: Store) -> None:
        """Account for a change of the store."""
        is_compact = (store.revision, store.compact_revision) <= self.defragmented_at
        self.size_bytes = max(used_bytes(store), 0 if is_compact else self.size_bytes)

    def defragment(self, store: Store) -> None:
        self.defragmented_at = max(self.defragmented_at, (store.revision, store.compact_revision))
        self.update(store)
