"""Mutants of watches, in the store and in the API server."""
# ruff: noqa: SLF001  (mutants patch private code)

from __future__ import annotations

from collections.abc import Iterable, Sequence

from ha.model.controlplane.apiserver import watching as api
from ha.model.etcd.api import KeyValue, WatchBatch, WatchCreateRequest, WatchEvent, WatchResult
from ha.model.etcd.machine import EtcdMachine
from ha.model.etcd.watch import Compacted, Watcher, WatchHub
from ha.model.etcd.watch_stream import Send, WatchStream
from ha.selftest.mutants import Patch, after, mutant

_MANY_EVENTS = 8


@mutant("watch-event-dropped", "etcd", "a watch that catches up on many changes misses the last one")
def _watch_event_dropped() -> Sequence[Patch]:
    original = Watcher._catch_up

    def catch_up(self: Watcher) -> WatchBatch | Compacted | None:
        batch = original(self)
        if isinstance(batch, WatchBatch) and len(batch.events) > _MANY_EVENTS:
            return WatchBatch(batch.revision, batch.events[:-1])
        return batch

    return [(Watcher, "_catch_up", catch_up)]


@mutant("watch-events-reordered", "etcd", "the events of one message are sorted by key, not by revision")
def _watch_events_reordered() -> Sequence[Patch]:
    original = Watcher._batch

    def batch(self: Watcher, revision: int, changes: Iterable[KeyValue]) -> WatchBatch:
        return original(self, revision, sorted(changes, key=lambda kv: kv.key))

    return [(Watcher, "_batch", batch)]


@mutant("watch-event-repeated", "etcd", "a resumed watch starts one revision too early")
def _watch_event_repeated() -> Sequence[Patch]:
    def init(self: Watcher, machine: EtcdMachine, request: WatchCreateRequest, *_: object) -> None:
        if 1 < request.start_revision <= machine.store.revision:
            self._next = max(request.start_revision - 1, machine.store.compact_revision)

    return [after(Watcher, "__init__", init)]


@mutant("previous-as-of-now", "etcd", "prev_kv is the value before the latest revision, not before the event")
def _previous_as_of_now() -> Sequence[Patch]:
    def batch(self: Watcher, revision: int, changes: Iterable[KeyValue]) -> WatchBatch:
        store = self._machine.store
        events = []
        for kv in changes:
            previous = store.at(kv.key, store.revision - 1) if self.request.prev_kv else None
            events.append(WatchEvent("PUT" if kv.version else "DELETE", kv, previous))
        return WatchBatch(revision, events)

    return [(Watcher, "_batch", batch)]


@mutant(
    "progress-before-events",
    "etcd",
    "a resumed watch receives a progress notification before the events that it missed",
)
def _progress_before_events() -> Sequence[Patch]:
    original = WatchStream._create

    async def create(self: WatchStream, request: WatchCreateRequest, send: Send) -> None:
        await original(self, request, send)
        if request.progress_notify and request.start_revision:
            await send(WatchResult(self._service.revision, max(self._watchers)))

    return [(WatchStream, "_create", create)]


@mutant("bookmark-one-ahead", "kube-apiserver", "a bookmark contains the next resource version, not the current one")
def _bookmark_one_ahead() -> Sequence[Patch]:
    original = api.Watcher._bookmark

    def bookmark(self: api.Watcher, annotations: dict[str, str] | None = None) -> bytes:
        self._position = max(self._watch_cache.revision, self._position) + 1
        return original(self, annotations)

    return [(api.Watcher, "_bookmark", bookmark)]


@mutant("snapshot-skips-watchers", "etcd", "watches miss the changes that their member receives in a snapshot")
def _snapshot_skips_watchers() -> Sequence[Patch]:
    def restored(self: WatchHub) -> None:
        self._revision = self._machine.store.revision

    return [(WatchHub, "restored", restored)]


@mutant("slow-watcher-skips", "etcd", "a watch misses the revision that does not fit into its buffer")
def _slow_watcher_skips() -> Sequence[Patch]:
    original = Watcher.offer

    def offer(self: Watcher, revision: int, changes: Sequence[KeyValue]) -> None:
        was_synced = self._synced
        original(self, revision, changes)
        if was_synced and not self._synced:
            self._next += 1

    return [(Watcher, "offer", offer)]
