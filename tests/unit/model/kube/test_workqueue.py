"""The work queue of keys."""

from __future__ import annotations

import pytest
import trio
from trio.testing import MockClock

from ha.model.kube.workqueue import Key, WorkQueue, run_worker
from ha.model.metrics import Metrics

A, B, C = ("ns", "a"), ("ns", "b"), ("ns", "c")


async def test_key_added_twice_is_processed_once(autojump_clock: MockClock) -> None:
    queue: WorkQueue[Key] = WorkQueue()
    queue.add(A)
    queue.add(A)
    queue.add(B)
    assert [await queue.get(), await queue.get()] == [A, B]
    with trio.move_on_after(1) as scope:
        await queue.get()
    assert scope.cancelled_caught


async def test_keys_of_a_lower_rank_come_first(autojump_clock: MockClock) -> None:
    queue: WorkQueue[Key] = WorkQueue(rank={A: 1, B: 0, C: 1}.__getitem__)
    for key in (C, A, B):
        queue.add(key)
    assert [await queue.get() for _ in range(3)] == [B, C, A], "keys of the same rank come in order of arrival"


async def test_key_added_while_processed_is_queued_again(autojump_clock: MockClock) -> None:
    queue: WorkQueue[Key] = WorkQueue()
    queue.add(A)
    key = await queue.get()
    queue.add(A)
    with trio.move_on_after(1) as scope:
        await queue.get()
    assert scope.cancelled_caught, "never two workers on one key"
    queue.done(key)
    assert await queue.get() == A


async def test_shortest_delay_of_a_key_counts(autojump_clock: MockClock) -> None:
    queue: WorkQueue[Key] = WorkQueue()
    queue.add_after(A, 10)
    queue.add_after(A, 5)
    queue.add_after(A, 20)
    began = trio.current_time()
    queue.done(await queue.get())
    assert trio.current_time() - began == pytest.approx(5)
    with trio.move_on_after(60) as scope:
        await queue.get()
    assert scope.cancelled_caught, "the longer delays were superseded"


async def test_retry_delay_doubles_until_forget(autojump_clock: MockClock) -> None:
    queue: WorkQueue[Key] = WorkQueue(retry_base_s=1, retry_max_s=5)
    assert [queue.retry(A) for _ in range(5)] == [1, 2, 4, 5, 5]
    queue.forget(A)
    assert queue.retry(A) == 1


async def test_worker_retries_transient_errors_and_processes_again_after_the_requested_delay(
    autojump_clock: MockClock,
) -> None:
    queue: WorkQueue[Key] = WorkQueue(retry_base_s=1)
    calls: list[float] = []

    async def sync(_: Key) -> float | None:
        await trio.lowlevel.checkpoint()
        calls.append(trio.current_time() - began)
        if len(calls) == 1:
            raise OSError
        return 7.0 if len(calls) == 2 else None

    began = trio.current_time()
    queue.add(A)
    with trio.move_on_after(60):
        await run_worker(queue, sync, transient=(OSError,), on_error=lambda *_: None)
    assert calls == pytest.approx([0, 1, 8])


async def test_other_exceptions_end_the_worker(autojump_clock: MockClock) -> None:
    queue: WorkQueue[Key] = WorkQueue()
    queue.add(A)

    async def sync(_: Key) -> None:
        await trio.lowlevel.checkpoint()
        raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        await run_worker(queue, sync, transient=(OSError,), on_error=lambda *_: None)


async def test_metrics_have_the_time_in_the_queue_and_the_time_of_the_work(autojump_clock: MockClock) -> None:
    queue: WorkQueue[Key] = WorkQueue()
    queue.add(A)
    await trio.sleep(2)
    key = await queue.get()
    queue.add(B)
    await trio.sleep(3)
    queue.retry(key)
    queue.done(key)
    metrics = Metrics()
    queue.add_metrics(metrics, "jobs")
    lines = metrics.response().body.decode().splitlines()
    assert 'workqueue_depth{name="jobs"} 1' in lines
    assert 'workqueue_adds_total{name="jobs"} 2' in lines
    assert 'workqueue_retries_total{name="jobs"} 1' in lines
    assert 'workqueue_queue_duration_seconds_sum{name="jobs"} 2' in lines
    assert 'workqueue_work_duration_seconds_sum{name="jobs"} 3' in lines
