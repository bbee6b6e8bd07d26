"""etcd's "API", section "Lease API", one test per statement."""

from __future__ import annotations

import pytest
import trio
from trio.testing import MockClock

from ha.model.etcd.client import EtcdClient
from ha.model.etcd.errors import EtcdError
from tests.simulation.model.etcd.cluster import client_of, keys_in, running_cluster


async def test_lease_expires_without_keepalive_and_its_keys_are_deleted(
    client: EtcdClient, autojump_clock: MockClock
) -> None:
    lease = (await client.lease_grant(10)).id
    await client.put(b"a", b"", lease=lease)
    await client.put(b"b", b"")
    await trio.sleep(9.5)
    assert await keys_in(client, b"\0", b"\0") == [b"a", b"b"]
    await trio.sleep(1)
    assert await keys_in(client, b"\0", b"\0") == [b"b"]


async def test_keepalives_refresh_the_whole_ttl(client: EtcdClient, autojump_clock: MockClock) -> None:
    lease = (await client.lease_grant(10)).id
    for _ in range(5):
        await trio.sleep(8)
        assert await client.lease_keepalive(lease) == 10
    assert (await client.lease_time_to_live(lease)).granted_ttl == 10


async def test_each_expired_key_is_a_delete_event(client: EtcdClient, autojump_clock: MockClock) -> None:
    lease = (await client.lease_grant(10)).id
    for key in (b"a", b"b"):
        await client.put(key, b"", lease=lease)
    async with client.watch(b"\0", b"\0") as reader:
        batch = await anext(reader)
    assert [(event.type, event.kv.key) for event in batch.events] == [("DELETE", b"a"), ("DELETE", b"b")]


async def test_revoking_a_lease_deletes_its_keys(client: EtcdClient, autojump_clock: MockClock) -> None:
    lease = (await client.lease_grant(10)).id
    await client.put(b"a", b"", lease=lease)
    await client.lease_revoke(lease)
    assert await keys_in(client, b"\0", b"\0") == []


async def test_key_is_attached_to_at_most_one_lease(client: EtcdClient, autojump_clock: MockClock) -> None:
    one, other = (await client.lease_grant(60)).id, (await client.lease_grant(60)).id
    await client.put(b"a", b"", lease=one)
    await client.put(b"a", b"", lease=other)
    assert (await client.lease_time_to_live(one, keys=True)).keys == []
    assert (await client.lease_time_to_live(other, keys=True)).keys == [b"a"]
    await client.lease_revoke(one)
    assert await keys_in(client, b"a") == [b"a"]


async def test_server_chooses_the_id_unless_it_is_given(client: EtcdClient, autojump_clock: MockClock) -> None:
    chosen = await client.lease_grant(60)
    given = await client.lease_grant(60, lease=777)
    assert (chosen.id > 0, given.id) == (True, 777)
    assert await client.leases() == sorted([chosen.id, 777])
    with pytest.raises(EtcdError, match="lease already exists"):
        await client.lease_grant(60, lease=777)


async def test_server_may_raise_the_ttl(client: EtcdClient, autojump_clock: MockClock) -> None:
    """The requested TTL is advisory: a lease must outlast an election."""
    assert (await client.lease_grant(1)).ttl == 2
    assert (await client.lease_grant(60)).ttl == 60


async def test_lease_never_expires_early_over_many_elections(autojump_clock: MockClock) -> None:
    """A lease lives at least as long as promised to its holder."""
    async with running_cluster(seed=9) as (world, addresses):
        client = client_of(world, *addresses)
        lease = (await client.lease_grant(10)).id
        await client.put(b"a", b"", lease=lease)
        for name in ("a", "b", "c"):
            await trio.sleep(6)  # the client needs 1.3 s to leave a partitioned member
            world.partition([name], [other for other in "abc" if other != name])
            await trio.sleep(2.5)
            assert await keys_in(client, b"a") == [b"a"]
            assert await client.lease_keepalive(lease) == 10
            world.heal()
