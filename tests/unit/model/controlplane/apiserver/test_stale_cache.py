"""A server with an outdated cache never returns an error that only the cache justifies."""

from collections.abc import AsyncIterator

import pytest
import trio

from ha.model.etcd.machine import EtcdMachine
from ha.model.kube.kinds import ROLE_BINDING, SERVICE_ACCOUNT
from tests.fakes.apiserver import CONFIGMAPS, PODS, Api, api_server, configmap, pod
from tests.fakes.world import FakeWorld


@pytest.fixture
def machine() -> EtcdMachine:
    """The store of both servers."""
    return EtcdMachine()


@pytest.fixture
async def current(world: FakeWorld, machine: EtcdMachine) -> AsyncIterator[Api]:
    async with api_server(world, machine=machine, node="cp-1") as api:
        yield api


@pytest.fixture
async def stale(world: FakeWorld, machine: EtcdMachine) -> AsyncIterator[Api]:
    """The test stalls the cache of this server."""
    async with api_server(world, machine=machine, node="cp-2") as api:
        yield api


async def stall(api: Api) -> None:
    await api.get(CONFIGMAPS)
    api.etcd.watches_stalled = True


async def test_a_conditional_update_on_the_newest_state_succeeds(current: Api, stale: Api) -> None:
    await current.post(CONFIGMAPS, configmap("a", x="0"))
    await stall(stale)
    newest = await current.put(f"{CONFIGMAPS}/a", configmap("a", x="1"))
    assert (await stale.get(f"{CONFIGMAPS}/a?resourceVersion=0"))["data"] == {"x": "0"}
    written = await stale.put(f"{CONFIGMAPS}/a", {**newest, "data": {"x": "2"}})
    assert written["data"] == {"x": "2"}


async def test_an_update_that_equals_only_the_cached_state_is_written(current: Api, stale: Api) -> None:
    await current.post(CONFIGMAPS, configmap("a", x="0"))
    await stall(stale)
    await current.put(f"{CONFIGMAPS}/a", configmap("a", x="1"))
    await stale.put(f"{CONFIGMAPS}/a", configmap("a", x="0"))
    assert (await current.get(f"{CONFIGMAPS}/a"))["data"] == {"x": "0"}


async def test_a_patch_is_applied_to_the_newest_state(current: Api, stale: Api) -> None:
    await current.post(CONFIGMAPS, configmap("a"))
    await stall(stale)
    await current.patch(f"{CONFIGMAPS}/a", {"data": {"x": "1"}})
    patched = await stale.patch(f"{CONFIGMAPS}/a", {"data": {"y": "2"}})
    assert patched["data"] == {"x": "1", "y": "2"}


async def test_an_object_that_only_the_cache_has_is_404(current: Api, stale: Api) -> None:
    await current.post(CONFIGMAPS, configmap("a"))
    await stall(stale)
    await current.delete(f"{CONFIGMAPS}/a")
    await stale.patch(f"{CONFIGMAPS}/a", {"data": {"x": "1"}}, expect=404)
    await stale.delete(f"{CONFIGMAPS}/a", expect=404)


async def test_a_precondition_is_checked_against_the_newest_state(current: Api, stale: Api) -> None:
    await current.post(CONFIGMAPS, configmap("a"))
    await stall(stale)
    await current.delete(f"{CONFIGMAPS}/a")
    again = await current.post(CONFIGMAPS, configmap("a"))
    await stale.delete(f"{CONFIGMAPS}/a", {"preconditions": {"uid": again["metadata"]["uid"]}})
    await current.get(f"{CONFIGMAPS}/a", expect=404)


async def test_a_pod_that_the_cache_shows_unbound_keeps_its_grace_period(current: Api, stale: Api) -> None:
    await current.post(PODS, pod("p"))
    await stall(stale)
    await current.post(f"{PODS}/p/binding", {"metadata": {"name": "p"}, "target": {"name": "n-1"}})
    marked = await stale.delete(f"{PODS}/p")
    assert marked["metadata"]["deletionGracePeriodSeconds"] == 30
    await current.get(f"{PODS}/p")


async def test_objects_can_be_created_in_a_namespace_that_the_cache_lacks(current: Api, stale: Api) -> None:
    await stall(stale)
    await current.post("/api/v1/namespaces", {"metadata": {"name": "new"}})
    await stale.post("/api/v1/namespaces/new/configmaps", configmap("a"))


async def test_a_consistent_list_does_not_wait_forever_for_the_cache(current: Api, stale: Api) -> None:
    await stall(stale)
    await current.post(CONFIGMAPS, configmap("a"))
    assert [i["metadata"]["name"] for i in (await stale.get(CONFIGMAPS))["items"]] == ["a"]


async def test_a_new_token_and_a_new_binding_work_at_once(current: Api, stale: Api) -> None:
    async def get_while_catching_up(path: str) -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(stale.with_headers({"authorization": f"Bearer {token}"}).get, path)
            await trio.sleep(1)
            stale.etcd.watches_stalled = False
            stale.etcd.drop_watches()

    await stall(stale)
    await current.post(SERVICE_ACCOUNT.path("default"), {"metadata": {"name": "a"}})
    token = (await current.post(SERVICE_ACCOUNT.path("default", "a", "token"), {}))["status"]["token"]
    await get_while_catching_up("/api")
    await stall(stale)
    binding = {
        "roleRef": {"kind": "ClusterRole", "name": "view"},
        "subjects": [{"kind": "ServiceAccount", "name": "a"}],
    }
    await current.post(ROLE_BINDING.path("default"), {"metadata": {"name": "a"}, **binding})
    await get_while_catching_up(PODS)
