"""Deployments and ReplicaSets with a real API server, scheduler and kubelets."""

from __future__ import annotations

from collections import Counter

import pytest
import trio

from ha.model.kube.conditions import condition
from ha.model.kube.kinds import DEPLOYMENT, POD, REPLICA_SET
from ha.model.kube.meta import controller_of
from tests.simulation.model.controlplane.cluster import Cluster, deployment


@pytest.fixture
async def cluster(cluster: Cluster) -> Cluster:
    await cluster.boot("n1", "n2")
    await cluster.start_scheduler()
    await cluster.start_controllers()
    return cluster


async def test_the_pods_of_a_deployment_run(cluster: Cluster) -> None:
    assert await cluster.deploy(4) < 5
    assert Counter((await cluster.nodes_of_pods()).values()) == {"n1": 2, "n2": 2}
    found = await cluster.find(DEPLOYMENT, "web")
    assert found is not None
    assert found["metadata"]["annotations"]["deployment.kubernetes.io/revision"] == "1"
    assert (condition(found, "Available") or {})["status"] == "True"
    progressing = condition(found, "Progressing") or {}
    assert (progressing["status"], progressing["reason"]) == ("True", "NewReplicaSetAvailable")
    (replica_set,) = await cluster.list(REPLICA_SET, "default")
    digest = replica_set["metadata"]["labels"]["pod-template-hash"]
    assert replica_set["metadata"]["name"] == f"web-{digest}"
    assert all(p["metadata"]["labels"]["pod-template-hash"] == digest for p in await cluster.pods())


async def test_scaling_creates_and_deletes_exactly_the_difference(cluster: Cluster) -> None:
    await cluster.deploy(3)
    names = set(await cluster.nodes_of_pods())
    for replicas in (12, 2, 0, 5):
        await cluster.patch_deployment(replicas=replicas)
        await cluster.rolled_out()
        await trio.sleep(5)
        assert len(await cluster.pods(active=False)) == replicas
        names |= set(await cluster.nodes_of_pods())
    assert len(names) == 12 + 5, "no extra Pod was ever created"


async def test_a_rolling_update_stays_within_its_limits(cluster: Cluster) -> None:
    await cluster.deploy(8, strategy={"rollingUpdate": {"maxSurge": 2, "maxUnavailable": 1}})
    await cluster.set_image("pause:2")
    most, least = 0, 100
    with trio.fail_after(120):
        while not await cluster.is_rolled_out() or (await cluster.replica_sets()).get("pause:2") != 8:
            pods = await cluster.pods()
            most = max(most, len(pods))
            least = min(least, sum((condition(p, "Ready") or {}).get("status") == "True" for p in pods))
            await trio.sleep(0.005)
    assert most <= 10
    assert least >= 7
    assert await cluster.replica_sets() == {"pause:1": 0, "pause:2": 8}
    found = await cluster.find(DEPLOYMENT, "web")
    assert found is not None
    assert found["metadata"]["annotations"]["deployment.kubernetes.io/revision"] == "2"


async def test_a_rollback_reuses_the_old_replica_set_with_a_new_revision(cluster: Cluster) -> None:
    await cluster.deploy(2)
    for image in ("pause:2", "pause:1"):
        await cluster.set_image(image)
        await trio.sleep(1)
        await cluster.rolled_out()
    assert await cluster.replica_sets() == {"pause:1": 2, "pause:2": 0}
    found = await cluster.find(DEPLOYMENT, "web")
    assert found is not None
    assert found["metadata"]["annotations"]["deployment.kubernetes.io/revision"] == "3"
    annotations = [r["metadata"]["annotations"] for r in await cluster.list(REPLICA_SET, "default")]
    assert [a.get("deployment.kubernetes.io/revision-history") for a in annotations].count("1") == 1


async def test_a_failing_update_keeps_old_pods_and_exceeds_its_deadline(cluster: Cluster) -> None:
    await cluster.deploy(4, progressDeadlineSeconds=30)
    probe = {"httpGet": {"port": 1}, "periodSeconds": 1}
    bad = {"spec": {"containers": [{"name": "c", "image": "pause:2", "readinessProbe": probe}]}}
    await cluster.patch_deployment(template=bad)
    await trio.sleep(60)
    found = await cluster.find(DEPLOYMENT, "web")
    assert found is not None
    assert found["status"]["availableReplicas"] == 3
    progressing = condition(found, "Progressing") or {}
    assert (progressing["status"], progressing["reason"]) == ("False", "ProgressDeadlineExceeded")
    assert (condition(found, "Available") or {})["status"] == "True"


async def test_recreate_never_runs_two_versions(cluster: Cluster) -> None:
    await cluster.deploy(3, strategy={"type": "Recreate"})
    await cluster.set_image("pause:2")
    with trio.fail_after(120):
        while (await cluster.replica_sets()).get("pause:2") != 3 or not await cluster.is_rolled_out():
            images = {p["spec"]["containers"][0]["image"] for p in await cluster.pods(active=False)}
            assert len(images) <= 1
            await trio.sleep(0.005)


async def test_a_paused_deployment_is_scaled_but_not_rolled_out(cluster: Cluster) -> None:
    await cluster.deploy(2)
    await cluster.patch_deployment(paused=True, replicas=4)
    await cluster.set_image("pause:2")
    await trio.sleep(10)
    assert await cluster.replica_sets() == {"pause:1": 4}
    await cluster.patch_deployment(paused=False)
    await cluster.rolled_out()
    assert await cluster.replica_sets() == {"pause:1": 0, "pause:2": 4}


