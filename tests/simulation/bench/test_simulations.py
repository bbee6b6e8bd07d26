"""Benchmarks that simulate clusters."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from ha.bench import CannotMeasureError
from ha.bench.runner import bench
from ha.history.benchmark import BenchmarkResult
from ha.spec import Benchmark, SimulationSpeed
from ha.spec.load import load
from tests.unit.compare.test_measure import Listener

SPEED = """\
apiVersion: ha/v1
kind: Benchmark
name: small
question: How fast?
measure: simulation-speed
rounds: 2
cases:
  - {name: a store, topology: etcd-3, timings: upstream, duration: 2s}
  - {name: clients, topology: etcd-3, workloads: [{type: store, clients: 1, rate: 20}], duration: 1s}
"""
MUTANTS = """\
apiVersion: ha/v1
kind: Benchmark
name: scores
question: Is it found?
measure: mutants
topology: etcd-3
mutants: [lost-compare]
rounds: 1
within: 60s
shrink: 1s
"""


def benchmark(tmp_path: Path, text: str) -> Benchmark:
    path = tmp_path / "small.yaml"
    path.write_text(text)
    spec = load(path)
    assert isinstance(spec, Benchmark)
    return spec


def test_a_simulation_is_compared_with_idle_tasks_and_profiled(tmp_path: Path) -> None:
    listener = Listener()
    result = bench(benchmark(tmp_path, SPEED), jobs=1, listener=listener, directory=tmp_path, repeat="")
    assert [r.name for r in result.rows] == ["a store", "clients"]
    for found in result.rows:
        assert len(found.ours_rounds) == len(found.reference_rounds) == 2
        assert found.reference is not None
        assert 0 < found.ours < 20 * found.reference
    steps, *profiles = result.tables
    steps_per_s = steps.rows[0][1]
    assert isinstance(steps_per_s, int)
    assert steps_per_s > 40, "heartbeats alone are more"
    assert len(profiles) == 2
    assert any("trio/_core" in str(line[0]) for line in profiles[0].rows)
    assert [step[:2] for step in listener.steps] == [(i, 4) for i in range(4)]
    assert msgspec.json.decode(msgspec.json.encode(result), type=BenchmarkResult) == result


def test_a_cluster_that_does_not_come_up_cannot_be_measured(tmp_path: Path) -> None:
    spec = benchmark(tmp_path, SPEED)
    assert isinstance(spec, SimulationSpeed)
    (shape,) = spec.topologies.values()
    hopeless = msgspec.structs.replace(shape.timings, etcd_heartbeat=100.0, etcd_election=500.0)
    case = msgspec.structs.replace(spec.cases[0], timings=None)
    topologies = {"etcd-3": msgspec.structs.replace(shape, timings=hopeless)}
    spec = msgspec.structs.replace(spec, cases=[case], topologies=topologies)
    with pytest.raises(CannotMeasureError, match="etcd-3"):
        bench(spec, jobs=1, listener=Listener(), directory=tmp_path, repeat="")


def test_the_scoreboard_has_the_checker_and_the_times_of_a_planted_bug(tmp_path: Path) -> None:
    listener = Listener()
    result = bench(benchmark(tmp_path, MUTANTS), jobs=1, listener=listener, directory=tmp_path, repeat="")
    assert [r.name for r in result.rows[:1]] == ["lost-compare"]
    (scores,) = result.tables
    assert [line[0] for line in scores.rows] == ["lost-compare"]
    assert scores.rows[0][1:3] == ["store-model", "1 of 1"]
    rate = next(row for row in result.rows if row.name == "cases per core minute")
    assert 1 < (rate.ratio or 0) < 100, "the time of forked processes counts"
    assert len(listener.steps) == 1
