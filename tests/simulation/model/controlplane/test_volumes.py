"""Volumes and claims with a real API server, scheduler and kubelets."""

from __future__ import annotations

from typing import Any

import pytest
import trio

from ha.model.kube.conditions import condition, condition_status
from ha.model.kube.kinds import (
    EVENT,
    PERSISTENT_VOLUME,
    PERSISTENT_VOLUME_CLAIM,
    POD,
    STATEFUL_SET,
    STORAGE_CLASS,
    Kind,
    Object,
)
from tests.simulation.model.controlplane.cluster import Cluster, pod
from tests.simulation.model.controlplane.test_ordered_workloads import workload

NODES = ("n1", "n2", "n3")
CLAIM_SPEC = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


@pytest.fixture
async def cluster(cluster: Cluster) -> Cluster:
    await cluster.boot(*NODES)
    await cluster.start_scheduler()
    await cluster.start_controllers()
    return cluster


def claim(name: str, **spec: Any) -> Object:
    return {"metadata": {"name": name, "namespace": "default"}, "spec": {**CLAIM_SPEC, **spec}}


def volume(name: str, size: str = "1Gi", **spec: Any) -> Object:
    required = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": size}, "hostPath": {"path": f"/{name}"}}
    return {"metadata": {"name": name}, "spec": {**required, **spec}}


def mounting(claim_name: str) -> Object:
    """Return the part of a Pod's spec that mounts a claim."""
    container = {"name": "c", "image": "pause:1", "volumeMounts": [{"name": "data", "mountPath": "/data"}]}
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": claim_name}}]
    return {"containers": [container], "volumes": volumes}


async def phases(cluster: Cluster, kind: Kind) -> dict[str, str]:
    return {obj["metadata"]["name"]: obj["status"]["phase"] for obj in await cluster.list(kind)}


async def until_phases(cluster: Cluster, kind: Kind, wanted: dict[str, str], within_s: float = 10.0) -> None:
    async def reached() -> bool:
        return await phases(cluster, kind) == wanted

    await cluster.until(reached, within_s)


async def until_ready(cluster: Cluster, *names: str) -> None:
    """Wait until exactly these Pods exist and are ready."""

    async def ready() -> bool:
        return [p["metadata"]["name"] for p in await cluster.pods() if condition_status(p, "Ready") == "True"] == [
            *names
        ]

    await cluster.until(ready, 120)


async def reasons(cluster: Cluster) -> set[str]:
    return {event["reason"] for event in await cluster.list(EVENT)}


async def test_a_claim_gets_a_volume_on_the_node_of_its_first_pod(cluster: Cluster) -> None:
    await cluster.client.create(PERSISTENT_VOLUME_CLAIM, claim("data"))
    await trio.sleep(5)
    assert await phases(cluster, PERSISTENT_VOLUME_CLAIM) == {"data": "Pending"}
    assert "WaitForFirstConsumer" in await reasons(cluster)
    await cluster.client.create(POD, pod("a", **mounting("data")))
    await until_ready(cluster, "a")
    await until_phases(cluster, PERSISTENT_VOLUME_CLAIM, {"data": "Bound"})
    (made,) = await cluster.list(PERSISTENT_VOLUME)
    (node,) = (await cluster.nodes_of_pods()).values()
    disk = cluster.world.disk(node, "kubelet")
    path = f"volumes{made['spec']['local']['path']}"
    await disk.replace(f"{path}/file", b"kept")

    await cluster.client.delete(PERSISTENT_VOLUME_CLAIM, "data", "default")
    await trio.sleep(5)
    assert await phases(cluster, PERSISTENT_VOLUME) == {made["metadata"]["name"]: "Bound"}, "a Pod uses the claim"
    await cluster.client.delete(POD, "a", "default")
    await until_phases(cluster, PERSISTENT_VOLUME_CLAIM, {})
    await until_phases(cluster, PERSISTENT_VOLUME, {})
    assert disk.list(path) == []


async def test_each_pod_of_a_stateful_set_returns_to_its_data(cluster: Cluster) -> None:
    """A local volume does not move. So its Pod waits for a dead node, although other nodes are free."""
    template = {"metadata": {"name": "data"}, "spec": CLAIM_SPEC}
    container = mounting("")["containers"]
    sets = workload(replicas=2, volumeClaimTemplates=[template], pod={"containers": container})
    await cluster.client.create(STATEFUL_SET, sets)
    await until_ready(cluster, "web-0", "web-1")
    placed = await cluster.nodes_of_pods()
    await cluster.client.delete(POD, "web-0", "default")
    await trio.sleep(5)
    await until_ready(cluster, "web-0", "web-1")
    assert await cluster.nodes_of_pods() == placed

    await cluster.world.power_off(placed["web-1"])
    await trio.sleep(120)
    await cluster.client.delete(POD, "web-1", "default", grace_period_s=0)
    await trio.sleep(15)
    assert await cluster.nodes_of_pods() == {**placed, "web-1": ""}
    waiting = await cluster.find(POD, "web-1")
    assert "2 node(s) had volume node affinity conflict" in (condition(waiting, "PodScheduled") or {})["message"]
    await cluster.boot(placed["web-1"])
    await until_ready(cluster, "web-0", "web-1")
    assert await cluster.nodes_of_pods() == placed


