"""Monitors of etcd: revisions, ranges, snapshots, leases, alarms, and the outcomes of writes."""
# ruff: noqa: SLF001  (monitors read private state)

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Sequence
from math import inf
from typing import TypeAlias, cast

import trio

from ha.http import HttpError
from ha.model.controlplane.apiserver import store as api_store
from ha.model.controlplane.apiserver.registry import Registry
from ha.model.etcd.api import (
    DeleteRangeRequest,
    Op,
    PutRequest,
    RangeRequest,
    RangeResult,
    TxnRequest,
    TxnResult,
)
from ha.model.etcd.client import EtcdClient
from ha.model.etcd.commands import LeaseExpire, Request, decode
from ha.model.etcd.endpoints import Endpoint, UnresponsiveError
from ha.model.etcd.errors import LEASE_NOT_FOUND, EtcdError
from ha.model.etcd.lessor import Lessor
from ha.model.etcd.machine import EtcdMachine
from ha.model.etcd.mvcc import Store
from ha.model.etcd.service import EtcdService
from ha.model.kube.errors import ApiError
from ha.model.raft import RaftError
from ha.model.raft.replica import Replica
from ha.model.raft.sessions import Proposals
from ha.model.raft.state import ReplicatedState
from ha.selftest.monitors.backups import machine_state
from ha.selftest.monitors.base import Call, Monitor, Patch, T, after, around, before
from ha.selftest.monitors.ledger import Ledger
from ha.selftest.monitors.store_model import bounds, page_of
from ha.system import Findings
from ha.world.sim import current_node

_Writes: TypeAlias = tuple[tuple[bytes, bytes | None], ...]
"""The keys and values of a transaction. None: it deletes the key."""


class StoreMonitor(Monitor):
    """Writes the ledger, and compares each member with it."""

    def __init__(self, findings: Findings, ledger: Ledger) -> None:
        super().__init__(findings, ledger)
        self._snapshots: dict[int, dict[str, object]] = {}
        """The state at the time of each snapshot, by the digest of its log."""
        self._forced: str | None = None
        """The node that forces a new cluster, until it has applied its log. That log replaces the ledger."""

    def patches(self) -> list[Patch]:
        return [
            around(Replica, "__init__", self._note_forced),
            before(Store, "commit", self._check_commit),
            around(EtcdService, "range", self._check_range),
            around(EtcdService, "txn", self._check_txn),
            before(ReplicatedState, "snapshot", self._note_snapshot),
            after(ReplicatedState, "restore", self._check_restored),
            after(Lessor, "promote", self._check_promoted),
            around(Lessor, "renew", self._check_renewal),
            before(Lessor, "expire", self._check_expiry),
            around(EtcdMachine, "_execute", self._check_command),
        ]

    def _note_forced(self, call: Callable[[], None], *_: object, **options: object) -> None:
        if options.get("force_new_cluster"):
            self._forced = current_node()
        call()

    def _abandon_after(self, revision: int) -> None:
        self._ledger.reset(self._ledger.changes(0, revision), revision)

    def _check_commit(self, node: str, store: Store) -> None:
        if not store._pending:
            return
        if node == self._forced and store._pending != self._ledger.changes(store.revision, store.revision + 1):
            self._abandon_after(store.revision)
        if store.revision >= self._ledger.revision:
            self._ledger.append(store.revision + 1, store._pending)
        elif store._pending != self._ledger.changes(store.revision, store.revision + 1):
            self._report(f"revision {store.revision + 1} differs between {node} and another member")

    async def _check_range(self, call: Call[RangeResult], _service: object, request: RangeRequest) -> RangeResult:
        epoch, newest = self._ledger.epoch, self._ledger.revision
        result = await call()
        if not request.serializable:
            self._check_recent(result.revision, epoch, newest)
        if result != _expected_range(self._ledger, request, result.revision):
            self._report(f"{current_node()} returned a range that differs from the history of the store: {request}")
        return result

    async def _check_txn(self, call: Call[TxnResult], _service: object, request: TxnRequest) -> TxnResult:
        epoch, newest = self._ledger.epoch, self._ledger.revision
        result = await call()
        if not all(op.request_range and op.request_range.serializable for op in (*request.success, *request.failure)):
            self._check_recent(result.revision, epoch, newest)
        return result

    def _check_recent(self, revision: int, epoch: int, newest: int) -> None:
        """`epoch`, `newest`: those of the ledger when the request arrived. A later rollback may undo that revision."""
        if revision < newest and epoch == self._ledger.epoch and current_node() != self._forced:
            self._report(f"{current_node()} served revision {revision}, but revision {newest} was already committed")

    # ---- snapshots and leases

    def _note_snapshot(self, _node: str, state: ReplicatedState) -> None:
        if state.digest not in self._snapshots:
            self._snapshots[state.digest] = _copy(state)

    def _check_restored(self, node: str, state: ReplicatedState, _parts: Iterator[bytes]) -> None:
        """A snapshot restores the whole state that it was taken from."""
        taken = self._snapshots.get(state.digest, {})
        if lost := [part for part, restored in _copy(state).items() if taken.get(part) != restored]:
            self._report(f"{node} restored a snapshot that differs from the original state in: {', '.join(lost)}")

    def _check_promoted(self, node: str, lessor: Lessor, _term: int) -> None:
        """A new leader restarts the timer of every lease with its full TTL."""
        if node == self._forced:
            self._forced = None
            self._abandon_after(lessor._machine.store.revision)
        timed = {lease for _, lease in lessor._heap}
        for lease, ttl_s in lessor._machine.leases.ttls_s.items():
            if lease not in timed or round(lessor.remaining_s(lease) or 0.0, 6) < ttl_s:
                self._report(f"the new leader {node} did not restart the timer of lease {lease}")

    def _check_renewal(self, call: Callable[[], int | None], lessor: Lessor, lease: int) -> int | None:
        ttl_s = call()
        if ttl_s and (lease in lessor._expiring or round(lessor.remaining_s(lease) or 0.0, 6) < ttl_s):
            self._report(f"{current_node()} renewed lease {lease}, but will expire it before its TTL")
        return ttl_s

    def _check_command(self, call: Callable[[], T], machine: EtcdMachine, request: Request) -> T:
        """An expiry from an earlier leader has no effect: the new leader may have renewed the lease.

        No key is put while the alarm NOSPACE is raised.
        """
        if type(request) is PutRequest and any(one.alarm == "NOSPACE" for one in machine.alarms):
            self._report(f"{current_node()} applied a put despite the alarm NOSPACE")
        leases, result = len(machine.leases.ttls_s), call()
        if type(request) is LeaseExpire and request.term < machine.lessor_term and len(machine.leases.ttls_s) < leases:
            self._report(f"the deposed leader of term {request.term} expired lease {request.id}")
        return result

    def _check_expiry(self, node: str, lessor: Lessor) -> None:
        if lessor.term is not None and lessor.term > lessor._machine.lessor_term:
            self._report(f"{node} runs lease timers while the log still accepts expiries from earlier leaders")
        if min(lessor._expiry_s.values(), default=inf) <= trio.current_time():
            self._note("lease expiring", node)


