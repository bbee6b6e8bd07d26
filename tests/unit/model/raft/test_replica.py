from __future__ import annotations

from collections.abc import Iterator
from itertools import permutations

import pytest
import trio
import trio.testing

from ha.model.raft import MAX_COMMAND_BYTES, NoLeaderError, TooLargeError
from ha.model.raft.messages import Message, ReadRequest, ReadResponse
from ha.model.raft.replica import MAX_INBOX
from tests.unit.model.raft.cluster import ListMachine, new_replica, running_cluster
from tests.unit.model.raft.schedules import numbered


async def test_a_single_member_elects_itself_and_commits_at_once(autojump_clock) -> None:
    async with running_cluster("a") as cluster:
        begun = trio.current_time()
        assert await cluster.replicas["a"].propose(b"x") == 1
        await cluster.replicas["a"].read_barrier()
        assert trio.current_time() - begun < 0.02
        assert cluster.status("a").role == "leader"


async def test_an_election_timeout_just_above_three_heartbeats_is_valid(autojump_clock) -> None:
    async with running_cluster("abc", heartbeat_s=0.1, election_s=0.31) as cluster:
        leader = await cluster.leader()
        assert await cluster.replicas[leader].propose(b"x") == 1


@pytest.mark.parametrize("names", ["ab", "abc", "abcd", "abcde"])
async def test_every_member_proposes_and_reads(autojump_clock, names: str) -> None:
    async with running_cluster(names) as cluster:
        await cluster.leader()
        for name in names:
            await cluster.replicas[name].propose(name.encode())
        for name in names:
            await cluster.replicas[name].read_barrier()
            assert cluster.machines[name].commands == [other.encode() for other in names]


async def test_a_result_comes_from_the_local_state_machine(cluster) -> None:
    await cluster.leader()
    for name in cluster.followers():
        number = await cluster.replicas[name].propose(b"x")
        assert len(cluster.machines[name].commands) == number


async def test_concurrent_proposals_share_syncs(cluster) -> None:
    leader = await cluster.leader()
    await cluster.replicas[leader].propose(b"warm")
    disk = cluster.world.disk(leader)
    before = disk.device.syncs
    await cluster.propose_all(leader, numbered("x", 100))
    assert disk.device.syncs - before <= 3


async def test_a_killed_leader_is_replaced_and_rejoins(cluster) -> None:
    old = await cluster.leader()
    await cluster.replicas[old].propose(b"before")
    await cluster.world.kill(old)
    begun = trio.current_time()
    new = await cluster.leader()
    assert trio.current_time() - begun < 0.5, "the election waited for its timeout"
    await cluster.replicas[new].propose(b"after")
    await cluster.start(old)
    await cluster.settle()
    assert cluster.machines[old].commands == [b"before", b"after"]


@pytest.mark.parametrize("seed", range(5))
async def test_slow_members_also_elect_soon_after_the_leader_is_killed(autojump_clock, seed: int) -> None:
    """After the leader's death, only the first election timeouts are shorter than the network delay."""
    async with running_cluster("abc", election_s=5.0, seed=seed) as cluster:
        old = await cluster.leader()
        for one, other in permutations(cluster.followers(), 2):
            cluster.world.slow(one, other, 0.1)
        await cluster.world.kill(old)
        begun = trio.current_time()
        await cluster.leader()
        assert trio.current_time() - begun < 2.5


async def test_a_silent_leader_is_replaced_after_an_election_timeout(cluster) -> None:
    old = await cluster.leader()
    await cluster.world.power_off(old)
    begun = trio.current_time()
    await cluster.leader()
    assert 0.9 < trio.current_time() - begun < 4


async def test_a_proposal_survives_a_change_of_leader(cluster) -> None:
    """It is sent again with the same identity, and applied once."""
    old = await cluster.leader()
    follower = cluster.followers()[0]
    async with trio.open_nursery() as nursery:
        for number in range(50):
            nursery.start_soon(cluster.replicas[follower].propose, b"%d" % number)
        await trio.sleep(0.0015)
        await cluster.world.kill(old)
    assert sorted(cluster.machines[follower].commands) == sorted(b"%d" % number for number in range(50))


async def test_a_minority_cannot_write_or_read(cluster) -> None:
    old = await cluster.leader()
    others = [name for name in "abc" if name != old]
    cluster.world.partition([old], others)
    with trio.move_on_after(5) as limit:
        await cluster.replicas[old].propose(b"lost?")
    assert limit.cancelled_caught
    with pytest.raises(NoLeaderError) as caught:
        await cluster.replicas[old].read_barrier()
    assert caught.value.definite
    with pytest.raises(NoLeaderError):
        await cluster.replicas[old].propose(b"never")
    new = await cluster.leader(among="".join(others))
    await cluster.replicas[new].propose(b"kept")
    cluster.world.heal()
    await cluster.settle()
    assert b"never" not in cluster.machines[old].commands
    assert len({tuple(machine.commands) for machine in cluster.machines.values()}) == 1


