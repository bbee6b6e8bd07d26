"""The multi-version store of etcd v3: every key with its history, and the log of all changes.

A pure state machine, without clock, randomness or I/O. Equal sequences of calls produce equal stores, byte for byte in
`snapshot`. It guarantees:

* The revision starts at 1. `commit` turns all changes since the last commit into one revision; without changes the
  revision stays.
* A read at any revision from `compact_revision` to `revision` returns exactly the keys of that revision. A read between
  a change and its commit sees the change, as later operations of a transaction must.
* `changes_since` returns the committed changes from any uncompacted revision on, in order, and never a part of a
  revision.

Representation: a dict from each key to its versions (ascending; a tombstone has version 0), a sorted list of those
keys, and an append-only list of all changes with the offset of each revision. A point read is a dict lookup, a range
costs the keys in it, and a slow watcher reads a slice. A new key costs one `insort`, which moves memory: 30 µs in a
list of 100,000 keys. A B-tree, as in etcd, avoids that but costs a Python frame per level. Compaction visits the
changes that it drops, not all keys.
"""

from __future__ import annotations

import zlib
from bisect import bisect_left, bisect_right, insort
from collections.abc import Iterable, Sequence
from operator import attrgetter
from typing import NamedTuple

import msgspec

from ha.model.etcd.api import GrpcStatus, KeyValue, RangeRequest, RangeResult
from ha.model.etcd.errors import COMPACTED, FUTURE_REVISION

_mod_revision = attrgetter("mod_revision")
_SORT_KEYS = {
    "KEY": attrgetter("key"),
    "VERSION": attrgetter("version"),
    "CREATE": attrgetter("create_revision"),
    "MOD": _mod_revision,
    "VALUE": attrgetter("value"),
}


class Snapshot(NamedTuple):
    """A copy of a store. `base` holds versions older than `compact_revision`, `log` every change from it on."""

    revision: int
    compact_revision: int
    base: list[KeyValue]
    log: list[KeyValue]


