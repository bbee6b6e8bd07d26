"""Objects that controllers complete or delete."""

from __future__ import annotations

from base64 import b64decode

import trio

from ha.model.kube.conditions import condition_status
from ha.model.kube.kinds import (
    HORIZONTAL_POD_AUTOSCALER,
    INGRESS,
    ROLE,
    SECRET,
    SERVICE_ACCOUNT,
    TOKEN_REVIEW,
)
from ha.model.kube.meta import owner_reference
from ha.model.kube.tokens import ACCOUNT_NAME, SECRET_TYPE
from tests.fakes.objects import VALID
from tests.simulation.model.controlplane.cluster import Cluster


async def test_a_token_secret_is_filled_and_ends_with_its_account(cluster: Cluster) -> None:
    await cluster.start_controllers()
    meta = {"name": "a", "namespace": "default", "annotations": {ACCOUNT_NAME: "a"}}
    await cluster.client.create(SERVICE_ACCOUNT, {"metadata": meta})
    await cluster.client.create(SECRET, {"metadata": meta, "type": SECRET_TYPE})
    await trio.sleep(3)
    token = b64decode((await cluster.find(SECRET, "a"))["data"]["token"]).decode()
    review = await cluster.client.create(TOKEN_REVIEW, {"metadata": {}, "spec": {"token": token}})
    assert review["status"]["user"]["username"] == "system:serviceaccount:default:a"
    await cluster.client.delete(SERVICE_ACCOUNT, "a", "default")
    await trio.sleep(11)
    assert await cluster.find(SECRET, "a") is None


async def test_roles_and_ingresses_are_collected_and_deleted_in_the_foreground(cluster: Cluster) -> None:
    await cluster.start_controllers()
    gone = {"apiVersion": "v1", "kind": "Pod", "name": "gone", "uid": "1"}
    for kind in (INGRESS, ROLE):
        for meta in ({"name": "a"}, {"name": "b", "ownerReferences": [gone]}):
            await cluster.client.create(kind, {**VALID[kind], "metadata": meta}, "default")
        await cluster.client.delete(kind, "a", "default", propagation_policy="Foreground")
    await trio.sleep(3)
    assert await cluster.list(INGRESS, "default") == []
    assert await cluster.list(ROLE, "default") == []


async def test_the_dependents_of_a_role_are_deleted_or_orphaned(cluster: Cluster) -> None:
    await cluster.start_controllers()
    for policy in ("Background", "Orphan"):
        meta = {"name": policy.lower(), "namespace": "default"}
        owner = owner_reference(await cluster.client.create(ROLE, {"metadata": meta}), ROLE)
        await cluster.client.create(SECRET, {"metadata": {**meta, "ownerReferences": [owner]}})
        await trio.sleep(1)
        await cluster.client.delete(ROLE, policy.lower(), "default", propagation_policy=policy)
        await trio.sleep(2)
        assert len(await cluster.list(SECRET, "default")) == (policy == "Orphan")
    assert await cluster.list(ROLE, "default") == []


async def test_the_status_of_an_autoscaler_shows_that_it_is_inactive(cluster: Cluster) -> None:
    await cluster.start_controllers()
    kind = HORIZONTAL_POD_AUTOSCALER
    await cluster.client.create(kind, {**VALID[kind], "metadata": {"name": "a"}}, "default")
    await trio.sleep(3)
    assert condition_status(await cluster.find(kind, "a"), "ScalingActive") == "False"
