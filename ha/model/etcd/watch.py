"""The watch hub: delivers committed changes to the watchers of a member.

As in etcd, a watcher is *synced* or *unsynced*. A synced watcher receives every revision when it is committed, in a
bounded buffer. If its reader is so slow that the buffer is full, it becomes unsynced. It keeps its buffer, and then
reads the store's log in bounded steps until it has caught up. A watcher that starts in the past begins unsynced. So a
slow reader costs a bounded amount of memory and misses nothing. If compaction discards changes that it has not read
yet, the watch ends with `Compacted`.

Guarantees: events arrive in order of revision, each once. A revision is never split over batches. A watch that ended
can resume after the revision of its last batch. Two statements of etcd's documentation hold here although etcd's own
server breaks them: the events *of* the compacted revision can still be watched, and everything up to the revision of a
batch has been delivered, also while catching up.

Sans-IO: a watcher calls `wake` when there is something to `take`. Watchers of a single key are indexed by that key, so
a commit costs only the watchers of its keys plus all range watchers.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

import msgspec

from ha.model.etcd.api import KeyValue, WatchBatch, WatchCreateRequest, WatchEvent
from ha.model.etcd.machine import EtcdMachine, Observer
from ha.model.etcd.mvcc import in_range

BUFFERED_EVENTS_MAX = 1024
CATCH_UP_EVENTS = 1000
"""Changes that one catch-up step reads. etcd's watchBatchMaxRevs is the same number of revisions."""


class Compacted(msgspec.Struct, frozen=True):
    """The watch ended, because its next changes are compacted."""

    compact_revision: int


class Watcher:
    """One watch. Call `take` until it returns None, then wait for `wake`."""

    __slots__ = ("_buffer", "_machine", "_next", "_no_delete", "_no_put", "_synced", "request", "wake")

    def __init__(self, machine: EtcdMachine, request: WatchCreateRequest, wake: Callable[[], None]) -> None:
        self.request = request
        self.wake = wake
        self._machine = machine
        self._no_put = "NOPUT" in request.filters
        self._no_delete = "NODELETE" in request.filters
        self._buffer: list[KeyValue] = []
        next_revision = machine.store.next_revision
        self._next = max(request.start_revision, 1) if request.start_revision else next_revision
        """The first revision that is neither buffered nor delivered."""
        self._synced = self._next >= next_revision

    @property
    def caught_up(self) -> bool:
        """Whether every committed change has been taken, so that a progress notification is correct."""
        return self._synced and not self._buffer

    def offer(self, revision: int, changes: Sequence[KeyValue]) -> None:
        """Buffer the matching changes of a commit."""
        if not self._synced or revision < self._next:
            return
        matching = self._matching(changes)
        if matching:
            if self._buffer and len(self._buffer) + len(matching) > BUFFERED_EVENTS_MAX:
                self.unsync(revision)
                return
            self._buffer += matching
            self.wake()

    def unsync(self, revision: int) -> None:
        """Switch to reading the log, from `revision` on. No change from there on was buffered or delivered."""
        if self._synced:
            self._synced = False
            self._next = max(revision, self._next)
            self.wake()

    def take(self) -> WatchBatch | Compacted | None:
        """Return what to deliver next, or None. While not `caught_up`, call again: a step may find no match."""
        if self._buffer:
            changes, self._buffer = self._buffer, []
            return self._batch(changes[-1].mod_revision, changes)
        return None if self._synced else self._catch_up()

    def _catch_up(self) -> WatchBatch | Compacted | None:
        store = self._machine.store
        if self._next < store.compact_revision:
            return Compacted(store.compact_revision)
        changes, self._next = store.changes_since(self._next, limit=CATCH_UP_EVENTS)
        self._synced = self._next > store.revision
        matching = self._matching(changes)
        return self._batch(self._next - 1, matching) if matching else None

    def _matching(self, changes: Iterable[KeyValue]) -> list[KeyValue]:
        key, range_end = self.request.key, self.request.range_end
        matching = [kv for kv in changes if in_range(kv.key, key, range_end)]
        if self._no_put or self._no_delete:
            matching = [kv for kv in matching if not (self._no_put if kv.version else self._no_delete)]
        return matching

    def _batch(self, revision: int, changes: Iterable[KeyValue]) -> WatchBatch:
        previous = self._machine.store.previous if self.request.prev_kv else lambda _: None
        return WatchBatch(revision, [WatchEvent("PUT" if kv.version else "DELETE", kv, previous(kv)) for kv in changes])


class WatchHub(Observer):
    def __init__(self, machine: EtcdMachine) -> None:
        self._machine = machine
        self._revision = machine.store.revision
        self._by_key: dict[bytes, dict[Watcher, None]] = {}
        self._ranges: dict[Watcher, None] = {}
        machine.observers.append(self)

    def __len__(self) -> int:
        return len(self._ranges) + sum(len(watchers) for watchers in self._by_key.values())

    def add(self, request: WatchCreateRequest, wake: Callable[[], None]) -> Watcher:
        watcher = Watcher(self._machine, request, wake)
        self._watchers_like(request)[watcher] = None
        return watcher

    def remove(self, watcher: Watcher) -> None:
        group = self._watchers_like(watcher.request)
        del group[watcher]
        if not group and not watcher.request.range_end:
            del self._by_key[watcher.request.key]

    def committed(self, revision: int, changes: Sequence[KeyValue]) -> None:
        self._revision = revision
        for watcher in self._ranges:
            watcher.offer(revision, changes)
        if self._by_key:
            for key in dict.fromkeys(kv.key for kv in changes):
                for watcher in self._by_key.get(key, ()):
                    watcher.offer(revision, changes)

    def restored(self) -> None:
        """The store jumped to a later revision: all watchers catch up from the log in the snapshot."""
        first, self._revision = self._revision + 1, self._machine.store.revision
        for group in (self._ranges, *self._by_key.values()):
            for watcher in group:
                watcher.unsync(first)

    def _watchers_like(self, request: WatchCreateRequest) -> dict[Watcher, None]:
        return self._ranges if request.range_end else self._by_key.setdefault(request.key, {})
