"""Responses of the API server while the store fails."""

import pytest
import trio

from ha.model.etcd.machine import EtcdMachine
from tests.fakes.apiserver import CONFIGMAPS, Api, api_server, configmap
from tests.fakes.world import FakeWorld


async def test_without_a_leader_only_cached_reads_succeed(api: Api) -> None:
    await api.post(CONFIGMAPS, configmap("a"))
    api.etcd.unavailable = True
    refused = await api.post(CONFIGMAPS, configmap("b"), expect=503)
    assert (refused["reason"], refused["message"]) == ("ServiceUnavailable", "etcdserver: no leader")
    await api.get(f"{CONFIGMAPS}/a", expect=503)
    await api.get(CONFIGMAPS, expect=503)
    assert (await api.get(f"{CONFIGMAPS}/a?resourceVersion=0"))["metadata"]["name"] == "a"
    assert len((await api.get(f"{CONFIGMAPS}?resourceVersion=0"))["items"]) == 1
    api.etcd.unavailable = False
    await api.post(CONFIGMAPS, configmap("b"))


async def test_a_write_without_a_response_from_the_store_is_504_and_not_retried(api: Api) -> None:
    made = await api.post(CONFIGMAPS, configmap("a", n="0"))
    api.etcd.lose_next_response = True
    lost = await api.put(f"{CONFIGMAPS}/a", {**made, "data": {"n": "1"}}, expect=504)
    assert lost["reason"] == "Timeout"
    now = await api.get(f"{CONFIGMAPS}/a")
    assert now["data"] == {"n": "1"}
    versions = int(now["metadata"]["resourceVersion"]) - int(made["metadata"]["resourceVersion"])
    assert versions == 1


@pytest.mark.parametrize("verb", ["create", "delete", "patch"])
async def test_every_write_of_unknown_outcome_is_504(verb: str, api: Api) -> None:
    await api.post(CONFIGMAPS, configmap("a"))
    api.etcd.lose_next_response = True
    match verb:
        case "create":
            await api.post(CONFIGMAPS, configmap("b"), expect=504)
            await api.get(f"{CONFIGMAPS}/b")
        case "delete":
            await api.delete(f"{CONFIGMAPS}/a", expect=504)
            await api.get(f"{CONFIGMAPS}/a", expect=404)
        case "patch":
            await api.patch(f"{CONFIGMAPS}/a", {"data": {"x": "1"}}, expect=504)
            assert (await api.get(f"{CONFIGMAPS}/a"))["data"] == {"x": "1"}


async def test_requests_to_a_silent_store_time_out(world: FakeWorld) -> None:
    async with api_server(world, store_request_timeout_s=2.0) as api:
        api.etcd.silent = True
        began = trio.current_time()
        await api.post(CONFIGMAPS, configmap("a"), expect=504)
        assert trio.current_time() - began < 2.1
        began = trio.current_time()
        assert (await api.get(f"{CONFIGMAPS}/a", expect=503))["reason"] == "ServiceUnavailable"
        assert trio.current_time() - began < 2.1


async def test_readiness_follows_the_store_within_the_probe_window(world: FakeWorld) -> None:
    async with api_server(world, store_probe_period_s=0.2, store_probe_window_s=1.0) as api:
        api.etcd.silent = True
        began = trio.current_time()
        while (await api.request("GET", "/readyz")).status == 200:
            await trio.sleep(0.05)
        assert trio.current_time() - began < 1.2
        assert (await api.request("GET", "/livez")).status == 200
        assert (await api.request("GET", "/readyz?exclude=etcd")).status == 200
        api.etcd.silent = False
        began = trio.current_time()
        await api.ready()
        assert trio.current_time() - began < 1.3


async def test_a_server_without_a_store_is_not_ready(world: FakeWorld) -> None:
    async with api_server(world, unavailable=True) as api:
        await trio.sleep(2)
        response = await api.request("GET", "/readyz")
        assert response.status == 500
        assert b"[-]informer-sync failed: reason withheld" in response.body
        refused = await api.get(f"{CONFIGMAPS}?resourceVersion=0", expect=429)
        assert refused["message"] == "storage is (re)initializing"
        api.etcd.unavailable = False
        with trio.fail_after(2):
            await api.ready()


async def test_a_new_server_reads_the_objects_of_another_one(world: FakeWorld) -> None:
    machine = EtcdMachine()
    async with api_server(world, machine=machine) as first:
        made = await first.post(CONFIGMAPS, configmap("a"))
    async with api_server(world, machine=machine, node="cp-2") as second:
        assert await second.get(f"{CONFIGMAPS}/a?resourceVersion=0") == made


async def test_concurrent_lists_share_reads_of_the_revision(api: Api) -> None:
    api.etcd.read_delay_s, api.etcd.requests = 0.02, 0
    async with trio.open_nursery() as nursery:
        for _ in range(20):
            nursery.start_soon(api.get, CONFIGMAPS)
    assert api.etcd.requests <= 3


@pytest.mark.parametrize("delay_s", [0.05, 4.0])
async def test_a_list_does_not_rely_on_a_read_that_began_earlier(delay_s: float, api: Api) -> None:
    api.etcd.read_delay_s, api.etcd.watches_stalled = delay_s, True
    async with trio.open_nursery() as nursery:
        nursery.start_soon(api.get, CONFIGMAPS)
        await trio.sleep(0.01)
        api.etcd.read_delay_s = 0.0
        await api.post(CONFIGMAPS, configmap("a"))
        with trio.fail_after(3.5):  # the server waits 3 s for its cache
            assert len((await api.get(CONFIGMAPS))["items"]) == 1
