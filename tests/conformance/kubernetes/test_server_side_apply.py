"""One test per rule of https://kubernetes.io/docs/reference/using-api/server-side-apply/, which the docstrings cite."""

from typing import Any

import pytest
import trio

from tests.fakes.apiserver import CONFIGMAPS, DEPLOYMENTS, JSON_PATCH, Api, configmap, deployment

PATH = f"{CONFIGMAPS}/a"
APPLY = "application/apply-patch+yaml"


async def apply(
    api: Api, body: object, manager: str = "one", *, path: str = PATH, query: str = "", expect: int = 200
) -> Any:
    return await api.patch(f"{path}?fieldManager={manager}{query}", body, content_type=APPLY, expect=expect)


def owners(obj: Any) -> dict[str, Any]:
    """Return the fields of each manager. The operation and the subresource follow its name."""
    entries = obj["metadata"].get("managedFields", [])
    assert all((entry["fieldsType"], bool(entry["time"])) == ("FieldsV1", True) for entry in entries)
    return {
        " ".join([entry["manager"], entry["operation"], *filter(None, [entry.get("subresource")])]): entry["fieldsV1"]
        for entry in entries
    }


async def test_apply_creates_an_object(api: Api) -> None:
    """That intent either creates a new object or is combined, by the server, with the existing object."""
    config = configmap("a", key="some value")
    config["metadata"]["labels"] = {"test-label": "test"}
    created = await apply(api, config, "kubectl", expect=201)
    fields = {"f:metadata": {"f:labels": {"f:test-label": {}}}, "f:data": {"f:key": {}}}
    assert owners(created) == {"kubectl Apply": fields}
    assert await api.get(PATH) == created


async def test_apply_accepts_yaml(api: Api) -> None:
    """Whether you are submitting JSON data or YAML data, use application/apply-patch+yaml."""
    text = b"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  day: '2026-01-01'\n"
    assert (await apply(api, text, expect=201))["data"] == {"day": "2026-01-01"}
    assert "YAML" in (await apply(api, b"a: [", expect=400))["message"]
    assert "aliases" in (await apply(api, b"a: &x [1]\nb: *x\n", expect=400))["message"]


async def test_manager_is_required(api: Api) -> None:
    """Apply operations are required to identify themselves by providing a fieldManager query parameter."""
    status = await api.patch(PATH, configmap("a"), content_type=APPLY, expect=422)
    assert status["message"] == (
        'PatchOptions.meta.k8s.io "" is invalid: fieldManager: Required value: is required for apply patch'
    )


async def test_configuration_has_no_managed_fields(api: Api) -> None:
    """When using the apply operation you cannot have managedFields in the object that is being applied."""
    config = configmap("a")
    config["metadata"]["managedFields"] = [{"manager": "x"}]
    assert (await apply(api, config, expect=400))["message"] == "metadata.managedFields must be nil"


async def test_equal_values_are_shared(api: Api) -> None:
    """When two or more appliers set a field to the same value, they share ownership of that field.

    Any subsequent attempt to change the value of the shared field, by any of the appliers, results in a conflict.
    """
    await apply(api, configmap("a", x="1"), expect=201)
    shared = await apply(api, configmap("a", x="1", y="2"), "two")
    fields = {"f:data": {"f:x": {}}}
    assert owners(shared) == {"one Apply": fields, "two Apply": {"f:data": {"f:x": {}, "f:y": {}}}}
    status = await apply(api, configmap("a", x="3"), expect=409)
    assert status["reason"] == "Conflict"
    assert status["message"] == 'Apply failed with 1 conflict: conflict with "two": .data.x'
    cause = {"reason": "FieldManagerConflict", "message": 'conflict with "two"', "field": ".data.x"}
    assert status["details"]["causes"] == [cause]
    assert await api.get(PATH) == shared


