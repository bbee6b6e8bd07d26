"""Kubernetes API Concepts, "Efficient detection of changes" and "Watch bookmarks"."""

from collections.abc import AsyncIterator
from typing import Any

import orjson
import pytest
import trio

from ha.model.etcd.machine import EtcdMachine
from tests.fakes.apiserver import CONFIGMAPS, PODS, Api, api_server, configmap, pod
from tests.fakes.world import FakeWorld

Event = dict[str, Any]


async def version_of(api: Api, path: str = CONFIGMAPS) -> str:
    listed = await api.get(path)
    return str(listed["metadata"]["resourceVersion"])


def brief(event: Event) -> tuple[str, str]:
    return event["type"], event["object"]["metadata"]["name"]


async def take(events: AsyncIterator[Event], count: int) -> list[tuple[str, str]]:
    with trio.fail_after(10):
        return [brief(await anext(events)) for _ in range(count)]


async def rest(events: AsyncIterator[Event]) -> list[Event]:
    return [event async for event in events]


async def test_a_watch_sends_every_change_after_its_resource_version_in_order(api: Api) -> None:
    await api.post(CONFIGMAPS, configmap("before"))
    version = await version_of(api)
    made = await api.post(CONFIGMAPS, configmap("a", x="1"))
    async with api.watch(f"{CONFIGMAPS}?watch=1&resourceVersion={version}") as events:
        assert await take(events, 1) == [("ADDED", "a")]
        changed = await api.put(f"{CONFIGMAPS}/a", configmap("a", x="2"))
        await api.delete(f"{CONFIGMAPS}/a")
        modified, deleted = await anext(events), await anext(events)
    assert (modified["type"], modified["object"]) == ("MODIFIED", changed)
    assert deleted["type"] == "DELETED"
    assert deleted["object"]["data"] == {"x": "2"}
    versions = [int(o["metadata"]["resourceVersion"]) for o in (made, changed, deleted["object"])]
    assert versions == sorted(set(versions))


@pytest.mark.parametrize("query", ["watch=1", "watch=true&resourceVersion=0"])
async def test_a_watch_without_a_version_starts_with_the_current_state(query: str, api: Api) -> None:
    await api.post(CONFIGMAPS, configmap("a"))
    await api.post(CONFIGMAPS, configmap("b"))
    async with api.watch(f"{CONFIGMAPS}?{query}") as events:
        assert await take(events, 2) == [("ADDED", "a"), ("ADDED", "b")]
        await api.delete(f"{CONFIGMAPS}/a")
        assert await take(events, 1) == [("DELETED", "a")]


async def test_a_watch_from_a_compacted_version_ends_with_410(world: FakeWorld) -> None:
    machine = EtcdMachine()
    async with api_server(world, machine=machine) as api:
        await api.post(CONFIGMAPS, configmap("a"))
    async with (
        api_server(world, machine=machine, node="cp-2") as api,
        api.watch(f"{CONFIGMAPS}?watch=1&resourceVersion=1") as events,
    ):
        [event] = await rest(events)
        oldest = event["object"]["message"].rpartition("(")[2].rstrip(")")
        assert event == {
            "type": "ERROR",
            "object": {
                "kind": "Status",
                "apiVersion": "v1",
                "metadata": {},
                "status": "Failure",
                "message": f"too old resource version: 1 ({oldest})",
                "reason": "Expired",
                "code": 410,
            },
        }


async def test_a_watch_from_before_the_log_ends_with_410(world: FakeWorld) -> None:
    async with api_server(world, watch_log_size=4) as api:
        version = await version_of(api)
        for i in range(20):
            await api.post(CONFIGMAPS, configmap(f"c-{i}"))
        async with api.watch(f"{CONFIGMAPS}?watch=1&resourceVersion={version}&timeoutSeconds=1") as events:
            [event] = await rest(events)
            assert event["object"]["code"] == 410


async def test_a_watch_of_one_node_outlasts_many_changes_on_other_nodes(world: FakeWorld) -> None:
    """Changes on other nodes do not wake it, and the log is shorter than their number."""
    async with api_server(world, watch_log_size=4) as api:
        version = await version_of(api)
        query = f"watch=1&resourceVersion={version}&fieldSelector=spec.nodeName%3Dwanted"
        async with api.watch(f"{PODS}?{query}") as events:
            for i in range(20):
                await api.post(PODS, pod(f"other-{i}", nodeName="other"))
            await api.post(PODS, pod("own", nodeName="wanted"))
            assert await take(events, 1) == [("ADDED", "own")]


async def test_a_watch_ends_after_its_timeout_with_a_bookmark(api: Api) -> None:
    await api.post(CONFIGMAPS, configmap("a"))
    version = await version_of(api)
    began = trio.current_time()
    query = f"watch=1&resourceVersion={version}&timeoutSeconds=7&allowWatchBookmarks=true"
    async with api.watch(f"{CONFIGMAPS}?{query}") as events:
        assert await rest(events) == [
            {
                "type": "BOOKMARK",
                "object": {
                    "kind": "ConfigMap",
                    "apiVersion": "v1",
                    "metadata": {"resourceVersion": version, "creationTimestamp": None},
                },
            }
        ]
    assert 7 <= trio.current_time() - began < 8


async def test_bookmarks_follow_changes_of_other_kinds(world: FakeWorld) -> None:
    async with api_server(world, watch_bookmark_period_s=5) as api:
        version = await version_of(api)
        query = f"watch=1&resourceVersion={version}&allowWatchBookmarks=1&timeoutSeconds=6"
        async with api.watch(f"{CONFIGMAPS}?{query}") as events:
            made = await api.post(PODS, pod("p"))
            bookmark = await anext(events)
            assert bookmark["type"] == "BOOKMARK"
            assert bookmark["object"]["metadata"]["resourceVersion"] == made["metadata"]["resourceVersion"]