class Store:
    def __init__(self) -> None:
        self.revision = 1
        self.compact_revision = 0
        self.size_bytes = 0
        """Size of all keys and values in all retained versions."""
        self.versions_total = 0
        self._versions: dict[bytes, list[KeyValue]] = {}
        self._keys: list[bytes] = []
        self._pending: list[KeyValue] = []
        self._log: list[KeyValue] = []
        self._log_dropped = 0
        self._offsets: list[int] = []
        self._first_revision = 2
        # Revision r begins in self._log at self._offsets[r - self._first_revision] - self._log_dropped.

    @property
    def keys_total(self) -> int:
        """Number of keys with at least one retained version."""
        return len(self._keys)

    @property
    def changed(self) -> bool:
        """Whether there are uncommitted changes."""
        return bool(self._pending)

    @property
    def next_revision(self) -> int:
        return self.revision + 1

    # Reading

    def latest(self, key: bytes) -> KeyValue | None:
        """Return the current version of a key, including uncommitted changes."""
        versions = self._versions.get(key)
        if versions is None or versions[-1].version == 0:
            return None
        return versions[-1]

    def at(self, key: bytes, revision: int) -> KeyValue | None:
        """Return a key as of a revision, which must not be compacted."""
        versions = self._versions.get(key)
        return None if versions is None else _version_at(versions, revision)

    def live(self, key: bytes, range_end: bytes = b"", revision: int = 0) -> list[KeyValue]:
        """Return the existing keys of a range in key order: the current ones (revision 0), or those of a revision."""
        if not range_end:
            kv = self.at(key, revision) if revision else self.latest(key)
            return [] if kv is None else [kv]
        low, high = self._span(key, range_end)
        versions = self._versions
        if not revision:
            return [kv for k in self._keys[low:high] if (kv := versions[k][-1]).version]
        return [kv for k in self._keys[low:high] if (kv := _version_at(versions[k], revision)) is not None]

    def range(self, request: RangeRequest) -> RangeResult | GrpcStatus:
        """Execute a range request at its revision, or at the current one."""
        current = self.next_revision if self._pending else self.revision
        revision = max(request.revision, 0)
        if revision > current:
            return FUTURE_REVISION
        if revision and revision < self.compact_revision:
            return COMPACTED
        kvs = self.live(request.key, request.range_end, 0 if revision == current else revision)
        count = len(kvs)
        if request.count_only:
            return RangeResult([], more=False, count=count, revision=current)
        kvs = _sorted(_filtered(kvs, request), request)
        more = 0 < request.limit < len(kvs)
        if more:
            kvs = kvs[: request.limit]
        if request.keys_only:
            kvs = [msgspec.structs.replace(kv, value=b"") for kv in kvs]
        return RangeResult(kvs, more, count, current)

    def changes_since(self, revision: int, *, limit: int) -> tuple[Sequence[KeyValue], int]:
        """Return committed changes from `revision` on, and the revision to continue from.

        Returns about `limit` changes, rounded up to a whole revision. `revision` must not be compacted.
        """
        assert revision >= self.compact_revision, f"revision {revision} is compacted"
        first = max(revision, self._first_revision)
        if first > self.revision:
            return [], first
        start = self._offset(first)
        last = bisect_left(self._offsets, start + self._log_dropped + limit) + self._first_revision - 1
        last = min(max(last, first), self.revision)
        end = len(self._log) if last == self.revision else self._offset(last + 1)
        return self._log[start:end], last + 1

    def previous(self, kv: KeyValue) -> KeyValue | None:
        """Return the version that a change replaced, or None if there was none or it is compacted."""
        return self.at(kv.key, kv.mod_revision - 1)

    def hash(self, revision: int = 0) -> int:
        """Return the CRC-32 of all keys as of a revision. Members with equal keys return equal hashes."""
        crc = 0
        for kv in self.live(b"\0", b"\0", revision or self.revision):
            crc = zlib.crc32(msgspec.msgpack.encode(kv), crc)
        return crc

    # Changing

    def put(self, key: bytes, value: bytes, lease: int = 0) -> KeyValue:
        """Set a key in the next revision."""
        revision = self.revision + 1
        versions = self._versions.get(key)
        if versions is None:
            versions = self._versions[key] = []
            insort(self._keys, key)
        if versions and versions[-1].version:
            last = versions[-1]
            kv = KeyValue(key, value, last.create_revision, revision, last.version + 1, lease)
        else:
            kv = KeyValue(key, value, revision, revision, 1, lease)
        self._append(versions, kv)
        return kv

    def delete(self, key: bytes, range_end: bytes = b"") -> list[KeyValue]:
        """Delete a range in the next revision. Returns the deleted keys."""
        deleted = self.live(key, range_end)
        for kv in deleted:
            self._append(self._versions[kv.key], KeyValue(kv.key, mod_revision=self.revision + 1))
        return deleted

    def commit(self) -> Sequence[KeyValue]:
        """Turn the changes since the last commit into one revision, and return them."""
        changes = self._pending
        if changes:
            self._pending = []
            self.revision += 1
            self._offsets.append(len(self._log) + self._log_dropped)
            self._log += changes
        return changes

    def compact(self, revision: int) -> GrpcStatus | None:
        """Discard superseded versions and deleted keys up to a revision."""
        assert not self._pending, "compaction inside a transaction"
        if revision <= self.compact_revision:
            return COMPACTED
        if revision > self.revision:
            return FUTURE_REVISION
        end = self._offset(revision + 1) if revision < self.revision else len(self._log)
        self.compact_revision = revision
        self._trim({kv.key for kv in self._log[:end]}, revision)
        self._drop_log(revision)
        return None

    # Snapshots

    def snapshot(self) -> Snapshot:
        """Copy the store. Call it between transactions. Versions are immutable and shared, so it only visits them."""
        assert not self._pending, "snapshot inside a transaction"
        first = self._first_revision
        base = [kv for key in self._keys for kv in self._versions[key] if kv.mod_revision < first]
        return Snapshot(self.revision, self.compact_revision, base, self._log.copy())

    @classmethod
    def restored(cls, snapshot: Snapshot) -> Store:
        """Create a store from a snapshot."""
        store = cls()
        store.revision, store.compact_revision = snapshot.revision, snapshot.compact_revision
        store._first_revision = max(snapshot.compact_revision, 2)
        log = snapshot.log.copy()
        for kv in (*snapshot.base, *log):
            versions = store._versions.setdefault(kv.key, [])
            versions.append(kv)
            store.size_bytes += len(kv.key) + len(kv.value)
        store.versions_total = len(snapshot.base) + len(log)
        store._keys = sorted(store._versions)
        store._log = log
        revisions = [kv.mod_revision for kv in log]
        store._offsets = [bisect_left(revisions, r) for r in range(store._first_revision, store.revision + 1)]
        store._trim({kv.key for kv in log if kv.mod_revision == store.compact_revision}, store.compact_revision)
        return store

    # Representation

    def _span(self, key: bytes, range_end: bytes) -> tuple[int, int]:
        low = bisect_left(self._keys, key)
        return low, len(self._keys) if range_end == b"\0" else bisect_left(self._keys, range_end, low)

    def _offset(self, revision: int) -> int:
        return self._offsets[revision - self._first_revision] - self._log_dropped

    def _append(self, versions: list[KeyValue], kv: KeyValue) -> None:
        versions.append(kv)
        self._pending.append(kv)
        self.versions_total += 1
        self.size_bytes += len(kv.key) + len(kv.value)

    def _trim(self, keys: Iterable[bytes], revision: int) -> None:
        emptied = False
        for key in keys:
            versions = self._versions.get(key)
            if versions is None:
                continue
            dropped_total = bisect_right(versions, revision, key=_mod_revision)
            if dropped_total and versions[dropped_total - 1].version:
                dropped_total -= 1
            self.size_bytes -= sum(len(key) + len(kv.value) for kv in versions[:dropped_total])
            self.versions_total -= dropped_total
            del versions[:dropped_total]
            if not versions:
                del self._versions[key]
                emptied = True
        if emptied:
            self._keys = [key for key in self._keys if key in self._versions]

    def _drop_log(self, revision: int) -> None:
        """Drop the changes before a revision. Those of the compacted revision itself can still be watched."""
        if revision <= self._first_revision:
            return
        dropped = self._offset(revision)
        del self._log[:dropped]
        self._log_dropped += dropped
        del self._offsets[: revision - self._first_revision]
        self._first_revision = revision


