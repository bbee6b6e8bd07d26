"""Endpoints and EndpointSlices follow Services and Pods."""

from __future__ import annotations

import pytest
import trio

from ha.model.kube.kinds import ENDPOINT_SLICE, ENDPOINTS, POD, SERVICE, Object
from tests.simulation.model.controlplane.cluster import Cluster, pod


@pytest.fixture
async def cluster(cluster: Cluster) -> Cluster:
    await cluster.boot("n1", "n2")
    await cluster.start_scheduler()
    await cluster.start_controllers()
    await cluster.deploy(3)
    ports = [{"name": "http", "port": 80, "targetPort": 8080}]
    spec = {"selector": {"app": "web"}, "ports": ports}
    await cluster.client.create(SERVICE, {"metadata": {"name": "web", "namespace": "default"}, "spec": spec})
    await trio.sleep(2)
    return cluster


async def slices(cluster: Cluster, service: str = "web") -> list[Object]:
    found = await cluster.list(ENDPOINT_SLICE, "default")
    return [s for s in found if s["metadata"]["labels"].get("kubernetes.io/service-name") == service]


async def addresses(cluster: Cluster) -> tuple[list[str], list[str]]:
    """Return the names of the ready and the other Pods in the Endpoints."""
    found = await cluster.find(ENDPOINTS, "web")
    assert found is not None
    ready: list[str] = []
    unready: list[str] = []
    for subset in found.get("subsets") or []:
        ready += [a["targetRef"]["name"] for a in subset.get("addresses") or []]
        unready += [a["targetRef"]["name"] for a in subset.get("notReadyAddresses") or []]
    return sorted(ready), sorted(unready)


async def test_endpoints_list_the_ready_pods(cluster: Cluster) -> None:
    assert await addresses(cluster) == (sorted(await cluster.nodes_of_pods()), [])
    (slice_,) = await slices(cluster)
    assert slice_["ports"] == [{"name": "http", "port": 8080, "protocol": "TCP"}]
    assert sorted(e["targetRef"]["name"] for e in slice_["endpoints"]) == sorted(await cluster.nodes_of_pods())
    assert all(e["conditions"] == {"ready": True, "serving": True, "terminating": False} for e in slice_["endpoints"])


async def test_endpoints_follow_the_number_of_pods(cluster: Cluster) -> None:
    for replicas in (5, 1, 0):
        await cluster.patch_deployment(replicas=replicas)
        await cluster.rolled_out()
        await trio.sleep(2)
        assert len((await addresses(cluster))[0]) == replicas
        assert sum(len(s["endpoints"] or []) for s in await slices(cluster)) == replicas


async def test_pods_of_a_silent_node_are_not_ready(cluster: Cluster) -> None:
    on_n1 = sorted(p["metadata"]["name"] for p in await cluster.pods(on="n1"))
    assert on_n1
    await cluster.world.power_off("n1")
    await trio.sleep(55)
    ready, unready = await addresses(cluster)
    assert unready == on_n1
    assert len(ready) == 3 - len(on_n1)


async def test_evicted_pods_of_a_silent_node_are_terminating_and_not_serving(cluster: Cluster) -> None:
    on_n1 = {p["metadata"]["name"] for p in await cluster.pods(on="n1")}
    await cluster.world.power_off("n1")
    await trio.sleep(90)
    (slice_,) = await slices(cluster)
    lost = [e["conditions"] for e in slice_["endpoints"] if e["targetRef"]["name"] in on_n1]
    assert lost == [{"ready": False, "serving": False, "terminating": True}] * len(on_n1)


async def test_a_slice_has_at_most_100_endpoints(cluster: Cluster) -> None:
    await cluster.patch_deployment(replicas=101)
    await cluster.rolled_out(within_s=120)
    await trio.sleep(2)
    assert sorted(len(s["endpoints"]) for s in await slices(cluster)) == [1, 100]


async def test_a_pod_without_the_port_does_not_change_the_slice_of_the_others(cluster: Cluster) -> None:
    """As in the test of ``helm create``, whose Pod has the labels of the application."""
    container = {"name": "c", "image": "pause:1", "ports": [{"name": "http", "containerPort": 80}]}
    spec = {"selector": {"app": "named"}, "ports": [{"port": 80, "targetPort": "http"}]}
    await cluster.client.create(SERVICE, {"metadata": {"name": "web-2", "namespace": "default"}, "spec": spec})

    async def add(name: str, **fields: object) -> None:
        made = pod(name, **fields)
        await cluster.client.create(POD, made | {"metadata": {**made["metadata"], "labels": {"app": "named"}}})
        await trio.sleep(5)

    await add("first", containers=[container])
    (before,) = await slices(cluster, "web-2")
    await add("other")
    after = await slices(cluster, "web-2")
    assert len(after) == 2
    assert before in after


async def test_the_endpoints_of_a_deleted_service_are_deleted(cluster: Cluster) -> None:
    await cluster.client.delete(SERVICE, "web", "default")
    await trio.sleep(2)
    assert await slices(cluster) == []
    assert await cluster.find(ENDPOINTS, "web") is None


async def test_the_endpoints_of_a_service_without_selector_do_not_change(cluster: Cluster) -> None:
    subsets = [{"addresses": [{"ip": "192.0.2.1"}], "ports": [{"port": 5432}]}]
    await cluster.client.create(ENDPOINTS, {"metadata": {"name": "db", "namespace": "default"}, "subsets": subsets})
    await trio.sleep(5)
    spec = {"ports": [{"port": 5432}]}
    await cluster.client.create(SERVICE, {"metadata": {"name": "db", "namespace": "default"}, "spec": spec})
    await trio.sleep(5)
    found = await cluster.find(ENDPOINTS, "db")
    assert found is not None
    assert found["subsets"][0]["addresses"][0]["ip"] == "192.0.2.1"


async def test_an_external_name_has_no_endpoints(cluster: Cluster) -> None:
    spec = {"type": "ExternalName", "externalName": "example.com", "selector": {"app": "web"}}
    await cluster.client.create(SERVICE, {"metadata": {"name": "alias", "namespace": "default"}, "spec": spec})
    await trio.sleep(1)
    assert (await cluster.find(ENDPOINTS, "alias"), await slices(cluster, "alias")) == (None, [])
