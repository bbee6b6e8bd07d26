"""etcd's "API" (Key-Value API) and "API guarantees", one test per statement; docstrings name the section."""

from __future__ import annotations

import pytest
import trio
from trio.testing import MockClock

from ha.model.etcd.api import Compare, DeleteRangeRequest, PutRequest, RangeRequest, RangeResult, TxnRequest, prefix_end
from ha.model.etcd.client import EtcdClient
from ha.model.etcd.errors import CompactedError, EtcdError, FutureRevisionError
from tests.simulation.model.etcd.cluster import NAMES, client_of, keys_in, running_cluster, start_cluster


async def test_each_change_increments_the_revision(client: EtcdClient, autojump_clock: MockClock) -> None:
    """API, Revisions."""
    assert (await client.range(b"a")).revision == 1
    assert [await client.put(b"a", b""), await client.put(b"b", b"")] == [2, 3]
    assert (await client.delete_range(b"a")).revision == 4
    assert (await client.delete_range(b"a")).revision == 4
    assert (await client.range(b"a")).revision == 4


async def test_version_counts_changes_until_the_key_is_deleted(client: EtcdClient, autojump_clock: MockClock) -> None:
    """API, Key-Value pair."""
    for version in (1, 2, 3):
        await client.put(b"a", b"")
        assert (await client.range(b"a")).kvs[0].version == version
    await client.delete_range(b"a")
    await client.put(b"a", b"")
    assert (await client.range(b"a")).kvs[0].version == 1


async def test_create_and_mod_revision(client: EtcdClient, autojump_clock: MockClock) -> None:
    """API, Key-Value pair."""
    created = await client.put(b"a", b"")
    changed = await client.put(b"a", b"")
    (kv,) = (await client.range(b"a")).kvs
    assert (kv.create_revision, kv.mod_revision) == (created, changed)


async def test_empty_key_is_not_allowed(client: EtcdClient, autojump_clock: MockClock) -> None:
    """API, Key-Value pair."""
    for request in (client.put(b"", b""), client.range(b""), client.delete_range(b"")):
        with pytest.raises(EtcdError, match="key is not provided"):
            await request


async def test_range_is_an_interval_a_prefix_or_the_rest_of_the_keyspace(
    client: EtcdClient, autojump_clock: MockClock
) -> None:
    """API, Key ranges."""
    for key in (b"a", b"aa", b"ab", b"a\xff", b"b"):
        await client.put(key, b"")
    assert await keys_in(client, b"a") == [b"a"]
    assert await keys_in(client, b"a", b"a\0") == [b"a"]
    assert await keys_in(client, b"aa", b"b") == [b"aa", b"ab", b"a\xff"]
    assert await keys_in(client, b"a", prefix_end(b"a")) == [b"a", b"aa", b"ab", b"a\xff"]
    assert await keys_in(client, b"a\xff", prefix_end(b"a\xff")) == [b"a\xff"]
    assert await keys_in(client, b"ab", b"\0") == [b"ab", b"a\xff", b"b"]
    assert await keys_in(client, b"\0", b"\0") == [b"a", b"aa", b"ab", b"a\xff", b"b"]


async def test_limit_more_and_count(client: EtcdClient, autojump_clock: MockClock) -> None:
    """API, Range: `count` includes all keys in the range, and limit 0 means no limit."""
    for key in (b"a", b"b", b"c"):
        await client.put(key, b"v")
    for limit, found, more in ((0, 3, False), (2, 2, True), (3, 3, False)):
        answer = await client.range(b"a", b"\0", limit=limit)
        assert (len(answer.kvs), answer.more, answer.count) == (found, more, 3)
    answer = await client.range(b"a", b"\0", count_only=True)
    assert (answer.kvs, answer.count) == ([], 3)
    assert [kv.value for kv in (await client.range(b"a", keys_only=True)).kvs] == [b""]


async def test_read_at_a_past_revision(client: EtcdClient, autojump_clock: MockClock) -> None:
    """API, Revisions and Range: the header still contains the latest revision."""
    await client.put(b"a", b"1")
    await client.put(b"a", b"2")
    await client.delete_range(b"a")
    assert [kv.value for kv in (await client.range(b"a", revision=2)).kvs] == [b"1"]
    assert [kv.value for kv in (await client.range(b"a", revision=3)).kvs] == [b"2"]
    answer = await client.range(b"a", revision=4)
    assert (answer.kvs, answer.revision) == ([], 4)
    with pytest.raises(FutureRevisionError):
        await client.range(b"a", revision=5)


async def test_compacted_revision_cannot_be_read(client: EtcdClient, autojump_clock: MockClock) -> None:
    """API, Range: ErrCompacted. The compacted revision itself can still be read."""
    for value in (b"1", b"2", b"3"):
        await client.put(b"a", value)
    await client.compact(3)
    with pytest.raises(CompactedError):
        await client.range(b"a", revision=2)
    assert [kv.value for kv in (await client.range(b"a", revision=3)).kvs] == [b"2"]


async def test_sorting_and_filters_by_revision(client: EtcdClient, autojump_clock: MockClock) -> None:
    """API, Range."""
    for key, value in ((b"a", b"3"), (b"b", b"2"), (b"c", b"1"), (b"a", b"0")):
        await client.put(key, value)

    async def read(**how: object) -> list[bytes]:
        return [kv.key for kv in (await client.read(RangeRequest(b"\0", b"\0", **how))).kvs]  # type: ignore[arg-type]

    assert await read(sort_target="VALUE", sort_order="DESCEND") == [b"b", b"c", b"a"]
    assert await read(sort_target="MOD", sort_order="ASCEND") == [b"b", b"c", b"a"]
    assert await read(sort_target="VERSION", sort_order="DESCEND") == [b"a", b"b", b"c"]
    assert await read(min_mod_revision=4) == [b"a", b"c"]
    assert await read(max_mod_revision=4) == [b"b", b"c"]
    assert await read(min_create_revision=3, max_create_revision=3) == [b"b"]


