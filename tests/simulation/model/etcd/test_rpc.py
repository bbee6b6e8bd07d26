"""The gRPC API of three members, as clients in Go use it."""

from __future__ import annotations

from typing import TypeVar

import msgspec
import pytest
import trio
from trio.testing import MockClock

from ha.model.etcd import api, responses
from ha.model.etcd.messages import MESSAGES
from ha.model.grpc import StatusError
from ha.world import Address
from tests.fakes.grpc_client import GrpcClient, open_client
from tests.fakes.world import FakeWorld
from tests.simulation.model.etcd.cluster import NAMES, leader_of, running_cluster

T = TypeVar("T", bound=msgspec.Struct)


async def ask(client: GrpcClient, method: str, request: msgspec.Struct, kind: type[T]) -> T:
    return MESSAGES.decode(kind, await client.request(f"/etcdserverpb.{method}", MESSAGES.encode(request)))


async def dial(world: FakeWorld, address: Address) -> trio.abc.Stream:
    return await world.host("client").net.dial(address)


async def test_any_member_answers_for_a_lease(autojump_clock: MockClock) -> None:
    """Only the leader knows the remaining time."""
    async with running_cluster(seed=1) as (world, addresses):
        ids = set()
        for address in addresses:
            async with open_client(await dial(world, address)) as client:
                granted = await ask(
                    client, "Lease/LeaseGrant", api.LeaseGrantRequest(ttl=10), responses.LeaseGrantResponse
                )
                await trio.sleep(5)
                renewal = api.LeaseKeepAliveRequest(granted.id)
                renewed = await ask(client, "Lease/LeaseKeepAlive", renewal, responses.LeaseKeepAliveResponse)
                assert (renewed.id, renewed.ttl) == (granted.id, 10)
                await trio.sleep(3)
                query = api.LeaseTimeToLiveRequest(granted.id)
                info = await ask(client, "Lease/LeaseTimeToLive", query, responses.LeaseTimeToLiveResponse)
                assert (info.ttl, info.granted_ttl) == (6, 10)
                ids.add(granted.header.member_id)
        assert len(ids) == 3


async def test_client_that_requires_a_leader_leaves_a_member_without_one(autojump_clock: MockClock) -> None:
    async with running_cluster(seed=1) as (world, addresses):
        leader = await leader_of(world, addresses)
        alone = next(name for name in NAMES if name != leader)
        async with open_client(await dial(world, addresses[NAMES.index(alone)])) as client:
            metadata = {"hasleader": "true"}
            watch = await client.call("/etcdserverpb.Watch/Watch", metadata)
            await watch.send(MESSAGES.encode(api.WatchRequest(create_request=api.WatchCreateRequest(b"a"))))
            assert MESSAGES.decode(responses.WatchResponse, await watch.receive()).created
            world.partition([alone], [name for name in NAMES if name != alone])
            with trio.fail_after(10), pytest.raises(StatusError, match="etcdserver: no leader") as error:
                await watch.receive()
            assert error.value.code == 14
            stale = MESSAGES.encode(api.RangeRequest(b"a", serializable=True))
            await client.request("/etcdserverpb.KV/Range", stale)
            with pytest.raises(StatusError, match="etcdserver: no leader"):
                await client.request("/etcdserverpb.KV/Range", stale, metadata)


async def test_puts_of_a_batch_succeed_or_fail_independently(autojump_clock: MockClock) -> None:
    requests = [
        api.PutRequest(b"a", b"1"),
        api.PutRequest(b"", b"no key"),
        api.PutRequest(b"a", b"2", lease=7),
        api.PutRequest(b"a", b"3", prev_kv=True),
    ]
    async with running_cluster(seed=1) as (world, addresses):
        await leader_of(world, addresses)
        for address in addresses:
            async with open_client(await dial(world, address)) as client:
                first, no_key, no_lease, last, malformed = await client.batch(
                    "/etcdserverpb.KV/Put", *map(MESSAGES.encode, requests), b"\xff"
                )
                revision = MESSAGES.decode(responses.PutResponse, await first.receive()).header.revision
                response = MESSAGES.decode(responses.PutResponse, await last.receive())
                assert (response.header.revision, response.prev_kv.value) == (revision + 1, b"1")
                for call, code in ((no_key, 3), (no_lease, 5), (malformed, 13)):
                    with pytest.raises(StatusError) as error:
                        await call.receive()
                    assert error.value.code == code


async def test_without_a_quorum_only_the_serializable_reads_of_a_batch_succeed(autojump_clock: MockClock) -> None:
    async with running_cluster(seed=1) as (world, addresses):
        leader = await leader_of(world, addresses)
        async with open_client(await dial(world, addresses[NAMES.index(leader)])) as client:
            await ask(client, "KV/Put", api.PutRequest(b"a", b"1"), responses.PutResponse)
            world.partition([leader], [name for name in NAMES if name != leader])
            puts = await client.batch("/etcdserverpb.KV/Put", *[MESSAGES.encode(api.PutRequest(b"a", b"2"))] * 2)
            reads = [api.RangeRequest(b"a"), api.RangeRequest(b"a", serializable=True)]
            linearizable, serializable = await client.batch("/etcdserverpb.KV/Range", *map(MESSAGES.encode, reads))
            with trio.fail_after(0.1):
                assert MESSAGES.decode(responses.RangeResponse, await serializable.receive()).kvs[0].value == b"1"
            for call in (linearizable, *puts):
                with trio.fail_after(10), pytest.raises(StatusError, match="request timed out"):
                    await call.receive()
