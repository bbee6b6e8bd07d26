from itertools import count

import trio

from ha.world.sim import simulate
from ha.world.sim.scheduling import PROCESS, Gate


def test_a_throttle_charges_the_tasks_that_one_event_wakes_by_age():
    """They wake in the order of their addresses, which differs between two runs with one seed."""
    order = []

    async def main():
        event, times = trio.Event(), count(10)

        async def wait(number):
            PROCESS.set("process")
            await event.wait()
            order.append(number)

        gate = Gate()
        with gate.installed():
            async with trio.open_nursery() as nursery:
                for number in range(50):
                    nursery.start_soon(wait, number)
                await trio.sleep(1)
                gate.throttle(lambda _: next(times))
                event.set()

    simulate(main, seed=1)
    assert order == list(range(50))
