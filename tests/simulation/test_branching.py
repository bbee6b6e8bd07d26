"""A path fully determines a simulation. It has an initial seed, then a time and a seed for each branch.

Forks run in workers, because the process of the tests may have threads. ``HA_PATHS=50`` replays more paths.
"""

from __future__ import annotations

import os
import pathlib
from collections.abc import Callable
from contextlib import closing
from itertools import count
from typing import TypeVar

import pytest
import trio
from msgspec.structs import replace

from ha.cluster.system import KUBERNETES
from ha.experiment.branching import PROCESSES_MAX, BranchingSimulator
from ha.experiment.simulation import run_scenario
from ha.experiment.steering import Pause
from ha.fuzz import tasks, trial
from ha.fuzz.cases import draw_root
from ha.fuzz.paths import Path
from ha.fuzz.schedules import Schedules
from ha.fuzz.search import explore
from ha.fuzz.tasks import Space
from ha.fuzz.workers import processes
from ha.spec import Fault, Scenario, Target
from ha.spec.load import load, load_topology
from ha.spec.write import dump
from ha.world import Random
from tests.process_tree import descendants, memory_bytes

T = TypeVar("T")

_SPACE = Space(topology=load_topology("stacked-3"))


def _in_worker(function: Callable[..., T], *arguments: object) -> T:
    async def call() -> T:
        async with processes(1) as workers:
            return await workers.call(function, *arguments)

    return trio.run(call)


def _fork_paths(number: int) -> list[tuple[Scenario, str | None]]:
    """Return scenarios and their digests: two siblings for each seed, and one without branches."""
    forked: list[tuple[Scenario, str | None]] = []
    with closing(BranchingSimulator(KUBERNETES)) as simulator:
        for seed in range(0, 2 * number, 4):  # the first two are etcd alone, which is quick
            path = draw_root(_SPACE, seed)
            schedules = Schedules(Random(seed), path.base_scenario.topology)
            trial.follow(simulator, path)
            for keep in (True, False):
                longer = schedules.disturb(path)
                _, pause = trial.follow(simulator, longer, ["election", "new leader", "rollout under way"], keep=keep)
                assert pause is not None
                path = path.then(replace(longer.steps[-1], length_s=round(pause.at_s - path.end_s, 6)))
            forked += [(one.scenario(), trial.heal(simulator, one).digest) for one in (schedules.disturb(path), path)]
        kill = Fault(fault="kill", target=Target(select="etcd", take="one"), at_s=0.1)
        plain = replace(path.base_scenario, experiment=replace(path.base_scenario.experiment, faults=[kill]))
        return [*forked, (plain, simulator.run(plain, seed=path.seed).result.trace_digest)]


def test_a_path_has_one_digest_with_or_without_forks_and_monitors_in_any_process(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PYTHONHASHSEED", "77")
    forked = _in_worker(_fork_paths, int(os.environ.get("HA_PATHS", "4")))
    assert len({digest for _, digest in forked}) == len(forked)
    for scenario, digest in forked:
        (tmp_path / "path.yaml").write_text(dump(scenario))
        assert load(tmp_path / "path.yaml") == scenario
        internals = [one for one in scenario.experiment.internals if one != "monitors"]
        unmonitored = replace(scenario, experiment=replace(scenario.experiment, internals=internals))
        assert run_scenario(KUBERNETES, unmonitored, seed=scenario.seed or 0)[0].result.trace_digest == digest


def _fill_chain() -> tuple[int, int, float, int]:
    """Pause a control plane often. Return processes, memory, simulated time, and the processes after the end."""
    root = draw_root(_SPACE, 3)
    with closing(BranchingSimulator(KUBERNETES)) as simulator:
        for i in range(1, PROCESSES_MAX + 2):
            assert isinstance(simulator.pause(root.scenario(), seed=3, at_s=i / 16), Pause)
        chain = descendants(os.getpid())
        used_bytes = memory_bytes([os.getpid(), *chain])
    return len(chain), used_bytes, simulator.virtual_s, len(descendants(os.getpid()))


def test_processes_and_memory_are_bounded_and_a_common_past_is_simulated_once() -> None:
    waiting, used_bytes, virtual_s, left = _in_worker(_fill_chain)
    assert (waiting, left) == (PROCESSES_MAX, 0)
    assert used_bytes < 1 << 30
    assert virtual_s == (PROCESSES_MAX - 1 + 2 + 3) / 16, "the last two pauses replace a process"


def _grow_and_resume() -> tuple[list[Path], Path, list[Path]]:
    first = next(tree for tree in (explore(_SPACE, seed) for seed in count()) if tree.rare)
    rare, _ = first.rare[0]
    return first.cases, rare, explore(_SPACE, 99, rare).cases


def test_a_tree_has_distinct_cases_that_branch_at_several_depths_and_from_rare_states() -> None:
    cases, rare, resumed = _in_worker(_grow_and_resume)
    assert len({case.steps for case in cases}) == len(cases) > 10
    parents = [case.steps[:-1] for case in cases]
    assert len({len(parent) for parent in parents if parents.count(parent) > 1}) > 1
    assert rare.steps in parents
    assert len(resumed) > 10
    assert all(
        case.base_scenario == rare.base_scenario and case.steps[: len(rare.steps)] == rare.steps for case in resumed
    )


def _follow_root(space: Space, limit_s: float) -> tasks.CaseResult:
    with closing(BranchingSimulator(KUBERNETES, limit_s=limit_s)) as simulator:
        return trial.follow(simulator, draw_root(space, 0))[0]


def _follow_broken_roots() -> list[tasks.CaseResult]:
    return [_follow_root(replace(_SPACE, mutant="unknown"), 0.0), _follow_root(_SPACE, 0.001)]


def test_a_fork_that_raises_or_exceeds_its_time_is_a_defect() -> None:
    outcomes = [(judged.verdict, *judged.kinds) for judged in _in_worker(_follow_broken_roots)]
    assert outcomes == [("defect", "KeyError"), ("defect", "ChildProcessError")]
