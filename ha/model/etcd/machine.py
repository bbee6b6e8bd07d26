"""The replicated state machine of a member: store, leases and alarms.

Implements `ha.model.raft.StateMachine`. The sequence of commands determines everything, so all members reach the same
state. `apply` uses no clock and no randomness, returns errors as `GrpcStatus` values and never raises. Observers are
notified of commits (the watch hub) and of leases (the lessor); they must only record them.

The size of the database differs between members. It changes results, but never the state: see `ha.model.etcd.quota`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain

import msgspec

from ha.model.etcd.api import (
    Alarm,
    AlarmRequest,
    AlarmResult,
    CommandResult,
    CompactionRequest,
    DeleteRangeRequest,
    Done,
    GrpcStatus,
    KeyValue,
    LeaseGrantRequest,
    LeaseGrantResult,
    LeaseRevokeRequest,
    PutRequest,
    TxnRequest,
)
from ha.model.etcd.commands import LeaseExpire, LessorPromote, Request, decode
from ha.model.etcd.errors import (
    LEASE_EXISTS,
    LEASE_NOT_FOUND,
    LEASE_TTL_TOO_LARGE,
    NO_SPACE,
    STALE_LESSOR,
    UNKNOWN_COMMAND,
)
from ha.model.etcd.mvcc import Snapshot, Store
from ha.model.etcd.quota import Space, cost_bytes
from ha.model.etcd.txn import delete, put, txn

MAX_TTL_S = 9_000_000_000

_SNAPSHOT_VERSION = 2
_PART_BYTES = 256 << 10
"""Size of one part of a snapshot. Encoding it takes a fraction of a millisecond."""
_ROW_BYTES = 32
"""Approximate size of a version in a snapshot, without key and value."""


class Observer:
    """Receives notifications of the state machine. Every method is optional."""

    def committed(self, revision: int, changes: Sequence[KeyValue]) -> None:
        """A new revision was committed."""

    def lease_granted(self, lease: int, ttl_s: int) -> None:
        """A lease was granted."""

    def lease_removed(self, lease: int) -> None:
        """A lease was revoked or expired."""

    def restored(self) -> None:
        """A snapshot replaced the whole state."""

    def quota_exceeded(self, cost: int) -> None:
        """A command of this cost was applied, although it did not fit into this member's quota."""


class Leases:
    """Granted leases and their keys, as replicated state.

    No time passes here: clocks differ between members. The leader's `ha.model.etcd.lessor` measures time, and proposes
    the revocation of expired leases.

    Attaching a key needs no command, because a key belongs to the lease that its latest version names. So a snapshot
    stores only the grants.
    """

    def __init__(self, ttls_s: Mapping[int, int] | None = None) -> None:
        self.ttls_s: dict[int, int] = dict(ttls_s or {})
        """Granted TTL by lease id."""
        self._keys: dict[int, set[bytes]] = {lease: set() for lease in self.ttls_s}
        self._attached: dict[bytes, int] = {}

    def __contains__(self, lease: object) -> bool:
        return lease in self.ttls_s

    def grant(self, lease: int, ttl_s: int) -> None:
        """Add a lease. It must not exist."""
        assert lease not in self.ttls_s, f"lease {lease} granted twice"
        self.ttls_s[lease] = ttl_s
        self._keys[lease] = set()

    def remove(self, lease: int) -> None:
        """Remove a lease. Its keys must be deleted already."""
        assert not self._keys[lease], f"lease {lease} still has keys"
        del self.ttls_s[lease], self._keys[lease]

    def keys(self, lease: int) -> list[bytes]:
        """Return the keys attached to a lease, sorted."""
        return sorted(self._keys[lease])

    def attach(self, changes: Iterable[KeyValue]) -> None:
        """Attach and detach keys according to committed changes."""
        attached = self._attached
        for kv in changes:
            old = attached.pop(kv.key, 0)
            if old:
                self._keys[old].discard(kv.key)
            if kv.lease:
                attached[kv.key] = kv.lease
                self._keys[kv.lease].add(kv.key)


class _Head(msgspec.Struct, frozen=True, array_like=True):
    """The first part of a snapshot. The other parts are rows: first the store's base, then its log."""

    version: int
    revision: int
    compact_revision: int
    base_total: int
    log_total: int
    ttls_s: list[tuple[int, int]]
    lessor_term: int
    alarms: list[Alarm] = []
    database_bytes: int = 0


_Row = tuple[bytes, bytes, int, int, int, int]


