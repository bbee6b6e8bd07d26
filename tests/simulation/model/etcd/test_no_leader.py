"""A member of ``behaviour: upstream`` that is cut from its peers responds as etcd 3.5 does."""

from __future__ import annotations

import orjson
import pytest
import trio

from ha import http
from ha.model.etcd.errors import NO_LEADER, TIMEOUT
from tests.simulation.model.etcd.cluster import leader_of, others, request, running_cluster

_HAS_LEADER = {"Grpc-Metadata-Hasleader": "true"}
pytestmark = pytest.mark.usefixtures("autojump_clock")


async def test_only_requests_that_require_a_leader_are_rejected_at_once() -> None:
    async with running_cluster(seed=1, is_hardened=False) as (world, addresses):
        await leader_of(world, addresses)
        client = http.Client(world.host("client").net, addresses[0])
        world.partition(["a"], ["b", "c"])
        await trio.sleep(5)
        for path in ("/v3/kv/put", "/v3/kv/range"):
            for headers, error, wait_s in (({}, TIMEOUT, 7), (_HAS_LEADER, NO_LEADER, 0)):
                begun_s = trio.current_time()
                response = await client.request("POST", path, body=b'{"key":"aw=="}', headers=headers, timeout_s=10)
                assert (response.status, orjson.loads(response.body)["message"]) == (503, error.message)
                assert trio.current_time() - begun_s == pytest.approx(wait_s, abs=0.05)


async def test_a_watch_that_requires_a_leader_ends_at_the_third_check_without_one() -> None:
    async with running_cluster(seed=2, is_hardened=False) as (world, addresses):
        await leader_of(world, addresses)
        await trio.sleep(1)
        client, body = http.Client(world.host("client").net, addresses[0]), b'{"create_request":{"key":"aw=="}}'
        async with client.stream("POST", "/v3/watch", body=body, headers=_HAS_LEADER, connect_timeout_s=1) as response:
            world.partition(["a"], ["b", "c"])
            while "etcd_server_has_leader 1" in (await request(world, addresses[0], "/metrics"))[1]:
                await trio.sleep(0.05)
            lost_s = trio.current_time()
            assert NO_LEADER.message.encode() in b"".join([piece async for piece in response])
            assert 1.9 < trio.current_time() - lost_s < 3.05


async def test_a_member_without_a_quorum_is_alive_but_not_ready() -> None:
    async with running_cluster(seed=3, is_hardened=False) as (world, addresses):
        await leader_of(world, addresses)
        assert await request(world, addresses[0], "/readyz") == (200, "ok\n")
        world.partition(["a"], ["b", "c"])
        await trio.sleep(3)
        expected = {
            "/health": 503,
            "/health?exclude=NOSPACE&serializable=true": 200,
            "/livez": 200,
            "/readyz": 503,
            "/readyz/linearizable_read": 503,
            "/readyz?exclude=linearizable_read&exclude=data_corruption": 200,
        }
        assert {path: (await request(world, addresses[0], path))[0] for path in expected} == expected
        assert await request(world, addresses[0], "/livez?verbose") == (200, "[+]serializable_read ok\nok\n")


async def test_a_lease_renewal_waits_for_the_next_leader() -> None:
    async with running_cluster(seed=4, is_hardened=False) as (world, addresses):
        leader = await leader_of(world, addresses)
        client = http.Client(world.host("client").net, others(leader, addresses)[0])
        await client.request("POST", "/v3/lease/grant", body=b'{"ID":7,"TTL":5}', timeout_s=10)
        await world.kill(leader)
        response = await client.request("POST", "/v3/lease/keepalive", body=b'{"ID":7}', timeout_s=10)
        assert orjson.loads(response.body)["result"]["TTL"] == "5"