async def test_a_member_that_returns_from_a_partition_does_not_disrupt(cluster) -> None:
    """Pre-vote (thesis 9.6): the term does not change."""
    leader = await cluster.leader()
    away = cluster.followers()[0]
    cluster.world.partition([away], [name for name in "abc" if name != away])
    await trio.sleep(10)
    term = cluster.status(leader).term
    cluster.world.heal()
    await trio.sleep(10)
    assert cluster.leaders() == [leader]
    assert cluster.status(away).term == term
    assert cluster.status(away).leader == leader


async def test_a_member_far_behind_catches_up_by_snapshot(autojump_clock) -> None:
    async with running_cluster("abc", snapshot_every=20) as cluster:
        await cluster.leader()
        away = cluster.followers()[0]
        await cluster.world.power_off(away)
        leader = await cluster.leader()
        for number in range(100):
            await cluster.replicas[leader].propose(bytes(20_000) + b"%d" % number)
        await cluster.start(away)
        await cluster.settle()
        assert len(cluster.machines[away].commands) == 100
        assert cluster.machines[away].commands == cluster.machines[leader].commands


async def test_a_member_with_a_wrong_token_cannot_join(cluster) -> None:
    await cluster.leader()
    await cluster.world.kill("c")
    cluster.tokens["c"] = "wrong"
    await cluster.start("c")
    await trio.sleep(10)
    assert await cluster.leader() != "c"
    assert cluster.status("c").peers_connected == 0
    assert cluster.status("c").leader is None
    assert any("token" in str(fields) for *_, fields in cluster.world.logs)


async def test_the_size_of_a_command_is_limited(cluster) -> None:
    await cluster.leader()
    follower = cluster.followers()[0]
    with pytest.raises(TooLargeError) as caught:
        await cluster.replicas[follower].propose(bytes(MAX_COMMAND_BYTES + 1))
    assert caught.value.definite
    assert await cluster.replicas[follower].propose(bytes(MAX_COMMAND_BYTES)) == 1


async def test_wait_status_change_returns_when_the_leader_dies(cluster) -> None:
    leader = await cluster.leader()
    follower = cluster.followers()[0]
    await trio.sleep(1)
    seen = cluster.status(follower)
    assert seen.leader == leader
    assert seen.peers_connected == 2
    await cluster.world.kill(leader)
    changed = await cluster.replicas[follower].wait_status_change(seen)
    assert (changed.leader, changed.term, changed.role) != (seen.leader, seen.term, seen.role)


async def test_a_paused_leader_follows_when_it_resumes(cluster) -> None:
    old = await cluster.leader()
    await cluster.world.signal(old, "pause", process="main")
    await trio.sleep(20)
    new = await cluster.leader()
    assert new != old
    await cluster.replicas[new].propose(b"x")
    await cluster.world.signal(old, "resume", process="main")
    await trio.sleep(5)
    assert cluster.leaders() == [new]
    assert cluster.machines[old].commands == [b"x"]


async def test_every_reader_that_waits_for_room_resumes(world) -> None:
    """Otherwise its connection would be silent until it is closed as dead."""
    replica = new_replica(world, "abc")
    for number in range(MAX_INBOX):
        replica.on_message("b", ReadResponse(number, 0))
    async with trio.open_nursery() as member:
        with trio.fail_after(0.5):
            async with trio.open_nursery() as readers:
                for _ in "bc":
                    readers.start_soon(replica.wait_room)
                await trio.testing.wait_all_tasks_blocked()
                await member.start(replica.run)
        member.cancel_scope.cancel()


async def test_read_requests_differ_between_restarts(cluster, monkeypatch) -> None:
    """Otherwise a delayed response could confirm a read of the restarted member with an old read index."""
    leader = await cluster.leader()
    follower = cluster.followers()[0]
    requests: list[list[int]] = []
    on_message = cluster.replicas[leader].on_message

    def record(peer: str, message: Message) -> None:
        if peer == follower and isinstance(message, ReadRequest):
            requests[-1].append(message.id)
        on_message(peer, message)

    monkeypatch.setattr(cluster.replicas[leader], "on_message", record)
    for _ in range(2):
        requests.append([])
        await cluster.replicas[follower].read_barrier()
        await cluster.world.kill(follower)
        await cluster.start(follower)
        await cluster.settle()
    assert all(requests)
    assert not set(requests[0]) & set(requests[1])


async def test_snapshots_of_a_large_state_cost_no_more_than_its_log(autojump_clock, monkeypatch) -> None:
    taken: list[int] = []
    right = ListMachine.snapshot

    def snapshot(self: ListMachine) -> Iterator[bytes]:
        parts = list(right(self))
        taken.append(sum(map(len, parts)))
        return iter(parts)

    monkeypatch.setattr(ListMachine, "snapshot", snapshot)
    async with running_cluster("a", snapshot_every=5) as cluster:
        replica = await cluster.leader()
        for _ in range(100):
            await cluster.replicas[replica].propose(bytes(100_000))
    assert len(taken) >= 3
    assert sum(taken) < 100 * 100_000
