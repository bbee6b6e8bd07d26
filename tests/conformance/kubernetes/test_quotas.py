"""Kubernetes documentation, "Resource Quotas". The tests set `status.used` in place of the controller."""

from collections.abc import Mapping
from functools import partial
from typing import Any

import pytest
import trio

from ha.model.etcd.machine import EtcdMachine
from ha.model.kube.kinds import DEPLOYMENT, SECRET, SERVICE
from tests.fakes.apiserver import CONFIGMAPS, DEPLOYMENTS, PODS, Api, api_server, configmap, deployment, pod
from tests.fakes.world import FakeWorld

QUOTAS = "/api/v1/namespaces/default/resourcequotas"
SERVICES = SERVICE.path("default")


async def limit(api: Api, hard: Mapping[str, str], used: Mapping[str, str] | None = None, **spec: Any) -> None:
    """Create the quota "q", whose objects have been counted."""
    await api.post(QUOTAS, {"metadata": {"name": "q"}, "spec": {"hard": hard, **spec}})
    counted = dict.fromkeys(hard, "0") if used is None else used
    await api.patch(f"{QUOTAS}/q/status", {"status": {"hard": hard, "used": counted}})
    await api.get(QUOTAS)  # waits for the cache


async def used(api: Api) -> dict[str, str]:
    found: dict[str, str] = (await api.get(f"{QUOTAS}/q"))["status"]["used"]
    return found


def sized(name: str, **resources: Any) -> dict[str, Any]:
    return pod(name, containers=[{"name": "c", "image": "i", "resources": resources}])


async def test_a_pod_beyond_the_quota_is_forbidden(api: Api) -> None:
    await limit(api, {"pods": "2"})
    await api.post(PODS, pod("a"))
    await api.post(f"{PODS}?dryRun=All", pod("b"))
    await api.post(PODS, pod("b"))
    error = await api.post(PODS, pod("c"), expect=403)
    assert error["message"] == (
        'pods "c" is forbidden: exceeded quota: q, requested: pods=1, used: pods=2, limited: pods=2'
    )
    assert await used(api) == {"pods": "2"}


async def test_resources_are_added(api: Api) -> None:
    await limit(api, {"requests.cpu": "1", "limits.memory": "1Gi"})
    resources = {"requests": {"cpu": "600m"}, "limits": {"memory": "256Mi"}}
    await api.post(PODS, sized("a", **resources))
    assert await used(api) == {"requests.cpu": "600m", "limits.memory": "256Mi"}
    error = await api.post(PODS, sized("b", **resources), expect=403)
    assert error["message"].endswith("requested: requests.cpu=600m, used: requests.cpu=600m, limited: requests.cpu=1")


async def test_a_pod_must_specify_what_the_quota_limits(api: Api) -> None:
    await limit(api, {"limits.cpu": "1", "requests.cpu": "1"})
    error = await api.post(PODS, pod("a"), expect=403)
    assert error["message"].endswith("failed quota: q: must specify limits.cpu for: c; requests.cpu for: c")
    await api.post(PODS, sized("a", limits={"cpu": "1"}))


async def test_objects_are_counted(api: Api) -> None:
    await limit(api, {"configmaps": "1", "count/deployments.apps": "1", "count/secrets": "0"})
    await api.post(CONFIGMAPS, configmap("a"))
    await api.post(CONFIGMAPS, configmap("b"), expect=403)
    await api.post(DEPLOYMENTS, deployment("a"))
    await api.post(DEPLOYMENTS, deployment("b"), expect=403)
    await api.post(SECRET.path("default"), {"metadata": {"name": "a"}}, expect=403)
    await api.post(DEPLOYMENT.path("kube-system"), deployment("b"))


async def test_a_service_may_not_get_more_node_ports_later(api: Api) -> None:
    await limit(api, {"services": "2", "services.nodeports": "1"})
    body = {"metadata": {"name": "a"}, "spec": {"type": "NodePort", "ports": [{"port": 80}]}}
    await api.post(SERVICES, body)
    await api.post(SERVICES, {"metadata": {"name": "b"}, "spec": {"ports": [{"port": 80}]}})
    await api.patch(f"{SERVICES}/a", {"metadata": {"labels": {"a": "b"}}})
    error = await api.patch(f"{SERVICES}/b", {"spec": {"type": "NodePort"}}, expect=403)
    assert "requested: services.nodeports=1" in error["message"]
    assert await used(api) == {"services": "2", "services.nodeports": "1"}


async def test_a_quota_limits_nothing_before_the_first_count(api: Api) -> None:
    await api.post(QUOTAS, {"metadata": {"name": "q"}, "spec": {"hard": {"pods": "0"}}})
    await api.get(QUOTAS)
    await api.post(PODS, pod("a"))
    await api.patch(f"{QUOTAS}/q/status", {"status": {"hard": {"pods": "0"}}})
    error = await api.post(PODS, pod("b"), expect=403)
    assert error["message"].endswith("status unknown for quota: q, resources: pods")


async def test_a_quota_with_scopes_limits_only_these_pods(api: Api) -> None:
    await limit(api, {"pods": "0"}, scopes=["BestEffort"])
    await api.post(PODS, sized("a", requests={"cpu": "1"}))
    await api.post(PODS, pod("b"), expect=403)


@pytest.mark.parametrize(
    "spec",
    [
        {"hard": {"pods": "-1"}},
        {"hard": {"pod": "1"}},
        {"scopes": ["Any"]},
        {"scopeSelector": {"matchExpressions": [{"scopeName": "PriorityClass", "operator": "In"}]}},
    ],
)
async def test_invalid_quotas_are_rejected(api: Api, spec: dict[str, Any]) -> None:
    await api.post(QUOTAS, {"metadata": {"name": "q"}, "spec": spec}, expect=422)


async def test_several_servers_cannot_exceed_a_quota_together(world: FakeWorld) -> None:
    machine = EtcdMachine()
    async with api_server(world, machine=machine, node="cp-2") as one, api_server(world, machine=machine) as two:
        await limit(one, {"pods": "10"})
        await two.get(QUOTAS)
        statuses = []

        async def create(api: Api, number: int) -> None:
            statuses.append((await api.request("POST", PODS, pod(f"p{number}"))).status)

        async with trio.open_nursery() as nursery:
            for number in range(30):
                nursery.start_soon(partial(create, (one, two)[number % 2], number))
        assert (statuses.count(201), statuses.count(403)) == (10, 20)
        assert await used(one) == {"pods": "10"}
        assert len((await two.get(PODS))["items"]) == 10


async def test_an_old_cache_is_no_reason_to_forbid_a_pod(world: FakeWorld) -> None:
    machine = EtcdMachine()
    async with api_server(world, machine=machine, node="cp-2") as stale, api_server(world, machine=machine) as current:
        await limit(stale, {"pods": "1"}, {"pods": "1"})
        stale.etcd.watches_stalled = True
        await current.patch(f"{QUOTAS}/q/status", {"status": {"used": {"pods": "0"}}})
        await stale.post(PODS, pod("a"))
        await current.post(PODS, pod("b"), expect=403)


async def test_a_scope_must_match_the_limited_resources(api: Api) -> None:
    spec = {"scopes": ["BestEffort"], "hard": {"pods": "1", "cpu": "1"}}
    error = await api.post(QUOTAS, {"metadata": {"name": "q"}, "spec": spec}, expect=422)
    assert [cause["field"] for cause in error["details"]["causes"]] == ["spec.scopes"]
    assert "applied to resource cpu" in error["message"]
