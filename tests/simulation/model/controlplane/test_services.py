"""Connections to a Service of a complete cluster, before and during failures."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any

import trio

import ha
from ha import http
from ha.http import HttpError
from ha.model.kube.kinds import DEPLOYMENT, SERVICE
from ha.world import Address
from tests.simulation.model.controlplane.stacked_cluster import StackedCluster

NODE_PORT = 30080
IMAGE = f"ha/serve-hostname:{ha.__version__}"


async def get(stacked: StackedCluster, node: str, port: int = NODE_PORT) -> str:
    """Return the name of the Pod that responds on a node's port, or an empty string."""
    client = http.Client(stacked.world.host("user").net, Address(stacked.world.address(node), port))
    try:
        return (await client.request("GET", "/", timeout_s=2.0)).body.decode()
    except HttpError:
        return ""
    finally:
        await client.aclose()


async def responses(stacked: StackedCluster, node: str, port: int = NODE_PORT) -> set[str]:
    return {await get(stacked, node, port) for _ in range(40)}


async def active_pods(stacked: StackedCluster) -> set[str]:
    return {p["metadata"]["name"] for p in await stacked.active_pods()}


def serves_all(stacked: StackedCluster, *nodes: str, port: int = NODE_PORT) -> Callable[[], Awaitable[bool]]:
    """Whether every node forwards connections to all active Pods and to no others."""

    async def holds() -> bool:
        pods = await active_pods(stacked)
        return all([await responses(stacked, node, port) == pods for node in nodes])

    return holds


async def expose(stacked: StackedCluster, **spec: Any) -> None:
    ports = [{"port": 80, "targetPort": 9376, "nodePort": NODE_PORT}]
    body = {"selector": {"app": "web"}, "ports": ports, "type": "NodePort", **spec}
    await stacked.client.create(SERVICE, {"metadata": {"name": "web", "namespace": "default"}, "spec": body})


async def test_a_node_port_reaches_the_current_pods_through_every_node(stacked: StackedCluster) -> None:
    await stacked.deploy(image=IMAGE)
    await expose(stacked)
    nodes = stacked.plan.kubernetes_nodes
    await stacked.until(serves_all(stacked, *nodes), 10)
    for replicas in (7, 1):
        await stacked.client.patch(DEPLOYMENT, "web", "default", {"spec": {"replicas": replicas}})
        await stacked.until(serves_all(stacked, *nodes), 10)
        assert len(await active_pods(stacked)) == replicas


async def test_a_rolling_update_fails_at_most_one_request_per_old_pod(stacked: StackedCluster) -> None:
    """`minReadySeconds` gives the proxies time to learn about new Pods before old ones stop."""
    await stacked.deploy(image=IMAGE, minReadySeconds=1)
    await expose(stacked)
    await stacked.until(serves_all(stacked, "control-plane-1"), 10)
    before, seen = await active_pods(stacked), []
    template = {"metadata": {"annotations": {"again": "1"}}}
    await stacked.client.patch(DEPLOYMENT, "web", "default", {"spec": {"template": template}})
    with trio.move_on_after(10):
        while True:
            seen.append(await get(stacked, "control-plane-1"))
            await trio.sleep(0.005)
    assert await active_pods(stacked) == {*seen} - before - {""}
    assert seen.count("") <= len(before)


async def test_after_the_loss_of_a_worker_connections_reach_another_pod(stacked: StackedCluster) -> None:
    await stacked.deploy(image=IMAGE)
    await expose(stacked)
    await stacked.until(serves_all(stacked, "worker-1", "worker-2"), 10)
    await stacked.world.power_off("worker-1")
    for _ in range(100):  # the proxies still have the endpoints of the lost worker
        assert await get(stacked, "control-plane-1") != ""
    await stacked.until(serves_all(stacked, "control-plane-1", "worker-2"), 60)
    assert len(await active_pods(stacked)) == 4


async def test_the_ingress_follows_the_nodes_after_a_takeover(stacked: StackedCluster) -> None:
    await stacked.deploy(image=IMAGE)
    await expose(stacked, type="LoadBalancer")

    async def is_ingress(*nodes: str) -> bool:
        found = await stacked.client.get(SERVICE, "web", "default")
        shown = found["status"]["loadBalancer"].get("ingress") or []
        return [point["ip"] for point in shown] == [stacked.world.address(node) for node in nodes]

    await stacked.until(lambda: is_ingress("worker-1", "worker-2"), 5)
    victim = await stacked.holder("cloud-controller-manager")
    await stacked.world.power_off(victim)
    await stacked.world.power_off("worker-1")
    await stacked.until(lambda: is_ingress("worker-2"), 20)
    assert await stacked.holder("cloud-controller-manager") != victim
    await stacked.until(serves_all(stacked, "worker-2", port=80), 30)


async def test_services_work_without_the_control_plane(stacked: StackedCluster) -> None:
    await stacked.deploy(image=IMAGE)
    await expose(stacked)
    await stacked.until(serves_all(stacked, "worker-1"), 10)
    pods = await active_pods(stacked)
    for node in [*stacked.plan.role("control-plane"), "load-balancer"]:
        await stacked.world.power_off(node)
    await trio.sleep(130)  # longer than any watch
    assert await responses(stacked, "worker-1") == await responses(stacked, "worker-2") == pods