async def test_a_pod_of_a_stateful_set_starts_over_without_its_claim(cluster: Cluster) -> None:
    template = {"metadata": {"name": "data"}, "spec": CLAIM_SPEC}
    container = mounting("")["containers"]
    sets = workload(replicas=1, volumeClaimTemplates=[template], pod={"containers": container})
    await cluster.client.create(STATEFUL_SET, sets)
    await until_ready(cluster, "web-0")
    (old,) = await phases(cluster, PERSISTENT_VOLUME)
    await cluster.client.delete(PERSISTENT_VOLUME_CLAIM, "data-web-0", "default")
    await cluster.client.delete(POD, "web-0", "default")
    await trio.sleep(5)
    await until_ready(cluster, "web-0")
    (new,) = await phases(cluster, PERSISTENT_VOLUME)
    assert new != old


@pytest.mark.parametrize(
    ("policy", "scaled", "deleted"),
    [
        ({}, {"data-web-0", "data-web-1"}, {"data-web-0", "data-web-1"}),
        ({"whenScaled": "Delete"}, {"data-web-0"}, {"data-web-0"}),
        ({"whenDeleted": "Delete"}, {"data-web-0", "data-web-1"}, set()),
    ],
)
async def test_a_stateful_set_may_delete_its_claims(
    cluster: Cluster, policy: dict[str, str], scaled: set[str], deleted: set[str]
) -> None:
    """`scaled` and `deleted`: the claims that exist after the set is scaled down, and after it is deleted."""
    template = {"metadata": {"name": "data"}, "spec": CLAIM_SPEC}
    spec = {"volumeClaimTemplates": [template], "persistentVolumeClaimRetentionPolicy": policy}
    await cluster.client.create(STATEFUL_SET, workload(replicas=2, **spec))
    await until_ready(cluster, "web-0", "web-1")
    await cluster.client.patch(STATEFUL_SET, "web", "default", {"spec": {"replicas": 1}})
    await trio.sleep(30)
    assert set(await phases(cluster, PERSISTENT_VOLUME_CLAIM)) == scaled
    await cluster.client.delete(STATEFUL_SET, "web", "default")
    await trio.sleep(30)
    assert set(await phases(cluster, PERSISTENT_VOLUME_CLAIM)) == deleted


async def test_a_deleted_volume_waits_for_its_node(cluster: Cluster) -> None:
    await cluster.client.create(PERSISTENT_VOLUME_CLAIM, claim("data"))
    await cluster.client.create(POD, pod("a", **mounting("data")))
    await until_ready(cluster, "a")
    (node,) = (await cluster.nodes_of_pods()).values()
    (made,) = await cluster.list(PERSISTENT_VOLUME)
    path = f"volumes{made['spec']['local']['path']}"
    await cluster.world.disk(node, "kubelet").replace(f"{path}/file", b"old")
    await cluster.world.power_off(node)
    await cluster.client.delete(POD, "a", "default", grace_period_s=0)
    await cluster.client.delete(PERSISTENT_VOLUME_CLAIM, "data", "default")
    await trio.sleep(30)
    assert list((await phases(cluster, PERSISTENT_VOLUME)).values()) == ["Released"]
    await cluster.boot(node)
    await until_phases(cluster, PERSISTENT_VOLUME, {})
    assert cluster.world.disk(node, "kubelet").list(path) == []