async def test_bookmarks_are_sent_only_on_request(world: FakeWorld) -> None:
    async with api_server(world, watch_bookmark_period_s=1) as api:
        version = await version_of(api)
        async with api.watch(f"{CONFIGMAPS}?watch=1&resourceVersion={version}&timeoutSeconds=5") as events:
            assert await rest(events) == []


async def test_the_initial_events_end_with_an_annotated_bookmark(api: Api) -> None:
    await api.post(CONFIGMAPS, configmap("a"))
    query = "watch=1&sendInitialEvents=true&allowWatchBookmarks=true&resourceVersionMatch=NotOlderThan"
    async with api.watch(f"{CONFIGMAPS}?{query}") as events:
        assert await take(events, 1) == [("ADDED", "a")]
        bookmark = (await anext(events))["object"]["metadata"]
        assert bookmark["annotations"] == {"k8s.io/initial-events-end": "true"}
        assert bookmark["resourceVersion"] == await version_of(api)


async def test_initial_events_require_the_match_not_older_than(api: Api) -> None:
    body = await api.get(f"{CONFIGMAPS}?watch=1&sendInitialEvents=true", expect=422)
    assert "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan" in body["message"]


async def test_an_object_that_starts_or_stops_matching_is_added_or_deleted(api: Api) -> None:
    version = await version_of(api)
    query = f"watch=1&resourceVersion={version}&labelSelector=on%3Dyes"
    async with api.watch(f"{CONFIGMAPS}?{query}") as events:
        await api.post(CONFIGMAPS, configmap("a", x="1"))
        await api.patch(f"{CONFIGMAPS}/a", {"metadata": {"labels": {"on": "yes"}}, "data": {"x": "2"}})
        await api.patch(f"{CONFIGMAPS}/a", {"data": {"x": "3"}})
        gone = await api.patch(f"{CONFIGMAPS}/a", {"metadata": {"labels": {"on": "no"}}, "data": {"x": "4"}})
        seen = [await anext(events) for _ in range(3)]
    assert [(e["type"], e["object"]["data"]["x"]) for e in seen] == [
        ("ADDED", "2"),
        ("MODIFIED", "3"),
        ("DELETED", "3"),
    ]
    assert seen[-1]["object"]["metadata"]["resourceVersion"] == gone["metadata"]["resourceVersion"]


async def test_a_watch_of_one_node_and_namespace_sends_no_other_events(api: Api) -> None:
    await api.post("/api/v1/namespaces", {"metadata": {"name": "other"}})
    version = await version_of(api, PODS)
    query = f"watch=1&resourceVersion={version}&fieldSelector=spec.nodeName%3Dn-1"
    async with api.watch(f"{PODS}?{query}") as events:
        await api.post("/api/v1/namespaces/other/pods", pod("elsewhere", nodeName="n-1"))
        await api.post(PODS, pod("unbound"))
        await api.post(PODS, pod("on-1", nodeName="n-1"))
        assert await take(events, 1) == [("ADDED", "on-1")]


async def test_a_lost_store_watch_is_resumed_without_a_gap(api: Api) -> None:
    version = await version_of(api)
    async with api.watch(f"{CONFIGMAPS}?watch=1&resourceVersion={version}") as events:
        await api.post(CONFIGMAPS, configmap("a"))
        api.etcd.drop_watches()
        await api.post(CONFIGMAPS, configmap("b"))
        await api.delete(f"{CONFIGMAPS}/a")
        assert await take(events, 3) == [("ADDED", "a"), ("ADDED", "b"), ("DELETED", "a")]


async def test_watches_end_with_410_if_the_store_compacted_missed_changes(api: Api) -> None:
    version = await version_of(api)
    async with api.watch(f"{CONFIGMAPS}?watch=1&resourceVersion={version}") as events:
        await api.post(CONFIGMAPS, configmap("a"))
        assert await take(events, 1) == [("ADDED", "a")]
        api.etcd.watches_stalled = True
        api.etcd.drop_watches()
        for name in "bcd":
            await api.post(CONFIGMAPS, configmap(name))
        await api.etcd.compact(int(await version_of(api)))
        api.etcd.watches_stalled = False
        api.etcd.drop_watches()
        error = await anext(events)
        assert error["object"]["code"] == 410
    assert len((await api.get(f"{CONFIGMAPS}?resourceVersion=0"))["items"]) == 4


async def test_a_watch_from_a_future_version_sends_only_later_changes(api: Api) -> None:
    version = int(await version_of(api))
    async with api.watch(f"{CONFIGMAPS}?watch=1&resourceVersion={version + 1}") as events:
        await api.post(CONFIGMAPS, configmap("at-that-version"))
        await api.post(CONFIGMAPS, configmap("after"))
        assert await take(events, 1) == [("ADDED", "after")]


async def test_every_event_is_one_line_of_json(api: Api) -> None:
    await api.post(CONFIGMAPS, configmap("a", text="two\nlines"))
    async with api.client.stream("GET", f"{CONFIGMAPS}?watch=1&timeoutSeconds=1", connect_timeout_s=5) as response:
        assert response.headers["content-type"] == "application/json"
        lines = (await response.read()).splitlines()
    assert [orjson.loads(line)["type"] for line in lines] == ["ADDED"]