async def test_conflicts_are_listed_by_manager(api: Api) -> None:
    await apply(api, configmap("a", x="1", y="1"), expect=201)
    await api.patch(f"{PATH}?fieldManager=zoe", {"data": {"z": "1"}})
    status = await apply(api, configmap("a", x="2", y="2", z="2"), "two", expect=409)
    assert status["message"] == (
        'Apply failed with 3 conflicts: conflicts with "one":\n- .data.x\n- .data.y\n'
        'conflicts with "zoe" using v1:\n- .data.z'
    )


async def test_force_makes_the_sole_manager(api: Api) -> None:
    """Force changes the value of the field, and removes the field from all other managers' entries."""
    await apply(api, configmap("a", x="1", y="1"), expect=201)
    forced = await apply(api, configmap("a", x="2"), "two", query="&force=true")
    assert forced["data"] == {"x": "2", "y": "1"}
    assert owners(forced) == {"one Apply": {"f:data": {"f:y": {}}}, "two Apply": {"f:data": {"f:x": {}}}}


async def test_omitted_field_is_removed_unless_another_manager_owns_it(api: Api) -> None:
    """If the field is not owned by any other field managers, it is either deleted or reset to its default value."""
    await apply(api, configmap("a", x="1", y="1"), expect=201)
    await apply(api, configmap("a", x="1"), "two")
    remaining = await apply(api, configmap("a"))
    assert remaining["data"] == {"x": "1"}
    assert owners(remaining) == {"one Apply": {"f:data": {}}, "two Apply": {"f:data": {"f:x": {}}}}


async def test_omitted_field_gets_its_default(api: Api) -> None:
    path = f"{DEPLOYMENTS}/d"
    await apply(api, deployment("d", replicas=3), path=path, expect=201)
    assert (await apply(api, deployment("d"), path=path))["spec"]["replicas"] == 1


async def test_items_of_a_list_have_managers(api: Api) -> None:
    """If set or map, different managers can manage entries separately."""
    path = f"{DEPLOYMENTS}/d"
    await apply(api, deployment("d"), path=path, expect=201)
    sidecar = {"spec": {"template": {"spec": {"containers": [{"name": "sidecar", "image": "sidecar:1"}]}}}}
    merged = await apply(api, sidecar, "two", path=path)
    assert [c["name"] for c in merged["spec"]["template"]["spec"]["containers"]] == ["web", "sidecar"]
    removed = await apply(api, {"spec": {}}, "two", path=path)
    assert [c["name"] for c in removed["spec"]["template"]["spec"]["containers"]] == ["web"]


async def test_update_takes_ownership(api: Api) -> None:
    """Only the apply operation fails on conflicts while update does not."""
    current = await apply(api, configmap("a", x="1", y="1"), expect=201)
    current["data"]["x"] = "2"
    updated = await api.put(f"{PATH}?fieldManager=editor", current)
    assert owners(updated) == {"one Apply": {"f:data": {"f:y": {}}}, "editor Update": {"f:data": {"f:x": {}}}}
    status = await apply(api, configmap("a", x="1", y="1"), expect=409)
    assert status["message"] == 'Apply failed with 1 conflict: conflict with "editor" using v1: .data.x'


async def test_update_without_a_change_keeps_the_owners(api: Api) -> None:
    """A client that does not know managedFields does not delete it."""
    created = await apply(api, configmap("a", x="1"), expect=201)
    assert await api.put(PATH, configmap("a", x="1")) == created


