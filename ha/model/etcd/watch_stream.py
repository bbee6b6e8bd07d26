"""One watch stream: several watches of one client, independent of the transport.

Over gRPC the client sends requests at any time. An HTTP/1.1 client sends its whole body before the response begins, so
all its requests are known at the start.

A watch with ``progress_notify`` receives a progress notification after `progress_s` without events. A watch that is
still catching up receives none, because it would be wrong. With the metadata ``hasleader`` the stream ends with an
error when the member has lost its leader, as in etcd. The client of a partitioned member notices, and moves to another
member.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Callable, Iterable
from itertools import count
from math import inf
from typing import TypeAlias

import msgspec
import trio

from ha.model.etcd.api import WatchBatch, WatchCreateRequest, WatchEvent, WatchRequest, WatchResult
from ha.model.etcd.errors import NO_LEADER, error_of
from ha.model.etcd.service import LEADERLESS_ELECTIONS, EtcdService
from ha.model.etcd.watch import Compacted, Watcher, WatchHub

Send: TypeAlias = Callable[[WatchResult], Awaitable[None]]

FRAGMENT_BYTES = 2 << 20
"""A batch of this size is split, if the client has asked for fragments."""


class WatchStream:
    """`run` sends until the client disconnects, or until all watches have ended and the client cannot add any."""

    def __init__(
        self,
        service: EtcdService,
        hub: WatchHub,
        requests: Iterable[WatchRequest],
        *,
        more_requests: bool,
        progress_s: float,
        election_s: float,
        require_leader: bool,
    ) -> None:
        self._service, self._hub = service, hub
        self._requests = deque(requests)
        self._more_requests = more_requests
        """The client can `add` requests."""
        self._progress_s = progress_s
        self._leader_check_s = election_s
        self._require_leader = require_leader
        self._watchers: dict[int, Watcher] = {}
        self._ids = count()
        """Ids are not reused: a client may cancel a watch that has ended already."""
        self._quiet_since_s: dict[int, float] = {}
        self._woken = trio.Event()

    def add(self, request: WatchRequest) -> None:
        """Handle another request of the client."""
        self._requests.append(request)
        self._wake()

    async def run(self, send: Send) -> None:
        """Raises EtcdError if the stream requires a leader and there is none."""
        try:
            if self._require_leader:
                self._service.require_leader()
            await self._handle_requests(send)
            while self._watchers or self._more_requests:
                await self._deliver(send)
                if self._require_leader and self._has_lost_leader():
                    raise error_of(NO_LEADER)
                with trio.move_on_at(self._next_deadline_s()):
                    await self._woken.wait()
                self._woken = trio.Event()
                await self._notify_progress(send)
                if self._requests:
                    await self._handle_requests(send)
        finally:
            for watcher in self._watchers.values():
                self._hub.remove(watcher)

    async def _handle_requests(self, send: Send) -> None:
        while self._requests:
            request = self._requests.popleft()
            if request.create_request is not None:
                await self._create(request.create_request, send)
            elif request.cancel_request is not None:
                watch_id = request.cancel_request.watch_id
                if watch_id in self._watchers:
                    self._remove(watch_id)
                    await send(WatchResult(self._service.revision, watch_id, canceled=True))
            elif request.progress_request is not None:
                while not all(watcher.caught_up for watcher in self._watchers.values()):
                    await self._deliver(send)
                await send(WatchResult(self._service.revision, -1))

    async def _create(self, request: WatchCreateRequest, send: Send) -> None:
        revision, watch_id = self._service.revision, request.watch_id
        reason = ""
        if not request.key:
            request = msgspec.structs.replace(request, key=b"\0")
        if request.range_end and request.range_end != b"\0" and request.range_end <= request.key:
            reason = "mvcc: watcher range is empty"
        elif watch_id in self._watchers and watch_id:
            reason = "mvcc: duplicate watch ID provided on the WatchStream"
        if reason:
            await send(WatchResult(revision, -1, created=True, canceled=True, cancel_reason=reason))
            return
        if not watch_id:
            watch_id = next(unused for unused in self._ids if unused not in self._watchers)
        self._watchers[watch_id] = self._hub.add(request, self._wake)
        self._quiet_since_s[watch_id] = trio.current_time()
        await send(WatchResult(revision, watch_id, created=True))

    async def _deliver(self, send: Send) -> None:
        """Send all pending events."""
        for watch_id, watcher in list(self._watchers.items()):
            while (batch := watcher.take()) is not None or not watcher.caught_up:
                if isinstance(batch, Compacted):
                    self._remove(watch_id)
                    await send(WatchResult(0, watch_id, canceled=True, compact_revision=batch.compact_revision))
                    break
                if batch is not None:
                    for result in _results(batch, watch_id, split=watcher.request.fragment):
                        await send(result)
                    self._quiet_since_s[watch_id] = trio.current_time()
                if not watcher.caught_up:
                    await trio.lowlevel.checkpoint()  # let other tasks run between two steps through the log

    async def _notify_progress(self, send: Send) -> None:
        now_s = trio.current_time()
        for watch_id, watcher in list(self._watchers.items()):
            is_due = watcher.request.progress_notify and self._quiet_since_s[watch_id] + self._progress_s <= now_s
            if is_due and watcher.caught_up:
                self._quiet_since_s[watch_id] = now_s
                await send(WatchResult(self._service.revision, watch_id))

    def _next_deadline_s(self) -> float:
        """Return when to run again if no watcher wakes the stream."""
        deadlines_s = [
            self._quiet_since_s[watch_id] + self._progress_s
            for watch_id, watcher in self._watchers.items()
            if watcher.request.progress_notify
        ]
        if self._require_leader:
            deadlines_s.append(trio.current_time() + self._leader_check_s)
            if not self._service.is_hardened:
                deadlines_s.append(self._service.streams_end_at_s())
        return min(deadlines_s, default=inf)

    def _has_lost_leader(self) -> bool:
        if self._service.is_hardened:
            return self._service.leaderless_s() > LEADERLESS_ELECTIONS * self._leader_check_s
        return trio.current_time() >= self._service.streams_end_at_s()

    def _remove(self, watch_id: int) -> None:
        self._hub.remove(self._watchers.pop(watch_id))
        del self._quiet_since_s[watch_id]

    def _wake(self) -> None:
        self._woken.set()


def _results(batch: WatchBatch, watch_id: int, *, split: bool) -> list[WatchResult]:
    """Return the messages that deliver a batch."""
    if not split:
        return [WatchResult(batch.revision, watch_id, events=batch.events)]
    parts = _split(batch.events)
    return [WatchResult(batch.revision, watch_id, events=part, fragment=part is not parts[-1]) for part in parts]


def _split(events: Iterable[WatchEvent]) -> list[list[WatchEvent]]:
    parts: list[list[WatchEvent]] = [[]]
    size_bytes = 0
    for event in events:
        event_bytes = sum(len(kv.key) + len(kv.value) for kv in (event.kv, event.prev_kv) if kv is not None)
        size_bytes += event_bytes
        if parts[-1] and size_bytes > FRAGMENT_BYTES:
            parts.append([])
            size_bytes = event_bytes
        parts[-1].append(event)
    return parts
