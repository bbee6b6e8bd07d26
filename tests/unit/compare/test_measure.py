"""Rows, and sessions that survive an interruption."""

from __future__ import annotations

from pathlib import Path
from pkgutil import resolve_name
from typing import get_args

import msgspec
import pytest

from ha.bench import Measure, Measured, Session, row
from ha.bench.runner import MEASURES, bench
from ha.compare.measure import InterruptedBenchmarkError
from ha.experiment import environment
from ha.history.benchmark import BenchmarkResult
from ha.spec import Benchmark
from ha.spec import measures as specs
from ha.spec.benchmarks import MeasureName


class Listener:
    def __init__(self) -> None:
        self.steps: list[tuple[int, int, str]] = []
        self.notes: list[str] = []

    def step(self, done: int, total: int, what: str) -> None:
        self.steps.append((done, total, what))

    def note(self, text: str) -> None:
        self.notes.append(text)


def test_every_measure_of_the_file_format_is_implemented() -> None:
    in_ha_compare = {"comparison"}
    assert {*MEASURES, *in_ha_compare} == set(get_args(MeasureName)) == set(specs.MEASURES)
    assert all(isinstance(resolve_name(name), Measure) for name in MEASURES.values())


# ---- rows


def test_a_row_shows_medians_and_the_median_ratio_of_each_round() -> None:
    """A machine that slows down in one round slows both sides: the ratio of that round is still right."""
    found = row("x", "1/s", [10.0, 40.0, 30.0], [100.0, 200.0, 300.0])
    assert (found.ours, found.reference, found.ratio, found.met) == (30.0, 200.0, 0.1, None)
    assert found.ours_rounds == [10.0, 40.0, 30.0]


@pytest.mark.parametrize(
    ("at_least", "at_most", "met"), [(None, None, None), (2.0, None, True), (2.1, None, False), (None, 1.9, False)]
)
def test_an_absolute_target_applies_to_the_median(at_least: float | None, at_most: float | None, met: object) -> None:
    assert row("x", "s", [1.0, 2.0, 30.0], at_least=at_least, at_most=at_most).met is met


@pytest.mark.parametrize(
    ("target", "met"),
    [
        ({"ratio_at_least": 0.1}, True),
        ({"ratio_at_least": 0.11}, False),
        ({"ratio_at_most": 0.1}, True),
        ({"ratio_at_most": 0.09}, False),
    ],
)
def test_a_relative_target_applies_to_the_median_ratio(target: dict[str, float], met: bool) -> None:  # noqa: FBT001
    assert row("x", "1/s", [10.0, 40.0, 30.0], [100.0, 200.0, 300.0], **target).met is met


def test_a_relative_target_replaces_an_absolute_one() -> None:
    """A failover four times faster than etcd's meets its target on a slow machine as well."""
    found = row("x", "ms", [120.0], [480.0], at_most=100, ratio_at_most=1.1)
    assert (found.met, found.at_most) == (True, None)


# ---- sessions

SPEC = Benchmark(name="small", question="How much?", measure="memory", rounds=2)


@pytest.fixture
def measured(monkeypatch: pytest.MonkeyPatch) -> list[tuple[int, str]]:
    """A measure with two cases in place of a real one. Ctrl-C comes in the fourth step, once. Returns its steps."""
    steps: list[tuple[int, str]] = []

    def run(_spec: Benchmark, session: Session[float]) -> None:
        for i, case in session.pending():
            steps.append((i, case))
            if len(steps) == 4:
                raise KeyboardInterrupt
            session.record(i, case, float(len(steps)))

    def summarize(_spec: Benchmark, session: Session[float]) -> Measured:
        return Measured(rows=[row(case, "s", session.figures(case)) for case in session.measured])

    fake = Measure(reference="none", figures=float, cases=lambda _: ["a", "b"], run=run, summarize=summarize)
    monkeypatch.setattr("ha.bench.memory.MEASURE", fake)
    return steps


def run(directory: Path, listener: Listener | None = None, spec: Benchmark = SPEC) -> BenchmarkResult:
    directory.mkdir()
    return bench(spec, jobs=1, listener=listener or Listener(), directory=directory, repeat="")


def interrupt(directory: Path) -> BenchmarkResult:
    with pytest.raises(InterruptedBenchmarkError) as interrupted:
        run(directory)
    return interrupted.value.partial


def test_an_interrupted_benchmark_returns_its_finished_steps(tmp_path: Path, measured: list[tuple[int, str]]) -> None:
    partial = interrupt(tmp_path / "1")
    assert {one.name: one.ours_rounds for one in partial.rows} == {"a": [1.0, 3.0], "b": [2.0]}


def test_the_next_run_continues_an_interrupted_benchmark(tmp_path: Path, measured: list[tuple[int, str]]) -> None:
    interrupt(tmp_path / "1")
    listener = Listener()
    result = run(tmp_path / "2", listener)
    assert {one.name: one.ours_rounds for one in result.rows} == {"a": [1.0, 3.0], "b": [2.0, 5.0]}
    assert measured[4:] == [(1, "b")]
    assert [step[:2] for step in listener.steps] == [(3, 4)]
    assert str(tmp_path / "1") in listener.notes[0]
    measured.append((0, "other"))
    run(tmp_path / "3")
    assert len(measured) == 6 + 4, "a complete benchmark starts again"


def test_a_line_that_was_cut_off_does_not_count(tmp_path: Path, measured: list[tuple[int, str]]) -> None:
    interrupt(tmp_path / "1")
    steps = tmp_path / "1" / "steps.jsonl"
    steps.write_bytes(steps.read_bytes()[:-5])
    run(tmp_path / "2")
    assert measured[4:] == [(1, "a"), (1, "b")]


def test_another_benchmark_neither_continues_nor_hides_an_interrupted_one(
    tmp_path: Path, measured: list[tuple[int, str]]
) -> None:
    interrupt(tmp_path / "1")
    run(tmp_path / "2", spec=msgspec.structs.replace(SPEC, question="How much more?"))
    assert len(measured) == 4 + 4
    run(tmp_path / "3")
    assert len(measured) == 4 + 4 + 1


def test_changed_code_starts_from_the_beginning(
    tmp_path: Path, measured: list[tuple[int, str]], monkeypatch: pytest.MonkeyPatch
) -> None:
    interrupt(tmp_path / "1")
    monkeypatch.setattr(environment, "code_digest", lambda: "other")
    run(tmp_path / "2")
    assert len(measured) == 4 + 4