async def test_subresources_have_their_own_entry(api: Api) -> None:
    path = f"{DEPLOYMENTS}/d"
    await apply(api, deployment("d", replicas=1), path=path, expect=201)
    await api.patch(f"{path}/status?fieldManager=c", {"status": {"replicas": 1}})
    await api.patch(f"{path}/scale?fieldManager=c", {"spec": {"replicas": 2}})
    found = owners(await api.get(path))
    assert found["c Update status"] == {"f:status": {"f:replicas": {}}}
    assert found["c Update scale"] == {"f:spec": {"f:replicas": {}}}
    status = await apply(api, deployment("d", replicas=1), path=path, expect=409)
    assert 'conflict with "c" with subresource "scale" using apps/v1: .spec.replicas' in status["message"]
    applied = await apply(api, {"status": {"readyReplicas": 1}, "spec": {"replicas": 9}}, "s", path=f"{path}/status")
    assert (applied["spec"]["replicas"], applied["status"]) == (2, {"replicas": 1, "readyReplicas": 1})
    assert owners(applied)["s Apply status"] == {"f:status": {"f:readyReplicas": {}}}
    scale = {"spec": {"replicas": 3}}
    await apply(api, scale, "h", path=f"{path}/scale", expect=409)
    assert (await apply(api, scale, "h", path=f"{path}/scale", query="&force=true"))["spec"] == scale["spec"]
    assert owners(await api.get(path))["h Apply scale"] == {"f:spec": {"f:replicas": {}}}


async def test_repeated_apply_writes_nothing(api: Api) -> None:
    path = f"{DEPLOYMENTS}/d"
    created = await apply(api, deployment("d"), path=path, expect=201)
    await trio.sleep(2)
    assert await apply(api, deployment("d"), path=path) == created


async def test_order_of_items_is_no_change(api: Api) -> None:
    path, ports = "/api/v1/namespaces/default/services/a", [{"name": "x", "port": 1}, {"name": "y", "port": 2}]
    created = await apply(api, {"spec": {"ports": ports}}, path=path, expect=201)
    assert await apply(api, {"spec": {"ports": ports[::-1]}}, path=path) == created


async def test_repeated_apply_of_a_write_only_field_writes_nothing(api: Api) -> None:
    secret, path = {"stringData": {"a": "b"}}, "/api/v1/namespaces/default/secrets/a"
    created = await apply(api, secret, path=path, expect=201)
    assert created["data"] == {"a": "Yg=="}
    await trio.sleep(2)
    assert await apply(api, secret, path=path) == created


async def test_updates_may_have_items_that_an_apply_may_not(api: Api) -> None:
    """Duplicate items, and items without their keys, stay as they are."""
    path = f"{DEPLOYMENTS}/d"
    created = await apply(api, deployment("d", replicas=2), path=path, expect=201)
    pod = created["spec"]["template"]["spec"]
    pod["containers"][0]["env"] = env = [{"name": "A", "value": "1"}, {"name": "A", "value": "2"}]
    pod["imagePullSecrets"] = secrets = [{}, {}]
    await api.put(path, created)
    config = deployment("d")
    config["spec"]["template"]["spec"]["containers"][0]["env"] = [{"name": "B", "value": "3"}]
    pod = (await apply(api, config, path=path))["spec"]["template"]["spec"]
    assert pod["containers"][0]["env"] == [*env, {"name": "B", "value": "3"}]
    assert pod["imagePullSecrets"] == secrets


async def test_managed_fields_can_be_reset(api: Api) -> None:
    """It is possible to strip all managedFields from an object by overwriting them: set them to one empty entry."""
    await apply(api, configmap("a", x="1"), expect=201)
    reset = await api.patch(PATH, {"metadata": {"managedFields": [{}]}})
    assert "managedFields" not in reset["metadata"]
    patch = [{"op": "add", "path": "/metadata/managedFields", "value": [{"manager": "m", "fieldsV1": {"bad": {}}}]}]
    unchanged = await api.patch(PATH, patch, content_type=JSON_PATCH)
    assert "managedFields" not in unchanged["metadata"]


async def test_objects_are_tracked_from_the_first_apply(api: Api) -> None:
    """Upstream does this for objects that are older than the feature."""
    created = await api.post(CONFIGMAPS, configmap("a", x="1"))
    assert "managedFields" not in created["metadata"]
    status = await apply(api, configmap("a", x="2"), expect=409)
    assert status["message"] == 'Apply failed with 1 conflict: conflict with "before-first-apply" using v1: .data.x'
    applied = await apply(api, configmap("a", x="1"))
    existing = {"f:data": {".": {}, "f:x": {}}}
    assert owners(applied) == {"one Apply": {"f:data": {"f:x": {}}}, "before-first-apply Update": existing}


