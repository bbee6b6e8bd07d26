"""The Node object and the node's Lease."""

from __future__ import annotations

import orjson
import pytest
import trio

from ha.http import Request, Response, StreamingResponse
from ha.http import serve as http_serve
from ha.model.kube.kinds import LEASE, NODE, POD
from ha.world import Address, Host, Stream
from tests.fakes.kube_api import PORT
from tests.unit.model.node.kubelet.cluster import Cluster, conditions


def renewed_at(cluster: Cluster) -> str:
    return str(cluster.api.get(LEASE, "n1", "kube-node-lease")["spec"]["renewTime"])


async def test_node_registers_with_labels_taints_and_capacity(cluster: Cluster) -> None:
    taint = {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}
    await cluster.boot("n1", labels={"role": "x"}, taints=[taint], cpu="4", memory="3Gi", max_pods=20)
    await trio.sleep(1)
    node = cluster.api.get(NODE, "n1")
    assert node["metadata"]["labels"]["role"] == "x"
    assert node["metadata"]["labels"]["kubernetes.io/hostname"] == "n1"
    assert node["spec"]["taints"] == [taint]
    assert (node["status"]["allocatable"]["cpu"], node["status"]["capacity"]["pods"]) == ("4", "20")
    assert node["status"]["capacity"]["memory"] == "3Gi"
    assert conditions(node) == {
        "Ready": "True",
        "MemoryPressure": "False",
        "DiskPressure": "False",
        "PIDPressure": "False",
    }
    assert {"type": "InternalIP", "address": cluster.world.address("n1")} in node["status"]["addresses"]


async def test_node_reports_its_system_and_images(cluster: Cluster) -> None:
    await cluster.boot("n1", images={"b:1": "x:y"}, static_pod_images={"a:1": "x:y"})
    await trio.sleep(1)
    status, system = cluster.api.get(NODE, "n1")["status"], cluster.world.host("n1").system
    assert (status["capacity"]["cpu"], status["capacity"]["memory"]) == ("8", "16Gi")
    assert status["capacity"]["ephemeral-storage"] == status["allocatable"]["ephemeral-storage"] == "100Gi"
    assert {image["names"][0] for image in status["images"]} > {"a:1", "b:1", "nginx"}
    info = status["nodeInfo"]
    assert all(info.values())
    assert (info["kernelVersion"], info["osImage"]) == (system.kernel_version, system.os_image)
    assert (info["machineID"], info["bootID"]) == (system.machine_id.hex, str(system.boot_id))


async def test_cloud_node_is_tainted_and_keeps_the_addresses_set_by_the_cloud(cluster: Cluster) -> None:
    await cluster.boot("n1", cloud_provider="external")
    await trio.sleep(1)
    node = cluster.api.get(NODE, "n1")
    (taint,) = node["spec"]["taints"]
    assert taint == {
        "key": "node.cloudprovider.kubernetes.io/uninitialized",
        "value": "true",
        "effect": "NoSchedule",
    }
    assert node["status"]["addresses"][0] == {"type": "InternalIP", "address": cluster.world.address("n1")}
    given = [{"type": "ExternalIP", "address": "192.0.2.1"}]
    cluster.api.put(NODE, {**node, "status": {**node["status"], "addresses": given}})
    await trio.sleep(400)  # the status is reported every five minutes
    assert cluster.api.get(NODE, "n1")["status"]["addresses"] == given


async def test_known_node_keeps_its_taints_and_updates_its_labels(cluster: Cluster) -> None:
    taints = [{"key": "x", "effect": "NoSchedule"}]
    cluster.api.put(NODE, {"metadata": {"name": "n1", "labels": {"mine": "1"}}, "spec": {"taints": taints}})
    await cluster.boot("n1", labels={"role": "x"})
    await trio.sleep(1)
    node = cluster.api.get(NODE, "n1")
    assert node["spec"]["taints"] == taints
    assert (node["metadata"]["labels"]["mine"], node["metadata"]["labels"]["role"]) == ("1", "x")
    assert conditions(node)["Ready"] == "True"


async def test_node_renews_its_lease_and_owns_it(cluster: Cluster) -> None:
    await cluster.boot("n1")
    await trio.sleep(15)
    lease = cluster.api.get(LEASE, "n1", "kube-node-lease")
    assert (lease["spec"]["holderIdentity"], lease["spec"]["leaseDurationSeconds"]) == ("n1", 40)
    assert lease["metadata"]["ownerReferences"][0]["uid"] == cluster.api.get(NODE, "n1")["metadata"]["uid"]
    await trio.sleep(11)
    assert renewed_at(cluster) > lease["spec"]["renewTime"]


async def test_unchanged_status_is_written_every_five_minutes(cluster: Cluster) -> None:
    await cluster.boot("n1")
    await trio.sleep(1000)
    patches = [r for r in cluster.api.requests if r == ("PATCH", "/api/v1/nodes/n1/status")]
    assert 3 <= len(patches) <= 5


async def test_node_corrects_its_unknown_conditions(cluster: Cluster) -> None:
    await cluster.boot("n1")
    await trio.sleep(1)
    node = cluster.api.get(NODE, "n1")
    unknown = [{**c, "status": "Unknown"} for c in node["status"]["conditions"]]
    cluster.api.put(NODE, {**node, "status": {**node["status"], "conditions": unknown}})
    await trio.sleep(11)
    assert conditions(cluster.api.get(NODE, "n1"))["Ready"] == "True"


