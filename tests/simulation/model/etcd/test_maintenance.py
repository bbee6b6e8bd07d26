"""The quota, alarms, defragmentation and the data directory of our members."""

from __future__ import annotations

import pytest
import trio

from ha.model.etcd.api import Alarm, DeleteRangeRequest, Member, PutRequest, RangeRequest
from ha.model.etcd.backup import decode_backup, encode_backup
from ha.model.etcd.bolt import DamagedDatabaseError
from ha.model.etcd.client import EtcdClient
from ha.model.etcd.data_directory import JOURNAL_DIRECTORY, RESTORED_DATABASE
from ha.model.etcd.errors import NO_SPACE, EtcdError
from ha.world import Address
from tests.fakes.world import FakeWorld
from tests.simulation.model.etcd.cluster import client_of, configs, keys_in, request, running_cluster, start_member

QUOTA_BYTES = 100_000
VALUE = b"v" * 10_000


async def fill(client: EtcdClient) -> EtcdError:
    for _ in range(QUOTA_BYTES // len(VALUE)):
        try:
            await client.put(b"k", VALUE)
        except EtcdError as error:
            return error
    pytest.fail("the quota did not stop the writes")


async def test_the_alarm_of_one_member_stops_the_writes_of_all(autojump_clock: trio.abc.Clock) -> None:
    async with FakeWorld(seed=1) as world:
        for name, config in configs(world).items():
            await start_member(world, configs(world, quota_bytes=QUOTA_BYTES)[name] if name == "c" else config)
        a, _, c = (Address.parse(one) for one in config.client_urls.values())
        client = client_of(world, a)
        for _ in range(8):
            await client.put(b"k", VALUE)
        await trio.sleep(1)  # c has applied the last write beyond its quota
        assert await client.alarms() == [Alarm((await client_of(world, c).status(c)).member_id, "NOSPACE")]
        for write in (lambda: client.put(b"a", b""), lambda: client.txn([], [], [PutRequest(b"a")])):
            with pytest.raises(EtcdError, match=NO_SPACE.message):
                await write()
        with pytest.raises(EtcdError, match=NO_SPACE.message):
            await client.lease_grant(60)
        assert await keys_in(client, b"\0", b"\0") == [b"k"]
        assert (await client.txn([], [RangeRequest(b"k"), DeleteRangeRequest(b"k")])).succeeded
        assert await request(world, a, "/health") == (503, '{"health":"false","reason":"ALARM NOSPACE"}')
        for path in ("/health?exclude=NOSPACE", "/readyz", "/livez"):
            assert (await request(world, a, path))[0] == 200


async def test_a_write_that_fails_for_the_quota_may_be_applied(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(["a"], seed=1, quota_bytes=QUOTA_BYTES) as (world, addresses):
        client, errors = client_of(world, *addresses), dict[bytes, EtcdError]()

        async def put(key: bytes) -> None:
            try:
                await client.put(key, 3 * VALUE)
            except EtcdError as error:
                errors[key] = error

        async with trio.open_nursery() as nursery:  # all pass the first check, while there is no leader
            for key in b"1", b"2", b"3", b"4":
                nursery.start_soon(put, key)
        assert errors.keys() & set(await keys_in(client, b"\0", b"\0"))
        assert {(error.message, error.definite) for error in errors.values()} == {(NO_SPACE.message, False)}


@pytest.mark.parametrize("snapshot_every", [3, 10_000])
async def test_only_defragmentation_frees_space_and_restarts_change_nothing(
    snapshot_every: int, autojump_clock: trio.abc.Clock
) -> None:
    settings = {"quota_bytes": QUOTA_BYTES, "snapshot_every": snapshot_every}
    async with running_cluster(["a"], seed=1, **settings) as (world, (address,)):
        client = client_of(world, address)

        async def sizes_after_restart() -> tuple[int, int]:
            await world.power_off("a")
            await start_member(world, configs(world, ["a"], **settings)["a"])
            await client.range(b"k")
            status = await client.status(address)
            return status.db_size, status.db_size_in_use

        assert (await fill(client)).message == NO_SPACE.message
        full = await client.status(address)
        await client.compact(full.revision)
        for _ in range(4):  # entries for a snapshot of the log
            (alarm,) = await client.alarms()
        size_bytes, used_bytes = await sizes_after_restart()
        assert used_bytes < full.db_size / 2 < size_bytes == full.db_size
        assert full.errors == [f"memberID:{alarm.member_id} alarm:NOSPACE "]
        assert decode_backup(await client.snapshot(address)).alarms == await client.alarms() == [alarm]
        await client.disarm(alarm)
        assert (await fill(client)).message == NO_SPACE.message
        await client.defragment(address)
        await client.disarm(alarm)
        assert await sizes_after_restart() == (used_bytes, used_bytes)
        assert await client.put(b"k", VALUE) == full.revision + 1
        assert await client.alarms() == []


async def test_the_journal_of_an_earlier_release_moves_into_the_data_directory(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(["a"], seed=1) as (world, addresses):
        client = client_of(world, *addresses)
        await client.put(b"k", b"v")
        await world.power_off("a")
        disk = world.disk("a", "etcd")
        await disk.replace("raft/journal", disk.read(f"{JOURNAL_DIRECTORY}/journal"))
        disk.remove("data")
        await start_member(world, configs(world, ["a"])["a"])
        assert await keys_in(client, b"k") == [b"k"]
        assert world.disk("a", "etcd").list() == ["data"]


async def test_a_restore_is_imported_once_whenever_the_power_fails(autojump_clock: trio.abc.Clock) -> None:
    async with running_cluster(["a"], seed=1) as (world, (address,)):
        client, config = client_of(world, address), configs(world, ["a"])["a"]
        await client.put(b"saved", b"")
        backup = decode_backup(await client.snapshot(address))
        database = await encode_backup(backup.restored([Member(7, "default", ["http://localhost:2380"])]))
        for delay_s in (0.0001, 0.001, 0.002, 0.004, 0.008):
            await world.power_off("a")
            world.disk("a", "etcd").remove("data")
            await world.disk("a", "etcd").replace(RESTORED_DATABASE, database)
            with trio.move_on_after(delay_s):
                await start_member(world, config)
            await world.power_off("a")
            await start_member(world, config)
            assert await keys_in(client, b"\0", b"\0") == [b"saved"]
            await client.put(b"later", b"")
            await world.power_off("a")
            await world.disk("a", "etcd").replace(RESTORED_DATABASE, database)  # as if its removal was lost
            await start_member(world, config)
            assert await keys_in(client, b"\0", b"\0") == [b"later", b"saved"]
            assert (await client.status(address)).member_id == 7


async def test_a_member_refuses_a_damaged_database(autojump_clock: trio.abc.Clock) -> None:
    async with FakeWorld(seed=1) as world:
        await world.disk("a", "etcd").replace(RESTORED_DATABASE, b"not a database")
        with pytest.raises(DamagedDatabaseError, match=RESTORED_DATABASE):
            await start_member(world, configs(world, ["a"])["a"])
        assert world.disk("a", "etcd").list("data") == ["member"]
