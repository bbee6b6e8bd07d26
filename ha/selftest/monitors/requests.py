"""Monitors of etcd's responses. A refusal needs a reason, just as a success does."""
# ruff: noqa: SLF001  (monitors read private state)

from __future__ import annotations

from collections.abc import Callable
from math import inf
from weakref import WeakKeyDictionary

import trio

from ha.model.etcd import errors
from ha.model.etcd.api import (
    Alarm,
    AlarmRequest,
    AlarmResult,
    CompactionRequest,
    Done,
    GrpcStatus,
    LeaseGrantRequest,
    LeaseGrantResult,
    LeaseInfo,
    LeaseRevokeRequest,
    Op,
    RangeRequest,
)
from ha.model.etcd.commands import Request
from ha.model.etcd.errors import EtcdError
from ha.model.etcd.lessor import Lessor
from ha.model.etcd.machine import MAX_TTL_S, EtcdMachine
from ha.model.etcd.mvcc import Store
from ha.model.etcd.service import EtcdService
from ha.selftest.monitors.base import Call, LedgerMonitor, Monitor, Patch, T, after, around
from ha.selftest.monitors.ledger import Ledger
from ha.selftest.monitors.store_model import StoreModel, defects
from ha.system import Findings
from ha.world.sim import current_node

_INVALID = {
    status.message
    for status in (
        errors.EMPTY_KEY,
        errors.VALUE_PROVIDED,
        errors.LEASE_PROVIDED,
        errors.TOO_MANY_OPS,
        errors.DUPLICATE_KEY,
    )
}
_OUT_OF_RANGE = {errors.COMPACTED.message, errors.FUTURE_REVISION.message}
_ROUNDING_S = 1e-6


class RequestMonitor(LedgerMonitor):
    """Compares results, refusals and changes with `StoreModel`."""

    def patches(self) -> list[Patch]:
        return [
            *(around(EtcdService, name, self._check_valid) for name in ("range", "put", "delete_range", "txn")),
            around(EtcdService, "hash_kv", self._check_hash),
            around(EtcdMachine, "_execute", self._check_command),
            around(Store, "compact", self._check_compacted),
        ]

    async def _check_valid(self, call: Call[T], service: EtcdService, request: Op) -> T:
        reasons = {status.message for status in defects(request)}
        try:
            result = await call()
        except EtcdError as error:
            if isinstance(request, RangeRequest) and error.message in _OUT_OF_RANGE:
                self._check_revision(service.machine.store, request.revision, error.message)
            if error.message not in reasons and (reasons or error.message in _INVALID):
                self._report(f"{current_node()} refused a request for a wrong reason ({error.message}): {request}")
            raise
        if reasons:
            self._report(f"{current_node()} accepted an invalid request: {request}")
        if isinstance(request, RangeRequest):
            self._check_revision(service.machine.store, request.revision, None)
        return result

    def _check_hash(self, call: Callable[[], int], service: EtcdService, revision: int) -> int:
        try:
            result = call()
        except EtcdError as error:
            self._check_revision(service.machine.store, revision, error.message)
            raise
        self._check_revision(service.machine.store, revision, None)
        return result

    def _check_revision(self, store: Store, revision: int, refusal: str | None) -> None:
        expected = errors.COMPACTED.message if 0 < revision < store.compact_revision else None
        if refusal != (errors.FUTURE_REVISION.message if revision > store.revision else expected):
            self._report(f"{current_node()} misjudged whether it has revision {revision}: {refusal or 'served'}")

    def _check_command(self, call: Callable[[], T], machine: EtcdMachine, request: Request) -> T:
        """Check the first member that applies a command. The others must commit the same changes."""
        if current_node() is None or machine.store.revision != self._ledger.revision:
            return call()
        model = StoreModel(self._ledger, machine)
        expected = model.execute(request) if isinstance(request, Op) else self._expected(machine, request)
        result = call()
        if expected is not None and (result != expected or machine.store._pending != model.changes):
            self._report(f"{current_node()} applied {request} with the result {result}, expected {expected}")
        return result

    def _expected(self, machine: EtcdMachine, request: Request) -> object:
        """Return the result of a command that is no transaction. None: any result."""
        revision, leases, expected = machine.store.revision, machine.leases.ttls_s, list[object]()
        match request:
            case CompactionRequest():
                expected += [errors.COMPACTED] * (request.revision <= machine.store.compact_revision)
                expected += [errors.FUTURE_REVISION if request.revision > revision else Done(revision)]
            case LeaseGrantRequest() if request.id:
                expected += [errors.LEASE_TTL_TOO_LARGE] * (request.ttl > MAX_TTL_S)
                granted = LeaseGrantResult(revision, request.id, request.ttl)
                expected += [errors.LEASE_EXISTS if request.id in leases else granted]
            case LeaseRevokeRequest():
                has_keys = bool(_keys_of(self._ledger, request.id, revision))
                expected += [Done(revision + has_keys) if request.id in leases else errors.LEASE_NOT_FOUND]
            case AlarmRequest(action="GET"):
                expected += [
                    AlarmResult(revision, [one for one in machine.alarms if request.alarm in ("NONE", one.alarm)])
                ]
            case AlarmRequest():
                alarm = Alarm(request.member_id, request.alarm)
                changes = alarm.alarm != "NONE" and (request.action == "ACTIVATE" or alarm in machine.alarms)
                expected += [AlarmResult(revision, [alarm] * changes)]
        return next(iter(expected), None)

    def _check_compacted(self, call: Callable[[], GrpcStatus | None], store: Store, revision: int) -> GrpcStatus | None:
        """A compaction frees exactly the versions that no read can reach, and the quota counts the others."""
        refusal = call()
        if refusal is None and current_node() is not None and store.revision <= self._ledger.revision:
            kept = [*self._ledger.range(b"", b"\xff", revision), *self._ledger.changes(revision, store.revision)]
            expected = (len({kv.key for kv in kept}), len(kept), sum(len(kv.key) + len(kv.value) for kv in kept))
            is_log_short = all(kv.mod_revision >= revision for kv in store._log[:1])
            if (store.keys_total, store.versions_total, store.size_bytes) != expected or not is_log_short:
                self._report(f"after a compaction at {revision}, {current_node()} keeps or counts the wrong versions")
        return refusal