class EtcdMachine:
    def __init__(self, space: Space | None = None) -> None:
        self.space = space or Space()
        self.alarms: list[Alarm] = []
        self.store = Store()
        self.leases = Leases()
        self.lessor_term = 0
        """Term of the leader that expires leases."""
        self.observers: list[Observer] = []

    @property
    def size_bytes(self) -> int:
        return self.store.size_bytes

    @property
    def is_full(self) -> bool:
        """Whether any member has raised NOSPACE."""
        return any(one.alarm == "NOSPACE" for one in self.alarms)

    def apply(self, index: int, command: bytes) -> CommandResult:  # noqa: ARG002  (part of the protocol)
        request = decode(command)
        if request is None:
            return UNKNOWN_COMMAND
        cost = cost_bytes(request)
        if cost and self.alarms and self.is_full:
            return NO_SPACE
        fits = self.space.fits(cost)
        result = self._execute(request)
        self._commit()
        self.space.update(self.store)
        if fits or isinstance(result, GrpcStatus):
            return result
        for observer in self.observers:
            observer.quota_exceeded(cost)
        return NO_SPACE

    def snapshot(self) -> Iterator[bytes]:
        """Return the current state as parts of msgpack. Equal states and database sizes produce equal bytes."""
        store = self.store.snapshot()
        ttls_s = sorted(self.leases.ttls_s.items())
        of_store = (store.revision, store.compact_revision, len(store.base), len(store.log))
        head = _Head(_SNAPSHOT_VERSION, *of_store, ttls_s, self.lessor_term, self.alarms, self.space.size_bytes)
        return chain([msgspec.msgpack.encode(head)], _encode_rows(chain(store.base, store.log)))

    def restore(self, parts: Iterator[bytes]) -> None:
        """Replace the whole state. Raises msgspec.MsgspecError if the parts are not a valid snapshot."""
        head = msgspec.msgpack.decode(next(parts, b""), type=_Head)
        if head.version != _SNAPSHOT_VERSION:
            raise msgspec.ValidationError(f"snapshot version {head.version} is not {_SNAPSHOT_VERSION}")
        kvs = [KeyValue(*row) for part in parts for row in _decode_rows(part)]
        if len(kvs) != head.base_total + head.log_total:
            raise msgspec.ValidationError(f"{len(kvs)} versions in place of {head.base_total} and {head.log_total}")
        base, log = kvs[: head.base_total], kvs[head.base_total :]
        self.lessor_term = head.lessor_term
        self.space.size_bytes = head.database_bytes  # etcd, too, sends its file with the free pages
        self.load(Snapshot(head.revision, head.compact_revision, base, log), dict(head.ttls_s), head.alarms)

    def load(self, store: Snapshot, ttls_s: Mapping[int, int], alarms: Iterable[Alarm]) -> None:
        """Replace keys, leases and alarms."""
        self.store = Store.restored(store)
        self.leases = Leases(ttls_s)
        self.leases.attach(self.store.live(b"\0", b"\0"))
        self.alarms = sorted(alarms)
        self.space.update(self.store)
        for observer in self.observers:
            observer.restored()

    def _execute(self, request: Request) -> CommandResult:  # noqa: PLR0911  (one line per command)
        match request:
            case PutRequest():
                return put(self.store, self.leases, request)
            case TxnRequest():
                return txn(self.store, self.leases, request)
            case DeleteRangeRequest():
                return delete(self.store, request)
            case CompactionRequest():
                return self.store.compact(request.revision) or Done(self.store.revision)
            case LeaseGrantRequest():
                return self._grant(request)
            case LeaseRevokeRequest():
                return self._revoke(request.id)
            case LeaseExpire():
                return self._revoke(request.id) if request.term >= self.lessor_term else STALE_LESSOR
            case LessorPromote():
                self.lessor_term = max(self.lessor_term, request.term)
                return Done(self.store.revision)
            case AlarmRequest():
                return AlarmResult(self.store.revision, self._alarm(request))

    def _alarm(self, request: AlarmRequest) -> list[Alarm]:
        alarm = Alarm(request.member_id, request.alarm)
        if request.action == "GET":
            return [one for one in self.alarms if request.alarm in ("NONE", one.alarm)]
        if request.action == "ACTIVATE" and alarm.alarm != "NONE":
            self.alarms = sorted({*self.alarms, alarm})
            return [alarm]
        disarmed = [one for one in self.alarms if one == alarm]
        self.alarms = [one for one in self.alarms if one != alarm]
        return disarmed

    def _grant(self, request: LeaseGrantRequest) -> LeaseGrantResult | GrpcStatus:
        if not request.id:
            return LEASE_NOT_FOUND
        if request.ttl > MAX_TTL_S:
            return LEASE_TTL_TOO_LARGE
        if request.id in self.leases:
            return LEASE_EXISTS
        self.leases.grant(request.id, request.ttl)
        for observer in self.observers:
            observer.lease_granted(request.id, request.ttl)
        return LeaseGrantResult(self.store.revision, request.id, request.ttl)

    def _revoke(self, lease: int) -> Done | GrpcStatus:
        if lease not in self.leases:
            return LEASE_NOT_FOUND
        for key in self.leases.keys(lease):
            self.store.delete(key)
        self._commit()
        self.leases.remove(lease)
        for observer in self.observers:
            observer.lease_removed(lease)
        return Done(self.store.revision)

    def _commit(self) -> None:
        changes = self.store.commit()
        if changes:
            self.leases.attach(changes)
            for observer in self.observers:
                observer.committed(self.store.revision, changes)


def _encode_rows(kvs: Iterable[KeyValue]) -> Iterator[bytes]:
    rows: list[_Row] = []
    size_bytes = 0
    for kv in kvs:
        rows.append((kv.key, kv.value, kv.create_revision, kv.mod_revision, kv.version, kv.lease))
        size_bytes += len(kv.key) + len(kv.value) + _ROW_BYTES
        if size_bytes >= _PART_BYTES:
            yield msgspec.msgpack.encode(rows)
            rows, size_bytes = [], 0
    if rows:
        yield msgspec.msgpack.encode(rows)


_decode_rows = msgspec.msgpack.Decoder(list[_Row]).decode
