"""Kubernetes API Concepts, "Receiving resources as Tables" and "Metadata-only fetches"."""

from typing import Any

import orjson
import pytest
import trio

from ha.model.controlplane.apiserver.printers import COLUMNS
from ha.model.controlplane.apiserver.subresources import SCALE
from ha.model.etcd.api import PutRequest
from ha.model.kube.kinds import KINDS, NODE_METRICS, POD_METRICS
from tests.fakes.apiserver import CONFIGMAPS, DEPLOYMENTS, PODS, Api, api_server, configmap, deployment, pod
from tests.fakes.world import FakeWorld

TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"
KUBECTL = f"{TABLE},application/json;as=Table;v=v1beta1;g=meta.k8s.io,application/json"
METADATA = "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io"
METADATA_LIST = "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io"


async def table(api: Api, path: str, *, accept: str = KUBECTL) -> Any:
    found = await api.request_json("GET", path, accept=accept)
    assert found["kind"] == "Table"
    return found


def test_every_kind_has_columns() -> None:
    assert set(COLUMNS) == {kind for kind in KINDS if kind.storable or kind.computed} | {
        SCALE,
        NODE_METRICS,
        POD_METRICS,
    }


async def test_a_list_is_a_table_with_one_row_per_object(api: Api) -> None:
    for name in ("a", "b"):
        await api.post(CONFIGMAPS, configmap(name, x="1", y="2"))
    listed = await api.get(CONFIGMAPS)
    found = await table(api, CONFIGMAPS)
    assert found["apiVersion"] == "meta.k8s.io/v1"
    assert found["metadata"] == listed["metadata"]
    assert [c["name"] for c in found["columnDefinitions"]] == ["Name", "Data", "Age"]
    assert [row["cells"] for row in found["rows"]] == [["a", 2, "0s"], ["b", 2, "0s"]]


async def test_an_empty_list_is_a_table_without_rows(api: Api) -> None:
    found = await table(api, f"{PODS}?labelSelector=app%3Dweb")
    assert found["rows"] == []
    assert found["columnDefinitions"]


async def test_an_object_is_a_table_with_one_row(api: Api) -> None:
    created = await api.post(CONFIGMAPS, configmap("a"))
    found = await table(api, f"{CONFIGMAPS}/a")
    assert [row["cells"][0] for row in found["rows"]] == ["a"]
    assert found["metadata"] == {"resourceVersion": created["metadata"]["resourceVersion"]}


async def test_pages_of_a_table_continue(api: Api) -> None:
    for name in ("a", "b", "c"):
        await api.post(CONFIGMAPS, configmap(name))
    first = await table(api, f"{CONFIGMAPS}?limit=2")
    assert first["metadata"]["remainingItemCount"] == 1
    second = await table(api, f"{CONFIGMAPS}?limit=2&continue={first['metadata']['continue']}")
    assert [row["cells"][0] for row in first["rows"] + second["rows"]] == ["a", "b", "c"]
    assert "continue" not in second["metadata"]


async def test_include_object_selects_what_rows_contain(api: Api) -> None:
    created = await api.post(CONFIGMAPS, configmap("a", x="1"))
    partial = {"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": created["metadata"]}
    for query, expected in (
        ("", partial),
        ("?includeObject=", partial),
        ("?includeObject=Metadata", partial),
        ("?includeObject=Object", created),
        ("?includeObject=None", None),
    ):
        (row,) = (await table(api, CONFIGMAPS + query))["rows"]
        assert row["object"] == expected


async def test_an_invalid_include_object_is_rejected_before_a_write(api: Api) -> None:
    path = f"{CONFIGMAPS}?includeObject=All"
    error = await api.request_json("POST", path, configmap("a"), accept=TABLE, expect=400)
    assert error["message"].startswith('Unable to convert to Table as requested: includeObject: Invalid value: "All"')
    await api.get(f"{CONFIGMAPS}/a", expect=404)


async def test_the_old_version_of_tables_is_served(api: Api) -> None:
    await api.post(CONFIGMAPS, configmap("a"))
    found = await table(api, CONFIGMAPS, accept="application/json;as=Table;v=v1beta1;g=meta.k8s.io")
    assert found["apiVersion"] == found["rows"][0]["object"]["apiVersion"] == "meta.k8s.io/v1beta1"


async def test_the_form_with_the_highest_weight_is_chosen(api: Api) -> None:
    listed = await api.request_json("GET", CONFIGMAPS, accept=f"{TABLE};q=0.5,application/json;q=0.9")
    assert listed["kind"] == "ConfigMapList"


async def test_a_scale_is_a_table(api: Api) -> None:
    await api.post(DEPLOYMENTS, deployment("web", replicas=2))
    found = await table(api, f"{DEPLOYMENTS}/web/scale")
    assert [row["cells"] for row in found["rows"]] == [["web", 2, 0, "0s"]]


