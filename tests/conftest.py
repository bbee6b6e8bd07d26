"""The selection of tests, and virtual time: the simulated world's own clock in place of trio's.

A test runs in virtual time if it or one of its fixtures requests `autojump_clock`. Its tasks run in the same order
every time.
"""

from __future__ import annotations

import gc
from collections.abc import AsyncIterator, Awaitable, Callable, Generator, Sequence
from contextlib import nullcontext
from functools import partial

import hypothesis
import pytest
import trio

from ha.world.sim.clock import SimClock
from ha.world.sim.scheduling import deterministic
from ha.world.sim.shortcuts import shortcuts
from tests import linux_only, machine, selection
from tests.fakes.world import FakeWorld

# No test fails because the machine is busy.
hypothesis.settings.register_profile(
    "untimed", hypothesis.settings.default, deadline=None, suppress_health_check=[hypothesis.HealthCheck.too_slow]
)
hypothesis.settings.load_profile("untimed")


def pytest_configure(config: pytest.Config) -> None:
    if config.args_source != pytest.Config.ArgsSource.ARGS and not (config.option.markexpr or config.option.keyword):
        config.option.markexpr = selection.QUICK


def pytest_report_header(config: pytest.Config) -> list[str]:
    return ["only the quick tests; `pytest tests` runs all"] if config.option.markexpr == selection.QUICK else []


def pytest_itemcollected(item: pytest.Item) -> None:
    selection.mark(item)
    linux_only.mark(item)


@pytest.fixture
def autojump_clock() -> SimClock:
    return SimClock()


@pytest.fixture
async def world(autojump_clock: SimClock) -> AsyncIterator[FakeWorld]:
    async with FakeWorld(seed=1) as world:
        yield world


@pytest.hookimpl(wrapper=True, tryfirst=True)  # first, so that the wait does not count towards the timeout
def pytest_runtest_protocol() -> Generator[None, object, object]:
    # Each simulation begins with a full collection. It must not visit all that earlier tests imported or cached.
    gc.collect()
    gc.freeze()
    with machine.shared():
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, object, object]:
    with machine.alone() if item.get_closest_marker("alone") else nullcontext():
        return (yield)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Order the tests. Extend pytest-trio, which uses a clock only if the test function itself requests it."""
    selection.order(items)
    for item in items:
        if isinstance(item, pytest.Function) and "autojump_clock" in item.fixturenames:
            run = partial(_run_in_virtual_time, has_shortcuts=item.nodeid.startswith("tests/simulation/"))
            item.add_marker(pytest.mark.trio(run=run), append=False)


def _run_in_virtual_time(
    main: Callable[[], Awaitable[object]],
    *,
    has_shortcuts: bool,
    clock: SimClock | None,
    instruments: Sequence[trio.abc.Instrument],
) -> object:
    clock = clock or SimClock()
    with deterministic(seed=0), shortcuts(clock) if has_shortcuts else nullcontext():
        return trio.run(main, clock=clock, instruments=instruments)
