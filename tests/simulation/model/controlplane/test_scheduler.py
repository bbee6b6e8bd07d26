"""The scheduler with a real API server."""

from __future__ import annotations

from collections import Counter
from typing import Any

import trio

from ha.model.kube.conditions import condition
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import EVENT, NODE, POD, PRIORITY_CLASS
from tests.simulation.model.controlplane.cluster import Cluster, pod

TAINT = {"key": "dedicated", "value": "x", "effect": "NoSchedule"}


async def test_a_pending_pod_is_bound(cluster: Cluster) -> None:
    await cluster.boot("n1")
    await cluster.start_scheduler()
    await cluster.client.create(POD, pod("a"))
    await cluster.until_placed({"a": "n1"}, within_s=5)
    found = await cluster.find(POD, "a")
    assert found is not None
    assert (condition(found, "PodScheduled") or {})["status"] == "True"
    reasons = [e["reason"] for e in await cluster.list(EVENT, "default")]
    assert "Scheduled" in reasons


async def test_the_pods_of_one_owner_are_spread_over_the_nodes(cluster: Cluster) -> None:
    await cluster.boot("n1", "n2", "n3")
    await cluster.start_scheduler()
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "r", "uid": "u", "controller": True}
    for i in range(9):
        body = pod(f"p{i}")
        await cluster.client.create(POD, {**body, "metadata": {**body["metadata"], "ownerReferences": [owner]}})
    await trio.sleep(5)
    assert Counter((await cluster.nodes_of_pods()).values()) == {"n1": 3, "n2": 3, "n3": 3}


async def test_the_capacity_of_a_node_is_never_exceeded(cluster: Cluster) -> None:
    await cluster.boot("n1", cpu="2")
    await cluster.boot("n2", cpu="1")
    await cluster.start_scheduler()
    for i in range(10):
        await cluster.client.create(POD, pod(f"p{i}", cpu="500m"))
    await trio.sleep(20)
    assert Counter((await cluster.nodes_of_pods()).values()) == {"n1": 4, "n2": 2, "": 4}


async def test_a_node_never_has_more_than_its_maximum_of_pods(cluster: Cluster) -> None:
    await cluster.boot("n1", max_pods=3)
    await cluster.start_scheduler()
    for i in range(5):
        await cluster.client.create(POD, pod(f"p{i}"))
    await trio.sleep(20)
    assert Counter((await cluster.nodes_of_pods()).values()) == {"n1": 3, "": 2}


async def test_an_unschedulable_pod_has_a_reason_and_is_bound_when_a_node_fits(cluster: Cluster) -> None:
    await cluster.boot("n1", taints=[TAINT])
    await cluster.boot("n2", cpu="1")
    await cluster.start_scheduler()
    await cluster.client.create(POD, pod("big", cpu="3"))
    await trio.sleep(5)
    found = await cluster.find(POD, "big")
    assert found is not None
    scheduled = condition(found, "PodScheduled")
    assert scheduled is not None
    assert (scheduled["status"], scheduled["reason"]) == ("False", "Unschedulable")
    assert scheduled["message"] == (
        "0/2 nodes are available: 1 Insufficient cpu, 1 node(s) had untolerated taint {dedicated: x}. preemption: "
        "0/2 nodes are available: 1 No preemption victims found for incoming pod, "
        "1 Preemption is not helpful for scheduling."
    )
    assert "FailedScheduling" in [e["reason"] for e in await cluster.list(EVENT, "default")]
    await trio.sleep(60)
    await cluster.boot("n3", cpu="4")
    assert await cluster.until_placed({"big": "n3"}) < 2, "a new node returns the Pod to the queue at once"


async def test_a_deleted_pod_frees_its_resources(cluster: Cluster) -> None:
    await cluster.boot("n1", cpu="1")
    await cluster.start_scheduler()
    await cluster.client.create(POD, pod("first", cpu="1"))
    await trio.sleep(2)
    await cluster.client.create(POD, pod("second", cpu="1"))
    await trio.sleep(20)
    await cluster.client.delete(POD, "first", "default")
    assert await cluster.until_placed({"second": "n1"}) < 3


async def create_class(cluster: Cluster, name: str, value: int, **fields: Any) -> None:
    await cluster.client.create(PRIORITY_CLASS, {"metadata": {"name": name}, "value": value, **fields})


async def test_pods_of_higher_priority_are_scheduled_first(cluster: Cluster) -> None:
    await create_class(cluster, "high", 1000)
    for i in range(20):
        await cluster.client.create(POD, pod(f"low{i}", cpu="1"))
    for i in range(3):
        await cluster.client.create(POD, pod(f"high{i}", cpu="1", priorityClassName="high"))
    await cluster.boot("n1", cpu="4")
    await cluster.start_scheduler()
    await trio.sleep(5)
    assert {f"high{i}" for i in range(3)} <= {p["metadata"]["name"] for p in await cluster.pods(on="n1")}
    assert not [e for e in await cluster.list(EVENT, "default") if e["reason"] == "Preempted"]


