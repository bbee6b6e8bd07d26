"""Searches with fake workers."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import trio

from ha.fuzz.cases import draw_root
from ha.fuzz.search import Failure, Limits, Tally, search, shrink
from ha.fuzz.tasks import CaseResult, Finding, Shrunk, Space, TreeResult
from ha.fuzz.workers import WorkerLostError
from ha.spec.load import load, load_topology

_TOPOLOGY = load_topology("etcd-3")
SPACE = Space(topology=_TOPOLOGY)


class Workers:
    """A tree takes `case_s`, and a later one slightly longer. `failing`: the kinds of failure by seed."""

    def __init__(self, failing: dict[int, list[str]] | None = None, *, count: int = 1, case_s: float = 1.0) -> None:
        self.count, self.case_s = count, case_s
        self.failing = failing or {}
        self.calls: list[tuple[str, int]] = []
        self.roots: dict[int, object] = {}
        self.limit_s = 0.0
        self.lost: set[int] = set()
        self.cancelled: list[int] = []

    async def call(self, function: Callable[..., Any], *arguments: Any) -> Any:
        if function is shrink:
            finding, _ = arguments
            self.calls.append(("shrink", finding.path.seed))
            await trio.sleep(self.case_s)
            return Shrunk(scenario=finding.path.scenario(), judged=finding.judged, tried=7, repeats=True)
        _, seed, root, self.limit_s = arguments
        self.roots[seed] = root
        self.calls.append((function.__name__, seed))
        try:
            await trio.sleep(self.case_s + seed / 1e9)
        except trio.Cancelled:
            self.cancelled.append(seed)
            raise
        if seed in self.lost:
            raise WorkerLostError("ended with exit code -9")
        path, features = draw_root(SPACE, seed), {seed % 2}
        explored = TreeResult(
            cases=[path], virtual_s=10.0, attested_faults=2, features=features, rare=[(path, features)]
        )
        if seed in self.failing:
            explored.finding = Finding(judged=CaseResult(verdict="fail", kinds=self.failing[seed]), path=path)
        return explored


class Listener:
    def __init__(self) -> None:
        self.calls: list[str] = []

    def failure_found(self, seed: int, judged: CaseResult) -> None:
        self.calls.append(f"found {seed}")

    def failure_shrunk(self, failure: Failure) -> None:
        self.calls.append(f"failure {failure.seed}")


async def searched(workers: Workers, limits: Limits, directory: Path = Path("/nowhere")) -> tuple[Tally, Listener]:
    tally, listener = Tally(), Listener()

    def write(number: int, failure: Failure, text: str) -> Path:
        path = directory / f"{number}-{failure.seed}.yaml"
        path.write_text(text)
        return path

    await search(SPACE, limits, workers=workers, tally=tally, listener=listener, write=write)
    return tally, listener


async def test_every_seed_runs_once(autojump_clock: trio.abc.Clock) -> None:
    workers = Workers(count=3)
    tally, _ = await searched(workers, Limits(first_seed=5, seeds=10))
    assert sorted(workers.calls) == [("explore", seed) for seed in range(5, 15)]
    assert (tally.seeds, tally.virtual_s, tally.attested_faults, tally.features) == (10, 100.0, 20, {0, 1})
    assert tally.failures == []
    assert tally.wall_s == pytest.approx(4.0)


async def test_the_last_tree_gets_the_rest_of_the_budget(autojump_clock: trio.abc.Clock) -> None:
    workers = Workers()
    tally, _ = await searched(workers, Limits(budget_s=4.5))
    assert (tally.seeds, workers.limit_s) == (5, pytest.approx(0.5))


async def test_some_trees_start_from_the_rarest_state_of_earlier_ones(autojump_clock: trio.abc.Clock) -> None:
    workers = Workers()
    await searched(workers, Limits(seeds=4))
    assert workers.roots == {0: None, 1: None, 2: None, 3: draw_root(SPACE, 1)}


async def test_the_first_failure_is_shrunk_and_ends_the_search(autojump_clock: trio.abc.Clock, tmp_path: Path) -> None:
    workers = Workers({2: ["durability", "crash"], 3: ["crash"]})
    tally, listener = await searched(workers, Limits(seeds=10), tmp_path)
    assert workers.calls == [("explore", 0), ("explore", 1), ("explore", 2), ("shrink", 2)]
    [failure] = tally.failures
    assert (failure.seed, failure.kinds, failure.tried, failure.nodes) == (2, ["durability", "crash"], 7, 3)
    assert failure.repro == str(tmp_path / "0-2.yaml")
    assert listener.calls == ["found 2", "failure 2"]
    assert load(tmp_path / "0-2.yaml") == draw_root(SPACE, 2).scenario()
    assert (tmp_path / "0-2.yaml").read_text().startswith("# Found by ha fuzz, seed 2: fail (durability")


async def test_an_interrupt_during_shrinking_keeps_the_failure(autojump_clock: trio.abc.Clock, tmp_path: Path) -> None:
    with trio.move_on_after(1.5) as scope:
        await searched(Workers({0: ["durability"]}), Limits(), tmp_path)
    assert scope.cancelled_caught
    assert load(tmp_path / "0-0.yaml") == draw_root(SPACE, 0).scenario()


async def test_a_failure_cancels_the_other_trees(autojump_clock: trio.abc.Clock, tmp_path: Path) -> None:
    workers = Workers({0: ["durability"]}, count=2)
    tally, _ = await searched(workers, Limits(seeds=10), tmp_path)
    assert (tally.seeds, workers.cancelled) == (1, [1])


async def test_keep_going_shrinks_the_first_failure_of_each_kind(
    autojump_clock: trio.abc.Clock, tmp_path: Path
) -> None:
    workers = Workers({1: ["crash"], 2: ["crash"], 4: ["durability"]})
    tally, _ = await searched(workers, Limits(seeds=6, keep_going=True), tmp_path)
    assert [seed for what, seed in workers.calls if what == "shrink"] == [1, 4]
    assert tally.seeds == 6
    assert [(failure.seed, failure.repro is None) for failure in tally.failures] == [(1, False), (2, True), (4, False)]


async def test_a_lost_worker_is_a_defect_and_the_search_continues(autojump_clock: trio.abc.Clock) -> None:
    workers = Workers()
    workers.lost.add(1)
    tally, _ = await searched(workers, Limits(seeds=3, keep_going=True))
    assert [(f.seed, f.verdict, f.kinds) for f in tally.failures] == [(1, "defect", ["worker-lost"])]
    assert tally.seeds == 3


async def test_a_case_that_hangs_is_a_defect(autojump_clock: trio.abc.Clock) -> None:
    workers = Workers(case_s=10_000.0)
    tally, _ = await searched(workers, Limits(seeds=1))
    assert [(f.verdict, f.kinds) for f in tally.failures] == [("defect", ["hangs"])]
    assert workers.cancelled == [0]
