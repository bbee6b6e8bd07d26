"""Every file of tests/data/bad is rejected, with a problem for each wrong field."""

from pathlib import Path

import pytest

from ha.spec.load import load
from ha.spec.problems import ROOT, SpecError

BAD = Path(__file__).parents[2] / "data" / "bad"
FIELDS: dict[str, list[str]] = {
    "a-list": [ROOT],
    "anchor-bomb": [ROOT],
    "api-version-missing": ["apiVersion"],
    "api-version-unsupported": ["apiVersion"],
    "api-workload-on-a-store": [
        "workloads[0].type",
        "workloads[1].type",
        "faults[0].target",
        "expect.recovery.scheduler_takeover",
    ],
    "benchmark-cases": [
        "cases[0].workloads[0].replicas",
        "cases[0].workloads[0].type",
        "cases[0].workloads[1].type",
        "cases[0].workloads[1].type",
        "cases[1].name",
    ],
    "benchmark-duplicate-case": ["cases[0].growth_at_most", "cases[1]"],
    "benchmark-measure-unknown": ["measure", "round", "cases[0].timings", "cases[0].duration"],
    "benchmark-needs-store-alone": ["topology", "cases[2]"],
    "benchmark-of-an-experiment": ["cases[0].topology", "cases[1].topology"],
    "benchmark-simulates-real-etcd": ["cases[0].topology"],
    "benchmark-value-unknown": ["cases[2].tells"],
    "benchmark-without-measure": ["measure", "rounds"],
    "binary": [ROOT],
    "binary-without-haproxy": ["load_balancer.binary"],
    "binary-without-real-etcd": ["etcd.binary"],
    "bound-inverted": ["expect.unavailability.write.longest"],
    "claim-empty": ["claim"],
    "component-not-of-role": ["faults[0].target.component"],
    "component-unknown": ["faults[0].target.component"],
    "conviction-needs-control-plane": ["expect.conviction.by"],
    "conviction-needs-log-digests": ["expect.conviction.by"],
    "conviction-needs-workload": ["expect.conviction.by"],
    "conviction-unknown": ["expect.conviction.engine", "expect.conviction.by"],
    "conviction-without-checker": ["expect.conviction.by"],
    "core-cannot-serve": ["liveness.core[1]", "liveness.core", "liveness.core", "liveness.core"],
    "count-a-fraction": ["nodes[0].count"],
    "count-a-word": ["nodes[0].count"],
    "count-too-large": ["nodes[1].count"],
    "count-zero": ["nodes[1].count"],
    "directory": [ROOT],
    "disk-fault-without-member": ["faults[0].target", "faults[1].target", "faults[2].target.component"],
    "duplicate-core-node": ["liveness.core[1]"],
    "duplicate-key": ["name"],
    "duplicate-role": ["nodes[2].role"],
    "duration-without-unit": ["duration"],
    "empty": [ROOT],
    "engine-unknown": ["etcd.engine"],
    "every-before-undone": ["faults[0].every"],
    "expectation-not-measurable": ["expect.unavailability.service", "expect.recovery.pods_running_elsewhere"],
    "experiment-and-its-topologies": [
        "topologies[1]",
        "faults[0].target",
        "faults[1].at",
        "faults[1].target",
        "faults[1].target",
        "expect.recovery.load_balancer_detection",
    ],
    "external-without-etcd-nodes": ["etcd.topology"],
    "fault-after-the-end": ["faults[0].at"],
    "fault-fields": [
        "faults[0].latency",
        "faults[1].latency",
        "faults[2].target.component",
        "faults[3].from",
        "faults[4].for",
    ],
    "fault-lasts-beyond-the-end": ["faults[0].for"],
    "branch-times": ["branches[0].at", "branches[1].at"],
    "fault-moments": [
        "experiment.faults[0].at",
        "experiment.faults[1].every",
        "experiment.faults[2].when.process",
        "experiment.faults[3].when",
    ],
    "fault-moment-unknown": ["faults[0].when", "faults[1].when.log", "faults[2].when"],
    "fault-unknown": ["faults[0].fault"],
    "fault-values": ["faults[0].offset", "faults[1].latency", "faults[2].rate", "faults[3].direction"],
    "field-unknown": ["etcd.topologie"],
    "haproxy-unsupported-fault": ["experiment.faults[3].target"],
    "haproxy-without-load-balancer": ["load_balancer.engine"],
    "kind-missing": ["kind"],
    "kind-unknown": ["kind"],
    "link-fault-without-other-end": ["faults[0].target", "faults[1].from", "faults[2].from"],
    "many-problems": ["nodes[0].count", "nodes[1].rol", "nodes[1].role", "etcd", "timings.etcd_elektion"],
    "mutant-in-the-real-world": ["mutant"],
    "mutant-unknown": ["mutant"],
    "name-a-number": ["name"],
    "name-not-a-label": ["name"],
    "no-control-plane": ["nodes"],
    "nodes-a-mapping": ["nodes"],
    "nodes-empty": ["nodes"],
    "nodes-missing": ["nodes"],
    "null-byte": [ROOT],
    "only-a-comment": [ROOT],
    "partition-of-too-few-nodes": ["faults[0].target", "faults[1].target", "faults[2].from"],
    "real-etcd-in-simulation": ["topology"],
    "real-etcd-settings": ["etcd.reads", "timings.etcd_heartbeat", "timings.etcd_election"],
    "real-etcd-unsupported-fault": ["experiment.faults[2].target", "experiment.faults[3].target"],
    "recovery-phase-unknown": ["expect.recovery.raft_elections"],
    "reference-circle-a": ["topology", "topology"],
    "reference-circle-b": ["topology", "topology"],
    "reference-circular": ["topology"],
    "reference-dangling": ["experiment"],
    "reference-not-valid": ["topology", "nodes[1].count"],
    "reference-of-wrong-kind": ["topology", "experiment"],
    "restart-with-duration": ["faults[0].for"],
    "role-unknown": ["nodes[1].role"],
    "scenario-and-its-parts": ["experiment.faults[0].at", "experiment.faults[0].target", "mutant"],
    "scenario-inline-does-not-fit": [
        "topology.nodes[1].role",
        "experiment.topologies[1]",
        "experiment.workloads[0].replicas",
        "experiment.faults[1].at",
    ],
    "scenario-inline-problems": [
        "topology.apiVersion",
        "topology.nodes[0].count",
        "experiment.workloads",
        "experiment.workload",
    ],
    "scenario-inline-target-not-there": ["experiment.faults[0].target"],
    "scenario-topology-a-list": ["topology", "experiment"],
    "scenario-without-target": ["experiment", "faults[0].target", "expect.recovery.pods_running_elsewhere"],
    "seed-negative": ["seed"],
    "stacked-with-etcd-nodes": ["nodes[1].role"],
    "store-alone-with-a-worker": ["nodes"],
    "syntax-tab": [ROOT],
    "syntax-unclosed": [ROOT],
    "tag": ["nodes"],
    "target-no-such-node": ["faults[0].target"],
    "target-not-on-every-topology": ["faults[0].target"],
    "target-unknown": ["faults[0].target"],
    "timings-election-too-short": ["timings.etcd_election"],
    "timings-not-a-duration": ["timings.etcd_election"],
    "timings-preset-unknown": ["timings"],
    "too-deep": [ROOT],
    "topology-is-an-experiment": ["topologies[0]"],
    "topology-unknown": ["topologies[0]"],
    "two-documents": [ROOT],
    "version-without-real-etcd": ["etcd.version"],
    "virtual-ip-intervals": ["virtual_ip.advert_interval", "virtual_ip.garp_refresh"],
    "virtual-ip-keepalived-on-loopback": ["network"],
    "virtual-ip-of-one-load-balancer": ["virtual_ip"],
    "virtual-ip-placed-twice": ["load_balancer.placement"],
    "workload-field-of-another": ["workloads[0].keys"],
    "workload-unknown": ["workloads[0].type"],
    "workloads-without-writes": ["workloads", "faults[0].at"],
    "world-unknown": ["world"],
}
WITHOUT_LINES = {"binary", "directory", "empty", "null-byte", "only-a-comment"}