async def test_put_can_keep_the_value_or_lease_of_an_existing_key(
    client: EtcdClient, autojump_clock: MockClock
) -> None:
    """API, Put: ignore_value and ignore_lease."""
    lease = (await client.lease_grant(60)).id
    await client.put(b"a", b"1", lease=lease)
    await client.txn([], [PutRequest(b"a", ignore_value=True, lease=lease)])
    await client.txn([], [PutRequest(b"a", b"2", ignore_lease=True)])
    (kv,) = (await client.range(b"a")).kvs
    assert (kv.value, kv.lease, kv.version) == (b"2", lease, 3)
    for request in (PutRequest(b"x", ignore_value=True), PutRequest(b"x", ignore_lease=True)):
        with pytest.raises(EtcdError, match="key not found"):
            await client.txn([], [request])


async def test_transaction_succeeds_if_all_comparisons_hold(client: EtcdClient, autojump_clock: MockClock) -> None:
    """API, Transaction."""
    await client.put(b"a", b"1")
    holds, fails = Compare(b"a", "VALUE", value=b"1"), Compare(b"a", "VERSION", "GREATER", version=1)
    for compare, succeeded in (([], True), ([holds], True), ([holds, fails], False), ([fails, holds], False)):
        answer = await client.txn(compare, [RangeRequest(b"a")], [RangeRequest(b"b")])
        assert answer.succeeded is succeeded
        (response,) = answer.responses
        assert isinstance(response, RangeResult)
        assert response.count == int(succeeded)


async def test_transaction_makes_one_revision(client: EtcdClient, autojump_clock: MockClock) -> None:
    """API, Transaction; API guarantees, Revision."""
    await client.put(b"z", b"")
    answer = await client.txn([], [PutRequest(b"a"), PutRequest(b"b"), DeleteRangeRequest(b"z")])
    assert answer.revision == 3
    assert [kv.mod_revision for kv in (await client.range(b"\0", b"\0")).kvs] == [3, 3]


async def test_key_cannot_be_changed_twice_in_a_transaction(client: EtcdClient, autojump_clock: MockClock) -> None:
    """API, Transaction: a put may share its key with no other put and no deletion."""
    again = TxnRequest(success=[])
    assert (await client.txn([], [PutRequest(b"a"), again])).succeeded
    for other in (PutRequest(b"a"), DeleteRangeRequest(b"a"), DeleteRangeRequest(b"\0", b"b")):
        with pytest.raises(EtcdError, match="duplicate key given in txn request"):
            await client.txn([], [PutRequest(b"a"), other])


async def test_operation_completes_entirely_or_not_at_all(client: EtcdClient, autojump_clock: MockClock) -> None:
    """API guarantees, Atomicity."""
    with pytest.raises(EtcdError, match="lease not found"):
        await client.txn([], [PutRequest(b"a"), PutRequest(b"b", lease=12345)])
    answer = await client.range(b"\0", b"\0")
    assert (answer.count, answer.revision) == (0, 1)


async def test_completed_operations_are_durable(autojump_clock: MockClock) -> None:
    """API guarantees, Durability: even if all members lose power at once."""
    async with running_cluster(seed=2) as (world, addresses):
        client = client_of(world, *addresses)
        revision = await client.put(b"a", b"1")
        for name in NAMES:
            await world.power_off(name)
        await start_cluster(world)
        assert [kv.mod_revision for kv in (await client.range(b"a")).kvs] == [revision]


async def test_read_on_any_member_sees_all_earlier_writes(autojump_clock: MockClock) -> None:
    """API guarantees, strict serializability: on every member, by default."""
    async with running_cluster(seed=3) as (world, addresses):
        clients = [client_of(world, address) for address in addresses]
        for number in range(12):
            revision = await clients[number % 3].put(b"a", b"%d" % number)
            (kv,) = (await clients[(number + 1) % 3].range(b"a")).kvs
            assert (kv.value, kv.mod_revision) == (b"%d" % number, revision)


async def test_serializable_read_needs_no_quorum_and_may_be_stale(autojump_clock: MockClock) -> None:
    """API, Range: serializable."""
    async with running_cluster(seed=4) as (world, addresses):
        cut_off = client_of(world, addresses[0])
        rest = client_of(world, *addresses[1:])
        await cut_off.put(b"a", b"old")
        world.partition(["a"], ["b", "c"])
        await rest.put(b"a", b"new")
        assert (await cut_off.range(b"a", serializable=True)).kvs[0].value == b"old"
        with pytest.raises(EtcdError):
            await cut_off.range(b"a")


async def test_write_without_a_response_has_an_unknown_outcome(autojump_clock: MockClock) -> None:
    """API guarantees, Operation completed."""
    async with running_cluster(seed=5) as (world, addresses):
        client = client_of(world, addresses[0], timeout_s=3)
        await client.put(b"a", b"1")
        world.partition(["a"], ["b", "c"])
        with pytest.raises(EtcdError) as caught:
            await client.put(b"a", b"2")
        world.heal()
        await trio.sleep(5)
        value = (await client.range(b"a")).kvs[0].value
        assert not caught.value.definite or value == b"1"
