"""Health checks, metrics and discovery."""

import re
from collections import Counter

import orjson
import pytest
import trio

from ha.model.kube.kinds import CRON_JOB, KINDS, ROLE_BINDING, SELF_SUBJECT_REVIEW, SERVICE, STATEFUL_SET, Kind
from ha.model.metrics import parse
from tests.fakes.apiserver import CONFIGMAPS, DEPLOYMENTS, Api, api_server, configmap, deployment
from tests.fakes.objects import VALID
from tests.fakes.world import FakeWorld

ALL_VERBS = ["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"]


async def test_health_responses_have_the_text_of_upstream(api: Api) -> None:
    for path in ("/readyz", "/livez", "/healthz", "/healthz/etcd", "/readyz/etcd"):
        response = await api.request("GET", path)
        assert (response.status, response.body) == (200, b"ok")
    verbose = (await api.request("GET", "/readyz?verbose")).body.decode().splitlines()
    assert verbose[0] == "[+]ping ok"
    assert "[+]etcd ok" in verbose
    assert verbose[-1] == "readyz check passed"
    assert (await api.request("GET", "/readyz/nope")).status == 404


async def test_a_failed_health_check_is_named_without_a_reason(api: Api) -> None:
    api.etcd.unavailable = True
    await trio.sleep(3)
    response = await api.request("GET", "/readyz")
    assert response.status == 500
    assert b"[-]etcd failed: reason withheld\n" in response.body
    assert response.body.endswith(b"readyz check failed\n")
    excluded = await api.request("GET", "/readyz?verbose&exclude=etcd")
    assert (excluded.status, b"[+]etcd excluded: ok" in excluded.body) == (200, True)


async def test_health_checks_send_no_request_to_the_store(world: FakeWorld) -> None:
    async with api_server(world, store_probe_period_s=3600.0) as api:
        before = api.etcd.requests
        for _ in range(50):
            await api.request("GET", "/readyz")
        assert api.etcd.requests == before


async def test_discovery_lists_groups_and_resources_as_upstream(api: Api) -> None:
    assert (await api.get("/api"))["versions"] == ["v1"]
    groups = await api.get("/apis")
    names = [g["name"] for g in groups["groups"]]
    assert names == [*sorted({kind.group for kind in KINDS if kind.group}), "metrics.k8s.io"]
    preferred = groups["groups"][names.index("apps")]["preferredVersion"]
    assert preferred == {"groupVersion": "apps/v1", "version": "v1"}
    apps = await api.get("/apis/apps/v1")
    assert (apps["kind"], apps["groupVersion"]) == ("APIResourceList", "apps/v1")
    assert [r for r in apps["resources"] if r["name"].startswith("deployments")] == [
        {
            "name": "deployments",
            "singularName": "deployment",
            "namespaced": True,
            "kind": "Deployment",
            "verbs": ALL_VERBS,
            "shortNames": ["deploy"],
            "categories": ["all"],
            "storageVersionHash": "8aSe+NMegvE=",
        },
        {
            "name": "deployments/scale",
            "singularName": "",
            "namespaced": True,
            "group": "autoscaling",
            "version": "v1",
            "kind": "Scale",
            "verbs": ["get", "patch", "update"],
        },
        {
            "name": "deployments/status",
            "singularName": "",
            "namespaced": True,
            "kind": "Deployment",
            "verbs": ["get", "patch", "update"],
        },
    ]
    core = {r["name"]: r for r in (await api.get("/api/v1"))["resources"]}
    assert core["configmaps"]["storageVersionHash"] == "qFsyl6wFWjQ="
    assert core["namespaces"]["verbs"] == [v for v in ALL_VERBS if v != "deletecollection"]
    assert core["bindings"] == {
        "name": "bindings",
        "singularName": "binding",
        "namespaced": True,
        "kind": "Binding",
        "verbs": ["create"],
    }
    assert core["pods/binding"]["kind"] == "Binding"
    assert "apiVersion" not in await api.get("/api/v1")


async def test_openapi_documents_refer_only_to_their_own_definitions(api: Api) -> None:
    index = (await api.get("/openapi/v3"))["paths"]
    assert {"api/v1", "apis/apps/v1"} <= index.keys()
    documents = [(await api.request("GET", index[name]["serverRelativeURL"])).body for name in index]
    documents.append((await api.request("GET", "/openapi/v2")).body)
    for body in documents:
        document = orjson.loads(body)
        assert document["info"]["version"] == "v1.32.0"
        schemas = document.get("definitions") or document["components"]["schemas"]
        references = set(re.findall(rb'"\$ref":"#/(?:definitions|components/schemas)/([^"]+)"', body))
        assert references <= {name.encode() for name in schemas}
        assert references


async def test_openapi_declares_what_kubectl_looks_for(api: Api) -> None:
    document = await api.get("/openapi/v3/apis/apps/v1")
    schemas = document["components"]["schemas"]
    assert "Recreate" in schemas["io.k8s.api.apps.v1.DeploymentStrategy"]["properties"]["type"]["enum"]
    assert "io.k8s.api.apps.v1.DeploymentList" in schemas
    patch = document["paths"]["/apis/apps/v1/namespaces/{namespace}/deployments/{name}"]["patch"]
    assert patch["x-kubernetes-group-version-kind"] == {"group": "apps", "version": "v1", "kind": "Deployment"}
    assert {"dryRun", "fieldValidation"} <= {parameter["name"] for parameter in patch["parameters"]}
    assert "application/strategic-merge-patch+json" in patch["requestBody"]["content"]


