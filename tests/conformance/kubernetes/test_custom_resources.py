"""Kubernetes documentation, "Extend the Kubernetes API with CustomResourceDefinitions" and "Versions"."""

from typing import Any

import orjson
import pytest
import trio

from ha.model.etcd.machine import EtcdMachine
from tests.fakes.apiserver import JSON_PATCH, STRATEGIC_MERGE, Api, api_server
from tests.fakes.crontabs import CRONTABS, DEFINITIONS, condition, crontab, definition, establish
from tests.fakes.world import FakeWorld

NAME = "crontabs.stable.example.com"
BETA = CRONTABS.replace("/v1/", "/v1beta1/")
AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json"
TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"


def causes(status: dict[str, Any]) -> dict[str, str]:
    return {cause["field"]: cause["reason"] for cause in status["details"]["causes"]}


async def test_unknown_fields_are_dropped_and_missing_ones_get_their_default(api: Api) -> None:
    await establish(api)
    response = await api.request("POST", CRONTABS, crontab("a", unknown=1, extra={"b": [1]}, port="http"))
    created = orjson.loads(response.body)
    assert response.headers["warning"] == '299 - "unknown field \\"spec.unknown\\""'
    assert created["spec"] == {
        "cronSpec": "* * * * */5",
        "image": "busybox",
        "replicas": 1,
        "extra": {"b": [1]},
        "port": "http",
    }
    await api.post(f"{CRONTABS}?fieldValidation=Strict", crontab("b", unknown=1), expect=400)


async def test_an_object_must_match_the_schema(api: Api) -> None:
    await establish(api)
    error = await api.post(CRONTABS, crontab("a", cronSpec="bad", replicas=15, port=[], args=["x", "x"]), expect=422)
    assert causes(error) == {
        "spec.cronSpec": "FieldValueInvalid",
        "spec.replicas": "FieldValueInvalid",
        "spec.port": "FieldValueInvalid",
        "spec.args[1]": "FieldValueDuplicate",
    }
    assert causes(await api.post(CRONTABS, {**crontab("a"), "spec": {}}, expect=422)) == {
        "spec.cronSpec": "FieldValueRequired"
    }
    assert (await api.post(CRONTABS, {**crontab("a"), "metadata": {"name": 3}}, expect=400))["reason"] == "BadRequest"


async def test_status_and_scale_are_subresources(api: Api) -> None:
    await establish(api)
    created = await api.post(CRONTABS, {**crontab("a"), "status": {"replicas": 3}})
    assert "status" not in created
    status = {"replicas": 2, "selector": "a=b"}
    await api.patch(f"{CRONTABS}/a/status", {"status": status, "spec": {"replicas": 9}})
    await api.patch(f"{CRONTABS}/a/status", {"status": {"replicas": "two"}}, expect=422)
    await api.patch(f"{CRONTABS}/a/scale", {"spec": {"replicas": 4}})
    found = await api.get(f"{CRONTABS}/a")
    assert (found["spec"]["replicas"], found["status"], found["metadata"]["generation"]) == (4, status, 2)
    scale = await api.get(f"{CRONTABS}/a/scale")
    assert (scale["spec"], scale["status"]) == ({"replicas": 4}, status)


async def test_patches_and_applies(api: Api) -> None:
    await establish(api)
    await api.post(CRONTABS, crontab("a"))
    await api.patch(f"{CRONTABS}/a", {"spec": {"replicas": 2}})
    await api.patch(f"{CRONTABS}/a", [{"op": "replace", "path": "/spec/replicas", "value": 3}], content_type=JSON_PATCH)
    await api.patch(f"{CRONTABS}/a", {"spec": {"replicas": 4}}, content_type=STRATEGIC_MERGE, expect=415)
    apply, path = "application/apply-patch+yaml", f"{CRONTABS}/a?fieldManager="
    await api.patch(f"{path}one", crontab("a", image="x"), content_type=apply, expect=409)
    await api.patch(f"{path}one&force=true", crontab("a", image="x"), content_type=apply)
    applied = await api.patch(f"{path}one", crontab("a"), content_type=apply)
    assert applied["spec"] == {"cronSpec": "* * * * */5", "image": "busybox", "replicas": 3}


async def test_all_served_versions_have_the_same_objects(api: Api) -> None:
    await establish(api)
    with trio.fail_after(10):
        async with api.watch(f"{BETA}?watch=1") as events:
            await api.post(CRONTABS, crontab("a"))
            event = await anext(events)
    assert (event["type"], event["object"]["apiVersion"]) == ("ADDED", "stable.example.com/v1beta1")
    await api.patch(f"{BETA}/a", {"spec": {"replicas": 2}})
    assert (await api.get(CRONTABS))["items"][0]["spec"]["replicas"] == 2