def in_range(key: bytes, start: bytes, range_end: bytes) -> bool:
    """Report whether a key lies in a range, as selected in `RangeRequest`."""
    if not range_end:
        return key == start
    return key >= start and (range_end == b"\0" or key < range_end)


def _version_at(versions: list[KeyValue], revision: int) -> KeyValue | None:
    last = versions[-1]
    if last.mod_revision > revision:
        index = bisect_right(versions, revision, key=_mod_revision)
        if index == 0:
            return None
        last = versions[index - 1]
    return last if last.version else None


def _filtered(kvs: list[KeyValue], request: RangeRequest) -> list[KeyValue]:
    if request.min_mod_revision:
        kvs = [kv for kv in kvs if kv.mod_revision >= request.min_mod_revision]
    if request.max_mod_revision:
        kvs = [kv for kv in kvs if kv.mod_revision <= request.max_mod_revision]
    if request.min_create_revision:
        kvs = [kv for kv in kvs if kv.create_revision >= request.min_create_revision]
    if request.max_create_revision:
        kvs = [kv for kv in kvs if kv.create_revision <= request.max_create_revision]
    return kvs


def _sorted(kvs: list[KeyValue], request: RangeRequest) -> list[KeyValue]:
    """Sort as requested. Without an order, sort ascending; equal items stay in key order."""
    if request.sort_target == "KEY" and request.sort_order != "DESCEND":
        return kvs
    return sorted(kvs, key=_SORT_KEYS[request.sort_target], reverse=request.sort_order == "DESCEND")
