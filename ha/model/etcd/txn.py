r"""Transactions: validation before the proposal, and execution against the store.

The order is etcd's. `check_txn` validates what does not depend on the store, before the transaction is proposed. When
it is applied, all comparisons are evaluated first, including those of nested transactions, against the state before the
transaction. Then the operations of the selected branches are checked: missing leases, missing keys, revisions. Only
then does the store change. So a transaction changes everything or nothing, and needs no rollback.

One quirk of etcd is kept on purpose. The check for duplicate keys compares range bounds as plain strings, so a delete
to the end of the keyspace (range_end ``\0``) overlaps with nothing.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence
from typing import TypeVar

from ha.model.etcd.api import (
    Compare,
    DeleteRangeRequest,
    DeleteResult,
    GrpcStatus,
    KeyValue,
    OpResult,
    PutRequest,
    PutResult,
    RangeRequest,
    RequestOp,
    TxnRequest,
    TxnResult,
)
from ha.model.etcd.errors import (
    COMPACTED,
    DUPLICATE_KEY,
    EMPTY_KEY,
    FUTURE_REVISION,
    KEY_NOT_FOUND,
    LEASE_NOT_FOUND,
    LEASE_PROVIDED,
    TOO_MANY_OPS,
    VALUE_PROVIDED,
)
from ha.model.etcd.mvcc import Store

MAX_TXN_OPS = 128

_Comparable = TypeVar("_Comparable", int, bytes)


# Validation, independent of the store


def check_key(request: RangeRequest | DeleteRangeRequest) -> GrpcStatus | None:
    return None if request.key else EMPTY_KEY


def check_put(request: PutRequest) -> GrpcStatus | None:
    if not request.key:
        return EMPTY_KEY
    if request.ignore_value and request.value:
        return VALUE_PROVIDED
    if request.ignore_lease and request.lease:
        return LEASE_PROVIDED
    return None


def check_txn(request: TxnRequest) -> GrpcStatus | None:
    """Return the first error that does not depend on the store: size, empty keys, duplicate keys."""
    error = _check_size_and_keys(request, MAX_TXN_OPS)
    if error is None and (_ChangedKeys(request.success).overlap or _ChangedKeys(request.failure).overlap):
        return DUPLICATE_KEY
    return error


def _check_size_and_keys(request: TxnRequest, ops_max: int) -> GrpcStatus | None:
    ops = max(len(request.compare), len(request.success), len(request.failure))
    if ops > ops_max:
        return TOO_MANY_OPS
    if not all(compare.key for compare in request.compare):
        return EMPTY_KEY
    for op in (*request.success, *request.failure):
        error = _check_op(op, ops_max - ops)
        if error is not None:
            return error
    return None


def _check_op(op: RequestOp, ops_max: int) -> GrpcStatus | None:
    if op.request_range is not None:
        return check_key(op.request_range)
    if op.request_put is not None:
        return check_put(op.request_put)
    if op.request_delete_range is not None:
        return check_key(op.request_delete_range)
    if op.request_txn is not None:
        return _check_size_and_keys(op.request_txn, ops_max)
    return KEY_NOT_FOUND


class _ChangedKeys:
    """The keys that a list of operations puts, and the ranges that it deletes. `overlap`: a key is changed twice.

    The two branches of a nested transaction may name the same keys, because only one of them is executed.
    """

    __slots__ = ("deletes", "overlap", "puts")

    def __init__(self, ops: Sequence[RequestOp]) -> None:
        self.puts: set[bytes] = set()
        self.deletes = [op.request_delete_range for op in ops if op.request_delete_range is not None]
        self.overlap = False
        for op in ops:
            if op.request_txn is not None:
                self._add_branches(_ChangedKeys(op.request_txn.success), _ChangedKeys(op.request_txn.failure))
        for op in ops:
            if op.request_put is not None:
                self._add_put(op.request_put.key)

    def _add_branches(self, then: _ChangedKeys, otherwise: _ChangedKeys) -> None:
        self.overlap |= then.overlap | otherwise.overlap
        for key in sorted(then.puts):
            self._add_put(key)
        for key in sorted(otherwise.puts - then.puts):
            self._add_put(key)
        self.deletes += then.deletes + otherwise.deletes

    def _add_put(self, key: bytes) -> None:
        self.overlap |= key in self.puts or any(_is_deleted(request, key) for request in self.deletes)
        self.puts.add(key)


def _is_deleted(request: DeleteRangeRequest, key: bytes) -> bool:
    return request.key <= key < request.range_end if request.range_end else key == request.key


def is_read_only(request: TxnRequest) -> bool:
    """Report whether no branch can change the store. Such a transaction need not be proposed."""
    return all(
        op.request_range is not None or (op.request_txn is not None and is_read_only(op.request_txn))
        for op in (*request.success, *request.failure)
    )


def is_serializable(request: TxnRequest) -> bool:
    """Report whether every operation is a serializable read. A transaction without operations is not."""
    ops = (*request.success, *request.failure)
    return bool(ops) and all(op.request_range is not None and op.request_range.serializable for op in ops)


# Execution


def put(store: Store, leases: Container[int], request: PutRequest) -> PutResult | GrpcStatus:
    """Put one key, without committing."""
    error = _check_put_against_store(store, leases, request)
    return _put(store, request) if error is None else error


def delete(store: Store, request: DeleteRangeRequest) -> DeleteResult:
    """Delete a range, without committing."""
    deleted = store.delete(request.key, request.range_end)
    revision = store.next_revision if store.changed else store.revision
    return DeleteResult(revision, len(deleted), deleted if request.prev_kv else [])


def txn(store: Store, leases: Container[int], request: TxnRequest) -> TxnResult | GrpcStatus:
    """Execute a transaction, without committing."""
    branches = list(_select_branches(store, request))
    for op in _selected_ops(request, iter(branches)):
        error = _check_against_store(store, leases, op)
        if error is not None:
            return error
    return _execute(store, request, iter(branches))


def _select_branches(store: Store, request: TxnRequest) -> Iterator[bool]:
    """Yield the outcome of each reachable transaction's comparisons, in order of execution."""
    succeeded = all(_is_true(store, compare) for compare in request.compare)
    yield succeeded
    for op in request.success if succeeded else request.failure:
        if op.request_txn is not None:
            yield from _select_branches(store, op.request_txn)


