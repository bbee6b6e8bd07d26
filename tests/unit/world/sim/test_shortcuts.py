"""The shortcuts and the run loop of a simulation behave as trio does."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from math import inf
from random import Random

import pytest
import trio
import trio.testing

from ha.world.sim import simulate
from ha.world.sim.clock import SimClock
from ha.world.sim.scheduling import deterministic


def in_trio(main: Callable[[], Awaitable[object]], *, seed: int) -> object:
    with deterministic(seed):
        return trio.run(main, clock=SimClock())


class Program:
    """Random tasks, scopes and waits. All tasks draw from one generator, so any change of order changes the log."""

    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.log: list[object] = []
        self.lot = trio.lowlevel.ParkingLot()
        self.scopes: list[trio.CancelScope] = []

    async def main(self) -> list[object]:
        async with trio.open_nursery() as nursery:
            for _ in range(5):
                nursery.start_soon(self.in_scope, 4)
        return self.log

    async def in_scope(self, depth: int) -> None:
        random = self.random
        after_s = random.choice([0, 1, 2, 5, inf])
        scope = trio.move_on_after(after_s) if random.random() < 0.5 else trio.move_on_at(trio.current_time() + after_s)
        scope.shield = random.random() < 0.2
        self.scopes.append(scope)
        if random.random() < 0.05:
            scope.cancel()
        try:
            with scope:
                for _ in range(4):
                    await self.act(depth)
                    self.log.append((depth, trio.current_time(), trio.current_effective_deadline()))
        except* LookupError:
            self.log.append("raised")
        self.log.append((scope.cancel_called, scope.cancelled_caught))

    async def act(self, depth: int) -> None:  # noqa: C901  (one case per action)
        match self.random.randrange(12 if depth else 8):
            case 0:
                await trio.lowlevel.checkpoint()
            case 1:
                await trio.sleep_until(trio.current_time() + 1)
            case 2:
                with trio.move_on_after(3):
                    await self.lot.park()
            case 3:
                self.log.append(len(self.lot.unpark_all()))
            case 4:
                self.random.choice(self.scopes[-5:]).cancel()
            case 5:
                self.random.choice(self.scopes[-5:]).deadline = trio.current_time() + 2
            case 6:
                await trio.testing.wait_all_tasks_blocked()
            case 7:
                raise LookupError
            case 8 | 9:
                await self.in_scope(depth - 1)
            case _:
                async with trio.open_nursery() as nursery:
                    for _ in range(3):
                        nursery.start_soon(self.in_scope, depth - 1)


def test_random_programs_run_as_in_trio() -> None:
    async def main() -> list[list[object]]:
        return [await Program(seed).main() for seed in range(40)]

    logs = simulate(main, seed=1)
    assert logs == in_trio(main, seed=1)
    assert {"raised", (True, True), (True, False), (False, False)} <= {entry for log in logs for entry in log}


def test_misuse_of_a_scope_raises() -> None:
    async def main() -> None:
        with trio.CancelScope() as scope:
            await trio.lowlevel.checkpoint()
        with pytest.raises(RuntimeError, match="single 'with' block"):
            scope.__enter__()
        with pytest.raises(RuntimeError, match="already been exited"):
            scope.__exit__(None, None, None)
        outer, inner = trio.CancelScope().__enter__(), trio.CancelScope().__enter__()
        with pytest.raises(RuntimeError, match="still within its child"):
            outer.__exit__(None, None, None)
        inner.__exit__(None, None, None)

    simulate(main, seed=1)
    in_trio(main, seed=1)


def test_an_instrument_sees_the_same_steps_as_in_trio() -> None:
    async def main() -> list[str]:
        steps: list[str] = []

        class Recorder(trio.abc.Instrument):
            def before_task_step(self, task: trio.lowlevel.Task) -> None:
                steps.append(f"before {task.name}")

            def after_task_step(self, task: trio.lowlevel.Task) -> None:
                steps.append(f"after {task.name}")

        trio.lowlevel.add_instrument(Recorder())
        await Program(1).main()
        return steps.copy()

    assert simulate(main, seed=1) == in_trio(main, seed=1) != []
