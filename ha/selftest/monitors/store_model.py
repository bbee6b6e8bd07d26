"""A model of etcd's API reference: computes the result of one request from the ledger.

It shares no logic with the store, but reads the member's revisions and leases.
"""

from __future__ import annotations

import operator
from collections.abc import Iterator, Sequence
from itertools import combinations
from math import inf

from msgspec.structs import replace

from ha.model.etcd import errors
from ha.model.etcd.api import (
    Compare,
    DeleteRangeRequest,
    DeleteResult,
    GrpcStatus,
    KeyValue,
    Op,
    OpResult,
    PutRequest,
    PutResult,
    RangeRequest,
    RangeResult,
    RequestOp,
    TxnRequest,
    TxnResult,
)
from ha.model.etcd.machine import EtcdMachine
from ha.selftest.monitors.ledger import Ledger

_OPS_MAX = 128
_FIELDS = {"CREATE": "create_revision", "MOD": "mod_revision"}
"""The other targets of a sort or a comparison have the name of their field."""
_OPERATORS = {"EQUAL": operator.eq, "NOT_EQUAL": operator.ne, "LESS": operator.lt, "GREATER": operator.gt}


class StoreModel:
    """Executes one request on the ledger, at the revision of a member. `changes` are those that it must commit."""

    def __init__(self, ledger: Ledger, machine: EtcdMachine) -> None:
        self._ledger, self._leases = ledger, machine.leases.ttls_s
        self._revision, self._compacted = machine.store.revision, machine.store.compact_revision
        self.changes: list[KeyValue] = []

    def execute(self, request: Op) -> OpResult | GrpcStatus:
        return next(self._refusals(request), None) or self._execute(request)

    def _refusals(self, op: Op | None) -> Iterator[GrpcStatus]:
        if isinstance(op, TxnRequest):
            for one in ops_of(op.success if self._holds(op) else op.failure):
                yield from self._refusals(one)
        elif isinstance(op, PutRequest):
            if (op.ignore_value or op.ignore_lease) and self._ledger.get(op.key, self._revision) is None:
                yield errors.KEY_NOT_FOUND
            if op.lease and op.lease not in self._leases:
                yield errors.LEASE_NOT_FOUND
        elif isinstance(op, RangeRequest) and op.revision > 0 and not self._compacted <= op.revision <= self._revision:
            yield errors.FUTURE_REVISION if op.revision > self._revision else errors.COMPACTED

    def _holds(self, txn: TxnRequest) -> bool:
        """All comparisons see the state before the transaction, also those of nested ones."""
        return all(self._is_true(compare) for compare in txn.compare)

    def _is_true(self, compare: Compare) -> bool:
        kvs, field = self._ledger.range(*bounds(compare.key, compare.range_end), self._revision), _field(compare.target)
        if not kvs and compare.target == "VALUE":
            return False
        return all(
            _OPERATORS[compare.result](getattr(kv, field), getattr(compare, field)) for kv in kvs or [KeyValue()]
        )

    def _current(self, key: bytes, range_end: bytes = b"") -> list[KeyValue]:
        first, end = bounds(key, range_end)
        kvs = {kv.key: kv for kv in (*self._ledger.range(first, end, self._revision), *self.changes)}
        return [kvs[key] for key in sorted(kvs) if first <= key < end and kvs[key].version]

    def _execute(self, op: Op | None) -> OpResult:
        following = self._revision + 1
        if isinstance(op, PutRequest):
            old = next(iter(self._current(op.key)), None)
            value = old.value if old and op.ignore_value else op.value
            lease = old.lease if old and op.ignore_lease else op.lease
            created, version = (old.create_revision, old.version + 1) if old else (following, 1)
            self.changes.append(KeyValue(op.key, value, created, following, version, lease))
            return PutResult(following, old if op.prev_kv else None)
        if isinstance(op, DeleteRangeRequest):
            deleted = self._current(op.key, op.range_end)
            self.changes += [KeyValue(kv.key, mod_revision=following) for kv in deleted]
            return DeleteResult(self._revision + bool(self.changes), len(deleted), deleted if op.prev_kv else [])
        if isinstance(op, RangeRequest):
            if op.revision > 0:
                found = self._ledger.range(*bounds(op.key, op.range_end), op.revision)
            else:
                found = self._current(op.key, op.range_end)
            return page_of(found, op, self._revision + bool(self.changes))
        assert op is not None, "an empty operation is invalid"
        succeeded = self._holds(op)
        responses = [self._execute(one) for one in ops_of(op.success if succeeded else op.failure)]
        return TxnResult(succeeded, self._revision + bool(self.changes), responses)


