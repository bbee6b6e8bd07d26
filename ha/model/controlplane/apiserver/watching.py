"""Watch requests: a client's stream of changes, read from the log of a `ResourceCache`.

A watch from revision N sends every change after N, in order. If the log no longer has all of them, the watch ends with
the ERROR event 410. It never skips a change. With selectors, an object that begins to match is ADDED and one that no
longer matches is DELETED.

A BOOKMARK guarantees that every change up to its revision was sent. It is created in the same step in which the cursor
is found to be at the end of the log.
"""

from __future__ import annotations

from collections.abc import Iterable

import orjson
import trio

from ha.http import Send
from ha.model.controlplane.apiserver.cache import NODE_NAME, Change, Entry, WatchCache
from ha.model.controlplane.apiserver.list_options import ListOptions, Selection, parse_revision, parse_selection
from ha.model.controlplane.apiserver.reading import Reader, initializing
from ha.model.controlplane.apiserver.representation import Representation
from ha.model.controlplane.apiserver.strategy import Strategy
from ha.model.kube import errors
from ha.model.kube.kinds import Object
from ha.world import Random

_TIMEOUT_MIN_S = 1800
"""Upstream's --min-request-timeout. A watch without timeoutSeconds ends after one to two times this."""


class Watches:
    """Opens watches. `open` is the number of open ones."""

    def __init__(self, cache: WatchCache, reader: Reader, *, bookmark_period_s: float, random: Random) -> None:
        self.cache = cache
        self.bookmark_period_s = bookmark_period_s
        self.open = 0
        self._reader = reader
        self._random = random

    async def start(
        self, strategy: Strategy, namespace: str | None, options: ListOptions, representation: Representation
    ) -> Watcher:
        """Raises ApiError if the request is refused before the stream begins."""
        selection = parse_selection(strategy, namespace, options)
        if not self.cache.synced:
            raise initializing()
        position = parse_revision(options.resource_version)
        if options.resource_version == "" and not await self._reader.catch_up():
            raise errors.service_unavailable("the watch cache does not keep up with the store")
        if strategy.kind not in self.cache.caches:  # its definition changed meanwhile
            raise initializing()
        timeout_s = options.timeout_s or round(_TIMEOUT_MIN_S * (1 + self._random.random()))
        return Watcher(self, strategy, selection, options, representation, position, timeout_s)


class Watcher:
    """One watch. `run` sends the body of its response."""

    def __init__(
        self,
        watches: Watches,
        strategy: Strategy,
        selection: Selection,
        options: ListOptions,
        representation: Representation,
        position: int,
        timeout_s: float,
    ) -> None:
        self._watches = watches
        self._watch_cache = watches.cache
        self._cache = watches.cache.caches[strategy.kind]
        self._kind = strategy.kind
        self._representation = representation
        self._selection = selection
        self._options = options
        self._position = position  # the revision from which the watch starts
        self._timeout_s = timeout_s
        self._cursor = 0
        self._node = selection.fields.exact(NODE_NAME)
        """The watch selects the Pods on this node. None: those of all nodes, or other objects."""

    async def run(self, send: Send) -> None:
        """Send events until the timeout, an ERROR event, or cancellation, which means that the client is gone."""
        self._watches.open += 1
        try:
            await self._run(send)
        finally:
            self._watches.open -= 1

    async def _run(self, send: Send) -> None:
        """Deadlines apply only while waiting, so a frame is always sent completely."""
        end_s = trio.current_time() + self._timeout_s
        if not await self._begin(send):
            return
        bookmark_s = self._next_bookmark_s()
        while (changes := self._cache.changes_from(self._cursor, self._node)) is not None:
            now_s = trio.current_time()
            self._cursor = self._cache.end
            if changes:
                if frames := self._frames(changes):
                    await send(frames)
            elif now_s >= end_s:
                if self._options.bookmarks:
                    await send(self._bookmark())
                return
            elif now_s >= bookmark_s:
                await send(self._bookmark())
                bookmark_s = self._next_bookmark_s()
            else:
                with trio.move_on_at(min(end_s, bookmark_s)):
                    await self._cache.wait_change(self._node)
        await send(self._too_old(self._position))

    def _next_bookmark_s(self) -> float:
        return trio.current_time() + self._watches.bookmark_period_s if self._options.bookmarks else float("inf")

    async def _begin(self, send: Send) -> bool:
        """Set the cursor, and send the current state first if requested. Return False if the position is too old."""
        options = self._options
        send_state = options.send_initial_events
        if send_state is None:
            send_state = options.resource_version in {"", "0"}
        if not send_state:
            start = self._position or self._watch_cache.revision
            cursor = self._cache.cursor_after(start)
            if cursor is None:
                await send(self._too_old(start))
                return False
            self._cursor = cursor
            return True
        if self._position:
            await self._watch_cache.wait_revision(self._position)
        self._cursor, self._position = self._cache.end, self._watch_cache.revision
        state = [e for e in self._cache.scan(self._selection.prefix) if self._matches(e)]
        frames = [self._frame("ADDED", e, e.revision) for e in state]
        if options.send_initial_events:
            frames.append(self._bookmark({"k8s.io/initial-events-end": "true"}))
        if frames:
            await send(b"".join(frames))
        return True

    def _frames(self, changes: Iterable[Change]) -> bytes:
        return b"".join(self._convert(c) for c in changes if c.revision > self._position)

    def _convert(self, change: Change) -> bytes:
        """Return the event for the selected objects, or nothing."""
        new = change.new if change.new and self._matches(change.new) else None
        old = change.old if change.old and self._matches(change.old) else None
        if new is not None:
            return self._frame("MODIFIED" if old is not None else "ADDED", new, change.revision)
        return b"" if old is None else self._frame("DELETED", old, change.revision)

    def _matches(self, entry: Entry) -> bool:
        selection = self._selection
        return entry.path.startswith(selection.prefix) and (not selection.has_selectors or selection.matches(entry))

    def _frame(self, type_: str, entry: Entry, revision: int) -> bytes:
        body = self._representation.encode(entry.raw, revision)
        return b'{"type":"%b","object":%b}\n' % (type_.encode(), body)

    def _bookmark(self, annotations: dict[str, str] | None = None) -> bytes:
        revision = max(self._watch_cache.revision, self._position)
        meta: Object = {"resourceVersion": str(revision), "creationTimestamp": None}
        if annotations:
            meta["annotations"] = annotations
        kind = self._kind
        obj = {"kind": kind.kind, "apiVersion": kind.api_version, "metadata": meta}
        return orjson.dumps({"type": "BOOKMARK", "object": self._representation.convert(obj)}) + b"\n"

    def _too_old(self, position: int) -> bytes:
        error = errors.expired(f"too old resource version: {position} ({self._cache.oldest_revision})")
        return orjson.dumps({"type": "ERROR", "object": error.to_status()}) + b"\n"
