"""DaemonSets and StatefulSets with a real API server, scheduler and kubelets."""

from __future__ import annotations

from typing import Any

import pytest
import trio

from ha.model.kube.conditions import condition_status
from ha.model.kube.kinds import (
    CONTROLLER_REVISION,
    DAEMON_SET,
    NODE,
    PERSISTENT_VOLUME_CLAIM,
    POD,
    STATEFUL_SET,
    Kind,
    Object,
)
from tests.simulation.model.controlplane.cluster import Cluster

NODES = ("n1", "n2", "n3")


@pytest.fixture
async def cluster(cluster: Cluster) -> Cluster:
    await cluster.boot(*NODES)
    await cluster.start_scheduler()
    await cluster.start_controllers()
    return cluster


def workload(image: str = "pause:1", **spec: Any) -> Object:
    template = {
        "metadata": {"labels": {"app": "web"}},
        "spec": {"containers": [{"name": "c", "image": image}], **spec.pop("pod", {})},
    }
    meta = {"name": "web", "namespace": "default"}
    return {"metadata": meta, "spec": {"selector": {"matchLabels": {"app": "web"}}, "template": template, **spec}}


async def set_image(cluster: Cluster, kind: Kind, image: str) -> None:
    template = {"spec": {"containers": [{"name": "c", "image": image}]}}
    await cluster.client.patch(kind, "web", "default", {"spec": {"template": template}})


async def images(cluster: Cluster) -> dict[str, str]:
    """Return the images of all ready Pods by name."""
    return {
        p["metadata"]["name"]: p["spec"]["containers"][0]["image"]
        for p in await cluster.pods()
        if condition_status(p, "Ready") == "True"
    }


async def until_images(cluster: Cluster, *wanted: str) -> None:
    """Wait until the ready Pods have these images, in the order of their names."""

    async def reached() -> bool:
        found = await images(cluster)
        return [found[name] for name in sorted(found)] == list(wanted)

    await cluster.until(reached, 120)


async def status(cluster: Cluster, kind: Kind) -> Object:
    found = await cluster.find(kind, "web")
    assert found is not None
    assert found["status"]["observedGeneration"] == found["metadata"]["generation"]
    shown: Object = found["status"]
    return shown


# -- DaemonSets --------------------------------------------------------------------------------------------


async def test_every_accepting_node_runs_one_daemon(cluster: Cluster) -> None:
    await cluster.client.patch(NODE, "n1", None, {"spec": {"unschedulable": True}})
    taint = {"key": "gpu", "effect": "NoSchedule"}
    await cluster.client.patch(NODE, "n2", None, {"spec": {"taints": [taint]}})
    await cluster.client.create(DAEMON_SET, workload())
    await until_images(cluster, "pause:1", "pause:1")
    assert sorted((await cluster.nodes_of_pods()).values()) == ["n1", "n3"], "daemons tolerate a cordon"
    await cluster.client.patch(NODE, "n2", None, {"spec": {"taints": None}})
    await cluster.boot("n4")
    await until_images(cluster, *["pause:1"] * 4)
    assert sorted((await cluster.nodes_of_pods()).values()) == ["n1", "n2", "n3", "n4"]
    await trio.sleep(2)
    assert (await status(cluster, DAEMON_SET))["numberAvailable"] == 4
    await cluster.client.patch(NODE, "n3", None, {"spec": {"taints": [{**taint, "effect": "NoExecute"}]}})
    await until_images(cluster, *["pause:1"] * 3)


@pytest.mark.parametrize(
    ("rolling", "least", "most"), [({"maxUnavailable": 1}, 2, 3), ({"maxSurge": 1, "maxUnavailable": 0}, 3, 4)]
)
async def test_an_update_of_a_daemon_set_keeps_its_limits(
    cluster: Cluster, rolling: Object, least: int, most: int
) -> None:
    await cluster.client.create(DAEMON_SET, workload(updateStrategy={"rollingUpdate": rolling}))
    await until_images(cluster, *["pause:1"] * 3)
    await set_image(cluster, DAEMON_SET, "pause:2")
    with trio.fail_after(200):
        while set((await images(cluster)).values()) != {"pause:2"} or len(await cluster.pods(active=False)) != 3:
            assert len(await images(cluster)) >= least
            assert len(await cluster.pods(active=False)) <= most
            await trio.sleep(0.05)
    await trio.sleep(2)
    assert (await status(cluster, DAEMON_SET))["updatedNumberScheduled"] == 3


