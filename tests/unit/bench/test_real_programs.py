"""``ha bench --real``, and the cases of a file that need the real programs."""

from __future__ import annotations

from pathlib import Path

import pytest

from ha.bench import bring_up, memory
from ha.bench.runner import bench
from ha.compare import clusters
from ha.history.benchmark import BenchmarkResult
from ha.spec import Topology
from ha.spec.comparison import Comparison
from ha.spec.kubernetes.engines import engine_of, real_engines
from ha.spec.load import load_benchmark
from ha.spec.problems import Problem, SpecError
from tests.unit.compare.test_measure import Listener


@pytest.mark.parametrize("name", ["api", "bring-up", "memory", "scale", "stacked-or-external"])
def test_real_chooses_the_real_programs_with_tls(name: str) -> None:
    spec = load_benchmark(name, real=True, timings="fast")
    for topology in spec.shapes if isinstance(spec, Comparison) else spec.topologies.values():
        assert {"etcd", "kubernetes"} <= {engine.name for engine in real_engines(topology)}
        assert (topology.insecure, topology.network, topology.timings_name) == (False, "namespaces", "fast")
    assert getattr(spec, "timings", None) == "fast"


@pytest.mark.parametrize(
    "name", ["checker", "failover", "fidelity", "load-balancer", "mutants", "network", "simulation", "store-throughput"]
)
def test_other_measures_refuse_real(name: str) -> None:
    with pytest.raises(SpecError, match="--real: does not apply, because the measure"):
        load_benchmark(name, real=True)


@pytest.mark.parametrize("name", ["failover", "mutants"])
def test_measures_that_choose_the_behaviour_refuse_another(name: str) -> None:
    with pytest.raises(SpecError, match="--behaviour: does not apply, because the measure"):
        load_benchmark(name, behaviour="upstream")


def test_a_real_control_plane_has_only_full_rounds() -> None:
    spec = load_benchmark("stacked-or-external", real=True)
    assert spec.first_short_round == spec.rounds > spec.full_rounds


def test_fast_timings_wait_for_the_real_keepalive() -> None:
    """Otherwise a frozen follower would seem to need a repair."""
    spec = load_benchmark("stacked-or-external", real=True, timings="fast")
    [freeze] = [one for one in spec.failures if one.experiment == "freeze-follower"]
    assert spec.scenario(spec.shapes[1], freeze).experiment.settling.writes_s_max > 40


def test_an_option_overrides_the_programs_of_a_comparison() -> None:
    spec = load_benchmark("frozen-member", load_balancer="embedded")
    assert isinstance(spec, Comparison)
    assert [engine.name for engine in real_engines(spec.shapes[0])] == ["etcd", "kubernetes"]


def test_the_real_etcd_is_not_compared_with_itself() -> None:
    with pytest.raises(SpecError, match="which is the reference"):
        load_benchmark("store-throughput", engine="etcd")


@pytest.fixture(autouse=True)
def no_processes(monkeypatch: pytest.MonkeyPatch) -> None:
    """A real control plane takes 30 s and 1000 MiB, ours 2 s and 300 MiB."""

    def is_real(topology: Topology) -> bool:
        return engine_of(topology, "control_plane").is_real

    def sizes(_spec: object, topology: Topology, _directory: Path) -> dict[str, dict[str, float]]:
        return {state: {"whole cluster": 1000 if is_real(topology) else 300, "etcd": 30} for state in ("idle", "full")}

    monkeypatch.setattr(bring_up, "_bring_up", lambda topology, _: {"ready": 30.0 if is_real(topology) else 2.0})
    monkeypatch.setattr(memory, "_measure", sizes)
    for name in ("locate_programs", "require_programs"):
        monkeypatch.setattr(clusters, name, lambda topology, _: topology)
    monkeypatch.setattr(clusters, "program_versions", lambda one: {engine.name: "1" for engine in real_engines(one)})


def measured(name: str, directory: Path, **options: object) -> BenchmarkResult:
    (directory / "run").mkdir()
    return bench(load_benchmark(name, **options), jobs=1, listener=Listener(), directory=directory / "run", repeat="")


@pytest.mark.parametrize("real", [False, True])
def test_the_real_case_of_bring_up_has_a_target_and_no_reference(tmp_path: Path, *, real: bool) -> None:
    result = measured("bring-up", tmp_path, **({"real": True} if real else {}))
    last = result.rows[-1]
    assert (last.name, last.ours, last.reference, last.at_most, last.met) == ("stacked-3, real", 30, None, 20, False)
    assert ("stacked-3" in [row.name for row in result.rows]) != real
    assert "kubernetes" in result.versions


@pytest.mark.parametrize("real", [False, True])
def test_the_real_case_of_memory_has_its_own_target(tmp_path: Path, *, real: bool) -> None:
    result = measured("memory", tmp_path, **({"real": True} if real else {}))
    idle = {row.name: (row.ours, row.at_most) for row in result.rows if row.name.startswith("whole cluster, idle")}
    assert idle == {"whole cluster, idle, real": (1000, 1536)} | ({} if real else {"whole cluster, idle": (300, 350)})
    assert result.targets_met


@pytest.mark.parametrize("name", ["bring-up", "memory"])
def test_without_the_programs_the_other_cases_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    def missing(_topology: Topology, file: str) -> Topology:
        raise SpecError(
            [Problem(file=file, field="engine", message="no Kubernetes", allowed="`ha install kubernetes`")]
        )

    monkeypatch.setattr(clusters, "require_programs", missing)
    result = measured(name, tmp_path)
    assert result.rows
    assert not any(row.name.endswith("real") for row in result.rows)
    assert "ha install kubernetes" in result.notes[0]
    assert result.targets_met is None, "a target was not measured"
