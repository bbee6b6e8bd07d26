"""Cases of `ha fuzz` are valid, and vary enough to find bugs."""

from __future__ import annotations

from collections import Counter
from functools import cache
from itertools import pairwise
from pathlib import Path
from typing import get_args

import pytest

from ha.fuzz.cases import cases
from ha.fuzz.drawing import draw, shrink
from ha.fuzz.schedules import VOCABULARY
from ha.fuzz.tasks import Space
from ha.spec import FaultName, Scenario
from ha.spec.load import check_overridden, load, load_scenario, load_topology
from ha.spec.write import dump

_SEEDS = range(150)


@cache
def _space(name: str) -> Space:
    topology = load_topology(name)
    return Space(topology=topology, mutant=None)


@cache
def _case(name: str, seed: int) -> Scenario:
    return draw(cases(_space(name), seed), seed)


def _drawn(name: str) -> list[Scenario]:
    return [_case(name, seed) for seed in _SEEDS]


@pytest.mark.parametrize("name", ["stacked-3", "external-3", "etcd-3", "single-node"])
def test_every_case_survives_a_round_trip_through_a_file(name: str, tmp_path: Path) -> None:
    """Loading validates it: targets exist, faults begin before the end, the core can serve."""
    for seed in range(10):
        case = _case(name, seed)
        file = tmp_path / "case.yaml"
        file.write_text(dump(case))
        assert load(file) == case
        check_overridden(case, load_scenario(file))


def test_no_case_is_larger_than_the_topology() -> None:
    space = _space("external-3").topology
    for case in (_case("external-3", seed) for seed in range(50)):
        for role in ("control-plane", "worker", "etcd"):
            assert case.topology.count(role) <= space.count(role)
        assert case.experiment.duration_s < 120


def test_cases_vary_in_every_respect() -> None:
    drawn = _drawn("stacked-3")
    faults = [fault for case in (*drawn, *_drawn("etcd-3")) for fault in case.experiment.faults]
    assert {fault.fault for fault in faults} == {kind for _, kind in VOCABULARY}
    assert set(get_args(FaultName)) - {kind for _, kind in VOCABULARY} == {"torn-write"}, "power cuts also tear writes"
    assert {w.type for case in drawn for w in case.experiment.workloads} == {
        "register",
        "create",
        "deployment",
        "store",
        "lock",
        "put",
        "churn",
        "watch",
    }
    assert {case.topology.timings_name for case in drawn} == {"fast", "explicit", "upstream"}
    assert 0.6 < sum(case.topology.store_alone for case in drawn) / len(drawn) < 0.9
    assert {case.topology.count(case.topology.etcd_role) for case in drawn} == {1, 2, 3}
    assert any(fault.every_s for fault in faults)
    assert any(fault.for_s is None for fault in faults)
    assert {fault.when for fault in faults} == {None, "election", "snapshot-sent"}
    assert {fault.target.component for fault in faults} >= {None, "etcd", "kube-apiserver", "kubelet"}


def test_most_cases_repeat_a_kind_of_fault() -> None:
    """Swarm testing: a kind that a case omits cannot mask the others."""
    many = [case.experiment.faults for case in _drawn("stacked-3") if len(case.experiment.faults) >= 4]
    assert len(many) > 15
    kinds = [Counter(fault.fault for fault in faults) for faults in many]
    assert sum(max(kind.values()) >= 2 for kind in kinds) > 0.7 * len(kinds)


def test_in_many_cases_members_flap_and_in_some_their_disks_are_slow() -> None:
    """Elections, restarts and snapshots rarely overlap by chance, and fast disks lose little."""
    drawn = [case.experiment.faults for case in _drawn("etcd-3")]
    again = [faults for faults in drawn if any(f.every_s and f.fault in ("kill", "partition", "pause") for f in faults)]
    slow = [faults for faults in again if any(f.fault == "slow-disk" and f.for_s is None for f in faults)]
    assert len(again) > len(drawn) / 3
    assert len(slow) > len(drawn) / 15


def test_in_some_cases_a_deposed_lease_holder_returns() -> None:
    cases_of_leaders = {
        fault.target.select: (case, fault)
        for case in _drawn("stacked-3")
        for fault in case.experiment.faults
        if fault.target.select.endswith(("scheduler-leader", "manager-leader"))
        and (fault.for_s or 0) > case.topology.timings.lease_duration
    }
    assert "scheduler-leader" in cases_of_leaders


def test_in_some_cases_a_node_is_away_until_its_pods_are_evicted() -> None:
    lost = [
        case
        for case in _drawn("stacked-3")
        if any((fault.for_s or 0) > 13 for fault in case.experiment.faults) and case.topology.timings_name == "explicit"
    ]
    assert len(lost) > 1
    for case in lost:
        assert any(workload.type == "deployment" for workload in case.experiment.workloads)


def test_faults_are_close_to_each_other() -> None:
    gaps = [
        later.at_s - earlier.at_s
        for case in _drawn("etcd-3")
        for faults in [sorted(case.experiment.faults, key=lambda fault: fault.at_s)]
        for earlier, later in pairwise(faults)
        if case.topology.timings_name == "fast"
    ]
    assert sum(gap < 0.1 for gap in gaps) > len(gaps) / 5


def test_cores_omit_nodes() -> None:
    drawn = _drawn("stacked-3")
    out = [
        set(case.topology.names(case.topology.etcd_role)) - set(case.experiment.liveness.core)
        for case in drawn
        if case.experiment.liveness is not None and case.topology.count(case.topology.etcd_role) == 3
    ]
    assert {frozenset(nodes) for nodes in out if nodes} >= {frozenset({f"etcd-{i}"}) for i in (1, 2, 3)}
    assert sum(map(bool, out)) > len(out) / 2


def test_a_failing_case_shrinks_to_the_faults_and_nodes_that_it_needs() -> None:
    def fails(case: Scenario) -> bool:
        return sum(fault.fault == "kill" for fault in case.experiment.faults) >= 2

    seed = next(seed for seed in _SEEDS if fails(_case("stacked-3", seed)))
    smallest = shrink(cases(_space("stacked-3"), seed), seed, fails)
    assert [fault.fault for fault in smallest.experiment.faults] == ["kill", "kill"]
    assert len(smallest.topology.node_roles) <= 3
