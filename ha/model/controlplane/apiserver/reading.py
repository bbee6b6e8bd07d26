"""Get and list requests: which reads use the store, which use the cache, and why both are correct.

* A get without a resourceVersion is a linearizable read of one key from the store.
* A list without a resourceVersion reads the store's revision (linearizably), waits until the cache reaches it, and
  reads the cache. So it sees every write acknowledged before the request, without a copy of all objects from the store.
  If the cache does not get there in time, for example because its watch is lost, the store itself is listed.
  Concurrent lists share one read of the revision, if that read began after they arrived.
* ``resourceVersion=0`` reads the cache in its present state. This works while the store has no quorum.
* Any other resourceVersion waits at most `wait_s` until the cache reaches it, and then fails with 504.
* Later pages and exact revisions are read from the store at their revision. The first page of a consistent list comes
  from the cache at a known revision, so the later pages are consistent with it.
"""

from __future__ import annotations

from math import inf

import msgspec
import trio

from ha.model.controlplane.apiserver.cache import Entry, ResourceCache, WatchCache
from ha.model.controlplane.apiserver.list_options import (
    ContinueToken,
    ListOptions,
    Selection,
    parse_revision,
    parse_selection,
)
from ha.model.controlplane.apiserver.store import Store
from ha.model.controlplane.apiserver.strategy import Strategy
from ha.model.etcd.errors import CompactedError, FutureRevisionError
from ha.model.kube import errors
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import Kind, Object

_CHUNK = 500
_TURN_S = 0.1
"""How long a read of the revision waits for the previous one, which may hang on a dead member."""
_TOO_OLD = "The resourceVersion for the provided list is too old."
_CONTINUE_TOO_OLD = (
    "The provided continue parameter is too old to display a consistent list result. You can start a new list "
    "without the continue parameter, or use the continue token in this response to retrieve the remainder of the "
    "results. Continuing with the provided token results in an inconsistent list - objects that were created, "
    "modified, or deleted between the time the first chunk was returned and now may show up in the list."
)


class ListResult(msgspec.Struct, frozen=True):
    """One page of a list at `revision`, sorted by path."""

    entries: list[Entry]
    revision: int
    next: ContinueToken | None = None
    remaining: int | None = None

    @property
    def metadata(self) -> Object:
        """The metadata of the list in a response."""
        metadata: Object = {"resourceVersion": str(self.revision)}
        if self.next is not None:
            metadata["continue"] = self.next.encode()
            if self.remaining is not None:
                metadata["remainingItemCount"] = self.remaining
        return metadata


