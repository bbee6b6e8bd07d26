"""A work queue of keys for level-triggered controllers.

It guarantees the same as client-go's util/workqueue. Only one worker processes a key at a time. A key that is added
while it waits is not queued twice. A key that is added while it is processed is queued again afterwards. So no change
is missed, and keys do not pile up. Failed keys return after a delay that doubles with each `retry`, until `forget`.

Keys are processed in order of arrival, unless the queue has ranks: then those of a lower rank come first. Delayed keys
wait in a heap. A reader sleeps exactly until the first one is due, without polling.
"""

from __future__ import annotations

import heapq
from collections.abc import Awaitable, Callable
from typing import Generic, TypeVar

import trio

from ha.model.metrics import Histogram, Metrics, exponential_buckets

_BUCKETS_S = exponential_buckets(1e-8, 10, 12)
"""As upstream."""

Key = tuple[str, str]
"""Namespace ("" for a cluster-scoped object) and name."""

K = TypeVar("K", bound=tuple[str, ...])


class WorkQueue(Generic[K]):
    def __init__(
        self, *, retry_base_s: float = 0.01, retry_max_s: float = 2.0, rank: Callable[[K], int] = lambda _key: 0
    ) -> None:
        self._base_s = retry_base_s
        self._max_s = retry_max_s
        self._rank = rank
        self._ready: list[tuple[int, int, K]] = []  # a heap of (rank, sequence, key)
        self._waiting: dict[K, float] = {}  # since when; invariant: the keys in _ready, and those to queue when done
        self._working: dict[K, float] = {}  # since when
        self._delayed: list[tuple[float, int, K]] = []
        self._due: dict[K, float] = {}  # earliest due time of each delayed key; other heap entries are stale
        self._failures: dict[K, int] = {}
        self._sequence = 0
        self._idle = trio.lowlevel.ParkingLot()
        self._adds = self._retries = 0
        self._waited_s, self._worked_s = Histogram(_BUCKETS_S), Histogram(_BUCKETS_S)

    def __len__(self) -> int:
        return len(self._ready)

    def add(self, key: K) -> None:
        """Queue a key, unless it is waiting already."""
        if key in self._waiting:
            return
        self._waiting[key] = trio.current_time()
        self._adds += 1
        if key not in self._working:
            self._push(key)

    def add_after(self, key: K, delay_s: float) -> None:
        """Queue a key after a delay. If it has several delays, the shortest counts."""
        if delay_s <= 0:
            self.add(key)
            return
        due = trio.current_time() + delay_s
        if self._due.get(key, due + 1) <= due:
            return
        self._due[key] = due
        self._sequence += 1
        heapq.heappush(self._delayed, (due, self._sequence, key))
        if self._delayed[0][0] == due:
            self._idle.unpark_all()  # idle workers would sleep past the new deadline

    def retry(self, key: K) -> float:
        """Queue a failed key after a delay that doubles with each consecutive failure. Returns the delay."""
        failures = self._failures.get(key, 0)
        self._failures[key] = failures + 1
        self._retries += 1
        delay_s = float(min(self._base_s * 2.0 ** min(failures, 32), self._max_s))
        self.add_after(key, delay_s)
        return delay_s

    def forget(self, key: K) -> None:
        """Reset the failures of a key."""
        self._failures.pop(key, None)

    async def get(self) -> K:
        """Wait for the next key. The caller must call `done` with it.

        No other task runs between the choice of the key and the return. So several workers begin in the order of keys.
        """
        await trio.lowlevel.checkpoint()
        while True:
            self._queue_due_keys()
            if self._ready:
                key = heapq.heappop(self._ready)[2]
                now_s = self._working[key] = trio.current_time()
                self._waited_s.observe(now_s - self._waiting.pop(key))
                return key
            with trio.move_on_at(self._delayed[0][0] if self._delayed else float("inf")):
                await self._idle.park()

    def done(self, key: K) -> None:
        """Mark a key as processed. If it was added in the meantime, it is queued again."""
        self._worked_s.observe(trio.current_time() - self._working.pop(key))
        if key in self._waiting:
            self._push(key)

    def _push(self, key: K) -> None:
        self._sequence += 1
        heapq.heappush(self._ready, (self._rank(key), self._sequence, key))
        self._idle.unpark()

    def add_metrics(self, metrics: Metrics, name: str) -> None:
        """Add the metrics of this queue. `name` distinguishes the queues of a process."""
        metrics.gauge("workqueue_depth", len(self), name=name)
        metrics.counter("workqueue_adds_total", self._adds, name=name)
        metrics.counter("workqueue_retries_total", self._retries, name=name)
        metrics.histogram("workqueue_queue_duration_seconds", self._waited_s, name=name)
        metrics.histogram("workqueue_work_duration_seconds", self._worked_s, name=name)

    def _queue_due_keys(self) -> None:
        now = trio.current_time()
        while self._delayed and self._delayed[0][0] <= now:
            due, _, key = heapq.heappop(self._delayed)
            if self._due.get(key) == due:
                del self._due[key]
                self.add(key)


async def run_worker(
    queue: WorkQueue[K],
    sync: Callable[[K], Awaitable[float | None]],
    *,
    transient: tuple[type[Exception], ...],
    on_error: Callable[[K, Exception, float], None],
) -> None:
    """Process keys forever. `sync` returns the seconds after which to process the key again, or None.

    A `transient` error is retried with back-off. Any other exception is a bug and ends the worker.
    """
    while True:
        key = await queue.get()
        try:
            delay_s = await sync(key)
        except transient as error:
            on_error(key, error, queue.retry(key))
        else:
            queue.forget(key)
            if delay_s is not None:
                queue.add_after(key, delay_s)
        finally:
            queue.done(key)
