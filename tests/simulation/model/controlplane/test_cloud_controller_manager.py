"""The cloud-controller-manager with a real API server and kubelets."""

from __future__ import annotations

import trio

from ha.model.controlplane import cloud_controller_manager
from ha.model.controlplane.cloud_controller_manager import Cloud, Machine
from ha.model.kube.kinds import NODE, POD, SERVICE, Object
from ha.model.kube.taints import UNINITIALIZED, has_taint
from tests.simulation.model.controlplane.cluster import Cluster, pod


async def start_cloud(cluster: Cluster, node: str = "cp", *, machines: tuple[str, ...] = ("n1", "n2")) -> None:
    cloud = Cloud(
        cluster="test",
        region="local",
        machines={name: Machine(address=cluster.world.address(name), zone="local-a") for name in machines},
    )
    await cluster.start_cloud(cloud_controller_manager.Config(name=node, api_server=cluster.server, cloud=cloud))


async def node_of(cluster: Cluster, name: str) -> Object:
    found = await cluster.find(NODE, name)
    assert found is not None
    return found


async def initialized(cluster: Cluster, name: str) -> bool:
    return not has_taint(await node_of(cluster, name), UNINITIALIZED)


async def expose(cluster: Cluster, name: str = "web", port: int = 80, **spec: object) -> None:
    body = {"type": "LoadBalancer", "ports": [{"port": port}], **spec}
    await cluster.client.create(SERVICE, {"metadata": {"name": name, "namespace": "default"}, "spec": body})


async def ingress(cluster: Cluster, name: str = "web") -> list[str]:
    found = await cluster.find(SERVICE, name)
    assert found is not None
    return [one["ip"] for one in found["status"]["loadBalancer"].get("ingress") or []]


async def test_a_node_gets_its_provider_id_region_and_zone(cluster: Cluster) -> None:
    await cluster.boot("n1", cloud_provider="external")
    assert not await initialized(cluster, "n1")
    await start_cloud(cluster)
    await cluster.until(lambda: initialized(cluster, "n1"), within_s=2)
    node = await node_of(cluster, "n1")
    assert node["spec"]["providerID"] == "ha://test/n1"
    labels = node["metadata"]["labels"]
    assert (labels["topology.kubernetes.io/region"], labels["topology.kubernetes.io/zone"]) == ("local", "local-a")
    assert labels["kubernetes.io/hostname"] == "n1"


async def test_a_node_runs_pods_only_after_its_initialization(cluster: Cluster) -> None:
    await cluster.boot("n1", cloud_provider="external")
    await cluster.start_scheduler()
    await cluster.client.create(POD, pod("a"))
    await trio.sleep(20)
    assert await cluster.nodes_of_pods() == {"a": ""}
    await start_cloud(cluster)
    await cluster.until_placed({"a": "n1"}, within_s=15)


async def test_a_node_without_a_machine_is_not_initialized(cluster: Cluster) -> None:
    await start_cloud(cluster, machines=("n2",))
    await cluster.boot("n1", "n2", cloud_provider="external")
    await cluster.until(lambda: initialized(cluster, "n2"), within_s=5)
    await trio.sleep(60)
    assert not await initialized(cluster, "n1")


async def test_the_cloud_determines_the_address_of_a_node(cluster: Cluster) -> None:
    await start_cloud(cluster)
    await cluster.boot("n1", cloud_provider="external")
    await cluster.until(lambda: initialized(cluster, "n1"), within_s=5)
    wrong = [{"type": "InternalIP", "address": "192.0.2.1"}, {"type": "Hostname", "address": "n1"}]
    await cluster.client.patch(NODE, "n1", None, {"status": {"addresses": wrong}}, subresource="status")
    await trio.sleep(30)  # the kubelet reports its status in this time
    shown = (await node_of(cluster, "n1"))["status"]["addresses"]
    assert shown == [
        {"type": "InternalIP", "address": cluster.world.address("n1")},
        {"type": "Hostname", "address": "n1"},
    ]


async def test_initialization_keeps_other_taints_and_labels(cluster: Cluster) -> None:
    mine = {"key": "mine", "effect": "NoSchedule"}
    await cluster.boot("n1", cloud_provider="external", taints=[mine], labels={"role": "db"})
    await start_cloud(cluster)
    await cluster.until(lambda: initialized(cluster, "n1"), within_s=2)
    node = await node_of(cluster, "n1")
    assert (node["spec"]["taints"], node["metadata"]["labels"]["role"]) == ([mine], "db")


