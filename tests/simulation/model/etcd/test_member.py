"""Whole members on the real Raft, in virtual time, while members die, pause or are partitioned."""

from __future__ import annotations

import orjson
import pytest
import trio

from ha import http
from ha.model.etcd.api import Compare, PutRequest, RangeRequest
from ha.model.etcd.errors import CompactedError, EtcdError, EtcdUnavailableError
from ha.world import Address
from ha.world.sim import simulate
from tests.fakes.world import FakeWorld
from tests.simulation.model.etcd.cluster import (
    NAMES,
    TIMEOUT_S,
    client_of,
    configs,
    leader_of,
    others,
    request,
    running_cluster,
    start_cluster,
    start_member,
)


async def test_members_agree_on_ids_and_hashes(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(seed=2) as (world, addresses):
        client = client_of(world, *addresses)
        for number in range(20):
            await client.put(b"k%d" % (number % 7), b"%d" % number)
        await client.range(b"k")
        statuses = [await client.status(address) for address in addresses]
        assert len({status.leader for status in statuses}) == 1
        assert {status.member_id for status in statuses} == {member.id for member in await client.member_list()}
        for address in addresses:
            await client_of(world, address).range(b"k")
        for revision in (2, 10, 21):
            assert len({(await client.hash_kv(address, revision)).hash for address in addresses}) == 1
        earlier, latest = [await client.hash_kv(addresses[0], revision) for revision in (20, 21)]
        assert (earlier.hash, earlier.revision) != (latest.hash, latest.revision) == (latest.hash, 21)
        assert await client.hash_kv(addresses[0]) == await client.hash_kv(addresses[0], -1) == latest
        await client.compact(5)
        assert (await client.hash_kv(addresses[0], 21)).compact_revision == 5
        with pytest.raises(EtcdError, match="future revision"):
            await client.hash_kv(addresses[0], 99)


async def test_acknowledged_writes_survive_the_death_of_the_leader(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(seed=3) as (world, addresses):
        client = client_of(world, *addresses)
        leader = await leader_of(world, addresses)
        acknowledged = [await client.put(b"k%d" % number, b"v") for number in range(10)]
        await world.kill(leader)
        acknowledged += [await client.put(b"l%d" % number, b"v") for number in range(10)]
        kvs = (await client.range(b"\0", b"\0")).kvs
        assert sorted(kv.mod_revision for kv in kvs) == acknowledged == list(range(2, 22))


async def test_cluster_recovers_from_a_power_failure(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(seed=4, snapshot_every=20) as (world, addresses):
        client = client_of(world, *addresses)
        lease = (await client.lease_grant(30)).id
        for number in range(60):
            await client.put(b"k%d" % (number % 7), b"%d" % number, lease=lease)
        await client.compact(40)
        before = await client.range(b"\0", b"\0")
        for name in NAMES:
            await world.power_off(name)
        await start_cluster(world, snapshot_every=20)
        assert await client.range(b"\0", b"\0") == before
        assert (await client.lease_time_to_live(lease, keys=True)).keys == [kv.key for kv in before.kvs]
        with pytest.raises(CompactedError):
            await client.range(b"k1", revision=39)


async def test_lease_survives_a_change_of_leader_and_expires_later(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(seed=5) as (world, addresses):
        leader = await leader_of(world, addresses)
        client = client_of(world, *others(leader, addresses))
        lease = (await client.lease_grant(10)).id
        await client.put(b"k", b"v", lease=lease)
        await trio.sleep(8)
        await world.kill(leader)
        await trio.sleep(8)
        assert (await client.range(b"k")).count == 1
        assert await client.lease_keepalive(lease) == 10
        await trio.sleep(11)
        assert (await client.range(b"k")).count == 0
        with pytest.raises(EtcdError, match="lease not found"):
            await client.lease_keepalive(lease)


async def test_every_member_forwards_renewals_to_the_leader(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(seed=6) as (world, addresses):
        lease = (await client_of(world, *addresses).lease_grant(10)).id
        for address in addresses:
            await trio.sleep(6)
            assert await client_of(world, address).lease_keepalive(lease) == 10
            assert (await client_of(world, address).lease_time_to_live(lease)).ttl == 9
            assert await client_of(world, address).leases() == [lease]


@pytest.mark.parametrize("seed", [2, 3])
def test_renewals_wait_for_an_election(seed: int) -> None:
    """As in etcd, a missing leader is not an error yet."""

    async def renew() -> None:
        async with running_cluster(seed=seed) as (world, addresses):
            lease = await client_of(world, *addresses).lease_grant(60)
            leader = await leader_of(world, addresses)
            await world.kill(leader)
            for address in others(leader, addresses):
                assert await client_of(world, address).lease_keepalive(lease.id) == 60

    simulate(renew, seed=seed)


async def test_resumed_leader_does_not_expire_renewed_leases(autojump_clock: trio.abc.Clock) -> None:
    """Etcd issue 15247: by its clock the lease has expired, but its successor has renewed it."""
    async with running_cluster(seed=7) as (world, addresses):
        leader = await leader_of(world, addresses)
        rest = others(leader, addresses)
        client = client_of(world, *rest)
        lease = (await client.lease_grant(10)).id
        await client.put(b"k", b"v", lease=lease)
        await world.signal(leader, "pause", process="etcd")
        for _ in range(4):
            await trio.sleep(5)
            assert await client.lease_keepalive(lease) == 10
        await world.signal(leader, "resume", process="etcd")
        await trio.sleep(5)
        assert (await client.range(b"k")).count == 1
        assert await client.lease_keepalive(lease) == 10


async def test_watch_resumes_on_another_member_without_a_gap(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(seed=11) as (world, addresses):
        watcher, writer = client_of(world, *addresses), client_of(world, *reversed(addresses))
        seen: list[int] = []

        async def watch_on() -> None:
            following = 1
            while len(seen) < 40:
                try:
                    async with watcher.watch(b"k", b"l", start_revision=following) as reader:
                        async for batch in reader:
                            seen.extend(event.kv.mod_revision for event in batch.events)
                            following = batch.revision + 1
                            if len(seen) >= 40:
                                break
                except EtcdUnavailableError:
                    await trio.sleep(0.1)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(watch_on)
            for number in range(40):
                if number == 10:
                    await world.kill("a")
                if number == 20:
                    await start_member(world, configs(world)["a"])
                if number == 30:
                    await world.kill("b")
                await writer.put(b"k%d" % number, b"v")
        assert seen == list(range(2, 42))


async def test_partitioned_member_ends_watches_and_rejects_writes(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(seed=9) as (world, addresses):
        await leader_of(world, addresses)
        cut_off = client_of(world, addresses[0])
        async with cut_off.watch(b"k") as reader:
            world.partition(["a"], ["b", "c"])
            with pytest.raises(EtcdUnavailableError, match="no leader"), trio.fail_after(10):
                await anext(reader)
        assert (await cut_off.range(b"k", serializable=True)).count == 0
        assert await request(world, addresses[0], "/health") == (503, '{"health":"false","reason":"RAFT NO LEADER"}')
        with pytest.raises(EtcdUnavailableError) as caught:
            await cut_off.put(b"k", b"v")
        assert caught.value.definite
        assert await client_of(world, *addresses).put(b"k", b"v") == 2
        world.heal()
        assert (await cut_off.range(b"k")).count == 1


async def test_watch_continues_after_its_member_installs_a_snapshot(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(seed=10, snapshot_every=10) as (world, addresses):
        client = client_of(world, *addresses[1:])
        await client.put(b"k", b"0")
        seen: list[int] = []
        network = http.Client(world.host("client").net, addresses[0])
        body = orjson.dumps({"create_request": {"key": "aw==", "start_revision": "2"}})
        async with network.stream("POST", "/v3/watch", body=body, connect_timeout_s=5) as response:

            async def collect() -> None:
                rest = b""
                async for piece in response:
                    *lines, rest = (rest + piece).split(b"\n")
                    for line in lines:
                        events = orjson.loads(line)["result"].get("events", [])
                        seen.extend(int(event["kv"]["mod_revision"]) for event in events)
                    if len(seen) >= 61:
                        return

            async with trio.open_nursery() as nursery:
                nursery.start_soon(collect)
                world.partition(["a"], ["b", "c"])
                for number in range(60):
                    await client.put(b"k", b"%d" % number)
                world.heal()
        assert seen == list(range(2, 63))


async def test_client_moves_writes_away_from_a_paused_member(autojump_clock: trio.abc.Clock) -> None:
    """Upstream's client loses 40 s on a connection to a paused leader."""
    async with running_cluster(seed=11) as (world, addresses), trio.open_nursery() as nursery:
        leader = await leader_of(world, addresses)
        client = client_of(world, addresses[NAMES.index(leader)], *others(leader, addresses))
        nursery.start_soon(client.run)
        await client.put(b"k", b"0")
        await world.signal(leader, "pause", process="etcd")
        started_s = trio.current_time()
        with pytest.raises(EtcdError) as caught:
            await client.put(b"k", b"1")
        assert not caught.value.definite
        await client.put(b"k", b"1")
        assert trio.current_time() - started_s < TIMEOUT_S
        started_s = trio.current_time()
        await client.put(b"k", b"2")
        assert trio.current_time() - started_s < 0.1
        nursery.cancel_scope.cancel()


async def test_one_of_several_concurrent_compare_and_sets_succeeds(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(seed=12) as (world, addresses):
        revision = await client_of(world, *addresses).put(b"k", b"0")
        winners: list[bytes] = []

        async def compete(address: Address, value: bytes) -> None:
            answer = await client_of(world, address).txn(
                [Compare(b"k", "MOD", mod_revision=revision)], [PutRequest(b"k", value)], [RangeRequest(b"k")]
            )
            if answer.succeeded:
                winners.append(value)

        async with trio.open_nursery() as nursery:
            for number in range(12):
                nursery.start_soon(compete, addresses[number % 3], b"%d" % number)
        assert [kv.value for kv in (await client_of(world, *addresses).range(b"k")).kvs] == winners


async def test_health_version_and_metrics(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(seed=14) as (world, addresses):
        await leader_of(world, addresses)
        for path in ("/health", "/healthz", "/health?serializable=true"):
            assert await request(world, addresses[0], path) == (200, '{"health":"true","reason":""}')
        assert (await request(world, addresses[0], "/version"))[0] == 200
        metrics = (await request(world, addresses[0], "/metrics"))[1]
        assert "\netcd_server_has_leader 1\n" in metrics
        assert "\netcd_server_leader_changes_seen_total 1\n" in metrics
        leading = [(await request(world, address, "/metrics"))[1].count("is_leader 1\n") for address in addresses]
        assert sum(leading) == 1
        assert "\netcd_disk_wal_fsync_duration_seconds_count " in metrics
        assert metrics.count("\netcd_network_peer_round_trip_time_seconds_count{To=") == 2


async def test_unknown_paths_and_methods_are_rejected(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(["a"], seed=15) as (world, (address,)):
        assert await request(world, address, "/nothing") == (404, "404 page not found\n")
        assert await request(world, address, "/v3/kv/range") == (405, "Method Not Allowed\n")
        assert (await request(world, address, "/version", method="POST"))[0] == 405


async def test_too_large_request_is_rejected_and_changes_nothing(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(["a"], seed=16) as (world, (address,)):
        client = client_of(world, address)
        with pytest.raises(EtcdError, match="request is too large") as caught:
            await client.put(b"k", b"x" * 1_600_000)
        assert caught.value.definite
        assert await client.put(b"k", b"x" * 1_500_000) == 2


async def test_members_report_equal_digests(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(seed=17) as (world, addresses):
        client = client_of(world, *addresses)
        for number in range(150):
            await client.put(b"k", b"%d" % number)
        for address in addresses:
            await client_of(world, address).range(b"k")
        digests = [dict(orjson.loads((await request(world, address, "/debug/digests"))[1])) for address in addresses]
        assert {64, 128} <= set(digests[0]) & set(digests[1]) & set(digests[2])
        assert digests[0] == digests[1] == digests[2]


async def test_member_with_a_lost_disk_is_a_learner_until_it_is_admitted(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(seed=18) as (world, addresses):
        leader = await leader_of(world, addresses)
        lost, other = (name for name in NAMES if name != leader)
        client, address = client_of(world, *addresses), addresses[NAMES.index(lost)]
        await world.kill(other)
        await world.kill(lost)
        await world.wipe(lost)
        await start_member(world, configs(world)[lost])
        await trio.sleep(10)
        assert (await client.status(address)).is_learner
        await start_member(world, configs(world)[other])
        await trio.sleep(10)
        assert not (await client.status(address)).is_learner


async def test_a_large_snapshot_is_replaced_when_the_store_has_shrunk(world: FakeWorld, monkeypatch) -> None:
    monkeypatch.setattr("ha.model.raft.snapshots.COMPACT_BYTES", 200_000)
    monkeypatch.setattr("ha.model.raft.state.LARGE_STATE_BYTES", 100_000)
    client = client_of(world, *await start_cluster(world, ["a"]))
    await client.range(b"k")
    for _ in range(30):
        revision = await client.put(b"k", bytes(10_000))
    await trio.sleep(1)
    assert len(world.disk("a", "etcd").read("data/raft/journal")) > 300_000
    await client.compact(revision)
    await trio.sleep(1)
    assert len(world.disk("a", "etcd").read("data/raft/journal")) < 20_000