class Reader:
    def __init__(self, store: Store, cache: WatchCache, *, wait_s: float) -> None:
        self._store = store
        self._cache = cache
        self._wait_s = wait_s
        self._turn = trio.Lock()
        self._reads = 0  # how many reads of the store's revision have begun
        self._last_read = self._last_revision = 0  # the last one that succeeded: its number and its result

    async def get(self, strategy: Strategy, namespace: str | None, name: str, resource_version: str) -> Entry:
        """Raises ApiError."""
        key = strategy.kind.key(namespace, name)
        cache = self._cache.caches[strategy.kind]
        if resource_version == "":
            stored = await self._store.get(key)
            found = cache.decode(stored) if stored else None
        else:
            await self._wait_revision(parse_revision(resource_version))
            found = cache.get(key.removeprefix(strategy.kind.prefix))
        if found is None:
            raise errors.not_found(strategy.kind, name)
        return found

    async def read(self, kind: Kind, namespace: str | None, name: str) -> Object:
        """Return the current object. Raises ApiError."""
        strategy = self._cache.caches[kind].strategy
        entry = await self.get(strategy, namespace, name, "")
        return strategy.codec.decode(entry.raw, entry.revision)

    async def list(self, strategy: Strategy, namespace: str | None, options: ListOptions) -> ListResult:
        """Raises ApiError."""
        selection = parse_selection(strategy, namespace, options)
        cache = self._cache.caches[strategy.kind]
        match options.freshness:
            case "continue":
                return await self._continue(cache, selection, options)
            case "exact":
                revision = parse_revision(options.resource_version)
                try:
                    return await self._list_store(cache, selection, ContinueToken(revision, ""), options.limit)
                except CompactedError as error:
                    raise errors.expired(_TOO_OLD) from error
            case "any" | "not-older":
                await self._wait_revision(parse_revision(options.resource_version))
                limit = 0 if options.freshness == "any" else options.limit
                return self._list_cache(cache, selection, limit)
        if await self.catch_up():
            return self._list_cache(cache, selection, options.limit)
        return await self._list_store(cache, selection, ContinueToken(0, ""), options.limit)

    async def catch_up(self) -> bool:
        """Wait until the cache reaches the current revision of the store. Return False if it does not in time."""
        revision = await self._current_revision()
        if not self._cache.synced:
            return False
        with trio.move_on_after(self._wait_s):
            await self._cache.wait_revision(revision)
        return self._cache.revision >= revision

    async def _current_revision(self) -> int:
        """Return the store's revision, linearizably. Raises ApiError.

        A controller-manager starts with two dozen lists. Without shared reads, each would connect to the store.
        """
        earlier_reads = self._reads
        with trio.move_on_after(_TURN_S) as waiting:
            async with self._turn:
                waiting.deadline = inf
                if self._last_read <= earlier_reads:
                    self._reads += 1
                    self._last_read, self._last_revision = self._reads, await self._store.revision()
        return self._last_revision if self._last_read > earlier_reads else await self._store.revision()

    async def _wait_revision(self, revision: int) -> None:
        """Raises ApiError: 429 before the first sync, 504 if the cache does not reach the revision in time."""
        if not self._cache.synced:
            raise initializing()
        with trio.move_on_after(self._wait_s):
            await self._cache.wait_revision(revision)
        if self._cache.revision < revision:
            raise errors.resource_version_too_large(revision, self._cache.revision)

    def _list_cache(self, cache: ResourceCache, selection: Selection, limit: int) -> ListResult:
        revision = self._cache.revision
        if selection.path is not None:
            entry = cache.get(selection.path)
            return ListResult([entry] if entry and selection.matches(entry) else [], revision)
        entries = [e for e in cache.scan(selection.prefix) if not selection.has_selectors or selection.matches(e)]
        if not limit or len(entries) <= limit:
            return ListResult(entries, revision)
        remaining = None if selection.has_selectors else len(entries) - limit
        page = entries[:limit]
        return ListResult(page, revision, _token_after(page[-1], selection, revision), remaining)

    async def _continue(self, cache: ResourceCache, selection: Selection, options: ListOptions) -> ListResult:
        token = ContinueToken.decode(options.continue_)
        start = ContinueToken(max(0, token.revision), token.start)
        try:
            return await self._list_store(cache, selection, start, options.limit)
        except CompactedError as error:
            expired = errors.expired(_CONTINUE_TOO_OLD)
            expired.metadata = {"continue": ContinueToken(-1, token.start).encode()}
            raise expired from error

    async def _list_store(
        self, cache: ResourceCache, selection: Selection, token: ContinueToken, limit: int
    ) -> ListResult:
        """Read from the store until `limit` objects match (0: no limit). Raises CompactedError."""
        prefix = cache.strategy.kind.prefix + selection.prefix
        entries: list[Entry] = []
        start, revision = token.start, token.revision
        chunk = limit if limit and not selection.has_selectors else _CHUNK
        while True:
            try:
                page = await self._store.page(prefix, start, limit=chunk, revision=revision)
            except FutureRevisionError as error:
                raise errors.resource_version_too_large(revision, self._cache.revision) from error
            revision = page.revision
            for i, stored in enumerate(page.items):
                entry = cache.decode(stored)
                if not selection.matches(entry):
                    continue
                entries.append(entry)
                rest = len(page.items) - i - 1 + page.remaining
                if len(entries) == limit and rest:
                    remaining = None if selection.has_selectors else rest
                    return ListResult(entries, revision, _token_after(entry, selection, revision), remaining)
            if not page.remaining:
                return ListResult(entries, revision)
            start = page.items[-1].key.removeprefix(prefix) + "\0"


def initializing() -> ApiError:
    """The error before the first sync of the cache."""
    return errors.too_many_requests("storage is (re)initializing")


def _token_after(entry: Entry, selection: Selection, revision: int) -> ContinueToken:
    return ContinueToken(revision, entry.path.removeprefix(selection.prefix) + "\0")
