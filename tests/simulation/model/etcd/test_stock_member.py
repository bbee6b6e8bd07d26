"""Members on stock PySyncObj, without faults or with kills only."""

from __future__ import annotations

import trio

from tests.simulation.model.etcd.cluster import NAMES, client_of, configs, running_cluster, start_member

STOCK = "pysyncobj-stock"


async def test_watches_leases_and_hashes_work(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(seed=1, engine=STOCK) as (world, addresses):
        client = client_of(world, *addresses)
        lease = (await client.lease_grant(5)).id
        async with client_of(world, addresses[1]).watch(b"k") as events:
            await client.put(b"k", b"v", lease=lease)
            assert [event.kv.value for event in (await anext(events)).events] == [b"v"]
        await trio.sleep(4)
        assert await client.lease_keepalive(lease) == 5
        await trio.sleep(4)
        assert (await client.range(b"k")).count == 1
        await trio.sleep(6)
        assert (await client.range(b"k")).count == 0
        assert len({await client.hash_kv(address, 3) for address in addresses}) == 1


async def test_reads_through_the_log_are_linearizable(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(seed=2, engine=STOCK, reads="log") as (world, addresses):
        for number, address in enumerate(addresses):
            revision = await client_of(world, address).put(b"k", b"%d" % number)
            for reader in addresses:
                assert (await client_of(world, reader).range(b"k")).kvs[0].mod_revision == revision


async def test_other_reads_are_stale_on_followers(autojump_clock: trio.abc.Clock) -> None:
    """A follower learns only with the next heartbeat what the leader has committed."""
    async with running_cluster(seed=2, engine=STOCK) as (world, addresses):
        stale = 0
        for number in range(10):
            revision = await client_of(world, addresses[number % 3]).put(b"k", b"%d" % number)
            for reader in addresses:
                answer = await client_of(world, reader).range(b"k")
                stale += not answer.kvs or answer.kvs[0].mod_revision < revision
        assert stale


async def test_rolling_kill_loses_nothing(autojump_clock: trio.abc.Clock) -> None:
    """A kill keeps the page cache, unlike a power failure."""
    async with running_cluster(seed=3, engine=STOCK, snapshot_every=10) as (world, addresses):
        client = client_of(world, *addresses, timeout_s=20)
        for round_, name in enumerate(NAMES):
            for number in range(15):
                await client.put(b"%d-%d" % (round_, number), b"v")
            await world.kill(name)
            await trio.sleep(10)
            await start_member(world, configs(world, engine=STOCK, snapshot_every=10)[name])
            await trio.sleep(10)
        for address in addresses:
            assert (await client_of(world, address).range(b"\0", b"\0")).count == 45