class LeaseMonitor(Monitor):
    """Keeps its own deadline for each lease of a leader. Renewals, expiries and remaining times must agree with it."""

    def __init__(self, findings: Findings, ledger: Ledger) -> None:
        super().__init__(findings, ledger)
        self._deadlines_s: WeakKeyDictionary[Lessor, dict[int, float]] = WeakKeyDictionary()

    def patches(self) -> list[Patch]:
        return [
            around(Lessor, "promote", self._note_promoted),
            after(Lessor, "lease_granted", self._note_granted),
            around(Lessor, "renew", self._check_renewal),
            around(Lessor, "expire", self._check_expired),
            around(EtcdService, "lease_time_to_live", self._check_time_to_live),
        ]

    def _left_s(self, lessor: Lessor, lease: int) -> float:
        """Return the remaining time, or -inf if the lease does not exist."""
        at_s = self._deadlines_s.get(lessor, {}).get(lease, -inf) if lease in lessor._machine.leases.ttls_s else -inf
        return at_s - trio.current_time()

    def _note_promoted(self, call: Callable[[], None], lessor: Lessor, _term: int, *, extend_s: float) -> None:
        start_s = trio.current_time() + extend_s
        self._deadlines_s[lessor] = {lease: start_s + ttl_s for lease, ttl_s in lessor._machine.leases.ttls_s.items()}
        call()

    def _note_granted(self, _node: str, lessor: Lessor, lease: int, ttl_s: int) -> None:
        self._deadlines_s.setdefault(lessor, {})[lease] = trio.current_time() + ttl_s

    def _check_renewal(self, call: Callable[[], int | None], lessor: Lessor, lease: int) -> int | None:
        left_s, ttl_s = self._left_s(lessor, lease), call()
        if (node := current_node()) is not None:
            if bool(ttl_s) != (left_s > 0) and abs(left_s) > _ROUNDING_S:
                self._report(f"{node} {'renewed' if ttl_s else 'did not renew'} lease {lease} with {left_s:.3f} s left")
            if ttl_s:
                self._note_granted(node, lessor, lease, ttl_s)
        return ttl_s

    def _check_expired(self, call: Callable[[], list[int]], lessor: Lessor) -> list[int]:
        expired = call()
        if (node := current_node()) is not None and lessor.term is not None:
            for lease in {*expired, *lessor._machine.leases.ttls_s}:
                left_s = self._left_s(lessor, lease)
                if (lease in lessor._expiring) != (-inf < left_s <= 0) and abs(left_s) > _ROUNDING_S:
                    self._report(f"{node} misjudged the expiry of lease {lease} with {left_s:.3f} s left")
        return expired

    async def _check_time_to_live(
        self, call: Call[LeaseInfo], service: EtcdService, lease: int, *, keys: bool
    ) -> LeaseInfo:
        info = await call()
        left_s, granted_s = self._left_s(service.lessor, lease), service.machine.leases.ttls_s.get(lease, 0)
        attached = _keys_of(self._ledger, lease, service.revision) if keys and granted_s else []
        expected = LeaseInfo(lease, int(max(left_s, 0)) if granted_s else -1, granted_s, attached)
        if info != expected and (node := current_node()) is not None and not self._ledger.epoch:
            self._report(f"{node} returned {info}, expected {expected}")
        return info


def _keys_of(ledger: Ledger, lease: int, revision: int) -> list[bytes]:
    return [kv.key for kv in ledger.range(b"", b"\xff", revision) if kv.lease == lease]