def _selected_ops(request: TxnRequest, branches: Iterator[bool]) -> Iterator[RequestOp]:
    for op in request.success if next(branches) else request.failure:
        if op.request_txn is not None:
            yield from _selected_ops(op.request_txn, branches)
        else:
            yield op


def _execute(store: Store, request: TxnRequest, branches: Iterator[bool]) -> TxnResult:
    succeeded = next(branches)
    responses: list[OpResult] = []
    for op in request.success if succeeded else request.failure:
        if op.request_range is not None:
            result = store.range(op.request_range)
            assert not isinstance(result, GrpcStatus), "ranges were checked"
            responses.append(result)
        elif op.request_put is not None:
            responses.append(_put(store, op.request_put))
        elif op.request_delete_range is not None:
            responses.append(delete(store, op.request_delete_range))
        elif op.request_txn is not None:
            responses.append(_execute(store, op.request_txn, branches))
    return TxnResult(succeeded, store.next_revision if store.changed else store.revision, responses)


def _check_against_store(store: Store, leases: Container[int], op: RequestOp) -> GrpcStatus | None:
    if op.request_put is not None:
        return _check_put_against_store(store, leases, op.request_put)
    if op.request_range is not None and op.request_range.revision > 0:
        if op.request_range.revision > store.revision:
            return FUTURE_REVISION
        if op.request_range.revision < store.compact_revision:
            return COMPACTED
    return None


def _check_put_against_store(store: Store, leases: Container[int], request: PutRequest) -> GrpcStatus | None:
    if (request.ignore_value or request.ignore_lease) and store.latest(request.key) is None:
        return KEY_NOT_FOUND
    if request.lease and request.lease not in leases:
        return LEASE_NOT_FOUND
    return None


def _put(store: Store, request: PutRequest) -> PutResult:
    value, lease, before = request.value, request.lease, None
    if request.prev_kv or request.ignore_value or request.ignore_lease:
        before = store.latest(request.key)
    if before is not None:
        value = before.value if request.ignore_value else value
        lease = before.lease if request.ignore_lease else lease
    kv = store.put(request.key, value, lease)
    return PutResult(kv.mod_revision, before if request.prev_kv else None)


def _is_true(store: Store, compare: Compare) -> bool:
    kvs = store.live(compare.key, compare.range_end)
    if not kvs:
        return compare.target != "VALUE" and _matches(compare, KeyValue())
    return all(_matches(compare, kv) for kv in kvs)


def _matches(compare: Compare, kv: KeyValue) -> bool:
    match compare.target:
        case "VALUE":
            return _is_satisfied(compare, kv.value, compare.value)
        case "VERSION":
            return _is_satisfied(compare, kv.version, compare.version)
        case "CREATE":
            return _is_satisfied(compare, kv.create_revision, compare.create_revision)
        case "MOD":
            return _is_satisfied(compare, kv.mod_revision, compare.mod_revision)
        case "LEASE":
            return _is_satisfied(compare, kv.lease, compare.lease)


def _is_satisfied(compare: Compare, found: _Comparable, wanted: _Comparable) -> bool:
    match compare.result:
        case "EQUAL":
            return found == wanted
        case "NOT_EQUAL":
            return found != wanted
        case "GREATER":
            return found > wanted
        case "LESS":
            return found < wanted
