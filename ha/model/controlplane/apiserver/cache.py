"""The watch cache: all objects in memory with their recent changes, updated by one watch of the store.

`WatchCache` reads everything below ``/registry/`` once and then follows a single watch. It has one `ResourceCache` per
kind, with the current objects and a log of recent changes. The watches of clients read from this log, each with its own
cursor. A slow client costs only its cursor. When the log no longer has its next change, its watch ends with 410 and the
client lists again. Upstream ends slow watches too.

Guarantees:

* `WatchCache.revision` never decreases. All changes up to it are in the caches, because the watch covers all keys of
  the store and a transaction arrives in one batch.
* A consistent read reads the store's revision, waits until the cache reaches it, and reads the cache. It sees every
  write that was acknowledged before the request.
* After a lost watch, the cache resumes from its revision. Only if the store has compacted that revision does the cache
  read everything again. Then the logs start empty, so clients with older positions get 410 and never miss a change.

Rejected: one watch per kind, because it multiplies connections and its revisions do not line up; one queue per client,
because slow clients would use memory and every change would be copied for every client.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Literal

import msgspec
import trio

from ha.model.controlplane.apiserver.store import Store, Stored
from ha.model.controlplane.apiserver.strategy import Fields, Strategy
from ha.model.etcd.api import WatchBatch
from ha.model.etcd.errors import CompactedError, EtcdError
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import Kind, Object
from ha.model.kube.meta import labels_of

NODE_NAME = "spec.nodeName"
"""The field by which a kubelet selects the Pods that it watches."""
_REGISTRY = "/registry/"
_PAGE = 500
_LOG_BYTES_MAX = 32 << 20
"""Limits the replaced and deleted objects that the log of one kind keeps in memory."""


class Entry(msgspec.Struct, frozen=True, gc=False):
    """One object: its stored form, and what selectors match. `path` is the key without the prefix of its kind."""

    path: str
    raw: bytes
    revision: int
    labels: dict[str, str]
    fields: Fields


class Change(msgspec.Struct, frozen=True, gc=False):
    """One change of an object. ADDED has no `old`, DELETED has no `new`."""

    type: Literal["ADDED", "MODIFIED", "DELETED"]
    revision: int
    old: Entry | None
    new: Entry | None

    @property
    def nodes(self) -> list[str]:
        """The nodes of a Pod before and after the change."""
        entries = (entry for entry in (self.old, self.new) if entry is not None and NODE_NAME in entry.fields)
        return sorted({entry.fields[NODE_NAME] for entry in entries})


class ResourceCache:
    """The objects of one kind and their recent changes. A cursor counts all changes since the start."""

    def __init__(self, strategy: Strategy, *, log_size: int) -> None:
        self.strategy = strategy
        self._codec, self._prefix = strategy.codec, strategy.kind.prefix
        self._log_size = log_size
        self._entries: dict[str, Entry] = {}
        self._paths: list[str] = []  # sorted
        self._paths_on: dict[str, dict[str, None]] = {}  # of Pods, by node
        self._log: list[Change] = []
        self._log_start = 0  # the cursor of the first change in the log
        self._log_bytes = 0
        self._cursors_on: dict[str, list[int]] = {}  # by node: where the log has changes of its Pods
        self._oldest_revision = 0
        self._changed = trio.lowlevel.ParkingLot()  # watches that are not limited to one node
        self._changed_on: dict[str, trio.Event] = {}
        """By node. So the change of a Pod wakes only the kubelet of its node, and not all of them."""

    @property
    def size(self) -> int:
        return len(self._entries)

    def get(self, path: str) -> Entry | None:
        return self._entries.get(path)

    def scan(self, prefix: str = "") -> Iterator[Entry]:
        """Yield the objects whose path begins with a prefix, sorted by path."""
        entries, paths = self._entries, self._paths
        at = bisect_left(paths, prefix) if prefix else 0
        while at < len(paths) and paths[at].startswith(prefix):
            yield entries[paths[at]]
            at += 1

    def objects(self) -> list[Object]:
        """Return all objects, sorted by path."""
        codec = self.strategy.codec
        return [codec.decode(entry.raw, entry.revision) for entry in self.scan()]

    def on_node(self, node: str) -> Iterator[Entry]:
        """Yield the Pods of a node, the last changed one first."""
        return (self._entries[path] for path in reversed(self._paths_on.get(node, {})))

    def _index(self, old: Entry | None, new: Entry | None) -> None:
        if old is not None and (node := old.fields.get(NODE_NAME)):
            del self._paths_on[node][old.path]
            if not self._paths_on[node]:
                del self._paths_on[node]
        if new is not None and (node := new.fields.get(NODE_NAME)):
            self._paths_on.setdefault(node, {})[new.path] = None

    def decode(self, stored: Stored) -> Entry:
        """Return the entry of a stored object. It is not added to the cache."""
        codec = self._codec
        raw = codec.normalize(stored.value)
        obj = codec.decode(raw, stored.revision)
        path = stored.key.removeprefix(self._prefix)
        return Entry(path, raw, stored.revision, labels_of(obj), self.strategy.selectable_fields(obj))

    def replace(self, entries: Iterable[Entry], revision: int) -> None:
        """Replace everything by the state at `revision`. All cursors and all older revisions become too old."""
        self._entries = {e.path: e for e in entries}
        self._paths = sorted(self._entries)
        self._paths_on = {}
        for entry in self._entries.values():
            self._index(None, entry)
        self._log_start += len(self._log) + 1
        self._log, self._log_bytes, self._cursors_on = [], 0, {}
        self._oldest_revision = revision
        self._notify()

    def put(self, new: Entry) -> None:
        old = self._entries.get(new.path)
        if old is None:
            insort(self._paths, new.path)
        self._entries[new.path] = new
        self._append(Change("ADDED" if old is None else "MODIFIED", new.revision, old, new))

    def delete(self, path: str, revision: int) -> None:
        old = self._entries.pop(path, None)
        if old is not None:
            del self._paths[bisect_left(self._paths, path)]
            self._append(Change("DELETED", revision, old, None))

    def _append(self, change: Change) -> None:
        nodes = change.nodes if NODE_NAME in self.strategy.field_names else []
        if nodes:
            self._index(change.old, change.new)
        for node in nodes:
            self._cursors_on.setdefault(node, []).append(self.end)
        self._log.append(change)
        self._log_bytes += len(change.old.raw) if change.old else 0
        while len(self._log) >= 2 * self._log_size or self._log_bytes > _LOG_BYTES_MAX:
            self._halve_log()
        if self.end % max(1, self._log_size // 2) == 0:
            self._notify()  # so that idle watches of nodes advance before the log drops their position
            return
        if self._changed:
            self._changed.unpark_all()
        for node in nodes:
            if (event := self._changed_on.pop(node, None)) is not None:
                event.set()

    def _halve_log(self) -> None:
        count = (len(self._log) + 1) // 2
        self._oldest_revision = self._log[count - 1].revision
        self._log_bytes -= sum(len(change.old.raw) for change in self._log[:count] if change.old)
        del self._log[:count]
        self._log_start += count
        kept = {node: self._cursors_from(self._log_start, node) for node in self._cursors_on}
        self._cursors_on = {node: cursors for node, cursors in kept.items() if cursors}

    def _notify(self) -> None:
        """Wake all watches."""
        self._changed.unpark_all()
        for event in self._changed_on.values():
            event.set()
        self._changed_on = {}

    @property
    def oldest_revision(self) -> int:
        """The oldest revision after which the log has every change."""
        return self._oldest_revision

    @property
    def end(self) -> int:
        """The cursor after the last change."""
        return self._log_start + len(self._log)

    def cursor_after(self, revision: int) -> int | None:
        """Return the cursor of the first change after a revision. None: the revision is too old."""
        if revision < self._oldest_revision:
            return None
        return self._log_start + bisect_left(self._log, revision + 1, key=lambda change: change.revision)

    def changes_from(self, cursor: int, node: str | None = None) -> list[Change] | None:
        """Return all changes from a cursor on, or those of the Pods on a node. None: the cursor is too old."""
        if cursor < self._log_start:
            return None
        if node is None:
            return self._log[cursor - self._log_start :]
        return [self._log[at - self._log_start] for at in self._cursors_from(cursor, node)]

    def _cursors_from(self, cursor: int, node: str) -> list[int]:
        cursors = self._cursors_on.get(node, [])
        return cursors[bisect_left(cursors, cursor) :]

    async def wait_change(self, node: str | None = None) -> None:
        """Wait for the next change. `node`: of a Pod on this node, although other changes may end the wait, too."""
        await (self._changed.park() if node is None else self._changed_on.setdefault(node, trio.Event()).wait())


class WatchCache:
    """The caches of all kinds."""

    def __init__(
        self, store: Store, strategies: Mapping[Kind, Strategy], *, log_size: int, log: Callable[..., None]
    ) -> None:
        self._store = store
        self._log = log
        self._log_size = log_size
        self.caches: dict[Kind, ResourceCache] = {}
        self._by_prefix: dict[str, list[ResourceCache]] = {}  # one for each version of a kind
        self._unserved: dict[str, Stored] = {}  # custom resources without a served kind, by key
        self.revision = 0
        self.synced = False
        """Whether everything was read once. It stays true, because an old cache still serves cached reads."""
        self.following = False
        """Whether the watch is open."""
        self.restarts = 0
        self._advanced = trio.lowlevel.ParkingLot()
        for strategy in strategies.values():
            self.add(strategy)

    def add(self, strategy: Strategy) -> None:
        """Add the cache of a kind, with the objects that exist."""
        kind = strategy.kind
        cache = self.caches[kind] = ResourceCache(strategy, log_size=self._log_size)
        siblings = self._by_prefix.setdefault(kind.prefix, [])
        if siblings:
            stored = [Stored(kind.prefix + entry.path, entry.raw, entry.revision) for entry in siblings[0].scan()]
        else:
            keys = [key for key in self._unserved if key.startswith(kind.prefix)]
            stored = [self._unserved.pop(key) for key in keys]
        siblings.append(cache)
        if self.synced:
            cache.replace(filter(None, (self._decode(cache, item) for item in stored)), self.revision)

    def remove(self, kind: Kind) -> None:
        """Remove the cache of a kind. Its watches end."""
        cache = self.caches.pop(kind)
        siblings = self._by_prefix[kind.prefix]
        siblings.remove(cache)
        if not siblings:
            del self._by_prefix[kind.prefix]
            for entry in cache.scan():
                key = kind.prefix + entry.path
                self._unserved[key] = Stored(key, entry.raw, entry.revision)
        cache.replace((), self.revision)

    async def run(self, *, retry_s: float = 0.1) -> None:
        """Follow the store until cancelled."""
        can_resume = False
        while True:
            try:
                if not can_resume:
                    await self._read_all()
                    can_resume = True
                await self._follow()
            except CompactedError:
                self._log("store compacted the next revision of the watch cache, reading all objects")
                can_resume = False
            except (ApiError, EtcdError) as error:
                self._log("lost watch of the store, reopening", error=str(error), revision=self.revision)
            self.following = False
            self.restarts += 1
            await trio.sleep(retry_s)

    async def wait_revision(self, revision: int) -> None:
        """Wait until the caches have all changes up to a revision. The caller sets a deadline."""
        while self.revision < revision:
            await self._advanced.park()

    async def _read_all(self) -> None:
        found: dict[ResourceCache, list[Entry]] = {cache: [] for cache in self.caches.values()}
        unserved: dict[str, Stored] = {}
        start, revision = "", 0
        while True:
            page = await self._store.page(_REGISTRY, start, limit=_PAGE, revision=revision)
            revision = page.revision
            for stored in page.items:
                caches = self._caches_of(stored.key)
                for cache in caches:
                    if entry := self._decode(cache, stored):
                        found.setdefault(cache, []).append(entry)
                if not caches and _is_custom(stored.key):
                    unserved[stored.key] = stored
            if not page.remaining:
                break
            start = page.items[-1].key.removeprefix(_REGISTRY) + "\0"
        if found.keys() != set(self.caches.values()):
            return await self._read_all()  # kinds were added or removed meanwhile
        self._unserved = unserved
        for cache, entries in found.items():
            cache.replace(entries, revision)
        self.synced = True
        return self._advance(revision)

    async def _follow(self) -> None:
        async with self._store.watch(self.revision + 1) as batches:
            self.following = True
            async for batch in batches:
                self.apply(batch)

    def apply(self, batch: WatchBatch) -> None:
        """Apply a batch of events. Skip events that a resumed watch repeats."""
        for event in batch.events:
            kv = event.kv
            if kv.mod_revision <= self.revision:
                continue
            key = kv.key.decode(errors="replace")
            caches = self._caches_of(key)
            for cache in caches:
                if event.type == "DELETE":
                    cache.delete(key.removeprefix(cache.strategy.kind.prefix), kv.mod_revision)
                elif entry := self._decode(cache, Stored(key, kv.value, kv.mod_revision)):
                    cache.put(entry)
            if not caches and _is_custom(key):
                if event.type == "DELETE":
                    self._unserved.pop(key, None)
                else:
                    self._unserved[key] = Stored(key, kv.value, kv.mod_revision)
        self._advance(batch.revision)

    def _decode(self, cache: ResourceCache, stored: Stored) -> Entry | None:
        """Return None for an invalid object. Another program wrote it, and it must not stop the server."""
        try:
            return cache.decode(stored)
        except (ValueError, LookupError, TypeError, AttributeError) as error:
            self._log("ignoring invalid object in the store", key=stored.key, error=repr(error))
            return None

    def _advance(self, revision: int) -> None:
        if revision > self.revision:
            self.revision = revision
            if self._advanced:
                self._advanced.unpark_all()

    def _caches_of(self, key: str) -> Sequence[ResourceCache]:
        """Find the caches by prefix, which has one or two segments below ``/registry/``."""
        first = key.find("/", len(_REGISTRY)) + 1
        second = key.find("/", first) + 1
        return self._by_prefix.get(key[:first]) or self._by_prefix.get(key[:second]) or ()


def _is_custom(key: str) -> bool:
    """Whether a key may be that of a custom resource, which begins with a group. Only groups contain a dot."""
    return "." in key[len(_REGISTRY) : key.find("/", len(_REGISTRY))]
