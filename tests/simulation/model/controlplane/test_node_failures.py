"""Silent and removed nodes, and their Pods."""

from __future__ import annotations

from collections import Counter

import pytest
import trio

from ha.model.kube.conditions import condition_status
from ha.model.kube.kinds import LEASE, NAMESPACE, NODE, POD
from tests.simulation.model.controlplane.cluster import Cluster, pod

GRACE_S = 50.0
TOLERATION_S = 20.0
NODES = ("n1", "n2", "n3")


@pytest.fixture
async def cluster(cluster: Cluster) -> Cluster:
    await cluster.boot(*NODES)
    await cluster.start_scheduler()
    await cluster.start_controllers()
    await trio.sleep(3)
    return cluster


async def is_unknown(cluster: Cluster, node: str) -> bool:
    return await cluster.ready_status(node) == "Unknown"


async def test_a_silent_node_is_unknown_after_its_grace_period(cluster: Cluster) -> None:
    await cluster.deploy(3)
    await cluster.world.power_off("n1")
    took = await cluster.until(lambda: is_unknown(cluster, "n1"), within_s=120)
    assert GRACE_S - 10.5 <= took <= GRACE_S + 1, "counted from the last renewal"
    await trio.sleep(1)
    assert await cluster.taints("n1") == {("unreachable", "NoSchedule"), ("unreachable", "NoExecute")}
    assert [condition_status(p, "Ready") for p in await cluster.pods(on="n1")] == ["False"]
    assert await cluster.taints("n2") == set()


async def test_pods_of_a_dead_node_are_replaced_after_their_toleration(cluster: Cluster) -> None:
    await cluster.deploy(6)
    await cluster.world.power_off("n1")

    async def elsewhere() -> bool:
        placed = Counter((await cluster.nodes_of_pods()).values())
        return placed == {"n2": 3, "n3": 3} and await cluster.is_rolled_out()

    took = await cluster.until(elsewhere, within_s=200)
    assert took <= GRACE_S + TOLERATION_S + 5
    assert len(await cluster.pods(active=False)) == 8, "the evicted Pods are Terminating"
    await cluster.boot("n1")
    await trio.sleep(10)
    assert len(await cluster.pods(active=False)) == 6, "the restarted kubelet confirmed it"
    assert await cluster.ready_status("n1") == "True"
    assert await cluster.taints("n1") == set()


async def test_a_node_that_returns_in_time_keeps_its_pods(cluster: Cluster) -> None:
    await cluster.deploy(3)
    before = await cluster.nodes_of_pods()
    cluster.world.partition(["n1"], ["api"])
    await trio.sleep(GRACE_S + TOLERATION_S / 2)
    assert await cluster.ready_status("n1") == "Unknown"
    cluster.world.heal()
    await trio.sleep(60)
    assert await cluster.nodes_of_pods() == before
    assert await cluster.taints("n1") == set()
    assert await cluster.is_rolled_out(), "the Pods are ready again"


async def test_a_pod_that_tolerates_everything_is_not_evicted(cluster: Cluster) -> None:
    body = pod("daemon", nodeName="n1", tolerations=[{"operator": "Exists"}])
    await cluster.client.create(POD, body)
    await trio.sleep(2)
    await cluster.world.power_off("n1")
    await trio.sleep(3 * (GRACE_S + TOLERATION_S))
    assert await cluster.nodes_of_pods() == {"daemon": "n1"}


async def test_a_taint_without_toleration_evicts_at_once(cluster: Cluster) -> None:
    await cluster.client.create(POD, pod("a", nodeName="n1"))
    tolerant = [{"key": "k", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 30}]
    await cluster.client.create(POD, pod("b", nodeName="n1", tolerations=tolerant))
    await trio.sleep(2)
    await cluster.client.patch(NODE, "n1", None, {"spec": {"taints": [{"key": "k", "effect": "NoExecute"}]}})
    await trio.sleep(2)
    assert set(await cluster.nodes_of_pods()) == {"b"}
    await trio.sleep(30)
    assert await cluster.pods(active=False) == []


async def test_no_pod_is_evicted_if_all_nodes_are_silent(cluster: Cluster) -> None:
    await cluster.deploy(6)
    before = await cluster.nodes_of_pods()
    cluster.world.partition(NODES, ["api"])
    await trio.sleep(3 * (GRACE_S + TOLERATION_S))
    assert {await cluster.ready_status(n) for n in NODES} == {"Unknown"}
    assert {effect for n in NODES for _, effect in await cluster.taints(n)} == {"NoSchedule"}
    assert await cluster.nodes_of_pods() == before
    cluster.world.heal()
    await trio.sleep(60)
    assert await cluster.nodes_of_pods() == before
    assert await cluster.is_rolled_out()


