"""How callers and the driver wait."""

from __future__ import annotations

from math import inf

import pytest
import trio
import trio.testing

from ha.model.raft.errors import NoLeaderError, RequestTimeoutError
from ha.model.raft.waiting import Alarm, Pending, Timeouts


async def test_only_the_first_result_counts() -> None:
    waiter = Pending(inf)
    async with trio.open_nursery() as nursery:

        async def finish_twice() -> None:
            waiter.finish(1)
            waiter.finish(2)
            waiter.fail(NoLeaderError())

        nursery.start_soon(finish_twice)
        await waiter.wait_done()
    assert (waiter.result, waiter.error) == (1, None)


async def test_a_result_before_the_wait_is_not_lost() -> None:
    waiter = Pending(inf)
    waiter.fail(NoLeaderError())
    waiter.finish(1)
    with pytest.raises(NoLeaderError):
        await Timeouts(inf).wait(waiter)


async def test_a_result_after_a_cancellation_has_no_effect(autojump_clock) -> None:
    waiter = Pending(inf)
    with trio.move_on_after(1):
        await waiter.wait_done()
    waiter.finish(1)
    await trio.sleep(1)
    assert waiter.result is None


async def test_a_result_during_a_cancellation_has_no_effect() -> None:
    waiter, scope = Pending(inf), trio.CancelScope()

    async def wait() -> None:
        with scope:
            await waiter.wait_done()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(wait)
        await trio.testing.wait_all_tasks_blocked()
        scope.cancel()
        waiter.finish(1)
    assert scope.cancelled_caught
    assert waiter.result is None


async def test_each_call_times_out_at_its_own_deadline(autojump_clock) -> None:
    """Even if a later call has an earlier deadline."""
    waits, ended = Timeouts(5), []

    async def wait(name: str, due_s: float) -> None:
        with pytest.raises(RequestTimeoutError):
            await waits.wait(Pending(due_s))
        ended.append((name, trio.current_time()))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(waits.run)
        nursery.start_soon(wait, "later", 5)
        await trio.sleep(1)
        nursery.start_soon(wait, "earlier", 3)
        nursery.start_soon(wait, "last", waits.deadline())
        await trio.sleep(20)
        nursery.start_soon(wait, "after a pause", waits.deadline())
        await trio.sleep(20)
        nursery.cancel_scope.cancel()
    assert ended == [("earlier", 3), ("later", 5), ("last", 6), ("after a pause", 26)]


class Sleeper:
    """Waits for an alarm in a loop, until `due_s` at the latest."""

    def __init__(self) -> None:
        self.alarm = Alarm()
        self.due_s = inf
        self.woken: list[float] = []

    async def run(self) -> None:
        while True:
            await self.alarm.wait(self.due_s)
            self.woken.append(trio.current_time())
            self.due_s = inf


async def test_an_alarm_wakes_at_a_ring_and_at_its_deadline(autojump_clock) -> None:
    sleeper = Sleeper()
    sleeper.due_s = 2
    async with trio.open_nursery() as nursery:
        nursery.start_soon(sleeper.alarm.run)
        nursery.start_soon(sleeper.run)
        await trio.sleep(5)
        assert sleeper.woken == [2]
        sleeper.due_s = 30
        sleeper.alarm.ring()
        sleeper.alarm.ring()
        await trio.sleep(1)
        assert sleeper.woken == [2, 5]
        nursery.cancel_scope.cancel()


async def test_a_deadline_can_move_in_both_directions(autojump_clock) -> None:
    alarm, woken = Alarm(), []

    async def drive() -> None:
        for due_s in (10, 20, 4, 30):
            await alarm.wait(due_s)
            woken.append(trio.current_time())

    async with trio.open_nursery() as nursery:
        nursery.start_soon(alarm.run)
        nursery.start_soon(drive)
        await trio.sleep(1)
        alarm.ring()
        await trio.sleep(1)
        alarm.ring()
        await trio.sleep(40)
        nursery.cancel_scope.cancel()
    assert woken == [1, 2, 4, 30]


async def test_a_ring_before_the_wait_is_not_lost(autojump_clock) -> None:
    alarm = Alarm()
    alarm.ring()
    await alarm.wait(inf)
    with trio.move_on_after(1) as limit:
        await alarm.wait(inf)
    assert limit.cancelled_caught