async def test_old_replica_sets_beyond_the_history_limit_are_removed(cluster: Cluster) -> None:
    await cluster.deploy(1, revisionHistoryLimit=2)
    for i in range(1, 6):
        await cluster.set_image(f"pause:{i}")
        await trio.sleep(1)
        await cluster.rolled_out()
    await trio.sleep(5)
    assert sorted(await cluster.replica_sets()) == ["pause:3", "pause:4", "pause:5"]


async def test_the_replica_sets_and_pods_of_a_deleted_deployment_are_deleted(cluster: Cluster) -> None:
    await cluster.deploy(3)
    await cluster.client.delete(DEPLOYMENT, "web", "default")
    await trio.sleep(10)
    assert await cluster.list(REPLICA_SET, "default") == []
    assert await cluster.pods(active=False) == []


@pytest.mark.parametrize(("policy", "left"), [("Foreground", 0), ("Orphan", 3)])
async def test_the_propagation_policy_decides_about_dependents(cluster: Cluster, policy: str, left: int) -> None:
    await cluster.deploy(3)
    body = {"kind": "DeleteOptions", "apiVersion": "v1", "propagationPolicy": policy}
    (replica_set,) = await cluster.list(REPLICA_SET, "default")
    path = "/apis/apps/v1/namespaces/default"
    await cluster.api.delete(f"{path}/deployments/web", {**body, "propagationPolicy": "Orphan"})
    await trio.sleep(5)
    assert await cluster.list(DEPLOYMENT, "default") == []
    assert len(await cluster.list(REPLICA_SET, "default")) == 1
    await cluster.api.delete(f"{path}/replicasets/{replica_set['metadata']['name']}", body)
    await trio.sleep(60)
    assert await cluster.list(REPLICA_SET, "default") == []
    pods = await cluster.pods(active=False)
    assert len(pods) == left
    assert all(controller_of(p) is None for p in pods)


async def test_foreground_deletion_waits_until_the_pods_are_gone(cluster: Cluster) -> None:
    await cluster.deploy(2)
    (replica_set,) = await cluster.list(REPLICA_SET, "default")
    cluster.world.partition(["n1", "n2"], ["api"])
    options = {"kind": "DeleteOptions", "apiVersion": "v1", "propagationPolicy": "Foreground"}
    path = "/apis/apps/v1/namespaces/default"
    await cluster.api.delete(f"{path}/replicasets/{replica_set['metadata']['name']}", options)
    await trio.sleep(10)
    assert len(await cluster.pods(active=False)) == 2
    kept = [r["metadata"]["uid"] for r in await cluster.list(REPLICA_SET, "default")]
    assert replica_set["metadata"]["uid"] in kept, "the kubelet has not confirmed that the Pods stopped"
    cluster.world.heal()
    await trio.sleep(60)
    left = [r["metadata"]["uid"] for r in await cluster.list(REPLICA_SET, "default")]
    assert replica_set["metadata"]["uid"] not in left


async def test_a_matching_pod_without_a_controller_is_adopted(cluster: Cluster) -> None:
    await cluster.deploy(2)
    (replica_set,) = await cluster.list(REPLICA_SET, "default")
    labels = replica_set["spec"]["selector"]["matchLabels"]
    spec = replica_set["spec"]["template"]["spec"]
    await cluster.client.create(
        POD, {"metadata": {"name": "stray", "namespace": "default", "labels": labels}, "spec": spec}
    )
    await trio.sleep(10)
    assert len(await cluster.pods()) == 2, "one Pod is adopted, so one is too many and deleted"


async def test_a_deleted_pod_is_replaced_at_once(cluster: Cluster) -> None:
    await cluster.deploy(2)
    victim = (await cluster.pods())[0]["metadata"]["name"]
    await cluster.client.delete(POD, victim, "default")
    await trio.sleep(2)
    names = [p["metadata"]["name"] for p in await cluster.pods(active=False)]
    assert len(names) == 2
    assert victim not in names


async def test_a_rollout_completes_after_a_takeover(cluster: Cluster) -> None:
    await cluster.start_controllers("cp2")
    await cluster.deploy(6)
    await cluster.set_image("pause:2")
    while not 0 < (await cluster.replica_sets()).get("pause:2", 0) < 6:
        await trio.sleep(0.001)
    await cluster.world.kill("cp", "kube-controller-manager")
    await trio.sleep(1)
    await cluster.rolled_out()
    assert await cluster.replica_sets() == {"pause:1": 0, "pause:2": 6}
    assert len(await cluster.pods(active=False)) == 6
    assert await cluster.holder("kube-controller-manager") == "cp2"


async def test_requests_without_a_response_cause_no_extra_pods(cluster: Cluster) -> None:
    """The requests of the controller-manager reach the API server, but the responses come too late."""
    await trio.sleep(5)
    cluster.world.slow("api", "cp", 2.5)
    await cluster.client.create(DEPLOYMENT, deployment("web", 5))
    await trio.sleep(8)
    cluster.world.heal()
    await cluster.rolled_out(within_s=120)
    await trio.sleep(60)
    assert len(await cluster.pods(active=False)) == 5


async def test_a_new_deployment_adopts_orphans_and_passes_its_annotations_on(cluster: Cluster) -> None:
    await cluster.deploy(2)
    before = await cluster.nodes_of_pods()
    await cluster.client.delete(DEPLOYMENT, "web", "default", propagation_policy="Orphan")
    await trio.sleep(2)
    await cluster.deploy(2)
    await cluster.client.patch(DEPLOYMENT, "web", "default", {"metadata": {"annotations": {"cause": "later"}}})
    await trio.sleep(1)
    assert await cluster.nodes_of_pods() == before
    (replica_set,) = await cluster.list(REPLICA_SET, "default")
    assert replica_set["metadata"]["annotations"]["cause"] == "later"
