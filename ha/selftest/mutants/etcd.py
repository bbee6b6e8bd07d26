"""Mutants of the store: revisions, ranges, transactions, compaction, leases."""
# ruff: noqa: SLF001  (mutants patch private code)

from __future__ import annotations

from collections.abc import Iterable, Sequence

import msgspec
import trio

from ha.model.etcd import member, service, txn
from ha.model.etcd.api import Compare, Done, GrpcStatus, KeyValue, RangeRequest, RangeResult
from ha.model.etcd.cluster_api import ClusterApi
from ha.model.etcd.errors import LEASE_NOT_FOUND, NO_LEADER
from ha.model.etcd.gateway import Gateway, Timing
from ha.model.etcd.lessor import Lessor
from ha.model.etcd.machine import EtcdMachine, Leases
from ha.model.etcd.mvcc import Snapshot, Store
from ha.model.etcd.service import EtcdService
from ha.model.etcd.watch import WatchHub
from ha.selftest.mutants import Patch, after, mutant
from ha.world import Host


@mutant("compaction-one-too-far", "etcd", "compaction also discards the versions of the compacted revision itself")
def _compaction_one_too_far() -> Sequence[Patch]:
    original = Store._trim

    def trim(self: Store, keys: object, revision: int) -> None:
        original(self, keys, min(revision + 1, self.revision))  # type: ignore[arg-type]

    return [(Store, "_trim", trim)]


@mutant("lease-keeps-keys", "etcd", "an expired or revoked lease is removed, but its keys stay")
def _lease_keeps_keys() -> Sequence[Patch]:
    def revoke(self: EtcdMachine, lease: int) -> Done | GrpcStatus:
        if lease not in self.leases:
            return LEASE_NOT_FOUND
        self.leases.remove(lease)
        for observer in self.observers:
            observer.lease_removed(lease)
        return Done(self.store.revision)

    return [(EtcdMachine, "_revoke", revoke)]


@mutant("lost-compare", "etcd", "a mod_revision equality check succeeds even if the key has changed since")
def _lost_compare() -> Sequence[Patch]:
    original = txn._matches

    def matches(compare: Compare, kv: KeyValue) -> bool:
        if compare.target == "MOD" and compare.result == "EQUAL" and kv.mod_revision:
            return kv.mod_revision >= compare.mod_revision > 0
        return original(compare, kv)

    return [(txn, "_matches", matches)]


@mutant(
    "revision-lost-in-snapshot",
    "etcd",
    "a restored store resumes at the revision of its newest live key, not that of the snapshot",
)
def _revision_lost_in_snapshot() -> Sequence[Patch]:
    original = Store.restored

    def restored(snapshot: Snapshot) -> Store:
        store = original(snapshot)
        newest = max((kv.mod_revision for kv in store.live(b"\0", b"\0")), default=store.revision)
        del store._offsets[max(newest, store._first_revision) - store._first_revision + 1 :]
        store._log[:] = [kv for kv in store._log if kv.mod_revision <= newest]
        store.revision = max(newest, store.compact_revision)
        return store

    return [(Store, "restored", staticmethod(restored))]


@mutant("version-forgotten", "etcd", "every key has version 1 after a restore from a snapshot")
def _version_forgotten() -> Sequence[Patch]:
    original = Store.restored

    def restored(snapshot: Snapshot) -> Store:
        base, log = (
            [msgspec.structs.replace(kv, version=min(kv.version, 1)) for kv in kvs]
            for kvs in (snapshot.base, snapshot.log)
        )
        return original(snapshot._replace(base=base, log=log))

    return [(Store, "restored", staticmethod(restored))]


@mutant("lease-not-extended", "etcd", "a new leader counts the TTL of a lease from its grant, ignoring renewals")
def _lease_not_extended() -> Sequence[Patch]:
    granted, promote = Lessor.lease_granted, Lessor.promote

    def lease_granted(self: Lessor, lease: int, ttl_s: int) -> None:
        granted(self, lease, ttl_s)
        vars(self).setdefault("granted_s", {})[lease] = self._clock()

    def promoted(self: Lessor, term: int, *, extend_s: float) -> None:
        promote(self, term, extend_s=extend_s)
        known = vars(self).get("granted_s", {})
        for lease, ttl_s in self._machine.leases.ttls_s.items():
            if lease in known:
                self._set_expiry(lease, known[lease] + ttl_s)
        self._changed()

    return [(Lessor, "lease_granted", lease_granted), (Lessor, "promote", promoted)]