class OutcomeMonitor(Monitor):
    """A transaction is applied at most once, and never after a definite error. No layer hides an unknown outcome."""

    def __init__(self, findings: Findings, ledger: Ledger) -> None:
        super().__init__(findings, ledger)
        self._position = (0, 0)
        """The number of restores, and the last index that was applied since. A restore starts a new log."""
        self._allowed: Counter[_Writes] = Counter()
        """How many times each transaction may still be applied."""
        self._unknown: Counter[trio.lowlevel.Task] = Counter()
        """The number of writes with an unknown outcome, by the task that sent them."""

    def patches(self) -> list[Patch]:
        return [
            before(EtcdMachine, "apply", self._check_applied),
            around(Replica, "propose", self._check_layer),
            around(EtcdService, "_propose", self._check_layer),
            around(Endpoint, "request", self._check_request),
            around(EtcdClient, "txn", self._check_txn),
            around(api_store.Store, "commit", self._check_layer),
            around(Registry, "create", self._check_layer),
            around(Registry, "update", self._check_layer),
        ]

    def _check_applied(self, _node: str, _machine: EtcdMachine, index: int, command: bytes) -> None:
        position = (self._ledger.restores_total, index)
        if position > self._position and isinstance(request := decode(command), TxnRequest):
            self._consume_attempt(_writes([op.request_put or op.request_delete_range for op in request.success]))
        self._position = max(self._position, position)

    def _consume_attempt(self, writes: _Writes) -> None:
        if writes in self._allowed:
            self._allowed[writes] -= 1
            if self._allowed[writes] < 0:
                self._report(
                    f"a write of {writes[0][0].decode()} was applied twice, or applied despite a definite error"
                )

    def _check_request(
        self, call: Call[T], endpoint: Endpoint, _method: str, path: str, *_: object, **_options: object
    ) -> Awaitable[T]:
        return self._check_layer(call, endpoint) if path == "/v3/kv/txn" else call()

    async def _check_txn(
        self, call: Call[T], client: EtcdClient, _compare: object, success: Sequence[Op], *_: object
    ) -> T:
        if not (writes := _writes(success)):
            return await call()
        self._allowed[writes] += 1
        try:
            return await self._check_layer(call, client)
        except EtcdError as error:
            if error.definite and error.message != LEASE_NOT_FOUND.message:  # _check_applied counts that case
                self._consume_attempt(writes)
            raise

    async def _check_layer(self, call: Call[T], layer: object, *_: object, **_options: object) -> T:
        """If a layer below reports an unknown outcome, this one reports it too."""
        task = trio.lowlevel.current_task()
        unknown, name = self._unknown[task], type(layer).__name__
        try:
            result = await call()
        except (ApiError, EtcdError, HttpError, RaftError, UnresponsiveError) as error:
            if isinstance(error, UnresponsiveError) or not error.definite:
                self._unknown[task] += 1
            elif self._unknown[task] > unknown:
                self._report(f"{name} reported a write with an unknown outcome as refused: {error}")
            raise
        if self._unknown[task] > unknown:
            self._report(f"{name} retried a write with an unknown outcome")
        return result


def _writes(ops: Sequence[Op | None]) -> _Writes:
    changes = (op for op in ops if isinstance(op, PutRequest | DeleteRangeRequest))
    return tuple((op.key, op.value if isinstance(op, PutRequest) else None) for op in changes)


def _expected_range(ledger: Ledger, request: RangeRequest, revision: int) -> RangeResult:
    at = request.revision if request.revision > 0 else revision
    return page_of(ledger.range(*bounds(request.key, request.range_end), at), request, revision)


def _machine(state: ReplicatedState) -> EtcdMachine:
    return cast(EtcdMachine, cast(Proposals, state._machine)._machine)


def _copy(state: ReplicatedState) -> dict[str, object]:
    """Return the replicated state in named parts. It uses none of the code that takes snapshots."""
    machine, sessions = _machine(state), cast(Proposals, state._machine)._sessions._sessions
    return {
        "disks": dict(state.disks),
        "sessions": {name: (one.incarnation, one.floor, set(one.applied)) for name, one in sessions.items()},
        **machine_state(machine),
        "term of the lessor": machine.lessor_term,
    }