async def test_tables_have_the_declared_columns(api: Api) -> None:
    await establish(api)
    await api.post(CRONTABS, crontab("a"))
    table = await api.request_json("GET", CRONTABS, accept=TABLE)
    assert [(c["name"], c["priority"]) for c in table["columnDefinitions"]] == [
        ("Name", 0),
        ("Spec", 0),
        ("Replicas", 1),
        ("Age", 0),
    ]
    assert table["rows"][0]["cells"] == ["a", "* * * * */5", 1, "0s"]


async def test_discovery_and_openapi_list_the_kind_while_it_exists(api: Api) -> None:
    await establish(api)
    group = await api.get("/apis/stable.example.com")
    assert group["preferredVersion"]["version"] == "v1"
    resources = (await api.get("/apis/stable.example.com/v1"))["resources"]
    assert [r["name"] for r in resources] == ["crontabs", "crontabs/scale", "crontabs/status"]
    assert resources[0]["shortNames"] == ["ct"]
    response = await api.request("GET", "/apis", accept=AGGREGATED)
    assert response.headers["content-type"] == AGGREGATED.partition(",")[0]
    (aggregated,) = [g for g in orjson.loads(response.body)["items"] if g["metadata"]["name"] == "stable.example.com"]
    assert [v["version"] for v in aggregated["versions"]] == ["v1", "v1beta1"]
    assert [s["subresource"] for s in aggregated["versions"][0]["resources"][0]["subresources"]] == ["scale", "status"]
    schemas = (await api.get("/openapi/v3/apis/stable.example.com/v1"))["components"]["schemas"]
    assert "cronSpec" in schemas["com.example.stable.v1.CronTab"]["properties"]["spec"]["properties"]
    await api.delete(f"{DEFINITIONS}/{NAME}")
    with trio.fail_after(10):
        while (await api.request("GET", "/apis/stable.example.com")).status != 404:
            await trio.sleep(0.1)


async def test_a_definition_is_deleted_with_its_objects(api: Api) -> None:
    await establish(api)
    await api.post(CRONTABS, {**crontab("a"), "metadata": {"name": "a", "finalizers": ["example.com/hold"]}})
    with trio.fail_after(10):
        async with api.watch(f"{CRONTABS}?watch=1") as events:
            assert (await anext(events))["type"] == "ADDED"
            await api.delete(f"{DEFINITIONS}/{NAME}")
            assert (await anext(events))["object"]["metadata"]["deletionTimestamp"]
            assert (await api.post(CRONTABS, crontab("b"), expect=403))["reason"] == "Forbidden"
            assert (await condition(api, NAME, "Terminating"))["status"] == "True"
            await api.patch(f"{CRONTABS}/a", {"metadata": {"finalizers": None}})
            assert (await anext(events))["type"] == "DELETED"
        while (await api.request("GET", f"{DEFINITIONS}/{NAME}")).status != 404:
            await trio.sleep(0.1)
    assert (await api.request("GET", CRONTABS)).status == 404
    await establish(api)
    assert (await api.get(CRONTABS))["items"] == []


async def test_names_belong_to_one_definition(api: Api) -> None:
    await establish(api)
    other = definition("others", singular="other", kind="Other", shortNames=["ct"])
    await api.post(DEFINITIONS, other)
    assert (await condition(api, "others.stable.example.com", "NamesAccepted"))["status"] == "False"
    await api.get(CRONTABS.replace("crontabs", "others"), expect=404)


async def test_a_definition_is_served_by_all_servers_once_it_is_established(world: FakeWorld) -> None:
    machine = EtcdMachine()
    async with api_server(world, machine=machine) as first, api_server(world, machine=machine, node="cp-2") as second:
        await establish(first)
        await second.post(CRONTABS, crontab("a"))
        await first.get(f"{CRONTABS}/a")
    async with api_server(world, machine=machine, node="cp-3") as restarted:
        assert [item["metadata"]["name"] for item in (await restarted.get(CRONTABS))["items"]] == ["a"]


