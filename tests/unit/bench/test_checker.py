from __future__ import annotations

import gc
from collections.abc import Iterator
from pathlib import Path

import pytest

from ha.bench.runner import bench
from ha.spec import Benchmark
from ha.spec.load import load
from tests.unit.compare.test_measure import Listener

FILE = """\
apiVersion: ha/v1
kind: Benchmark
name: quick
question: How long?
measure: checker
rounds: 2
recorded_from: Another machine.
cases:
  - {operations: 100}
  - {operations: 1000, at_most: 60s, memory_at_most_mib: 0.001, growth_at_most: 1000, recorded: a while}
  - {operations: 100, tells: values}
"""


@pytest.fixture
def few_objects() -> Iterator[None]:
    """Hide the objects of other tests from the garbage collector, which runs before every measurement."""
    gc.freeze()
    yield
    gc.unfreeze()


@pytest.mark.usefixtures("few_objects")
def test_transactions_are_measured_on_correct_and_broken_stores(tmp_path: Path) -> None:
    path = tmp_path / "quick.yaml"
    cases = [
        f"{{operations: 200, tells: lists, {field}}}" for field in ("isolation: snapshot-isolation", "store: broken")
    ]
    path.write_text(f"{FILE.partition('cases:')[0]}cases: [{', '.join(cases)}]")
    spec = load(path)
    assert isinstance(spec, Benchmark)
    result = bench(spec, jobs=1, listener=Listener(), directory=tmp_path, repeat="")
    assert [line[0] for line in result.tables[0].rows] == [
        "200, lists, snapshot-isolation",
        "200, lists, not serializable",
    ]


@pytest.mark.usefixtures("few_objects")
def test_the_checker_is_measured_by_time_memory_and_growth(tmp_path: Path) -> None:
    path = tmp_path / "quick.yaml"
    path.write_text(FILE)
    spec = load(path)
    assert isinstance(spec, Benchmark)
    result = bench(spec, jobs=1, listener=Listener(), directory=tmp_path, repeat="")
    assert [(r.name.partition(":")[0], r.unit, r.met) for r in result.rows] == [
        ("100, revisions", "ms of a core", None),
        ("100, revisions", "MiB", None),
        ("1,000, revisions", "ms of a core", True),
        ("1,000, revisions", "MiB", False),
        ("1,000, revisions", "x", True),
        ("100, values", "ms of a core", None),
        ("100, values", "MiB", None),
    ]
    assert all(r.ours > 0 and r.reference is None for r in result.rows)
    methods, recorded = result.tables
    assert [line[1] for line in methods.rows][:2] == ["by revision", "by revision"]
    assert str(methods.rows[2][1]).startswith("by search")
    assert [line[:2] for line in recorded.rows] == [["1,000, revisions", "a while"]]