async def test_annotations_increment_the_generation_of_a_deployment_except_through_its_status(api: Api) -> None:
    await api.post(DEPLOYMENTS, deployment("web"))
    for path, generation in (("web/status", 1), ("web", 2)):
        patched = await api.patch(f"{DEPLOYMENTS}/{path}", {"metadata": {"annotations": {"a": path}}})
        assert patched["metadata"]["generation"] == generation


async def test_version_and_root_paths(api: Api) -> None:
    assert (await api.get("/version?timeout=32s"))["gitVersion"] == "v1.32.0+ha"
    paths = (await api.get("/"))["paths"]
    assert {"/api/v1", "/apis/apps/v1", "/readyz", "/version"} <= set(paths)


async def test_metrics_count_requests_by_verb_resource_and_code(api: Api) -> None:
    await api.post(CONFIGMAPS, configmap("a"))
    await api.get(f"{CONFIGMAPS}/b", expect=404)
    await api.get(CONFIGMAPS)
    async with api.watch(f"{CONFIGMAPS}?watch=1") as events:
        await anext(events)
        samples = list(parse((await api.request("GET", "/metrics")).body.decode()))

    def value(name: str, **labels: str) -> float:
        return sum(s.value for s in samples if s.name == name and s.labels.items() >= labels.items())

    configmaps = {"resource": "configmaps", "version": "v1", "component": "apiserver"}
    assert value("apiserver_request_total", code="201", verb="POST", scope="resource", **configmaps) == 1
    assert value("apiserver_request_total", code="404", verb="GET", scope="resource", **configmaps) == 1
    assert value("apiserver_request_duration_seconds_count", verb="LIST", scope="namespace", **configmaps) == 1
    assert value("apiserver_request_duration_seconds_count", verb="WATCH") == 0
    assert value("apiserver_longrunning_requests", verb="WATCH") == 1
    assert value("apiserver_current_inflight_requests") == 0
    assert value("apiserver_storage_objects", resource="configmaps") == 1


async def test_json_is_indented_only_on_request(api: Api) -> None:
    await api.post(CONFIGMAPS, configmap("a"))
    plain = (await api.request("GET", f"{CONFIGMAPS}/a")).body
    pretty = (await api.request("GET", f"{CONFIGMAPS}/a?pretty=true")).body
    assert plain.count(b"\n") == 1
    assert pretty.startswith(b'{\n  "kind": "ConfigMap"')
    assert orjson.loads(plain) == orjson.loads(pretty)


async def test_kubectl_1_20_reads_an_openapi_document_without_schemas(api: Api) -> None:
    accept = "application/com.github.proto-openapi.spec.v2@v1.0+protobuf"
    response = await api.request("GET", "/openapi/v2?timeout=32s", accept=accept)
    assert (response.status, response.body[:5]) == (200, b"\n\x032.0")
    assert response.headers["content-type"] == accept.replace("@", "."), "Go cannot parse a media type with an @"
    assert (await api.get("/openapi/v2"))["swagger"] == "2.0"


async def test_a_flood_gets_429_and_leaves_room_for_the_control_plane(api: Api) -> None:
    statuses: Counter[tuple[str, int]] = Counter()

    async def review(user: str) -> None:
        response = await api.with_headers({"impersonate-user": user}).request("POST", SELF_SUBJECT_REVIEW.path(), {})
        assert ("retry-after" in response.headers) == (response.status == 429)
        statuses[user, response.status] += 1

    api.etcd.silent = True
    async with trio.open_nursery() as nursery:
        for _ in range(205):
            nursery.start_soon(review, "ann")
        await trio.sleep(0.5)
        await review("system:kube-scheduler")
    await review("bob")
    assert statuses == {("ann", 201): 200, ("ann", 429): 5, ("system:kube-scheduler", 201): 1, ("bob", 201): 1}


async def test_curl_gets_indented_json_by_default(api: Api) -> None:
    for path, start in (("/version", b"{\n"), ("/version?pretty=false", b'{"')):
        response = await api.client.request("GET", path, headers={"user-agent": "curl/8"}, timeout_s=1)
        assert response.body.startswith(start)


async def test_empty_api_groups_of_a_binding_get_the_default(api: Api) -> None:
    role, user = ({"apiGroup": "", "kind": kind, "name": "a"} for kind in ("Role", "User"))
    body = {"metadata": {"name": "a"}, "roleRef": role, "subjects": [user]}
    created = await api.post(ROLE_BINDING.path("default"), body)
    assert created["roleRef"]["apiGroup"] == created["subjects"][0]["apiGroup"] == ROLE_BINDING.group


@pytest.mark.parametrize(
    ("kind", "field", "default"),
    [
        (SERVICE, "sessionAffinity", "None"),
        (CRON_JOB, "concurrencyPolicy", "Allow"),
        (STATEFUL_SET, "podManagementPolicy", "OrderedReady"),
    ],
)
async def test_an_empty_string_gets_the_default(api: Api, kind: Kind, field: str, default: str) -> None:
    body = {"metadata": {"name": "a"}, "spec": {**VALID[kind]["spec"], field: ""}}
    assert (await api.post(kind.path("default"), body))["spec"][field] == default


async def test_a_target_port_of_zero_means_the_port_of_the_service(api: Api) -> None:
    body = {"metadata": {"name": "a"}, "spec": {"ports": [{"port": 80, "targetPort": 0}]}}
    assert (await api.post(SERVICE.path("default"), body))["spec"]["ports"][0]["targetPort"] == 80