@pytest.mark.parametrize(
    ("path", "value", "field"),
    [
        (("metadata", "name"), "tabs.example.com", "metadata.name"),
        (("spec", "group"), "example", "spec.group"),
        (("spec", "scope"), "Everywhere", "spec.scope"),
        (("spec", "names", "kind"), "Cron Tab", "spec.names.kind"),
        (("spec", "versions", 0, "storage"), False, "spec.versions"),
        (("spec", "versions", 0, "schema"), None, "spec.versions[0].schema.openAPIV3Schema"),
        (
            ("spec", "versions", 0, "schema", "openAPIV3Schema", "properties", "spec"),
            {"properties": {}},
            "spec.versions[0].schema.openAPIV3Schema.properties[spec].type",
        ),
        (
            ("spec", "versions", 0, "schema", "openAPIV3Schema", "properties", "spec"),
            {"type": "string", "pattern": "("},
            "spec.versions[0].schema.openAPIV3Schema",
        ),
        (
            ("spec", "versions", 0, "additionalPrinterColumns", 0, "jsonPath"),
            "..spec",
            "spec.versions[0].additionalPrinterColumns[0].jsonPath",
        ),
        (("spec", "conversion"), {"strategy": "Webhook"}, "spec.conversion.strategy"),
    ],
)
async def test_an_invalid_definition_is_rejected(api: Api, path: tuple[Any, ...], value: Any, field: str) -> None:
    body = orjson.loads(orjson.dumps(definition()))
    holder = body
    for step in path[:-1]:
        holder = holder[step]
    holder[path[-1]] = value
    assert field in causes(await api.post(DEFINITIONS, body, expect=422))


async def test_rules_that_are_not_evaluated_cause_a_warning(api: Api) -> None:
    body = orjson.loads(orjson.dumps(definition()))
    schema = body["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    schema["properties"]["spec"]["x-kubernetes-validations"] = [{"rule": "self.replicas < 5"}]
    response = await api.request("POST", DEFINITIONS, body)
    assert response.status == 201
    assert "spec.versions[0]" in response.headers["warning"]


async def test_a_deprecated_version_without_subresources(api: Api) -> None:
    declared = definition()
    declared["spec"]["versions"][0] |= {"deprecated": True, "subresources": {}}
    await api.post(DEFINITIONS, declared)
    await condition(api, NAME, "Established")
    config = {**crontab("a"), "status": {"replicas": 3}}
    await api.patch(f"{CRONTABS}/a?fieldManager=m", config, content_type="application/apply-patch+yaml", expect=201)
    response = await api.request("GET", f"{CRONTABS}/a")
    assert "deprecated" in response.headers["warning"]
    assert orjson.loads(response.body)["status"] == {"replicas": 3}


async def test_definitions_can_be_deleted_together(world: FakeWorld) -> None:
    """A slow server still works on the first definition when another server removes the second."""
    machine = EtcdMachine()
    async with api_server(world, machine=machine) as api, api_server(world, machine=machine, node="cp-2") as slow:
        for plural, kind in (("as", "A"), ("bs", "B")):
            await api.post(DEFINITIONS, definition(plural, kind=kind, shortNames=[]))
            await condition(api, f"{plural}.stable.example.com", "Established")
            held = {**crontab("a"), "kind": kind, "metadata": {"name": "a", "finalizers": ["example.com/a"]}}
            await api.post(CRONTABS.replace("crontabs", plural), held)
            await api.delete(f"{DEFINITIONS}/{plural}.stable.example.com")
        slow.etcd.read_delay_s = 3
        await trio.sleep(1)
        await api.patch(CRONTABS.replace("crontabs", "bs/a"), {"metadata": {"finalizers": None}})
        for _ in range(10):
            await trio.sleep(0.5)
            await slow.get("/version")
        await api.get(f"{DEFINITIONS}/bs.stable.example.com", expect=404)


async def test_an_established_definition_keeps_its_accepted_names(api: Api) -> None:
    await establish(api)
    await api.patch(f"{DEFINITIONS}/{NAME}/status", {"status": {"acceptedNames": None}}, expect=422)


async def test_a_watch_is_retried_if_its_definition_changes_while_it_opens(world: FakeWorld) -> None:
    async def watch() -> None:
        await slow.get(f"{CRONTABS}?watch=true", expect=429)

    machine = EtcdMachine()
    async with api_server(world, machine=machine) as api, api_server(world, machine=machine, node="cp-2") as slow:
        await establish(api)
        await slow.get(CRONTABS)
        slow.etcd.read_delay_s = 1
        async with trio.open_nursery() as nursery:
            nursery.start_soon(watch)
            await trio.sleep(0.5)
            await api.patch(f"{DEFINITIONS}/{NAME}", {"spec": {"names": {"categories": ["other"]}}})