async def test_an_advertised_resource_is_allocatable_until_it_is_removed(cluster: Cluster) -> None:
    await cluster.boot("n1")
    await trio.sleep(1)
    capacity = cluster.api.get(NODE, "n1")["status"]["capacity"]
    for wanted in (capacity | {"example.com/dongle": "4"}, capacity):
        node = cluster.api.get(NODE, "n1")
        cluster.api.put(NODE, {**node, "status": {**node["status"], "capacity": wanted}})
        await trio.sleep(11)
        assert cluster.api.get(NODE, "n1")["status"]["allocatable"] == wanted


class Relay:
    """A load balancer that keeps frozen connections open and relays new ones."""

    def __init__(self, server: Address) -> None:
        self.server = server
        self._pumps: list[trio.CancelScope] = []

    async def serve(self, host: Host, *, task_status: trio.TaskStatus[None]) -> None:
        async def relay(client: Stream) -> None:
            server = await host.net.dial(self.server)
            with trio.CancelScope() as scope:
                self._pumps.append(scope)
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(_pump, client, server, nursery.cancel_scope)
                    nursery.start_soon(_pump, server, client, nursery.cancel_scope)
            if scope.cancelled_caught:
                await trio.sleep_forever()  # frozen, but open
            await client.aclose()

        listener = await host.net.listen(PORT)
        await trio.serve_listeners(relay, [listener], task_status=task_status)

    def freeze(self) -> None:
        for scope in self._pumps:
            scope.cancel()


async def _pump(source: Stream, sink: Stream, scope: trio.CancelScope) -> None:
    while data := await source.receive_some(65536):
        await sink.send_all(data)
    scope.cancel()


async def test_heartbeat_abandons_a_dead_connection(cluster: Cluster) -> None:
    relay = Relay(Address(cluster.world.address("api"), PORT))
    await cluster.world.start("lb", relay.serve)
    await cluster.boot("n1", api_server=f"{cluster.world.address('lb')}:{PORT}", client_timeout_s=2.0)
    await trio.sleep(25)
    before = renewed_at(cluster)
    relay.freeze()
    cluster.add_pod("web")
    await trio.sleep(10.4 + 2.0 + 0.5)
    assert renewed_at(cluster) > before
    await trio.sleep(0.5)
    assert cluster.processes("n1") == ["default_web_c"], "the frozen watch was reset too"


async def test_heartbeat_reconnects_after_a_server_error(cluster: Cluster) -> None:
    """Behind a load balancer, a new connection may reach a healthy server."""
    failing = False

    async def handle(request: Request) -> Response | StreamingResponse:
        if failing:
            return Response(503, b'{"kind":"Status","code":503,"reason":"ServiceUnavailable","message":"no leader"}')
        return await cluster.api.handle(request)

    async def serve(host: Host, *, task_status: trio.TaskStatus[None]) -> None:
        await http_serve(await host.net.listen(PORT), handle, task_status=task_status)

    await cluster.world.start("api2", serve)
    relay = Relay(Address(cluster.world.address("api2"), PORT))
    await cluster.world.start("lb", relay.serve)
    await cluster.boot("n1", api_server=f"{cluster.world.address('lb')}:{PORT}")
    await trio.sleep(25)
    before = renewed_at(cluster)
    failing = True
    relay.server = Address(cluster.world.address("api"), PORT)
    await trio.sleep(11)
    assert renewed_at(cluster) > before


async def test_failed_heartbeat_resets_the_watches(cluster: Cluster) -> None:
    await cluster.boot("n1", client_timeout_s=2.0, node_lease_renew_s=2.0)
    await trio.sleep(5)
    cluster.world.partition(["n1"], ["api"])
    await trio.sleep(6)
    await cluster.world.kill("api")
    cluster.world.heal()
    await cluster.world.start("api", cluster.api.serve)
    cluster.add_pod("web")
    await trio.sleep(6)
    assert cluster.api.get(POD, "web", "default")["status"]["phase"] == "Running"


async def test_kubelet_backs_off_during_a_long_api_outage(cluster: Cluster) -> None:
    async def hang(_: Request) -> None:
        await trio.sleep_forever()

    await cluster.boot("n1")
    await trio.sleep(60)
    cluster.api.fault = hang
    before = len(cluster.api.requests)
    await trio.sleep(200)
    requests = len(cluster.api.requests) - before
    assert requests < 200, "less than one per second"
    cluster.api.fault = None
    lease = renewed_at(cluster)
    await trio.sleep(15)
    assert renewed_at(cluster) > lease


async def test_http_endpoint_serves_metrics_and_pods(cluster: Cluster) -> None:
    await cluster.boot("n1")
    cluster.add_pod("web")
    await trio.sleep(1)
    metrics = (await cluster.get_from_kubelet("n1", "/metrics")).body
    assert b"kubelet_running_pods 1\n" in metrics
    assert b'kubelet_started_containers_total{container_type="container"} 1\n' in metrics
    assert (await cluster.get_from_kubelet("n1", "/metrics/resource")).body == b"", "nothing runs in a simulation"
    assert (await cluster.get_from_kubelet("n1", "/nothing")).status == 404
    pods = orjson.loads((await cluster.get_from_kubelet("n1", "/pods")).body)
    assert pods["items"][0]["status"]["phase"] == "Running"


@pytest.mark.parametrize("renew_s", [1.0, 10.0])
async def test_lease_is_renewed_soon_after_an_api_outage(cluster: Cluster, renew_s: float) -> None:
    await cluster.boot("n1", node_lease_renew_s=renew_s)
    await trio.sleep(30)
    await cluster.world.kill("api")
    await trio.sleep(5)
    await cluster.world.start("api", cluster.api.serve)
    back = trio.current_time()
    before = renewed_at(cluster)
    while renewed_at(cluster) == before:
        await trio.sleep(0.1)
    assert trio.current_time() - back <= renew_s * 1.05
