"""The metrics API, with real kubelets."""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import aclosing
from functools import partial

import pytest
import trio

from ha.http import Client
from ha.model.controlplane.candidate import CandidateConfig
from ha.model.controlplane.cloud_controller_manager.metrics_server import MetricsServerConfig, serve_metrics
from ha.model.kube.component_access import ADMINISTRATORS
from ha.model.kube.kinds import POD
from ha.world import Address, Identity, ResourceUsage, with_tls
from ha.world.sim.host import SimProcesses
from tests.simulation.model.controlplane.cluster import Cluster, pod

API = "/apis/metrics.k8s.io/v1beta1"
TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"


@pytest.fixture
async def measured(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    """Two nodes with a Pod each. Every process uses a quarter of a processor and 10 MiB."""

    async def usage(self: SimProcesses) -> Mapping[int, ResourceUsage]:
        return {info.pid: ResourceUsage(trio.current_time() / 4, 10 << 20) for info in await self.list()}

    monkeypatch.setattr(SimProcesses, "usage", usage)
    await cluster.boot("n1", "n2")
    for name, node in (("a", "n1"), ("b", "n2")):
        created = pod(name, nodeName=node)
        created["metadata"]["labels"] = {"app": name}
        await cluster.client.create(POD, created)
    await cluster.until(lambda: _running(cluster))
    return cluster


async def _running(cluster: Cluster) -> bool:
    return all((found.get("status") or {}).get("phase") == "Running" for found in await cluster.pods())


def _millicores(usage: dict[str, str]) -> int:
    return round(int(usage["cpu"].removesuffix("n")) / 1e6)


async def test_nodes_and_pods_show_what_their_processes_use(measured: Cluster) -> None:
    nodes = await measured.api.get(f"{API}/nodes")
    assert nodes["kind"] == "NodeMetricsList"
    found = {item["metadata"]["name"]: item["usage"] for item in nodes["items"]}
    assert {name: (_millicores(usage), usage["memory"]) for name, usage in found.items()} == {
        "n1": (500, "20480Ki"),  # the kubelet and the container
        "n2": (500, "20480Ki"),
    }
    pods = (await measured.api.get(f"{API}/namespaces/default/pods"))["items"]
    assert [(item["metadata"]["name"], item["containers"][0]["name"]) for item in pods] == [("a", "c"), ("b", "c")]
    assert [_millicores(item["containers"][0]["usage"]) for item in pods] == [250, 250]
    assert pods[0]["window"].startswith("1.0")


async def test_one_object_and_a_selection(measured: Cluster) -> None:
    one = await measured.api.get(f"{API}/namespaces/default/pods/a")
    assert (one["kind"], one["metadata"]["labels"]) == ("PodMetrics", {"app": "a"})
    assert (await measured.api.get(f"{API}/nodes/n1"))["kind"] == "NodeMetrics"
    selected = (await measured.api.get(f"{API}/pods?labelSelector=app%3Db"))["items"]
    assert [item["metadata"]["name"] for item in selected] == ["b"]
    missing = await measured.api.get(f"{API}/nodes/n3", expect=404)
    assert missing["message"] == 'nodes "n3" not found'


async def test_a_table_has_the_columns_of_metrics_server(measured: Cluster) -> None:
    table = await measured.api.request_json("GET", f"{API}/nodes", accept=TABLE)
    assert [column["name"] for column in table["columnDefinitions"]] == ["Name", "cpu", "memory", "Window"]
    assert [row["cells"][0::2] for row in table["rows"]] == [["n1", "20480Ki"], ["n2", "20480Ki"]]


async def test_a_node_that_does_not_respond_has_no_metrics(measured: Cluster) -> None:
    measured.world.partition(["api"], ["n2"])
    nodes = (await measured.api.get(f"{API}/nodes"))["items"]
    assert [item["metadata"]["name"] for item in nodes] == ["n1"]
    pods = (await measured.api.get(f"{API}/pods"))["items"]
    assert [item["metadata"]["name"] for item in pods] == ["a"]


async def test_a_simulation_has_no_metrics(cluster: Cluster) -> None:
    """The responses are those of metrics-server before its first collection."""
    await cluster.boot("n1")
    began_s = trio.current_time()
    assert (await cluster.api.get(f"{API}/nodes"))["items"] == []
    assert (await cluster.api.get(f"{API}/pods"))["items"] == []
    missing = await cluster.api.get(f"{API}/nodes/n1", expect=404)
    assert missing["message"] == 'nodemetrics.metrics.k8s.io "n1" not found'
    assert trio.current_time() - began_s < 1


async def test_metrics_can_only_be_read(cluster: Cluster) -> None:
    await cluster.api.post(f"{API}/nodes", {}, expect=405)
    await cluster.api.get(f"{API}/nodes?watch=1", expect=405)
    resources = (await cluster.api.get(API))["resources"]
    assert [(entry["name"], entry["kind"], entry["verbs"]) for entry in resources] == [
        ("nodes", "NodeMetrics", ["get", "list"]),
        ("pods", "PodMetrics", ["get", "list"]),
    ]


async def test_the_server_for_a_real_control_plane_serves_only_the_front_proxy(measured: Cluster) -> None:
    world, front_proxy = measured.world, Identity("front-proxy-client")
    authority = world.authority("front-proxy")
    admin = measured.credentials("cp", "admin", ADMINISTRATORS)
    tls = authority.issue("server", Identity("metrics-server"), [world.address("cp")])
    config = MetricsServerConfig(port=4443, tls=tls, front_proxy=front_proxy, kubelet_tls=admin)
    candidate = CandidateConfig(name="cp", api_server=measured.server, port=0, tls=admin)
    await world.start("cp", partial(serve_metrics, candidate=candidate, config=config), process="metrics")

    async def get(path: str, identity: Identity = front_proxy) -> tuple[int, dict]:
        net = with_tls(world.host("tester").net, authority.issue(identity.user, identity))
        async with aclosing(Client(net, Address(world.address("cp"), config.port))) as client:
            response = await client.request("GET", path, timeout_s=10)
        return response.status, json.loads(response.body)

    assert await get(API) == (200, await measured.api.get(API))
    _, pods = await get(f"{API}/pods?labelSelector=app%3Db")
    assert [(pod["metadata"]["name"], _millicores(pod["containers"][0]["usage"])) for pod in pods["items"]] == [
        ("b", 250)
    ]
    assert (await get(f"{API}/nodes/n1"))[1]["usage"]["memory"] == "20480Ki"
    for path, status in {f"{API}/nodes/n3": 404, f"{API}/nodes?watch=1": 405, "/openapi/v2": 404}.items():
        assert (await get(path))[0] == status
    assert (await get(f"{API}/nodes", Identity("other")))[0] == 403
    world.cut("cp", "api")
    assert (await get(f"{API}/nodes"))[0] == 503
