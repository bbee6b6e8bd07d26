"""The usage of ResourceQuotas follows the objects of their namespace."""

from __future__ import annotations

import trio

from ha.model.kube.conditions import condition
from ha.model.kube.kinds import DEPLOYMENT, POD, REPLICA_SET, RESOURCE_QUOTA, SECRET, Object
from tests.simulation.model.controlplane.cluster import Cluster, pod


async def create_quota(cluster: Cluster, **hard: str) -> None:
    """Create the quota "q" and wait until it limits the namespace."""
    meta = {"name": "q", "namespace": "default"}
    await cluster.client.create(RESOURCE_QUOTA, {"metadata": meta, "spec": {"hard": hard}})

    async def is_counted() -> bool:
        return (await status(cluster)).get("hard") == hard

    await cluster.until(is_counted, 5)


async def status(cluster: Cluster) -> Object:
    found = await cluster.find(RESOURCE_QUOTA, "q")
    assert found is not None
    return found.get("status") or {}


async def until_used(cluster: Cluster, within_s: float, **used: str) -> None:
    async def holds() -> bool:
        return bool((await status(cluster))["used"] == used)

    await cluster.until(holds, within_s)


async def test_existing_objects_count_and_deleted_ones_do_not(cluster: Cluster) -> None:
    await cluster.start_controllers()
    for name in ("a", "b"):
        await cluster.client.create(POD, pod(name, cpu="500m"))
    await create_quota(cluster, **{"pods": "2", "requests.cpu": "1"})
    await until_used(cluster, 1, **{"pods": "2", "requests.cpu": "1"})
    await cluster.client.delete(POD, "a", "default")
    await until_used(cluster, 1, **{"pods": "1", "requests.cpu": "500m"})
    finished = {"status": {"phase": "Succeeded"}}
    await cluster.client.patch(POD, "b", "default", finished, subresource="status")
    await until_used(cluster, 1, **{"pods": "0", "requests.cpu": "0"})


async def test_objects_that_the_controller_does_not_watch_are_counted_soon(cluster: Cluster) -> None:
    await cluster.start_controllers()
    await cluster.client.create(SECRET, {"metadata": {"name": "a", "namespace": "default"}})
    await create_quota(cluster, secrets="5")
    await cluster.client.create(SECRET, {"metadata": {"name": "b", "namespace": "default"}})
    await until_used(cluster, 0.1, secrets="2")
    await cluster.client.delete(SECRET, "a", "default")
    await until_used(cluster, 6, secrets="1")


async def test_a_deployment_is_complete_when_the_quota_allows_it(cluster: Cluster) -> None:
    """During a rollout the quota is never exceeded, although Pods come and go."""
    await cluster.boot("n1")
    await cluster.start_scheduler()
    await cluster.start_controllers()
    await create_quota(cluster, pods="4")
    await cluster.deploy(4)
    await cluster.set_image("pause:2")

    async def is_updated() -> bool:
        assert len(await cluster.pods(active=False)) <= 4
        found = await cluster.find(DEPLOYMENT, "web")
        assert found is not None
        return await cluster.is_rolled_out() and found["status"]["updatedReplicas"] == 4

    await cluster.until(is_updated, 300)
    await until_used(cluster, 1, pods="4")


async def test_a_deployment_beyond_the_quota_reports_a_failure(cluster: Cluster) -> None:
    await cluster.boot("n1")
    await cluster.start_scheduler()
    await cluster.start_controllers()
    await create_quota(cluster, pods="1")
    await cluster.deploy(1)

    async def failure() -> str:
        found = await cluster.find(DEPLOYMENT, "web")
        assert found is not None
        return str((condition(found, "ReplicaFailure") or {}).get("message", ""))

    async def has_failed() -> bool:
        return "exceeded quota" in await failure()

    async def has_recovered() -> bool:
        return await failure() == ""

    await cluster.patch_deployment(replicas=2)
    await cluster.until(has_failed, 10)
    before = await cluster.list(REPLICA_SET, "default")
    await trio.sleep(10)
    assert await cluster.list(REPLICA_SET, "default") == before, "a retry does not change the status"
    await cluster.patch_deployment(replicas=1)
    await cluster.until(has_recovered, 60)
