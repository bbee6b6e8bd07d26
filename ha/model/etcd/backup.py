"""The state of a member as a database of the real etcd: what ``snapshot save`` writes and ``snapshot restore`` copies.

Each store can start from a database of the other, with the same revisions, uncompacted history, leases and alarms.
Users and roles are not read.

The bucket ``key`` holds every version under its revision. The store's revision is the last of them, or the compacted
one if that is higher. ``--bump-revision`` adds an entry without a key at the new revision, and schedules a compaction.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from hashlib import sha256
from itertools import chain
from operator import attrgetter
from struct import Struct
from typing import Annotated

import msgspec
import trio

from ha.model.etcd.api import Alarm, KeyValue, Member
from ha.model.etcd.bolt import DamagedDatabaseError, decode_database, encode_database
from ha.model.etcd.machine import EtcdMachine
from ha.model.etcd.messages import MESSAGES
from ha.model.etcd.mvcc import Snapshot
from ha.model.protobuf import MalformedError, Messages

_REVISION = Struct(">QcQ")
"""Revision, an underscore, and the number of the change in it."""
_COMPACTIONS = (b"finishedCompactRev", b"scheduledCompactRev")
_HASH_BYTES = 32
_SECTOR_BYTES = 512


class _Lease(msgspec.Struct, frozen=True):
    id: int = 0
    ttl: int = 0


class _Member(msgspec.Struct, frozen=True, rename={"peer_urls": "peerURLs"}):
    id: int
    peer_urls: Annotated[list[str], msgspec.Meta(min_length=1)]
    name: str = ""


_LEASE = Messages({_Lease: "1 id int, 2 ttl int"}, {})


class Backup(msgspec.Struct, frozen=True):
    """The content of a database. After a restore, `members` are those of the new cluster."""

    store: Snapshot
    ttls_s: dict[int, int]
    alarms: list[Alarm] = []
    members: list[Member] = []

    @classmethod
    def of(cls, machine: EtcdMachine) -> Backup:
        return cls(machine.store.snapshot(), dict(machine.leases.ttls_s), list(machine.alarms))

    @property
    def revision(self) -> int:
        return self.store.revision

    def machine(self) -> EtcdMachine:
        """Return a state machine with this state."""
        machine = EtcdMachine()
        machine.load(self.store, self.ttls_s, self.alarms)
        return machine

    def restored(self, members: Sequence[Member], bump_revision: int = 0) -> Backup:
        """Return what ``etcdutl snapshot restore`` makes of it. A bump includes ``--mark-compacted``."""
        store = self.store
        if bump_revision:
            revision = store.revision + bump_revision
            store = _compacted([*store.base, *store.log], revision, revision)
        return Backup(store, self.ttls_s, self.alarms, list(members))


async def encode_backup(backup: Backup) -> bytes:
    """Return a database without a hash. Other tasks run in the meantime."""
    compacted = _REVISION.pack(backup.store.compact_revision, b"_", 0)
    leases = [_Lease(lease, ttl_s) for lease, ttl_s in backup.ttls_s.items()]
    members = [_Member(member.id, member.peer_urls, member.name) for member in backup.members]
    buckets = {
        b"alarm": sorted((MESSAGES.encode(alarm), b"") for alarm in backup.alarms),
        b"lease": sorted((lease.id.to_bytes(8, signed=True), _LEASE.encode(lease)) for lease in leases),
        b"members": sorted((b"%x" % member.id, msgspec.json.encode(member)) for member in members),
        b"meta": [(name, compacted) for name in _COMPACTIONS if backup.store.compact_revision],
    }
    parts = []
    for part in encode_database({b"key": _encode_changes(backup.store), **buckets}):
        parts.append(part)
        await trio.lowlevel.checkpoint()
    return b"".join([*parts[-2:], *parts[:-2]])  # the first two pages are made last


def _encode_changes(store: Snapshot) -> Iterator[tuple[bytes, bytes]]:
    """Yield every version by its revision. The key of a tombstone ends with a t."""
    revision, number = 1, 0
    for kv in sorted(chain(store.base, store.log), key=attrgetter("mod_revision")):
        number = number + 1 if kv.mod_revision == revision else 0
        revision = kv.mod_revision
        key = _REVISION.pack(revision, b"_", number)
        yield (key, MESSAGES.encode(kv)) if kv.version else (key + b"t", MESSAGES.encode(KeyValue(kv.key)))
    if revision < store.revision:  # after a bump. etcdutl takes the revision from the last entry
        yield _REVISION.pack(store.revision, b"_", 0), b""


def decode_backup(data: bytes) -> Backup:
    """Read a database, or a snapshot: a database and its SHA-256. Raises DamagedDatabaseError."""
    if len(data) % _SECTOR_BYTES == _HASH_BYTES:
        data, digest = data[:-_HASH_BYTES], data[-_HASH_BYTES:]
        if sha256(data).digest() != digest:
            raise DamagedDatabaseError("its content does not match its SHA-256")
    buckets = decode_database(data)
    if b"key" not in buckets:
        raise DamagedDatabaseError("it is not a database of etcd: the bucket `key` is missing")
    meta = buckets.get(b"meta", {})
    try:
        store = _decode_store(
            buckets[b"key"], max(_revision(meta[name]) if name in meta else 0 for name in _COMPACTIONS)
        )
        leases = [_LEASE.decode(_Lease, value) for value in buckets.get(b"lease", {}).values()]
        alarms = [MESSAGES.decode(Alarm, key) for key in buckets.get(b"alarm", {})]
        members = [msgspec.json.decode(value, type=_Member) for value in buckets.get(b"members", {}).values()]
    except (MalformedError, msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise DamagedDatabaseError(f"a record is malformed: {error}") from error
    ttls_s = {lease.id: lease.ttl for lease in leases}
    _check_leases(store, ttls_s)
    return Backup(store, ttls_s, alarms, [Member(one.id, one.name, one.peer_urls) for one in members])


def _revision(key: bytes) -> int:
    if key[8:9] != b"_" or key[_REVISION.size :] not in (b"", b"t") or len(key) < _REVISION.size or key[0] > 0x7F:
        raise DamagedDatabaseError(f"{key[:20].hex()} is not a revision")
    return int.from_bytes(key[:8])


def _decode_store(changes: dict[bytes, bytes], compact_revision: int) -> Snapshot:
    revision, kvs = max(compact_revision, 1), []
    for key, value in changes.items():
        kv, changed_at = MESSAGES.decode(KeyValue, value), _revision(key)
        if changed_at > revision + 1:
            raise DamagedDatabaseError(f"revision {revision + 1} is missing")
        revision = max(revision, changed_at)
        if not kv.key and changed_at <= compact_revision:  # a bump
            continue
        is_tombstone = len(key) > _REVISION.size
        if not kv.key or changed_at < 2 or not (is_tombstone or (kv.mod_revision == changed_at and kv.version > 0)):
            raise DamagedDatabaseError(f"the record of revision {changed_at} is malformed")
        kvs.append(KeyValue(kv.key, mod_revision=changed_at) if is_tombstone else kv)
    return _compacted(kvs, revision, compact_revision)


def _compacted(kvs: Sequence[KeyValue], revision: int, compact_revision: int) -> Snapshot:
    """Return a store with the versions that a compaction retains. The versions of each key must be in order."""
    older = {kv.key: kv for kv in kvs if kv.mod_revision < compact_revision}
    log = [kv for kv in kvs if kv.mod_revision >= compact_revision]
    replaced = {kv.key for kv in log if kv.mod_revision == compact_revision}
    base = [kv for key, kv in sorted(older.items()) if kv.version and key not in replaced]
    return Snapshot(revision, compact_revision, base, log)


def _check_leases(store: Snapshot, ttls_s: dict[int, int]) -> None:
    for kv in {kv.key: kv for kv in chain(store.base, store.log)}.values():
        if kv.lease and kv.lease not in ttls_s:
            raise DamagedDatabaseError(f"the lease {kv.lease:x} of revision {kv.mod_revision} is missing")
