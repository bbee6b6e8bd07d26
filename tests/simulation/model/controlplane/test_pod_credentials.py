"""The credentials of Pods, in a complete cluster."""

from __future__ import annotations

import pytest
import trio

from ha.http import Client
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import POD, ROLE_BINDING, SECRET, SERVICE_ACCOUNT
from ha.model.node.kubelet import worker
from ha.world import with_tls
from tests.simulation.model.controlplane.cluster import pod
from tests.simulation.model.controlplane.stacked_cluster import StackedCluster


async def get(stacked: StackedCluster, node: str, path: str, token: bytes = b"") -> int:
    """Return the status of a cached read without a certificate."""
    net = with_tls(stacked.world.host("user").net, stacked.admin.anonymous())
    headers = {"authorization": f"Bearer {token.decode()}"} if token else {}
    client = Client(net, stacked.plan.api_servers[node], headers=headers, max_idle=0)
    return (await client.request("GET", f"{path}?resourceVersion=0", timeout_s=10)).status


async def test_the_token_of_a_pod_is_renewed_and_needs_no_quorum(stacked: StackedCluster, monkeypatch) -> None:
    monkeypatch.setattr(worker, "_TOKEN_CHECK_S", 0.5)
    world, (survivor, *others) = stacked.world, stacked.plan.api_servers
    subjects = [{"kind": "ServiceAccount", "name": "default"}]
    binding = {"metadata": {"name": "a"}, "roleRef": {"kind": "ClusterRole", "name": "view"}, "subjects": subjects}
    await stacked.client.create(ROLE_BINDING, binding, "default")
    created = await stacked.client.create(POD, pod("p", nodeName="worker-1"))
    await trio.sleep(2)
    disk = world.disk("worker-1", "kubelet")
    volume = f"pods/{created['metadata']['uid']}/volumes/{created['spec']['volumes'][0]['name']}"
    assert disk.list(volume) == ["ca.crt", "namespace", "token"]
    first = disk.read(f"{volume}/token")

    for node in stacked.plan.nodes:
        world.skew(node, 3000)
    await trio.sleep(1)
    token = disk.read(f"{volume}/token")
    assert token != first
    assert [await get(stacked, node, POD.path("default"), token) for node in others] == [200, 200]

    for node in others:
        await world.power_off(node)
    await world.kill("worker-1", "default_p_c")
    await trio.sleep(2)
    assert "default_p_c" in [process.name for process in world.running("worker-1")], "a restart needs no API"
    assert [await get(stacked, survivor, kind.path("default"), token) for kind in (POD, SECRET)] == [200, 403]


async def test_without_a_token_only_health_and_version_respond(stacked: StackedCluster) -> None:
    client, account = stacked.client, {"metadata": {"name": "a"}, "automountServiceAccountToken": False}
    with pytest.raises(ApiError, match='serviceaccount "a" not found'):
        await client.create(POD, pod("p", serviceAccountName="a"))
    await client.create(SERVICE_ACCOUNT, account, "default")
    assert "volumes" not in (await client.create(POD, pod("p", serviceAccountName="a")))["spec"]

    public = ["/healthz", "/livez", "/readyz", "/version"]
    private = ["/", "/api", "/apis", "/openapi/v2", "/metrics", "/api/v1/pods", "/api/v1/unknown", "/version/../api"]
    statuses = {path: await get(stacked, "control-plane-1", path) for path in public + private}
    assert statuses == dict.fromkeys(public, 200) | dict.fromkeys(private, 403)


async def test_a_pod_can_be_replaced_by_its_manifest(stacked: StackedCluster) -> None:
    manifest = pod("p", nodeName="worker-1")
    created = await stacked.client.create(POD, manifest)
    assert (await stacked.client.update(POD, manifest))["spec"] == created["spec"]