async def test_few_pods_are_evicted_if_most_nodes_are_silent(cluster: Cluster) -> None:
    await cluster.boot("n4", "n5")
    await cluster.deploy(10)
    before = await cluster.nodes_of_pods()
    for node in ("n1", "n2", "n3"):
        await cluster.world.power_off(node)
    await trio.sleep(GRACE_S + TOLERATION_S + 60)
    effects = [await cluster.taints(n) for n in ("n1", "n2", "n3")]
    assert sum(("unreachable", "NoExecute") in taints for taints in effects) <= 1, "at most the first silent node"
    assert all(("unreachable", "NoSchedule") in taints for taints in effects)
    moved = [name for name, node in before.items() if (await cluster.nodes_of_pods()).get(name) != node]
    assert len(moved) <= 2


async def test_nodes_lose_their_pods_one_after_the_other(cluster: Cluster) -> None:
    await cluster.boot("n4", "n5", "n6", "n7")
    for node in ("n1", "n2"):
        await cluster.world.power_off(node)
    began = trio.current_time()
    emptied: dict[str, float] = {}
    while len(emptied) < 2 and trio.current_time() - began < 120:
        for node in ("n1", "n2"):
            if ("unreachable", "NoExecute") in await cluster.taints(node):
                emptied.setdefault(node, trio.current_time())
        await trio.sleep(0.5)
    first, second = sorted(emptied.values())
    assert 9 <= second - first <= 16, "0.1 nodes per second"


async def test_after_a_takeover_every_node_has_a_full_grace_period(cluster: Cluster) -> None:
    await cluster.start_controllers("cp2")
    await trio.sleep(10)
    await cluster.world.kill("cp", "kube-controller-manager")
    await cluster.world.power_off("n1")
    died = trio.current_time()

    async def taken_over() -> bool:
        return await cluster.holder("kube-controller-manager") == "cp2"

    await cluster.until(taken_over)
    led = trio.current_time()
    await cluster.until(lambda: is_unknown(cluster, "n1"), within_s=120)
    assert trio.current_time() - led == pytest.approx(GRACE_S, abs=1.5)
    assert led - died <= 20


async def test_an_outage_of_the_store_makes_no_node_unknown(cluster: Cluster) -> None:
    cluster.api.etcd.unavailable = True
    await trio.sleep(200)
    cluster.api.etcd.unavailable = False
    await cluster.start_controllers("cp3")
    for _ in range(100):
        await trio.sleep(1)
        assert {await cluster.ready_status(n) for n in NODES} == {"True"}


async def test_a_cordoned_node_has_the_unschedulable_taint(cluster: Cluster) -> None:
    await cluster.client.patch(NODE, "n1", None, {"spec": {"unschedulable": True}})
    await trio.sleep(1)
    assert await cluster.taints("n1") == {("unschedulable", "NoSchedule")}
    await cluster.client.patch(NODE, "n1", None, {"spec": {"unschedulable": None}})
    await trio.sleep(1)
    assert await cluster.taints("n1") == set()


async def test_the_pods_and_the_lease_of_a_removed_node_are_removed(cluster: Cluster) -> None:
    await cluster.client.create(POD, pod("a", nodeName="n1"))
    await trio.sleep(15)
    await cluster.world.power_off("n1")
    await cluster.client.delete(NODE, "n1")
    await trio.sleep(GRACE_S + 5)
    assert await cluster.pods(active=False) == []
    assert [lease["metadata"]["name"] for lease in await cluster.list(LEASE, "kube-node-lease")] == ["n2", "n3"]


async def test_a_deleted_namespace_is_emptied_and_removed(cluster: Cluster) -> None:
    await cluster.client.create(NAMESPACE, {"metadata": {"name": "team"}})
    body = pod("a", nodeName="n1")
    await cluster.client.create(POD, {**body, "metadata": {"name": "a", "namespace": "team"}})
    await trio.sleep(2)
    await cluster.client.delete(NAMESPACE, "team")
    await trio.sleep(10)
    assert await cluster.find(NAMESPACE, "team") is None
    assert await cluster.list(POD, "team") == []
