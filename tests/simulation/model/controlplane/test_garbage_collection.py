"""Deletion of owners and their dependents, for all kinds."""

from __future__ import annotations

import pytest
import trio

from ha.model.kube.custom_kinds import custom_kinds
from ha.model.kube.kinds import (
    CONFIG_MAP,
    DEPLOYMENT,
    EVENT,
    LEASE,
    NAMESPACE,
    POD,
    SECRET,
    SERVICE_ACCOUNT,
    Kind,
    Object,
)
from ha.model.kube.meta import owner_reference
from tests.fakes.apiserver import pod
from tests.fakes.crontabs import DEFINITIONS, crontab, definition, establish
from tests.simulation.model.controlplane.cluster import Cluster

DATA_KINDS = (CONFIG_MAP, SECRET, SERVICE_ACCOUNT)


def named(name: str) -> Object:
    return {"metadata": {"name": name}, "involvedObject": {"namespace": "default"}}


async def delete(cluster: Cluster, kind: Kind, name: str, policy: str) -> None:
    options = {"kind": "DeleteOptions", "apiVersion": "v1", "propagationPolicy": policy}
    await cluster.api.delete(kind.path("default", name), options)


async def is_gone(cluster: Cluster, kind: Kind, name: str) -> bool:
    return await cluster.find(kind, name) is None


@pytest.mark.parametrize("policy", ["Foreground", "Orphan"])
@pytest.mark.parametrize("kind", [*DATA_KINDS, EVENT, LEASE, NAMESPACE], ids=lambda kind: kind.kind)
async def test_object_without_dependents_is_deleted(cluster: Cluster, kind: Kind, policy: str) -> None:
    await cluster.start_controllers()
    body = named("a") if kind == EVENT else {"metadata": {"name": "a"}}
    await cluster.client.create(kind, body, "default")
    await delete(cluster, kind, "a", policy)
    await cluster.until(lambda: is_gone(cluster, kind, "a"), within_s=10)


@pytest.mark.parametrize("kind", DATA_KINDS, ids=lambda kind: kind.kind)
async def test_dependent_is_collected_when_its_owner_is_gone(cluster: Cluster, kind: Kind) -> None:
    await cluster.start_controllers()
    owner = await cluster.client.create(CONFIG_MAP, {"metadata": {"name": "owner"}}, "default")
    references = [owner_reference(owner, CONFIG_MAP)]
    await cluster.client.create(kind, {"metadata": {"name": "a", "ownerReferences": references}}, "default")
    await trio.sleep(10)
    assert not await is_gone(cluster, kind, "a")
    await delete(cluster, CONFIG_MAP, "owner", "Background")
    await cluster.until(lambda: is_gone(cluster, kind, "a"), within_s=10)


async def test_garbage_is_collected_by_the_next_active_instance(cluster: Cluster) -> None:
    owner = await cluster.client.create(CONFIG_MAP, {"metadata": {"name": "owner"}}, "default")
    references = [owner_reference(owner, CONFIG_MAP)]
    await cluster.client.create(SECRET, {"metadata": {"name": "a", "ownerReferences": references}}, "default")
    await delete(cluster, CONFIG_MAP, "owner", "Background")
    await cluster.start_controllers()
    await cluster.until(lambda: is_gone(cluster, SECRET, "a"))


async def test_foreground_deletion_of_a_deployment_waits_for_its_pods(cluster: Cluster) -> None:
    await cluster.boot("n1", "n2")
    await cluster.start_scheduler()
    await cluster.start_controllers()
    await cluster.deploy(2)
    cluster.world.partition(["n1", "n2"], ["api"])
    await delete(cluster, DEPLOYMENT, "web", "Foreground")
    await trio.sleep(10)
    assert len(await cluster.list(POD, "default")) == 2, "the kubelets have not confirmed that the Pods stopped"
    assert not await is_gone(cluster, DEPLOYMENT, "web")
    cluster.world.heal()
    await cluster.until(lambda: is_gone(cluster, DEPLOYMENT, "web"))
    assert await cluster.list(POD, "default") == []


async def test_custom_resources_are_owners_and_dependents(cluster: Cluster) -> None:
    await cluster.start_controllers()
    await establish(cluster.api)
    kind = custom_kinds(await cluster.api.get(f"{DEFINITIONS}/{definition()['metadata']['name']}"))[0]
    owner = await cluster.client.create(kind, crontab("owner"), "default")
    references = [owner_reference(owner, kind)]
    await cluster.client.create(
        kind, {**crontab("a"), "metadata": {"name": "a", "ownerReferences": references}}, "default"
    )
    await cluster.client.create(POD, pod("a") | {"metadata": {"name": "a", "ownerReferences": references}}, "default")
    await trio.sleep(5)
    assert not await is_gone(cluster, POD, "a")
    await delete(cluster, kind, "owner", "Foreground")
    for dependent in (POD, kind):
        await cluster.until(lambda dependent=dependent: is_gone(cluster, dependent, "a"), within_s=5)  # type: ignore[misc]
    await cluster.until(lambda: is_gone(cluster, kind, "owner"), within_s=5)


async def test_a_namespace_is_deleted_with_its_custom_resources(cluster: Cluster) -> None:
    await cluster.start_controllers()
    await establish(cluster.api)
    await cluster.client.create(NAMESPACE, {"metadata": {"name": "x"}})
    kind = custom_kinds(await cluster.api.get(f"{DEFINITIONS}/{definition()['metadata']['name']}"))[0]
    await cluster.client.create(kind, crontab("a"), "x")
    await delete(cluster, NAMESPACE, "x", "Background")
    await cluster.until(lambda: is_gone(cluster, NAMESPACE, "x"), within_s=10)
    assert await cluster.list(kind) == []
