"""Pod addresses come from the subnet of the node."""

from __future__ import annotations

from ipaddress import IPv4Address, IPv4Network

import pytest
import trio

from ha import http
from ha.model.kube.kinds import NODE
from ha.world import Address
from tests.unit.model.node.kubelet.cluster import Cluster


def subnet(cluster: Cluster, node: str) -> IPv4Network:
    return IPv4Network(cluster.world.subnet(node))


def ip(cluster: Cluster, pod: str) -> str:
    return str(cluster.pod(pod)["status"]["podIP"])


async def test_pods_of_one_node_can_listen_on_the_same_port(cluster: Cluster) -> None:
    await cluster.boot("n1")
    for name in ("a", "b"):
        cluster.add_pod(name, image="server")
    await trio.sleep(1)
    assert ip(cluster, "a") != ip(cluster, "b")
    for name in ("a", "b"):
        assert IPv4Address(ip(cluster, name)) in subnet(cluster, "n1")
        client = http.Client(cluster.world.host("tester").net, Address(ip(cluster, name), 8080))
        assert (await client.request("GET", "/", timeout_s=1)).status == 200


async def test_pod_with_host_network_has_the_address_of_the_node(cluster: Cluster) -> None:
    await cluster.boot("n1")
    cluster.add_pod("a", hostNetwork=True)
    await trio.sleep(1)
    assert ip(cluster, "a") == cluster.world.address("n1")


async def test_node_reports_its_subnet(cluster: Cluster) -> None:
    await cluster.boot("n1")
    await trio.sleep(1)
    assert cluster.api.get(NODE, "n1")["spec"]["podCIDR"] == cluster.world.subnet("n1")


async def test_adopted_pods_keep_their_addresses(cluster: Cluster) -> None:
    await cluster.boot("n1")
    names = [f"before-{i}" for i in range(20)]
    for name in names:
        cluster.add_pod(name)
    await trio.sleep(1)
    before = {name: ip(cluster, name) for name in names}
    await cluster.world.kill("n1", "kubelet")
    await cluster.boot("n1")
    for i in range(20):
        cluster.add_pod(f"after-{i}")
    await trio.sleep(1)
    assert {name: ip(cluster, name) for name in names} == before
    after = {ip(cluster, f"after-{i}") for i in range(20)}
    assert len(after) == 20
    assert not after & set(before.values())


async def test_released_address_is_not_reused_soon(cluster: Cluster) -> None:
    await cluster.boot("n1")
    cluster.add_pod("old")
    await trio.sleep(1)
    old = ip(cluster, "old")
    await cluster.delete("old")
    await trio.sleep(1)
    for i in range(10):
        cluster.add_pod(f"new-{i}")
    await trio.sleep(1)
    assert old not in {ip(cluster, f"new-{i}") for i in range(10)}


async def test_pod_waits_for_a_free_address(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    small = cluster.world.subnet("n1").replace("/24", "/29")
    monkeypatch.setattr(cluster.world, "subnet", lambda _node: small)
    await cluster.boot("n1")
    for i in range(6):
        cluster.add_pod(f"p{i}")
    await trio.sleep(1)
    cluster.add_pod("late")
    await trio.sleep(1)
    assert cluster.container("late")["state"]["waiting"]["reason"] == "CreateContainerError"
    released = ip(cluster, "p3")
    await cluster.delete("p3")
    await trio.sleep(3)
    assert ip(cluster, "late") == released
