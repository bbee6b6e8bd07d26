from random import Random

import pytest

from ha.model.controlplane.scheduler.cache import NodeInfo, PodInfo, Resources, _extended
from ha.model.controlplane.scheduler.placement import Unschedulable, place
from ha.model.kube.node_affinity import PREFERRED, REQUIRED


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_placement_depends_on_the_seed_and_not_on_the_order_of_nodes(seed: int) -> None:
    nodes = [NodeInfo(f"n{i}", Resources(1000, 2**30), 10, exists=True) for i in range(5)]
    pod = PodInfo.of({"metadata": {"name": "a", "uid": "u"}, "spec": {"containers": [{}]}})
    assert place(pod, nodes, Random(seed)) == place(pod, nodes[::-1], Random(seed))


ZONE = {"topologyKey": "zone", "labelSelector": {"matchLabels": {"app": "web"}}}
APART = {"affinity": {"podAntiAffinity": {REQUIRED: [ZONE]}}}
IN_B = {"matchExpressions": [{"key": "zone", "operator": "In", "values": ["b"]}]}


def zones(*specs: dict) -> str:
    """Place Pods on three nodes in zone a and one in zone b. Return their zones, sorted, with - for none."""
    nodes = {n: NodeInfo(n, Resources(9000, 2**34), 10, {"zone": n[0]}, exists=True) for n in ("a1", "a2", "a3", "b1")}
    found = []
    for i, spec in enumerate(specs):
        meta = {"name": str(i), "uid": str(i), "labels": {"app": "web"}}
        pod = PodInfo.of({"metadata": meta, "spec": {"containers": [{}], **spec}})
        node = place(pod, nodes.values(), Random(1))
        found.append("-" if isinstance(node, Unschedulable) else node[0])
        if isinstance(node, str):
            nodes[node].add_pod(pod)
    return "".join(sorted(found))


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({}, "aaab"),
        (APART, "--ab"),
        ({"affinity": {"podAntiAffinity": {REQUIRED: [{**ZONE, "namespaces": ["other"]}]}}}, "aaab"),
        ({"affinity": {"podAntiAffinity": {PREFERRED: [{"weight": 1, "podAffinityTerm": ZONE}]}}}, "aabb"),
        ({"affinity": {"podAffinity": {REQUIRED: [ZONE]}}}, "aaaa"),
        ({"affinity": {"nodeAffinity": {PREFERRED: [{"weight": 1, "preference": IN_B}]}}}, "bbbb"),
        ({"topologySpreadConstraints": [ZONE]}, "aabb"),
        ({"topologySpreadConstraints": [{**ZONE, "minDomains": 3}]}, "--ab"),
        ({"topologySpreadConstraints": [{**ZONE, "whenUnsatisfiable": "ScheduleAnyway"}]}, "aabb"),
        ({"containers": [{"resources": {"requests": {"example.com/gpu": "1"}}}]}, "----"),
    ],
)
def test_rules_decide_the_zones_of_four_replicas(spec: dict, expected: str) -> None:
    assert zones(*[spec] * 4) == expected


@pytest.mark.parametrize(("size", "fits"), [("10Gi", True), ("11Gi", False)])
def test_a_pod_needs_its_ephemeral_storage(size: str, *, fits: bool) -> None:
    node = NodeInfo("n", max_pods=1, exists=True, extended=_extended({"ephemeral-storage": "10Gi"}))
    spec = {"containers": [{"resources": {"requests": {"ephemeral-storage": size}}}]}
    pod = PodInfo.of({"metadata": {"name": "a", "uid": "u"}, "spec": spec})
    assert (place(pod, [node], Random(1)) == "n") == fits


def test_anti_affinity_keeps_later_pods_away() -> None:
    assert zones({**APART, "nodeSelector": {"zone": "a"}}, {}, {}) == "abb"


def test_the_only_feasible_node_of_a_large_cluster_is_found() -> None:
    nodes = [NodeInfo(f"n{i}", max_pods=int(i == 7), exists=True) for i in range(300)]
    pod = PodInfo.of({"metadata": {"name": "a", "uid": "u"}})
    assert {place(pod, nodes, Random(seed)) for seed in range(5)} == {"n7"}


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({}, "-b"),
        ({"hostIP": ""}, "-b"),
        ({"hostIP": "127.0.0.2"}, "bb"),
        ({"hostPort": 81}, "bb"),
        ({"protocol": "UDP"}, "bb"),
    ],
)
def test_two_pods_cannot_share_a_host_port(change: dict, expected: str) -> None:
    port = {"hostPort": 80, "hostIP": "127.0.0.1"}
    specs = [{"nodeSelector": {"zone": "b"}, "containers": [{"ports": [p]}]} for p in (port, port | change)]
    assert zones(*specs) == expected