async def test_a_node_is_removed_only_when_it_has_no_machine_and_is_not_ready(cluster: Cluster) -> None:
    await start_cloud(cluster, machines=("n1",))
    await cluster.start_controllers()
    await cluster.boot("n1", "gone", cloud_provider="external")
    await trio.sleep(120)
    assert await cluster.find(NODE, "gone") is not None
    await cluster.client.patch(NODE, "gone", None, {"spec": {"providerID": "ha://test/gone"}})
    await cluster.client.create(NODE, {"metadata": {"name": "by-hand"}})
    for name in ("n1", "gone"):
        await cluster.world.power_off(name)
    await trio.sleep(120)
    assert await cluster.find(NODE, "gone") is None
    assert await cluster.find(NODE, "by-hand") is not None
    assert await cluster.ready_status("n1") == "Unknown"


async def test_the_ingress_of_a_service_are_the_ready_nodes(cluster: Cluster) -> None:
    address = cluster.world.address
    await start_cloud(cluster, machines=("n1", "n2", "n3", "cp-1"))
    await cluster.start_controllers()
    await cluster.boot("n1", "n2", "elsewhere", cloud_provider="external")
    out = {"node.kubernetes.io/exclude-from-external-load-balancers": ""}
    await cluster.boot("cp-1", cloud_provider="external", labels=out)
    await expose(cluster)
    await trio.sleep(2)
    assert await ingress(cluster) == [address("n1"), address("n2")]
    await cluster.world.power_off("n1")
    await cluster.boot("n3", cloud_provider="external")
    await trio.sleep(60)
    assert await ingress(cluster) == [address("n2"), address("n3")]


async def test_the_oldest_service_with_a_port_has_the_ingress(cluster: Cluster) -> None:
    await start_cloud(cluster)
    await cluster.boot("n1", cloud_provider="external")
    await expose(cluster, "old")
    await trio.sleep(2)
    await expose(cluster, "a-newer")
    await expose(cluster, "other", port=81)
    await trio.sleep(2)
    here = [cluster.world.address("n1")]
    assert [await ingress(cluster, name) for name in ("old", "a-newer", "other")] == [here, [], here]
    await cluster.client.patch(SERVICE, "old", "default", {"spec": {"type": "ClusterIP"}})
    await trio.sleep(2)
    assert [await ingress(cluster, name) for name in ("old", "a-newer", "other")] == [[], here, here]
    await cluster.client.delete(SERVICE, "a-newer", "default")
    await cluster.client.patch(SERVICE, "old", "default", {"spec": {"type": "LoadBalancer"}})
    await trio.sleep(2)
    assert await ingress(cluster, "old") == here


async def test_a_service_with_another_load_balancer_class_gets_no_ingress(cluster: Cluster) -> None:
    await start_cloud(cluster)
    await cluster.boot("n1", cloud_provider="external")
    await expose(cluster, "theirs", loadBalancerClass="example.com/theirs")
    await expose(cluster)
    await trio.sleep(2)
    assert await ingress(cluster, "theirs") == []
    assert await ingress(cluster) == [cluster.world.address("n1")]


async def test_a_standby_instance_takes_over_pending_work(cluster: Cluster) -> None:
    for node in ("cp-1", "cp-2"):
        await start_cloud(cluster, node)
        await trio.sleep(1)
    assert await cluster.holder("cloud-controller-manager") == "cp-1"
    await cluster.world.power_off("cp-1")
    await cluster.boot("n1", cloud_provider="external")
    await expose(cluster)
    await trio.sleep(10)
    assert not await initialized(cluster, "n1")
    took_s = await cluster.until(lambda: initialized(cluster, "n1"), within_s=20)
    assert 3 < took_s < 10
    assert await cluster.holder("cloud-controller-manager") == "cp-2"
    await trio.sleep(1)
    assert await ingress(cluster) == [cluster.world.address("n1")]


async def test_nothing_is_written_without_a_change(cluster: Cluster) -> None:
    await start_cloud(cluster)
    await cluster.boot("n1", cloud_provider="external")
    await expose(cluster)
    await trio.sleep(5)
    before = [(await node_of(cluster, "n1"))["metadata"], await cluster.find(SERVICE, "web")]
    await trio.sleep(130)  # longer than any watch
    assert [(await node_of(cluster, "n1"))["metadata"], await cluster.find(SERVICE, "web")] == before
