"""Internal images run only in static pods, which do not come from the API."""

from typing import Any

import pytest

from tests.fakes.apiserver import DEPLOYMENTS, JSON_PATCH, PODS, Api, deployment, pod

INTERNAL = "ha/etcd-binary:0.1.0"
REPLICA_SETS = DEPLOYMENTS.replace("deployments", "replicasets")
MIRROR = "kubernetes.io/config.mirror"
SET_IMAGE = [{"op": "replace", "path": "/spec/containers/0/image", "value": INTERNAL}]


def containers(image: str) -> list[dict[str, Any]]:
    return [{"name": "c", "image": image}]


def mirror_pod(**spec: Any) -> dict[str, Any]:
    body = pod("etcd-n-1", **{"containers": containers(INTERNAL), "nodeName": "n-1", **spec})
    body["metadata"]["annotations"] = {MIRROR: "hash"}
    return body


def workload(image: str) -> dict[str, Any]:
    body = deployment("web")
    body["spec"]["template"]["spec"]["containers"] = containers(image)
    return body


async def test_a_pod_cannot_name_an_internal_image(api: Api) -> None:
    refused = await api.post(PODS, pod("p", containers=containers(INTERNAL), nodeName="n-1"), expect=422)
    assert [cause["field"] for cause in refused["details"]["causes"]] == ["spec.containers[0].image"]
    init = pod("p", initContainers=[{"name": "i", "image": INTERNAL}])
    refused = await api.post(PODS, init, expect=422)
    assert [cause["field"] for cause in refused["details"]["causes"]] == ["spec.initContainers[0].image"]


@pytest.mark.parametrize("image", ["ha/serve-hostname:0.1.0", "ha/pause", "registry.example/ha/etcd:1"])
async def test_images_for_users_are_allowed(image: str, api: Api) -> None:
    await api.post(PODS, pod("p", containers=containers(image)))


async def test_a_pod_template_cannot_name_an_internal_image(api: Api) -> None:
    for path in (DEPLOYMENTS, REPLICA_SETS):
        body = workload(INTERNAL)
        body["kind"] = "Deployment" if path == DEPLOYMENTS else "ReplicaSet"
        refused = await api.post(path, body, expect=422)
        assert [c["field"] for c in refused["details"]["causes"]] == ["spec.template.spec.containers[0].image"]


async def test_an_update_cannot_introduce_an_internal_image(api: Api) -> None:
    await api.post(PODS, pod("p"))
    await api.patch(f"{PODS}/p", SET_IMAGE, content_type=JSON_PATCH, expect=422)
    await api.post(DEPLOYMENTS, deployment("web"))
    await api.put(f"{DEPLOYMENTS}/web", workload(INTERNAL), expect=422)


async def test_a_mirror_pod_may_name_an_internal_image(api: Api) -> None:
    await api.post(PODS, mirror_pod())
    await api.patch(f"{PODS}/etcd-n-1/status", {"status": {"phase": "Running"}})


async def test_a_mirror_pod_needs_a_node(api: Api) -> None:
    await api.post(PODS, mirror_pod(nodeName=None), expect=422)


@pytest.mark.parametrize("subresource", ["", "/status"])
@pytest.mark.parametrize("value", [None, ""])
async def test_a_mirror_pod_cannot_become_an_ordinary_pod(subresource: str, value: str | None, api: Api) -> None:
    await api.post(PODS, mirror_pod())
    patch = {"metadata": {"annotations": {MIRROR: value}}}
    await api.patch(f"{PODS}/etcd-n-1{subresource}", patch, expect=422)
    assert (await api.get(f"{PODS}/etcd-n-1"))["metadata"]["annotations"] == {MIRROR: "hash"}


@pytest.mark.parametrize("value", ["hash", ""])
async def test_an_ordinary_pod_cannot_become_a_mirror_pod(value: str, api: Api) -> None:
    await api.post(PODS, pod("p"))
    meta = {"name": "p", "annotations": {MIRROR: value}}
    for subresource in ("", "/status"):
        await api.patch(f"{PODS}/p{subresource}", {"metadata": meta}, expect=422)
    await api.post(f"{PODS}/p/binding", {"metadata": meta, "target": {"name": "n-1"}}, expect=422)
    await api.post(f"{PODS}/p/binding", {"metadata": {"name": "p"}, "target": {"name": "n-1"}})
