"""Kubernetes API reference: the subresources ``proxy`` and ``ephemeralcontainers``, and objects that are not stored."""

from typing import Any

import trio

from ha import http
from ha.model.kube.kinds import API_SERVICE
from tests.fakes.apiserver import PODS, Api, pod
from tests.fakes.objects import VALID
from tests.fakes.world import FakeWorld

SERVICES = "/api/v1/namespaces/default/services"


async def _serve_echo(world: FakeWorld, node: str) -> None:
    """Run a server that responds with the request line."""

    async def echo(request: http.Request) -> http.Response:
        await trio.lowlevel.checkpoint()
        return http.Response(201, f"{request.method} {request.target}".encode(), "text/plain")

    async def serve(host: Any, *, task_status: trio.TaskStatus[None]) -> None:
        await http.serve(await host.net.listen(8080), echo, task_status=task_status)

    await world.start(node, serve)


async def test_proxy_forwards_requests_to_pods_and_services(api: Api, world: FakeWorld) -> None:
    await _serve_echo(world, "n1")
    address = world.address("n1")
    await api.post(PODS, pod("web"))
    await api.patch(f"{PODS}/web/status", {"status": {"podIP": address}})
    await api.post(SERVICES, {"metadata": {"name": "web"}, "spec": {"ports": [{"name": "http", "port": 80}]}})
    endpoints = {"addresses": [{"ip": address}], "ports": [{"name": "http", "port": 8080}]}
    await api.post("/api/v1/namespaces/default/endpoints", {"metadata": {"name": "web"}, "subsets": [endpoints]})
    for path in (f"{PODS}/web:8080", f"{SERVICES}/web", f"{SERVICES}/web:80", f"{SERVICES}/web:http"):
        response = await api.request("PUT", f"{path}/proxy/a/b%20c/?d=e")
        assert (response.status, response.body, response.content_type) == (201, b"PUT /a/b%20c/?d=e", "text/plain")
    assert (await api.request("GET", f"{PODS}/web:81/proxy/")).status == 503
    assert (await api.request("GET", f"{SERVICES}/web:81/proxy/")).status == 503


async def test_ephemeral_containers_can_only_be_added(api: Api) -> None:
    await api.post(PODS, pod("web"))
    path = f"{PODS}/web/ephemeralcontainers"
    debugger = {"name": "debugger", "image": "busybox"}
    changed = await api.patch(path, {"spec": {"ephemeralContainers": [debugger], "nodeName": "ignored"}})
    assert [c["name"] for c in changed["spec"]["ephemeralContainers"]] == ["debugger"]
    assert "nodeName" not in changed["spec"]
    await api.patch(path, {"spec": {"ephemeralContainers": []}}, expect=422)
    await api.patch(path, {"spec": {"ephemeralContainers": [{**debugger, "name": "c"}]}}, expect=422)


async def test_component_statuses_report_the_active_instances(api: Api) -> None:
    found = await api.get("/api/v1/componentstatuses")
    health = {c["metadata"]["name"]: c["conditions"][0]["status"] for c in found["items"]}
    assert health == {"controller-manager": "False", "etcd-0": "True", "scheduler": "False"}
    assert (await api.get("/api/v1/componentstatuses/etcd-0"))["conditions"][0]["message"] == "ok"


async def test_every_group_has_an_available_api_service(api: Api) -> None:
    path = "/apis/apiregistration.k8s.io/v1/apiservices"
    service = await api.get(f"{path}/v1.apps")
    assert (service["spec"]["group"], service["status"]["conditions"][0]["status"]) == ("apps", "True")
    await api.get(f"{path}/v1.other", expect=404)


async def test_a_stored_api_service_is_listed_but_not_available(api: Api) -> None:
    path = API_SERVICE.path()
    await api.post(path, {"metadata": {"name": "v1.a.io", "labels": {"a": "b"}}, **VALID[API_SERVICE]})
    assert {"v1.a.io", "v1.apps"} <= {service["metadata"]["name"] for service in (await api.get(path))["items"]}
    (service,) = (await api.get(f"{path}?labelSelector=a"))["items"]
    assert service["status"]["conditions"][0]["status"] == "False"
    await api.delete(f"{path}/v1.a.io")
    await api.get(f"{path}/v1.a.io", expect=404)
