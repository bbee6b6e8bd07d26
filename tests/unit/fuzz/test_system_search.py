"""The search in a System, with a function in place of real runs."""

import json
import re
from collections.abc import Callable
from itertools import count, cycle
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from ha.cli.main import main
from ha.control import errors
from ha.control.errors import CommandError
from ha.fuzz.search import Limits
from ha.fuzz.system_schedules import draw
from ha.fuzz.system_search import SHRINK_RUNS_MAX, Outcome, SystemSearch
from ha.spec import Scenario
from ha.spec.load import load, scenario
from ha.spec.write import dump
from tests.unit.spec.conftest import SYSTEM

PASS, LOST = Outcome(verdict="pass"), Outcome(verdict="fail", kinds=["durability"], reason="Lost.")


@pytest.fixture
def base(tmp_path: Path) -> Scenario:
    (tmp_path / "s.yaml").write_text(SYSTEM.replace("[linearizable]", "[linearizable, durable]"))
    return scenario(tmp_path / "s.yaml")


def search(base: Scenario, run: Callable[[Scenario, str], Outcome], **limits: float) -> SystemSearch:
    """Each run takes one second."""
    seconds = []

    def timed(spec: Scenario, purpose: str) -> Outcome:
        seconds.append(1)
        return run(spec, purpose)

    searching = SystemSearch(base, Limits(**limits), timed, lambda _: None, lambda: sum(seconds))
    searching.search()
    return searching


def has_long_partition(spec: Scenario) -> bool:
    return any(fault.fault == "partition" and fault.for_s >= 3 for fault in spec.experiment.faults)


def seed_with_four_faults(base: Scenario) -> int:
    return next(s for s in count() if len((spec := draw(base, s)).experiment.faults) == 4 and has_long_partition(spec))


@pytest.mark.parametrize("nodes", [1, 5])
def test_schedules_are_valid_files_that_the_seed_decides(tmp_path: Path, nodes: int) -> None:
    (tmp_path / "s.yaml").write_text(SYSTEM.replace("count: 3", f"count: {nodes}"))
    base = scenario(tmp_path / "s.yaml")
    for seed in range(5):
        (tmp_path / "drawn.yaml").write_text(dump(draw(base, seed)))
        assert load(tmp_path / "drawn.yaml") == draw(base, seed)


def test_faults_are_as_long_as_those_of_the_file(base: Scenario) -> None:
    slow = replace(base.experiment, faults=[replace(base.experiment.faults[0], for_s=100)])
    faults = [fault for seed in range(5) for fault in draw(replace(base, experiment=slow), seed).experiment.faults]
    assert 30 <= min(fault.for_s for fault in faults if fault.for_s) <= 130


def test_the_search_ends_at_the_first_limit(base: Scenario) -> None:
    assert search(base, lambda *_: PASS, seeds=3, budget_s=9).verdicts == {"pass": 3}
    assert search(base, lambda *_: PASS, seeds=9, budget_s=4).verdicts == {"pass": 4}


def test_a_failure_shrinks_to_its_cause(base: Scenario) -> None:
    def run(spec: Scenario, _: str) -> Outcome:
        has_set = any(workload.type == "set" for workload in spec.experiment.workloads)
        return LOST if has_set and has_long_partition(spec) else PASS

    (failure,) = search(base, run, first_seed=seed_with_four_faults(base)).failures
    (fault,), (workload,) = failure.scenario.experiment.faults, failure.scenario.experiment.workloads
    assert (fault.fault, fault.at_s, workload.type) == ("partition", 2, "set")
    assert 3 <= fault.for_s < 6
    assert failure.scenario.topology.system.promises == ["durable"]
    assert (failure.failed, len(failure.repeats)) == (5, 5)


@pytest.mark.parametrize("other", [PASS, replace(LOST, kinds=["ready"]), Outcome(verdict="inconclusive")])
def test_one_failure_in_three_does_not_shrink_and_new_runs_give_the_rate(base: Scenario, other: Outcome) -> None:
    outcomes = {"search": cycle([LOST]), "shrink": cycle([LOST, other, other]), "repeat": cycle([other, LOST])}
    seed = seed_with_four_faults(base)
    (failure,) = search(base, lambda _, purpose: next(outcomes[purpose]), first_seed=seed).failures
    assert failure.scenario == draw(base, seed)
    assert failure.tried == SHRINK_RUNS_MAX
    assert (failure.failed, len(failure.repeats)) == (2, 5)


def test_shrinking_has_a_time_limit_and_only_the_first_of_a_kind_gets_it(base: Scenario) -> None:
    seed = seed_with_four_faults(base)
    first, second = search(base, lambda *_: LOST, first_seed=seed, seeds=2, keep_going=True, shrink_s=3).failures
    assert (first.tried, len(first.scenario.experiment.faults)) == (3, 3)
    assert (second.tried, second.repeats) == (0, [])


@pytest.mark.parametrize(
    ("verdict", "attested", "runs", "code", "repeats"),
    [
        ("fail", False, 99, errors.FAILED, 5),
        ("fail", True, 1, errors.INTERRUPTED, 0),
        ("pass", True, 99, errors.OK, None),
        ("pass", False, 99, errors.INCONCLUSIVE, None),
    ],
    ids=["violation", "ctrl-c", "pass", "every fault missed"],
)
@pytest.mark.usefixtures("base")
def test_the_command_saves_a_violation(
    tmp_path: Path, monkeypatch, capsys, *, verdict: str, attested: bool, runs: int, code: int, repeats: int | None
) -> None:
    def run_once(_spec: Scenario, _files: object, _seed: int, _arguments: object, directory: Path) -> object:
        if int(directory.name) > runs:
            raise CommandError("interrupted", errors.INTERRUPTED)
        directory.mkdir()
        faults = [SimpleNamespace(attested=False), SimpleNamespace(attested=attested)]
        kinds = ["linearizability"] if verdict == "fail" else []
        result = SimpleNamespace(verdict=verdict, convicted_by=kinds, reason="Stale.", faults=faults, notes=[])
        return SimpleNamespace(result=result)

    monkeypatch.setattr("ha.cli.fuzz_system.run_once", run_once)
    monkeypatch.setattr("ha.cli.fuzz_system.require_runnable", lambda topology, _: topology)
    monkeypatch.chdir(tmp_path)
    assert main(["fuzz", "s.yaml", "--seed", "1", "--seeds", "1", "--json"]) == code
    failures = json.loads(capsys.readouterr().out)["failures"]
    expected = [] if repeats is None else [(repeats, repeats, 1)]
    assert [(one["failed"], one["runs"], scenario(one["repro"]).seed) for one in failures] == expected


def test_a_bad_client_class_is_refused_before_any_run(tmp_path: Path, monkeypatch, capsys) -> None:
    monkeypatch.chdir(tmp_path)
    Path("s.yaml").write_text(re.sub(r"client: .*", "client: {type: 'absent:Client'}", SYSTEM))
    assert main(["fuzz", "s.yaml", "--seeds", "1"]) == errors.BAD_INPUT
    assert "s.yaml: client.type: cannot import absent" in capsys.readouterr().err
    assert not Path("runs").exists()
