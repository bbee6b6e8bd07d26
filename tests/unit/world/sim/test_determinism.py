"""Equal seeds give equal simulations, and violations of that are detected."""

from __future__ import annotations

import contextlib
import os
import random
import threading
import time
import uuid

import pytest
import trio
import trio.lowlevel
import trio.testing

from ha.world.sim import EscapeError, StuckError, clock, first_difference, open_world, scheduling, simulate
from ha.world.sim.clock import SimClock
from ha.world.sim.scheduling import deterministic
from tests.unit.world.sim.chatter import digest


def schedule(seed: int) -> list[int]:
    """Run a schedule that depends on everything trio leaves open: sets of tasks, equal deadlines, order of batches."""
    ran: list[int] = []

    async def wait_twice(number: int, event: trio.Event, until: float) -> None:
        with trio.move_on_at(until):
            await event.wait()
        ran.append(number)
        with trio.move_on_at(until + 1):
            await trio.sleep_forever()
        ran.append(-number)

    async def main() -> None:
        event = trio.Event()
        async with trio.open_nursery() as nursery:
            for number in range(1, 50):
                nursery.start_soon(wait_twice, number, event, 1.0 if number % 2 else 2.0)
            await trio.sleep(1)
            event.set()

    with deterministic(seed):
        trio.run(main, clock=SimClock())
    return ran


def test_trio_runs_the_same_schedule_for_the_same_seed() -> None:
    assert schedule(1) == schedule(1)
    assert schedule(1) != schedule(2)


def test_the_digest_depends_on_the_seed() -> None:
    assert digest(7) == digest(7) != digest(8)


def test_the_digest_is_the_same_without_shortcuts(monkeypatch: pytest.MonkeyPatch) -> None:
    shortened = digest(7)
    monkeypatch.setattr(scheduling, "shortcuts", lambda _: contextlib.nullcontext())
    assert digest(7) == shortened


def test_marks_show_the_first_second_that_differs() -> None:
    one, other = digest(1)[1], digest(2)[1]
    assert len(one) == len(other) == 7
    assert first_difference(one, one) is None
    assert first_difference(one, other) == 0
    assert first_difference(one, [*one[:3], *other[3:]]) == 3


def test_a_simulation_restores_trio() -> None:
    internals = trio._core._run

    def state() -> tuple[object, ...]:
        scopes = trio.CancelScope._might_change_registered_deadline
        clocks = trio.sleep, trio.current_time, internals.current_time
        order = internals._ALLOW_DETERMINISTIC_SCHEDULING, internals._r.getstate(), internals.Runner.reschedule
        waits = trio.lowlevel.wait_task_rescheduled, trio._core.wait_task_rescheduled
        loop = internals.unrolled_run, trio._core._traps.WaitTaskRescheduled, trio.lowlevel.ParkingLot.unpark_all
        return scopes, trio.CancelScope.__enter__, trio.CancelScope._close, *clocks, *order, *waits, *loop

    before = state()
    digest(1)
    assert state() == before


def test_sleep_behaves_as_in_trio() -> None:
    async def main() -> list[float]:
        woken_s: list[float] = []

        async def sleeps(seconds: float) -> None:
            await trio.sleep(seconds)
            woken_s.append(trio.current_time())

        async with trio.open_nursery() as nursery:
            for seconds in (2.0, 1.0, 0.0):
                nursery.start_soon(sleeps, seconds)
        with trio.move_on_after(1) as scope:
            await trio.sleep(5)
        assert scope.cancelled_caught
        assert trio.current_time() == 3
        await trio.sleep(4)  # past the time at which the one that was cancelled would have ended
        scope = trio.CancelScope()
        scope.cancel()
        with scope:
            await trio.sleep(min(0.0, 1.0))
        assert scope.cancelled_caught, "not to sleep is a checkpoint"
        for wrong in (-1, float("nan")):
            with pytest.raises(ValueError, match=r"(?i)seconds|nan"):
                await trio.sleep(wrong)
        return [*woken_s, trio.current_time()]

    original = trio.sleep
    assert simulate(main, seed=1) == trio.run(main, clock=trio.testing.MockClock(autojump_threshold=0)) == [0, 1, 2, 7]
    assert trio.sleep is original


async def escaping(host, config: dict, *, task_status=trio.TASK_STATUS_IGNORED) -> None:
    try:
        # Looked up when called: a reference taken before the simulation began cannot be watched.
        eval(config["what"], {"time": time, "random": random, "os": os, "uuid": uuid, "threading": threading})
    except EscapeError:
        host.log("swallowed")


@pytest.mark.parametrize(
    "what",
    [
        "time.time()",
        "time.monotonic()",
        "time.sleep(0)",
        "random.random()",
        "random.Random()",
        "os.urandom(1)",
        "uuid.uuid4()",
        "threading.Thread(target=print).start()",
    ],
)
def test_an_escape_fails_the_simulation_even_if_the_component_catches_it(what: str) -> None:
    async def main() -> None:
        async with open_world(nodes=["a"], seed=1) as world:
            await world.boot("a", "escaping", f"{__name__}:escaping", f'{{"what": "{what}"}}'.encode())
            await trio.sleep(1)
            assert [line[3] for line in world.logs] == ["swallowed"]

    with pytest.raises(EscapeError, match=what.partition("(")[0].rpartition(".")[2]):
        simulate(main, seed=1)
    assert time.time() > 0
    random.Random()


def test_tasks_outside_components_may_read_the_real_clock() -> None:
    async def main() -> float:
        async with open_world(nodes=["a"], seed=1):
            return time.time()

    assert simulate(main, seed=1) > 0


async def never_waits() -> None:
    while True:
        await trio.lowlevel.checkpoint()


def test_a_task_that_never_blocks_cancels_the_simulation(monkeypatch: pytest.MonkeyPatch) -> None:
    cleaned_up = []

    async def main() -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(never_waits)
            try:
                await trio.sleep(10)
            finally:
                cleaned_up.append(True)

    monkeypatch.setattr(clock, "_STUCK_AFTER", 1000)
    with pytest.raises(StuckError, match=r"virtual time has stood still at 0.0 s, with .*never_waits"):
        simulate(main, seed=1)
    assert cleaned_up == [True]
