"""The monitor of etcd's watch streams: every message has a cause, and every request gets its response."""
# ruff: noqa: SLF001  (monitors read private state)

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Iterator
from dataclasses import dataclass, field
from functools import partial

import trio

from ha.model.etcd import watch_stream
from ha.model.etcd.api import KeyValue, WatchCreateRequest, WatchEvent, WatchResult
from ha.model.etcd.errors import EtcdError
from ha.model.etcd.watch_stream import Send, WatchStream
from ha.selftest.monitors.base import LedgerMonitor, Patch, around
from ha.selftest.monitors.ledger import Ledger
from ha.selftest.monitors.store_model import bounds
from ha.world.sim import current_node

_ROUNDING_S = 1e-6


class WatchMonitor(LedgerMonitor):
    def patches(self) -> list[Patch]:
        return [around(WatchStream, "run", self._check_stream)]

    async def _check_stream(self, call: partial[Awaitable[None]], stream: WatchStream, send: Send) -> None:
        if stream._more_requests:  # only gRPC, which no simulated client uses
            return await call()
        model = _StreamModel(self._ledger, stream)
        must_refuse = stream._require_leader and not stream._service._replica.knows_leader

        async def checked(result: WatchResult) -> None:
            if (node := current_node()) is not None and (problem := next(model.problems(result), None)):
                self._report(f"a watch stream of {node} {problem}")
            if must_refuse:
                self._report(f"{node} serves a watch stream that requires a leader, but knows none")
            await send(result)

        try:
            await call.func(stream, checked)
        except EtcdError:
            if not stream._require_leader or stream._service._replica.knows_leader:
                self._report(f"{current_node()} ended a watch stream without cause")
            raise
        finally:
            hub = stream._hub
            if any(one.wake == stream._wake for group in (hub._ranges, *hub._by_key.values()) for one in group):
                self._report(f"{current_node()} keeps a watcher of a stream that has ended")
        if model.watches or model.next_request() is not None:
            self._report(f"{current_node()} ended a watch stream that had work left")
        return None


@dataclass
class _Watch:
    request: WatchCreateRequest
    delivered: int
    """The revision up to which it needs no more events."""
    heard_s: float
    fragments: list[WatchEvent] = field(default_factory=list)


class _StreamModel:
    """The state of one stream, as its client sees it."""

    def __init__(self, ledger: Ledger, stream: WatchStream) -> None:
        self._ledger, self._progress_s, self._requests = ledger, stream._progress_s, deque(stream._requests)
        self.watches: dict[int, _Watch] = {}

    def next_request(self) -> object:
        """Take the next request that needs a response: a creation, the id to cancel, or "progress"."""
        while self._requests:
            request = self._requests.popleft()
            if request.create_request is not None:
                return request.create_request
            if request.cancel_request is not None and request.cancel_request.watch_id in self.watches:
                return request.cancel_request.watch_id
            if request.progress_request is not None:
                return "progress"
        return None

    def problems(self, result: WatchResult) -> Iterator[str]:
        watch, now_s = self.watches.get(result.watch_id), trio.current_time()
        if result.created:
            yield from self._check_created(result)
        elif result.watch_id == -1:
            if self.next_request() != "progress":
                yield "reported progress that was not requested"
            if any(self._due(one, result.revision) for one in self.watches.values()):
                yield f"reported revision {result.revision} before its events"
        elif watch is None:
            yield f"sent a message for the unknown watch {result.watch_id}"
        elif result.canceled:
            if result.compact_revision <= watch.delivered + 1 and self.next_request() != result.watch_id:
                yield "canceled a watch without cause"
            del self.watches[result.watch_id]
        else:
            is_due = watch.request.progress_notify and now_s + _ROUNDING_S >= watch.heard_s + self._progress_s
            if not (result.events or is_due):
                yield "reported progress that was not due"
            watch.heard_s = now_s
            yield from self._check_events(watch, result)

    def _check_created(self, result: WatchResult) -> Iterator[str]:
        request = self.next_request()
        if not isinstance(request, WatchCreateRequest):
            yield "responded out of order"
            return
        first, end = bounds(request.key or b"\0", request.range_end)
        if result.canceled != (end <= first or request.watch_id in self.watches.keys() - {0}):
            yield f"{'refused' if result.canceled else 'accepted'} {request}"
        if not result.canceled:
            if result.watch_id in self.watches or request.watch_id not in (0, result.watch_id):
                yield f"gave a watch the wrong id {result.watch_id}"
            delivered = request.start_revision - 1 if request.start_revision else result.revision
            self.watches[result.watch_id] = _Watch(request, delivered, trio.current_time())

    def _check_events(self, watch: _Watch, result: WatchResult) -> Iterator[str]:
        if watch.request.fragment and len(result.events) > 1 and _size(result.events) > watch_stream.FRAGMENT_BYTES:
            yield "did not split a large batch"
        watch.fragments += result.events
        if result.fragment:
            if not watch.request.fragment:
                yield "split a batch although the client cannot join fragments"
            return
        events, watch.fragments = watch.fragments, []
        if len(events) > len(result.events) and _size(events) <= watch_stream.FRAGMENT_BYTES:
            yield "split a small batch"
        if [event.kv for event in events] != self._due(watch, result.revision):
            yield f"sent the wrong events up to revision {result.revision} for {watch.request}"
        watch.delivered = max(watch.delivered, result.revision)

    def _due(self, watch: _Watch, revision: int) -> list[KeyValue]:
        request = watch.request
        first, end = bounds(request.key or b"\0", request.range_end)
        return [
            kv
            for kv in self._ledger.changes(watch.delivered, revision)
            if first <= kv.key < end and ("NOPUT" if kv.version else "NODELETE") not in request.filters
        ]


def _size(events: list[WatchEvent]) -> int:
    return sum(len(kv.key) + len(kv.value) for event in events for kv in (event.kv, event.prev_kv) if kv is not None)