async def test_errors_stay_a_status(api: Api) -> None:
    error = await api.request_json("GET", f"{PODS}/absent", accept=KUBECTL, expect=404)
    assert (error["kind"], error["message"]) == ("Status", 'pods "absent" not found')


async def test_only_the_first_table_of_a_watch_has_column_definitions(api: Api) -> None:
    version = (await api.get(CONFIGMAPS))["metadata"]["resourceVersion"]
    with trio.fail_after(10):
        async with api.watch(f"{CONFIGMAPS}?watch=1&resourceVersion={version}", accept=KUBECTL) as events:
            await api.post(CONFIGMAPS, configmap("a"))
            await api.patch(f"{CONFIGMAPS}/a", {"data": {"x": "1"}})
            await api.delete(f"{CONFIGMAPS}/a")
            found = [await anext(events) for _ in range(3)]
    assert [event["type"] for event in found] == ["ADDED", "MODIFIED", "DELETED"]
    assert [event["object"]["kind"] for event in found] == ["Table"] * 3
    assert [bool(event["object"]["columnDefinitions"]) for event in found] == [True, False, False]
    assert [event["object"]["rows"][0]["cells"][:2] for event in found] == [["a", 0], ["a", 1], ["a", 1]]


async def test_a_bookmark_of_a_watch_with_tables_has_its_resource_version(api: Api) -> None:
    await api.post(CONFIGMAPS, configmap("a"))
    with trio.fail_after(10):
        path = f"{CONFIGMAPS}?watch=1&allowWatchBookmarks=true&timeoutSeconds=1"
        async with api.watch(path, accept=KUBECTL) as events:
            *_, last = [event async for event in events]
    assert (last["type"], last["object"]["kind"]) == ("BOOKMARK", "Table")
    version = last["object"]["metadata"]["resourceVersion"]
    assert last["object"]["rows"][0]["object"]["metadata"]["resourceVersion"] == version


async def test_an_error_of_a_watch_with_tables_is_a_status(world: FakeWorld) -> None:
    async with api_server(world, watch_log_size=4) as api:
        version = (await api.get(CONFIGMAPS))["metadata"]["resourceVersion"]
        for i in range(20):
            await api.post(CONFIGMAPS, configmap(f"c-{i}"))
        async with api.watch(f"{CONFIGMAPS}?watch=1&resourceVersion={version}", accept=KUBECTL) as events:
            [event] = [event async for event in events]
    assert (event["type"], event["object"]["kind"], event["object"]["code"]) == ("ERROR", "Status", 410)


async def test_metadata_of_objects_lists_and_events(api: Api) -> None:
    created = await api.post(PODS, pod("a"))
    expected = {"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": created["metadata"]}
    assert await api.request_json("GET", f"{PODS}/a", accept=METADATA) == expected
    listed = await api.request_json("GET", PODS, accept=METADATA_LIST)
    assert (listed["kind"], listed["items"]) == ("PartialObjectMetadataList", [expected])
    with trio.fail_after(10):
        async with api.watch(f"{PODS}?watch=1", accept=METADATA) as events:
            assert await anext(events) == {"type": "ADDED", "object": expected}


@pytest.mark.parametrize(
    ("method", "path", "accept"),
    [
        ("GET", PODS, METADATA),
        ("GET", f"{PODS}/a", METADATA_LIST),
        ("POST", PODS, METADATA_LIST),
        ("GET", PODS, "application/json;as=Table;v=v2;g=meta.k8s.io"),
        ("GET", PODS, "application/json;as=Table;v=v1;g=example.com"),
        ("GET", PODS, "application/vnd.kubernetes.protobuf"),
    ],
)
async def test_406_if_no_accepted_form_fits(api: Api, method: str, path: str, accept: str) -> None:
    error = await api.request_json(method, path, pod("a") if method == "POST" else None, accept=accept, expect=406)
    assert error["reason"] == "NotAcceptable"
    assert (await api.get(PODS))["items"] == []


async def test_a_mistyped_field_does_not_hide_other_objects(api: Api) -> None:
    """Another program may have written the object to the store."""
    await api.post(PODS, pod("a"))
    mistyped = {**pod("b"), "status": {"phase": "Running", "containerStatuses": 3}}
    mistyped["metadata"] |= {"namespace": "default", "uid": "b", "creationTimestamp": "today"}
    await api.etcd.txn([], [PutRequest(b"/registry/pods/default/b", orjson.dumps(mistyped))])
    found = await table(api, PODS)
    assert [row["cells"][:5] for row in found["rows"]] == [
        ["a", "0/1", "Pending", "0", "0s"],
        ["b", "<invalid>", "<invalid>", "<invalid>", "<invalid>"],
    ]
