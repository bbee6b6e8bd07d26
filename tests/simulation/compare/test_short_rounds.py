from __future__ import annotations

import pytest

from ha.compare import short_rounds
from ha.history.comparison import FailureRun
from ha.spec.comparison import ComparedFailure, Comparison
from ha.spec.load import load_benchmark


def simulate(experiments: list[str], rounds: int) -> list[FailureRun]:
    spec = load_benchmark("stacked-or-external")
    assert isinstance(spec, Comparison)
    scenarios = [spec.scenario(spec.shapes[0], ComparedFailure(title=name, experiment=name)) for name in experiments]
    return short_rounds.simulate(scenarios, range(rounds))


@pytest.fixture(scope="module")
def failovers() -> list[FailureRun]:
    return simulate(["kill-etcd-leader"], 10)


def test_each_round_measures_another_election(failovers: list[FailureRun]) -> None:
    assert all(run.hit_leader and run.outages["write"].recovered for run in failovers)
    assert len({run.outages["write"].longest_s for run in failovers}) > 3


def test_earlier_failures_do_not_affect_a_round(failovers: list[FailureRun]) -> None:
    quorum, restarts, failover = simulate(["lose-quorum-and-recover", "rolling-restart", "kill-etcd-leader"], 1)
    assert quorum.outages["write"].at_least_s
    assert not quorum.outages["write"].until_repair, "the end of a short round is not a repair"
    assert len(restarts.machines) == len(restarts.faults) == 3
    assert failover == failovers[0]
