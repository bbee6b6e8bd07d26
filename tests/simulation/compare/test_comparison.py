from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from ha.cluster.system import KUBERNETES
from ha.compare.comparison import compare
from ha.compare.outages import summarize
from ha.compare.report.statements import STATEMENTS, examine
from ha.experiment.simulation import run_scenario
from ha.history.comparison import ComparisonResult
from ha.spec import Workload
from ha.spec.comparison import ComparedFailure, Comparison
from ha.spec.load import load, load_benchmark
from tests.unit.compare.test_measure import Listener

FILE = """\
apiVersion: ha/v1
kind: Benchmark
name: small
question: What does a power cut cost?
measure: comparison
of: [single-node, single-node-external]
world: sim
rounds: 2
full_rounds: 1
hold: until-settled
failures:
  - {title: Power cut, experiment: cold-restart}
  - {title: Power cut again, experiment: cold-restart}
workloads: [{type: register, clients: 2, rate: 20}]
"""


@pytest.fixture(scope="module")
def compared(tmp_path_factory: pytest.TempPathFactory) -> ComparisonResult:
    directory = tmp_path_factory.mktemp("comparison")
    (directory / "small.yaml").write_text(FILE)
    spec = load(directory / "small.yaml")
    assert isinstance(spec, Comparison)

    def keep(_run: object, _directory: Path) -> None:
        pytest.fail("a simulation has no run directory")

    return compare(spec, jobs=2, listener=Listener(), directory=directory, repeat="", keep=keep)


def test_each_failure_runs_once_per_topology_and_round(compared: ComparisonResult) -> None:
    """Two rows with the same experiment share their runs."""
    assert sorted((run.round, run.topology) for run in compared.runs) == [
        (i, topology) for i in (0, 1) for topology in ("single-node", "single-node-external")
    ]
    assert {(run.is_short, run.verdict) for run in compared.runs} == {(False, "pass"), (True, "inconclusive")}


def test_power_cut_stops_writes_until_the_machines_are_back(compared: ComparisonResult) -> None:
    for run in compared.runs:
        assert not run.outages["write"].recovered
        assert run.outages["write"].until_repair != run.is_short
        assert run.is_short == (run.round == 1)
        if not run.is_short:
            assert run.outages["write"].longest_s >= run.faults[0].end_s
            assert run.redundant_s is not None


def test_other_runs_settle_their_statements(compared: ComparisonResult) -> None:
    experiments = {run.experiment for run in compared.other_runs}
    assert {one.experiment: examine(one, compared).verdict for one in STATEMENTS if one.experiment in experiments} == {
        "lose-one-of-two": "No",
        "lose-two-of-five": "Yes",
        "kill-worker": "No",
    }


def test_only_cached_reads_work_without_etcd(compared: ComparisonResult) -> None:
    works = {
        (pairs.topology, *one.machines): [group for group, works in one.works.items() if works]
        for pairs in compared.pairs
        for one in pairs.outcomes
    }
    assert works == {
        ("single-node", "control-plane-1", "control-plane-1"): [],
        ("single-node-external", "control-plane-1", "control-plane-1"): [],
        ("single-node-external", "control-plane-1", "etcd-1"): [],
        ("single-node-external", "etcd-1", "etcd-1"): ["cached-read"],
    }


@pytest.mark.slow
def test_rollouts_resume_while_two_control_planes_are_down() -> None:
    """With external etcd, the takeover is slow enough to be mistaken for an outage until repair."""
    spec = load_benchmark("stacked-or-external")
    assert isinstance(spec, Comparison)
    rollouts = [Workload(type="rollout", replicas=1, rate_per_s=4.0), Workload(type="create", rate_per_s=10.0)]
    spec = msgspec.structs.replace(spec, world="sim", workloads=rollouts)
    scenario = spec.scenario(spec.shapes[1], ComparedFailure(title="Two", experiment="lose-two-control-planes"))
    run, _ = run_scenario(KUBERNETES, scenario, seed=1)
    found = summarize(run, scenario, 0).outages["rollout"]
    assert found.longest_s > 1, "the active controller-manager or scheduler was hit"
    assert found.recovered