# -- StatefulSets ------------------------------------------------------------------------------------------


async def test_identities_are_created_updated_and_deleted_in_order(cluster: Cluster) -> None:
    await cluster.client.create(STATEFUL_SET, workload(replicas=3, serviceName="web"))
    await until_images(cluster, *["pause:1"] * 3)
    created = [p["status"]["startTime"] for p in await cluster.pods()]
    assert created == sorted(created)
    strategy = {"updateStrategy": {"rollingUpdate": {"partition": 2}}}
    await cluster.client.patch(STATEFUL_SET, "web", "default", {"spec": strategy})
    await set_image(cluster, STATEFUL_SET, "pause:2")
    await until_images(cluster, "pause:1", "pause:1", "pause:2")
    await cluster.client.delete(POD, "web-0", "default")
    await trio.sleep(5)
    await until_images(cluster, "pause:1", "pause:1", "pause:2")
    found = await status(cluster, STATEFUL_SET)
    assert (found["updatedReplicas"], found["currentRevision"] == found["updateRevision"]) == (1, False)
    strategy["updateStrategy"]["rollingUpdate"]["partition"] = 0
    await cluster.client.patch(STATEFUL_SET, "web", "default", {"spec": strategy})
    await until_images(cluster, "pause:2", "pause:2", "pause:2")
    updated = [p["status"]["startTime"] for p in await cluster.pods()]
    assert updated == sorted(updated, reverse=True)
    await trio.sleep(2)
    found = await status(cluster, STATEFUL_SET)
    assert found["currentRevision"] == found["updateRevision"]
    assert len(await cluster.list(CONTROLLER_REVISION, "default")) == 2
    await cluster.client.patch(STATEFUL_SET, "web", "default", {"spec": {"replicas": 1}})
    await cluster.until_placed({"web-0": (await cluster.nodes_of_pods())["web-0"]})


async def test_an_identity_on_a_lost_node_is_not_replaced(cluster: Cluster) -> None:
    """Its Pod may still run. The user can delete it by force."""
    await cluster.client.create(STATEFUL_SET, workload(replicas=1))
    await until_images(cluster, "pause:1")
    (node,) = (await cluster.nodes_of_pods()).values()
    await cluster.world.power_off(node)
    await trio.sleep(120)
    (stuck,) = await cluster.pods(active=False)
    assert (stuck["spec"]["nodeName"], "deletionTimestamp" in stuck["metadata"]) == (node, True)
    await cluster.client.delete(POD, "web-0", "default", grace_period_s=0)
    await until_images(cluster, "pause:1")
    assert node not in (await cluster.nodes_of_pods()).values()


async def test_parallel_management_does_not_wait(cluster: Cluster) -> None:
    probe = {"readinessProbe": {"httpGet": {"port": 1}, "periodSeconds": 1}}
    pod = {"containers": [{"name": "c", "image": "pause:1", **probe}]}
    await cluster.client.create(STATEFUL_SET, workload(replicas=3, podManagementPolicy="Parallel", pod=pod))
    await trio.sleep(5)
    assert sorted(await cluster.nodes_of_pods()) == ["web-0", "web-1", "web-2"]


async def test_each_identity_keeps_its_volume_claims(cluster: Cluster) -> None:
    volume = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claims = [{"metadata": {"name": "data"}, "spec": volume}]
    await cluster.client.create(STATEFUL_SET, workload(replicas=2, volumeClaimTemplates=claims))
    await trio.sleep(10)
    await cluster.client.delete(STATEFUL_SET, "web", "default")
    await trio.sleep(10)
    assert await cluster.pods(active=False) == []
    kept = [claim["metadata"]["name"] for claim in await cluster.list(PERSISTENT_VOLUME_CLAIM, "default")]
    assert kept == ["data-web-0", "data-web-1"]
