import pytest

from ha.spec.load import scenario
from ha.spec.problems import SpecError
from ha.spec.rules import advice, hints, hits_a_target_twice, hits_member_links
from tests.unit.spec.conftest import TOPOLOGY

EXPERIMENT = """\
apiVersion: ha/v1
kind: Experiment
name: short
claim: x
topologies: [{topology}]
duration: 10s
workloads: [{{type: register}}]
faults: [{{{fault}, at: 3s}}]
"""


def test_advice_covers_an_even_number_of_members_and_other_topologies(write) -> None:
    path = write("t.yaml", TOPOLOGY.replace("count: 3", "count: 4"))
    members, claim = advice(scenario(path, "cold-restart"))
    assert "4 etcd members" in members
    assert "not for mine" in claim
    assert advice(scenario("stacked-3")) == []


@pytest.mark.parametrize(
    ("topology", "target", "wiped"),
    [
        ("stacked-3", "{select: etcd, take: majority}", "2 of 3"),
        ("stacked-3", "control-plane", "3 of 3"),
        ("external-5", "etcd-followers", "4 of 5"),
        ("single-node", "etcd-leader", "1 of 1"),
        ("stacked-3", "etcd-leader", None),
        ("stacked-5", "{select: etcd, take: minority}", None),
    ],
)
def test_advice_covers_the_loss_of_a_majority_of_disks(write, topology: str, target: str, wiped: str | None) -> None:
    fault = f"fault: wipe-disk, target: {target}"
    notes = advice(scenario(topology, write("e.yaml", EXPERIMENT.format(topology=topology, fault=fault))))
    assert len(notes) == (wiped is not None)
    assert wiped is None or wiped in notes[0]


@pytest.mark.parametrize(
    ("topology", "fault", "hits"),
    [
        ("stacked-3", "fault: partition, target: etcd-leader", True),
        ("stacked-3", "fault: reset, target: control-plane-1, from: control-plane-2", True),
        ("stacked-5", "fault: ring-partition, target: etcd", True),
        ("external-3", "fault: refuse, target: {select: all, take: one}, from: etcd-1", True),
        ("external-3", "fault: delay, latency: 1ms, target: etcd, from: control-plane", False),
        ("external-3", "fault: partition, target: control-plane-1", False),
        ("external-3", "fault: refuse, target: etcd-1, from: {select: etcd-leader, take: one}", True),
        ("stacked-3", "fault: partition, target: control-plane-1, from: worker", False),
        ("external-single", "fault: partition, target: etcd", False),
        ("stacked-3", "fault: kill, target: etcd-leader", False),
    ],
)
def test_faults_that_may_hit_links_between_members_are_recognized(write, topology: str, fault: str, hits) -> None:
    spec = scenario(topology, write("e.yaml", EXPERIMENT.format(topology=topology, fault=fault)))
    assert hits_member_links(spec.topology, spec.experiment) == hits


@pytest.mark.parametrize(
    ("fault", "is_hinted"),
    [
        ("fault: kill, target: {select: etcd, component: etcd}, for: 1s", True),
        ("fault: kill, target: {select: etcd, component: etcd}", False),
        ("fault: kill, target: etcd, for: 1s", False),
        ("fault: stop, target: {select: etcd, component: etcd}, for: 1s", False),
    ],
)
def test_a_crash_with_a_duration_gets_a_hint_to_stop(write, fault: str, *, is_hinted: bool) -> None:
    loaded = scenario("stacked-3", write("e.yaml", EXPERIMENT.format(topology="stacked-3", fault=fault)))
    assert ["'stop'" in hint for hint in hints(loaded.experiment)] == [True] * is_hinted


@pytest.mark.parametrize(
    "ends",
    [
        "target: etcd-leader, from: {select: etcd, take: minority}",
        "target: {select: etcd, take: one}, from: {select: etcd, take: minority}",
        "target: {select: etcd-leader, take: one}, from: etcd-leader",
    ],
)
def test_a_partition_that_can_never_have_a_link_is_refused(write, ends: str) -> None:
    with pytest.raises(SpecError) as refused:
        scenario(
            "stacked-3", write("e.yaml", EXPERIMENT.format(topology="stacked-3", fault=f"fault: partition, {ends}"))
        )
    assert [problem.field.removesuffix(".take") for problem in refused.value.problems] == ["faults[0].from"]


def test_faults_may_overlap_on_one_target(write) -> None:
    two = "fault: pause, target: etcd, at: 1s}, {fault: kill, target: etcd"
    loaded = scenario("stacked-3", write("e.yaml", EXPERIMENT.format(topology="stacked-3", fault=two)))
    assert hits_a_target_twice(loaded.experiment)


def test_rigs_need_monitors(write) -> None:
    text = EXPERIMENT.format(topology="stacked-3", fault="fault: kill, target: etcd-leader")
    with pytest.raises(SpecError, match="rigs without monitors"):
        scenario("stacked-3", write("e.yaml", f"{text}internals: [rigs]\n"))
