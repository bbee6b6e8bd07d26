from __future__ import annotations

from ha.model.controlplane.scheduler.cache import NodeInfo
from ha.model.controlplane.scheduler.volumes import PodVolumes, UnboundClaim
from ha.model.kube.kinds import Object
from ha.model.kube.volumes import NO_PROVISIONER, PROVISIONER, SELECTED_NODE
from tests.unit.model.kube.test_volumes import claim, volume

N1, N2 = (NodeInfo(name, labels={"kubernetes.io/hostname": name}, exists=True) for name in ("n1", "n2"))


def local_volume(name: str, node: str) -> Object:
    term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}]}
    return volume(name, nodeAffinity={"required": {"nodeSelectorTerms": [term]}})


def test_a_pod_runs_only_where_its_volume_is() -> None:
    volumes = PodVolumes(bound=(local_volume("a", "n1"),))
    assert volumes.find_conflicts(N1) == []
    assert volumes.find_conflicts(N2) == ["node(s) had volume node affinity conflict"]


def test_two_claims_need_two_volumes_of_a_node() -> None:
    claims = (UnboundClaim(claim(), NO_PROVISIONER),) * 2
    existing = (local_volume("a", "n1"), local_volume("b", "n2"), local_volume("c", "n2"))
    volumes = PodVolumes(unbound=claims, existing=existing)
    assert volumes.find_conflicts(N1) == ["node(s) didn't find available persistent volumes to bind"]
    assert [found for _, found in volumes.choose(N2) or ()] == [existing[1], existing[2]]


def test_a_claim_keeps_its_selected_node() -> None:
    selected = claim()
    selected["metadata"]["annotations"] = {SELECTED_NODE: "n1"}
    volumes = PodVolumes(unbound=(UnboundClaim(selected, PROVISIONER),))
    assert volumes.choose(N1) == [(selected, None)]
    assert volumes.choose(N2) is None