def bounds(key: bytes, range_end: bytes) -> tuple[bytes, bytes]:
    """Return the first key of a range, and the one after its last."""
    return key, b"\xff" if range_end == b"\0" else range_end or key + b"\0"


def page_of(found: Sequence[KeyValue], request: RangeRequest, revision: int) -> RangeResult:
    """Filter, sort and limit the keys of a range."""
    kvs = [
        kv
        for kv in ([] if request.count_only else found)
        if request.min_mod_revision <= kv.mod_revision <= (request.max_mod_revision or inf)
        and request.min_create_revision <= kv.create_revision <= (request.max_create_revision or inf)
    ]
    kvs.sort(key=operator.attrgetter(_field(request.sort_target)), reverse=request.sort_order == "DESCEND")
    page = [replace(kv, value=b"") if request.keys_only else kv for kv in kvs[: request.limit or None]]
    return RangeResult(page, len(page) < len(kvs), len(found), revision)


def ops_of(ops: Sequence[RequestOp]) -> list[Op | None]:
    return [op.request_range or op.request_put or op.request_delete_range or op.request_txn for op in ops]


def defects(op: Op | None, ops_max: int = _OPS_MAX) -> Iterator[GrpcStatus]:
    """Yield every reason to refuse a request in any state of the store."""
    if op is None:
        yield errors.KEY_NOT_FOUND
    elif isinstance(op, TxnRequest):
        size = max(len(op.compare), len(op.success), len(op.failure))
        if size > ops_max:
            yield errors.TOO_MANY_OPS
        yield from (errors.EMPTY_KEY for compare in op.compare if not compare.key)
        for branch in (ops_of(op.success), ops_of(op.failure)):
            for one in branch:
                yield from defects(one, ops_max - size)
            writers = [one for one in branch if not isinstance(one, RangeRequest)]
            yield from (errors.DUPLICATE_KEY for pair in combinations(writers, 2) if _conflict(*pair))
    elif not op.key:
        yield errors.EMPTY_KEY
    elif isinstance(op, PutRequest):
        if op.ignore_value and op.value:
            yield errors.VALUE_PROVIDED
        if op.ignore_lease and op.lease:
            yield errors.LEASE_PROVIDED


def _conflict(earlier: Op | None, later: Op | None) -> bool:
    """As in etcd, a nested transaction may delete what an earlier nested one puts."""
    are_nested = isinstance(earlier, TxnRequest) and isinstance(later, TxnRequest)
    return any(
        _covers(first, second) or (not are_nested and _covers(second, first))
        for first in _writes(earlier)
        for second in _writes(later)
    )


def _covers(write: PutRequest | DeleteRangeRequest, put: PutRequest | DeleteRangeRequest) -> bool:
    end = write.range_end if isinstance(write, DeleteRangeRequest) else b""
    return isinstance(put, PutRequest) and write.key <= put.key < (end or write.key + b"\0")


def _writes(op: Op | None) -> list[PutRequest | DeleteRangeRequest]:
    if isinstance(op, TxnRequest):
        return [write for one in ops_of([*op.success, *op.failure]) for write in _writes(one)]
    return [op] if isinstance(op, PutRequest | DeleteRangeRequest) else []


def _field(target: str) -> str:
    return _FIELDS.get(target) or target.lower()
