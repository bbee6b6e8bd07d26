"""Results keep the order of their items, and background tasks end with their body."""

import trio

from ha.concurrency import background, gather


async def test_results_are_in_the_order_of_the_items(autojump_clock) -> None:
    async def wait(delay_s: float) -> float:
        await trio.sleep(delay_s)
        return trio.current_time()

    assert await gather(wait, [3, 1, 2]) == [3, 1, 2]


async def test_background_tasks_are_cancelled_after_the_body(autojump_clock) -> None:
    async with background(trio.sleep_forever) as nursery:
        nursery.start_soon(trio.sleep_forever)
        await trio.sleep(1)
        assert len(nursery.child_tasks) == 2
    assert (trio.current_time(), nursery.child_tasks) == (1, frozenset())