async def test_a_claim_is_bound_to_an_existing_volume(cluster: Cluster) -> None:
    for made in (volume("small", "500Mi"), volume("large", "5Gi"), volume("fitting", "2Gi")):
        await cluster.client.create(PERSISTENT_VOLUME, made)
    await until_phases(cluster, PERSISTENT_VOLUME, dict.fromkeys(("small", "large", "fitting"), "Available"))
    await cluster.client.create(PERSISTENT_VOLUME_CLAIM, claim("data", storageClassName=""))
    await until_phases(cluster, PERSISTENT_VOLUME, {"small": "Available", "large": "Available", "fitting": "Bound"})
    bound = await cluster.find(PERSISTENT_VOLUME_CLAIM, "data")
    assert bound is not None
    assert bound["status"] == {"phase": "Bound", "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "2Gi"}}
    await cluster.client.create(POD, pod("a", **mounting("data")))
    await until_ready(cluster, "a")
    await cluster.client.delete(POD, "a", "default")
    await cluster.client.delete(PERSISTENT_VOLUME_CLAIM, "data", "default")
    await until_phases(cluster, PERSISTENT_VOLUME, {"small": "Available", "large": "Available", "fitting": "Released"})
    await cluster.client.patch(PERSISTENT_VOLUME, "fitting", None, {"spec": {"claimRef": None}})
    await until_phases(cluster, PERSISTENT_VOLUME, dict.fromkeys(("small", "large", "fitting"), "Available"))


async def test_claims_that_appear_together_get_different_volumes(cluster: Cluster) -> None:
    async with trio.open_nursery() as nursery:
        for i in range(5):
            nursery.start_soon(cluster.client.create, PERSISTENT_VOLUME, volume(f"v{i}"))
            nursery.start_soon(cluster.client.create, PERSISTENT_VOLUME_CLAIM, claim(f"c{i}", storageClassName=""))
    await until_phases(cluster, PERSISTENT_VOLUME_CLAIM, {f"c{i}": "Bound" for i in range(5)})
    claims = await cluster.list(PERSISTENT_VOLUME_CLAIM)
    assert {c["spec"]["volumeName"] for c in claims} == {f"v{i}" for i in range(5)}


async def test_the_scheduler_reserves_a_local_volume(cluster: Cluster) -> None:
    local = {"metadata": {"name": "local"}, "provisioner": "kubernetes.io/no-provisioner"}
    await cluster.client.create(STORAGE_CLASS, {**local, "volumeBindingMode": "WaitForFirstConsumer"})
    await cluster.client.create(PERSISTENT_VOLUME_CLAIM, claim("data", storageClassName="local"))
    await cluster.client.create(POD, pod("a", **mounting("data")))
    await trio.sleep(5)
    waiting = await cluster.find(POD, "a")
    message = (condition(waiting, "PodScheduled") or {})["message"]
    reason = "0/3 nodes are available: 3 node(s) didn't find available persistent volumes to bind."
    assert message.startswith(reason)
    term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["n2"]}]}
    affinity = {"required": {"nodeSelectorTerms": [term]}}
    await cluster.client.create(PERSISTENT_VOLUME, volume("disk", storageClassName="local", nodeAffinity=affinity))
    await cluster.until_placed({"a": "n2"})
    await until_phases(cluster, PERSISTENT_VOLUME, {"disk": "Bound"})


async def test_a_pod_waits_for_a_missing_claim(cluster: Cluster) -> None:
    await cluster.client.create(POD, pod("a", **mounting("data")))
    await trio.sleep(5)
    waiting = await cluster.find(POD, "a")
    message = (condition(waiting, "PodScheduled") or {})["message"]
    assert message.startswith('0/3 nodes are available: persistentvolumeclaim "data" not found.')
    await cluster.client.create(PERSISTENT_VOLUME_CLAIM, claim("data"))
    await until_ready(cluster, "a")


async def test_a_claim_without_its_volume_is_lost(cluster: Cluster) -> None:
    await cluster.client.create(PERSISTENT_VOLUME, volume("disk"))
    await cluster.client.create(PERSISTENT_VOLUME_CLAIM, claim("data", storageClassName=""))
    await until_phases(cluster, PERSISTENT_VOLUME_CLAIM, {"data": "Bound"})
    await cluster.client.delete(PERSISTENT_VOLUME, "disk")
    await cluster.client.patch(PERSISTENT_VOLUME, "disk", None, {"metadata": {"finalizers": None}})
    await until_phases(cluster, PERSISTENT_VOLUME_CLAIM, {"data": "Lost"})


async def test_a_claim_of_a_missing_class_is_reported(cluster: Cluster) -> None:
    await cluster.client.create(PERSISTENT_VOLUME_CLAIM, claim("data", storageClassName="fast"))
    await trio.sleep(5)
    assert "ProvisioningFailed" in await reasons(cluster)


async def test_an_ephemeral_volume_has_its_own_claim_for_the_life_of_its_pod(cluster: Cluster) -> None:
    await cluster.client.create(PERSISTENT_VOLUME_CLAIM, claim("a-data"))
    volumes = [{"name": "data", "ephemeral": {"volumeClaimTemplate": {"spec": CLAIM_SPEC}}}]
    await cluster.client.create(POD, pod("a", **mounting("") | {"volumes": volumes}))
    await trio.sleep(3)
    assert condition_status(await cluster.find(POD, "a"), "PodScheduled") == "False", "the claim has another purpose"
    await cluster.client.delete(PERSISTENT_VOLUME_CLAIM, "a-data", "default")
    await until_ready(cluster, "a")
    await cluster.client.delete(POD, "a", "default", propagation_policy="Foreground")
    await until_phases(cluster, PERSISTENT_VOLUME, {})