async def test_a_pod_preempts_pods_of_lower_priority_and_not_their_replacements(cluster: Cluster) -> None:
    """A Deployment replaces the deleted Pods at once. The new Pods must not take the room first."""
    await create_class(cluster, "high", 1000)
    await cluster.boot("n1", cpu="4")
    await cluster.start_scheduler()
    await cluster.start_controllers()
    resources = {"requests": {"cpu": "1"}}
    await cluster.deploy(4, pod={"containers": [{"name": "c", "image": "pause:1", "resources": resources}]})
    await cluster.client.create(POD, pod("important", cpu="2", priorityClassName="high"))

    async def runs() -> bool:
        found = await cluster.find(POD, "important")
        return found is not None and found["status"]["phase"] == "Running"

    await cluster.until(runs)
    found = await cluster.find(POD, "important")
    assert found is not None
    assert found["status"]["nominatedNodeName"] == "n1"
    await trio.sleep(30)
    events = [e for e in await cluster.list(EVENT, "default") if e["reason"] == "Preempted"]
    assert [e["message"] for e in events] == [f"Preempted by pod {found['metadata']['uid']} on node n1"] * 2
    assert Counter((await cluster.nodes_of_pods()).values()) == {"n1": 3, "": 2}


async def test_preemption_policy_never_disables_preemption(cluster: Cluster) -> None:
    await create_class(cluster, "polite", 1000, preemptionPolicy="Never")
    await cluster.boot("n1", cpu="1")
    await cluster.start_scheduler()
    await cluster.client.create(POD, pod("low", cpu="1"))
    await cluster.until_placed({"low": "n1"})
    await cluster.client.create(POD, pod("high", cpu="1", priorityClassName="polite"))
    await trio.sleep(30)
    assert await cluster.nodes_of_pods() == {"low": "n1", "high": ""}
    found = condition(await cluster.find(POD, "high"), "PodScheduled")
    assert found is not None
    assert found["message"].endswith("preemption: not eligible due to preemptionPolicy=Never.")


async def test_node_selectors_taints_and_cordons_are_respected(cluster: Cluster) -> None:
    await cluster.boot("n1", taints=[TAINT], labels={"disk": "ssd"})
    await cluster.boot("n2")
    await cluster.boot("n3", unschedulable=True)
    await cluster.start_scheduler()
    toleration = {"key": "dedicated", "operator": "Exists"}
    await cluster.client.create(POD, pod("picky", nodeSelector={"disk": "ssd"}, tolerations=[toleration]))
    await cluster.client.create(POD, pod("plain"))
    await cluster.client.create(POD, pod("impossible", nodeSelector={"disk": "tape"}))
    await trio.sleep(5)
    assert await cluster.nodes_of_pods() == {"picky": "n1", "plain": "n2", "impossible": ""}


async def test_a_silent_node_gets_no_pods(cluster: Cluster) -> None:
    await cluster.boot("n1")
    node = await cluster.find(NODE, "n1")
    assert node is not None
    await cluster.world.kill("n1")
    unknown = [{**c, "status": "Unknown"} for c in node["status"]["conditions"]]
    patch = {"status": {"conditions": unknown}}
    await cluster.client.patch(NODE, "n1", None, patch, subresource="status")
    await cluster.start_scheduler()
    await cluster.client.create(POD, pod("a"))
    await trio.sleep(10)
    assert await cluster.nodes_of_pods() == {"a": ""}


async def test_a_standby_scheduler_takes_over_pending_pods(cluster: Cluster) -> None:
    await cluster.boot("n1")
    await cluster.start_scheduler("cp1")
    await trio.sleep(5)
    await cluster.start_scheduler("cp2")
    await trio.sleep(20)
    assert await cluster.holder("kube-scheduler") == "cp1"
    await cluster.world.kill("cp1")
    await cluster.client.create(POD, pod("a"))
    took = await cluster.until_placed({"a": "n1"})
    assert 10 <= took <= 20, "the remaining time of the lease (15 s), and up to 2.2 times the retry period"
    assert await cluster.holder("kube-scheduler") == "cp2"


async def test_a_pod_that_another_client_binds_stays_on_its_node(cluster: Cluster) -> None:
    await cluster.boot("n1", "n2")
    await cluster.start_scheduler()
    bound_elsewhere = set()
    for i in range(20):
        await cluster.client.create(POD, pod(f"p{i}"))
        try:
            await cluster.client.bind(f"p{i}", "default", "elsewhere")
        except ApiError as error:
            if error.status != 409:
                raise
        else:
            bound_elsewhere.add(f"p{i}")
    await trio.sleep(5)
    assert 0 < len(bound_elsewhere) < 20, "each client binds some Pods"
    placed = await cluster.nodes_of_pods()
    assert {name for name, node in placed.items() if node == "elsewhere"} == bound_elsewhere
    assert "" not in placed.values()


async def test_pods_are_bound_after_an_outage_of_the_store(cluster: Cluster) -> None:
    await cluster.boot("n1")
    await cluster.start_scheduler(lease_duration_s=1000, lease_renew_deadline_s=900)
    await trio.sleep(2)
    for i in range(5):
        await cluster.client.create(POD, pod(f"p{i}", nodeSelector={"later": "yes"}))
    cluster.api.etcd.unavailable = True
    await trio.sleep(60)
    cluster.api.etcd.unavailable = False
    await cluster.client.patch(NODE, "n1", None, {"metadata": {"labels": {"later": "yes"}}})
    assert await cluster.until_placed({f"p{i}": "n1" for i in range(5)}) < 15
