"""Objects that every Namespace has."""

from __future__ import annotations

from ha.model.kube.kinds import CONFIG_MAP, NAMESPACE, SERVICE_ACCOUNT
from tests.simulation.model.controlplane.cluster import Cluster


async def test_every_namespace_gets_its_default_objects(cluster: Cluster) -> None:
    await cluster.start_controllers()
    await cluster.client.create(NAMESPACE, {"metadata": {"name": "x"}})
    for kind, name in ((SERVICE_ACCOUNT, "default"), (CONFIG_MAP, "kube-root-ca.crt")):
        await cluster.until(lambda kind=kind, name=name: cluster.find(kind, name, "x"), within_s=5)  # type: ignore[misc]
    await cluster.client.delete(SERVICE_ACCOUNT, "default", "x")
    await cluster.until(lambda: cluster.find(SERVICE_ACCOUNT, "default", "x"), within_s=60)