def problems(name: str):
    with pytest.raises(SpecError) as caught:
        load(BAD / f"{name}.yaml")
    return caught.value.problems


@pytest.mark.parametrize("name", sorted(FIELDS))
def test_every_wrong_field_is_reported_with_its_file_and_line(name: str) -> None:
    found = problems(name)
    assert [problem.field for problem in found] == FIELDS[name]
    assert found[0].file == str(BAD / f"{name}.yaml")
    assert all(problem.line for problem in found) == (name not in WITHOUT_LINES)


def test_every_bad_file_is_in_the_table() -> None:
    assert {path.stem for path in BAD.iterdir()} == set(FIELDS)


@pytest.mark.parametrize(
    ("name", "suggestions"),
    [
        ("kind-unknown", ["Topology"]),
        ("mutant-unknown", ["vote-twice"]),
        ("field-unknown", ["topology"]),
        ("fault-unknown", ["kill"]),
        ("target-unknown", ["etcd-leader"]),
        ("timings-preset-unknown", ["fast"]),
        ("world-unknown", ["sim"]),
        ("conviction-unknown", ["pysyncobj-stock", "durability"]),
        ("benchmark-measure-unknown", ["simulation-speed", "rounds", "upstream", ""]),
    ],
)
def test_a_misspelled_name_gets_a_suggestion(name: str, suggestions: list[str]) -> None:
    assert [problem.nearest for problem in problems(name)] == suggestions


def test_a_problem_reads_like_a_compiler_message() -> None:
    path = BAD / "duplicate-role.yaml"
    assert str(problems("duplicate-role")[0]) == (
        f"{path}:4: nodes[2].role: duplicate role 'worker'; allowed: each role once"
    )