async def test_named_managers_are_tracked_from_the_start(api: Api) -> None:
    """Kubernetes tracks changes to newly created objects; each change lists the manager, as kubectl names itself."""
    created = await api.post(f"{CONFIGMAPS}?fieldManager=kubectl-create", configmap("a", x="1"))
    assert owners(created) == {"kubectl-create Update": {"f:data": {".": {}, "f:x": {}}}}
    await api.post(CONFIGMAPS, configmap("b", x="1"))
    path = f"{CONFIGMAPS}/b?fieldManager=kubectl-label"
    assert "managedFields" not in (await api.patch(path, {"data": {"x": "1"}}))["metadata"]
    labeled = await api.patch(path, {"metadata": {"labels": {"l": "1"}}})
    assert owners(labeled) == {
        "before-first-apply Update": {"f:data": {".": {}, "f:x": {}}},
        "kubectl-label Update": {"f:metadata": {"f:labels": {".": {}, "f:l": {}}}},
    }


async def test_kubectl_takes_over_a_client_side_apply(api: Api) -> None:
    """If you manage a resource with client-side apply, kubectl can upgrade it without conflicts."""
    name = "kubectl.kubernetes.io/last-applied-configuration"
    config = configmap("a", x="1", y="1")
    config["metadata"]["annotations"] = {name: '{"data":{"x":"1","y":"0"}}'}
    await api.post(CONFIGMAPS, config)
    assert ".data.x" in (await apply(api, configmap("a", x="2"), expect=409))["message"]
    assert ".data.y" in (await apply(api, configmap("a", y="2"), "kubectl", expect=409))["message"]
    taken = await apply(api, configmap("a", x="2"), "kubectl")
    assert taken["data"] == {"x": "2", "y": "1"}
    assert '"x":"2"' in taken["metadata"]["annotations"][name]


async def test_dry_run_changes_nothing(api: Api) -> None:
    await apply(api, configmap("a", x="1"), query="&dryRun=All", expect=201)
    await api.get(PATH, expect=404)
    created = await apply(api, configmap("a", x="1"), expect=201)
    assert (await apply(api, configmap("a", x="2"), query="&dryRun=All"))["data"] == {"x": "2"}
    assert await api.get(PATH) == created


@pytest.mark.parametrize(
    ("config", "message"),
    [
        ({"spec": {"replica": 1}}, ".spec.replica: field not declared in schema"),
        ({"spec": {"replicas": "1"}}, "cannot unmarshal string"),
        ({"spec": {"template": {"spec": {"containers": [{"image": "a"}]}}}}, 'omits key field "name"'),
        ({"spec": {"template": {"spec": {"containers": [{"name": "a"}] * 2}}}}, "duplicate entries"),
        ({"kind": "Pod"}, "Pod"),
        ({"metadata": {"name": "other"}}, "does not match the name on the URL"),
        ([], "not an object"),
    ],
)
async def test_invalid_configuration(api: Api, config: object, message: str) -> None:
    assert message in (await apply(api, config, path=f"{DEPLOYMENTS}/d", expect=400))["message"]


async def test_old_updaters_are_merged(api: Api) -> None:
    """An object keeps the entries of ten updaters."""
    await apply(api, configmap("a"), expect=201)
    await apply(api, configmap("a", x="1"))
    for number in range(15):
        await api.patch(f"{PATH}?fieldManager=m{number}", {"data": {f"k{number}": "1"}})
    found = owners(await api.get(PATH))
    assert len(found) == 11
    merged = found["ancient-changes Update"]["f:data"]
    assert set(merged) <= {f"f:k{number}" for number in range(15)}
    assert len(merged) == 6