@mutant("lease-by-wall-clock", "etcd", "leases also expire by the wall clock, which may jump forward")
def _lease_by_wall_clock() -> Sequence[Patch]:
    def gateway(host: Host, service: EtcdService, hub: WatchHub, cluster: ClusterApi, timing: Timing) -> Gateway:
        ahead_s = host.wall_clock() - trio.current_time()
        service.lessor._clock = lambda: max(host.wall_clock() - ahead_s, trio.current_time())
        return Gateway(host, service, hub, cluster, timing)

    return [(member, "Gateway", gateway)]


@mutant(
    "inherited-lease-immortal", "etcd", "a new leader expires only the leases that it has granted or renewed itself"
)
def _inherited_lease_immortal() -> Sequence[Patch]:
    def promote(self: Lessor, *_: object) -> None:
        self._heap.clear()

    return [after(Lessor, "promote", promote)]


@mutant("deposed-leader-expires", "etcd", "a deposed leader still expires leases, and the log ignores its term")
def _deposed_leader_expires() -> Sequence[Patch]:
    original = EtcdMachine._commit

    def demote(_self: Lessor) -> None:
        pass

    def commit(self: EtcdMachine) -> None:
        original(self)
        self.lessor_term = 0

    return [(Lessor, "demote", demote), (EtcdMachine, "_commit", commit)]


@mutant("key-stays-attached", "etcd", "a put without a lease leaves the key attached to its old lease")
def _key_stays_attached() -> Sequence[Patch]:
    original = Leases.attach

    def attach(self: Leases, changes: Iterable[KeyValue]) -> None:
        original(self, [kv for kv in changes if kv.lease or not kv.version])

    return [(Leases, "attach", attach)]


@mutant("snapshot-forgets-lease-keys", "etcd", "leases have no keys after a restore from a snapshot")
def _snapshot_forgets_lease_keys() -> Sequence[Patch]:
    def restore(self: EtcdMachine, *_: object) -> None:
        self.leases = Leases(self.leases.ttls_s)

    return [after(EtcdMachine, "restore", restore)]


@mutant("count-stops-at-limit", "etcd", "a range stops counting one key after its limit")
def _count_stops_at_limit() -> Sequence[Patch]:
    original = Store.range

    def range_(self: Store, request: RangeRequest) -> RangeResult | GrpcStatus:
        result = original(self, request)
        if isinstance(result, RangeResult) and result.more:
            return msgspec.structs.replace(result, count=request.limit + 1)
        return result

    return [(Store, "range", range_)]


@mutant("limit-counts-deleted-keys", "etcd", "deleted keys count towards the limit of a range")
def _limit_counts_deleted_keys() -> Sequence[Patch]:
    original = Store.range

    def range_(self: Store, request: RangeRequest) -> RangeResult | GrpcStatus:
        result = original(self, request)
        if isinstance(result, RangeResult) and request.limit:
            low, _ = self._span(request.key, request.range_end)
            visited = set(self._keys[low : low + request.limit])
            return msgspec.structs.replace(result, kvs=[kv for kv in result.kvs if kv.key in visited])
        return result

    return [(Store, "range", range_)]


@mutant("stale-transaction", "etcd", "a transaction without writes is served without a read index")
def _stale_transaction() -> Sequence[Patch]:
    return [(txn, "is_serializable", txn.is_read_only)]


@mutant("unknown-outcome-refused", "etcd", "a proposal with an unknown outcome is refused with 'no leader'")
def _unknown_outcome_refused() -> Sequence[Patch]:
    return [(service, "TIMEOUT", NO_LEADER)]


@mutant("expired-lease-renewed", "etcd", "a renewal succeeds although the revocation of the lease is under way")
def _expired_lease_renewed() -> Sequence[Patch]:
    original = Lessor.renew

    def renew(self: Lessor, lease: int) -> int | None:
        return original(self, lease) or self._machine.leases.ttls_s.get(lease)

    return [(Lessor, "renew", renew)]
