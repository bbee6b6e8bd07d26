from pathlib import Path

import pytest

from ha.history.result import FaultRecord
from ha.live.saved import experiment
from ha.spec import Fault, Target
from ha.spec.load import load_scenario, load_topology
from tests.unit.live.sample import stacked


def record(index: int, node: str, injected_s: float, undone_s: float | None) -> FaultRecord:
    return FaultRecord(
        index=index, fault="", target=node, nodes=[node], injected_s=injected_s, undone_s=undone_s, attested=True
    )


def schedule(
    tmp_path: Path, hits: list[tuple[str, float, float | None]], leader: str
) -> list[tuple[str, float, float | None]]:
    """Save and load faults: the nodes that they hit, their begin and their end."""
    faults = [Fault(fault="kill", target=Target(select=node), at_s=0.0) for node, _, _ in hits]
    records = [record(index, *hit) for index, hit in enumerate(hits)]
    file = tmp_path / "saved.yaml"
    leaders = dict.fromkeys(range(len(hits)), leader)
    file.write_text(experiment(stacked(), faults, records, leaders, now_s=110.0) or "")
    found = load_scenario(str(file), None).scenario.experiment.faults
    return [(fault.target.select, fault.at_s, fault.for_s) for fault in found]


def test_saved_experiment_has_the_same_faults_in_order(tmp_path: Path) -> None:
    hits = [("control-plane-2", 100.0, 103.5), ("worker-1", 102.0, None)]
    expected = [("control-plane-2", 2.0, 3.5), ("worker-1", 4.0, 8.0)]
    assert schedule(tmp_path, hits, "control-plane-2") == expected


def test_fault_of_the_leader_hits_the_leader_again(tmp_path: Path) -> None:
    hits = [("control-plane-2", 100.0, 101.0), ("control-plane-1", 105.0, 106.0)]
    assert [select for select, *_ in schedule(tmp_path, hits, "control-plane-2")] == ["etcd-leader", "control-plane-1"]


def test_long_time_without_a_fault_is_shortened(tmp_path: Path) -> None:
    hits = [("worker-1", 100.0, 101.0), ("worker-1", 1000.0, 1005.0), ("worker-1", 1010.0, 1011.0)]
    assert schedule(tmp_path, hits, "control-plane-2") == [
        ("worker-1", 2.0, 1.0),
        ("worker-1", 33.0, 5.0),
        ("worker-1", 43.0, 1.0),
    ]


def test_without_a_fault_there_is_no_experiment() -> None:
    assert experiment(stacked(), [], [], {}, now_s=5.0) is None


@pytest.mark.parametrize("name", ["etcd-3", "single-node", "external-3"])
def test_saved_clients_fit_the_topology(tmp_path: Path, name: str) -> None:
    shape, file = load_topology(name), tmp_path / "saved.yaml"
    node = next(iter(shape.node_roles))
    fault = Fault(fault="kill", target=Target(select=node), at_s=0.0)
    file.write_text(experiment(shape, [fault], [record(0, node, 1.0, 2.0)], {}, now_s=3.0) or "")
    assert load_scenario(str(file), None).scenario.topology.name == name
