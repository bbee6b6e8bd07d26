"""The files of the catalogue are valid and found by their names."""

from functools import cache
from pathlib import Path

import pytest

from ha.spec import Experiment, Topology
from ha.spec.catalogue import catalogue, resolve
from ha.spec.faults import INSTANT
from ha.spec.load import Document, load_document, scenario, scenarios
from ha.spec.problems import SpecError
from ha.spec.rules import advice
from ha.spec.timings import FAST
from tests.unit.spec.conftest import TOPOLOGY

FILES = catalogue()
EXPERIMENTS = [name for name, path in FILES.items() if path.parent.name == "chaos"]
TOPOLOGIES = [name for name, path in FILES.items() if path.parent.name == "topologies"]
UNWISE = "stacked-2"
"""It shows that two etcd members are worse than one, so `advice` must say so."""


@cache
def document(name: str) -> Document:
    return load_document(FILES[name])


def experiment(name: str) -> Experiment:
    spec = document(name).spec
    assert isinstance(spec, Experiment)
    return spec


@pytest.mark.parametrize("name", FILES)
def test_a_file_has_the_name_of_its_content(name: str) -> None:
    assert document(name).spec.name == name


def test_every_pattern_exists_with_stacked_and_external_etcd() -> None:
    shapes = [document(name).spec for name in TOPOLOGIES]
    patterns = {
        (min(shape.count("control-plane"), 2), shape.count("worker") > 0, shape.etcd.topology)
        for shape in shapes
        if isinstance(shape, Topology) and not shape.store_alone
    }
    several = [(1, False), (1, True), (2, True)]
    assert patterns == {(*pattern, etcd) for pattern in several for etcd in ("stacked", "external")}


@pytest.mark.parametrize("name", TOPOLOGIES)
def test_a_topology_runs_alone_and_has_a_description(name: str) -> None:
    spec = document(name).spec
    assert isinstance(spec, Topology)
    assert spec.description
    assert spec.timings_name != "upstream"
    if not name.endswith(("-stock", "-old")):  # the default experiment makes no claim for a broken store
        assert bool(advice(scenario(name))) == (name == UNWISE)


@pytest.mark.parametrize("name", EXPERIMENTS)
def test_an_experiment_needs_no_advice_on_any_of_its_topologies(name: str) -> None:
    has_advice = [bool(advice(one.scenario)) for one in scenarios(document(name))]
    assert has_advice == [topology == UNWISE for topology in experiment(name).topologies]


@pytest.mark.parametrize("name", EXPERIMENTS)
def test_an_experiment_is_tuned_and_leaves_time_to_recover_from_the_last_fault(name: str) -> None:
    spec = experiment(name)
    assert spec.tuned_for == "fast"
    for fault in spec.faults:
        if fault.fault not in INSTANT and not fault.is_permanent:
            assert fault.for_s is not None
            assert spec.duration_s - fault.at_s - fault.for_s >= 2


def test_the_default_experiment_is_light_and_short_but_writes_during_every_election() -> None:
    spec = experiment("kill-etcd-leader")
    rates_per_s = {one.type: one.rate_per_s or 0 for one in spec.workloads}
    assert sum(rates_per_s.values()) <= 50
    assert 1 / rates_per_s["create"] < FAST.etcd_election / 2
    assert spec.duration_s <= 15


def test_a_file_takes_precedence_over_a_name_and_a_name_over_a_directory(
    write, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "stacked-3").mkdir()
    write("external-3", TOPOLOGY)
    assert resolve("external-3") == Path("external-3")
    assert resolve("stacked-3").name == "stacked-3.yaml"


def test_the_installed_package_carries_its_catalogue(write, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "ha" / "catalogue").mkdir(parents=True)
    path = write("ha/catalogue/topologies/only.yaml", TOPOLOGY)
    monkeypatch.setattr("importlib.resources.files", lambda _: tmp_path / "ha")
    assert catalogue() == {"only": path}


def message(name: str, *kinds: str) -> str:
    with pytest.raises(SpecError) as caught:
        resolve(name, kinds=kinds)
    return str(caught.value)


def test_an_unknown_name_gets_the_nearest_one_of_its_kind() -> None:
    assert message("kil-etcd-leader", "topology", "experiment") == (
        "unknown experiment 'kil-etcd-leader': did you mean 'kill-etcd-leader'? (ha list shows all)"
    )
    assert "'memory'" in message("memry", "benchmark")
    assert "'kill-worker'" in message("chaos/kil-worker.yaml", "experiment")


def test_an_unknown_name_gets_at_most_five_names() -> None:
    text = message("nothing like it", "topology", "experiment")
    assert sum(name in text.split("known are ")[1].split(", ") for name in FILES) == 5
