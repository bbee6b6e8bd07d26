"""Members with an empty disk: what newcomers may not do, and how they become members."""

from __future__ import annotations

from itertools import chain

import msgspec
import pytest
import trio

from ha.model.raft import OutcomeUnknownError, RaftError
from ha.model.raft.journal import Journal
from ha.model.raft.messages import Forward, Heartbeat, MembershipInfo, RequestVote, Vote
from ha.model.raft.sessions import Request, Sessions
from tests.fakes.world import FakeWorld
from tests.unit.model.raft.cluster import Cluster, ListMachine, running_cluster
from tests.unit.model.raft.schedules import STEP_S, Schedule, kind, led_by, numbered

PATH = "raft/journal"


# -- what a newcomer may not do; see also `tests/conformance/test_raft.py` ----------------------------------


def test_a_newcomer_does_not_campaign_or_grant_pre_votes() -> None:
    schedule = led_by("A", "ABC")
    schedule.lose_disk("B")
    schedule.crash("A")
    for name in "BC":
        schedule.now += 10
        schedule.members[name].expire_election_timer()
        schedule.settle("BC", rounds=3)
    assert not any(member.is_leader() for member in schedule.members.values())
    assert {kind(message) for *_, message in schedule.take("B")} <= {"who_are_you", "i_am"}


def test_a_newcomer_does_not_count_for_the_quorum_check_or_reads() -> None:
    schedule = led_by("A", "ABC")
    schedule.crash("C")
    schedule.lose_disk("B")
    leader = schedule.members["A"]
    schedule.tick("A")
    leader.core.read_index("token")
    for _ in range(30):
        schedule.tick(*"AB")
        assert [index for _, index in leader.core.take_reads() if index is not None] == []
        schedule.deliver(schedule.take("AB", "AB"))
        schedule.now += STEP_S
    assert not leader.is_leader()


def test_acknowledgements_of_a_lost_disk_do_not_count() -> None:
    """Otherwise the entry would count as held by two of three members, one of which has lost it."""
    schedule = led_by("A", "ABC")
    leader = schedule.members["A"]
    leader.propose(b"x")
    schedule.tick("A")
    schedule.take("A", "C")
    schedule.deliver(schedule.take("A", "B"))
    old = schedule.take("B", "A", "ack")
    schedule.lose_disk("B")
    schedule.crash("C")
    before = leader.commit()
    schedule.settle("AB", rounds=4)
    assert leader.commit() == before
    assert old


# -- how a newcomer becomes a member -----------------------------------------------------------------------


def test_a_newcomer_becomes_a_member_once_its_admission_is_committed() -> None:
    schedule = led_by("A", "ABC")
    schedule.propose("A", b"x")
    schedule.settle("ABC")
    newcomer = schedule.lose_disk("B")
    schedule.settle("AB", rounds=4)
    assert newcomer.core.is_newcomer
    schedule.settle("ABC")
    assert not newcomer.core.is_newcomer
    assert newcomer.commands == [b"x"]


def test_a_new_member_does_not_vote_in_the_current_term() -> None:
    """It may have voted in this term on its old disk."""
    schedule = led_by("A", "ABC")
    newcomer = schedule.lose_disk("B")
    schedule.settle("ABC")
    assert not newcomer.core.is_newcomer
    term = newcomer.term()
    schedule.crash("A")
    schedule.now += 10
    schedule.deliver([("C", "B", RequestVote(term, 1 << 40, 1 << 40))])
    schedule.tick("B")
    assert not [message for *_, message in schedule.take("B") if isinstance(message, Vote)]
    schedule.elect("C", "B")
    assert schedule.members["C"].term() > term


def test_a_snapshot_can_admit_a_newcomer() -> None:
    schedule = led_by("A", "ABC")
    schedule.propose("A", *numbered("x", 20))
    schedule.settle("ABC")
    newcomer = schedule.lose_disk("B")
    schedule.flush("A")
    schedule.exchange("A", "B")
    schedule.settle("AC")
    schedule.members["A"].compact()
    schedule.take("A", "B")
    schedule.settle("ABC")
    assert newcomer.journal.snapshot is not None
    assert not newcomer.core.is_newcomer
    assert len(newcomer.commands) == 20


def test_the_admission_of_an_older_disk_has_no_effect() -> None:
    schedule = led_by("A", "ABC")
    schedule.lose_disk("B", disk=7)
    schedule.settle("AB", rounds=3)
    newcomer = schedule.lose_disk("B", disk=8)
    while schedule.members["A"].core.state.disks.get("B") != 7:
        schedule.settle("AC", rounds=1)
    schedule.deliver(schedule.take("A", "B"))
    assert newcomer.core.is_newcomer
    schedule.settle("ABC")
    assert not newcomer.core.is_newcomer
    assert schedule.members["C"].core.state.disks == {"B": 8}


def test_a_candidate_cannot_win_with_a_vote_of_a_lost_disk() -> None:
    """With five members, a majority need not know of this vote (`raft.admission`, the last rejected design)."""
    schedule = led_by("A", "ABCDE")
    term = schedule.members["A"].term()
    requests = campaign_unheard(schedule, "E", "BCD")
    schedule.deliver([item for item in requests if item[1] == "B"])
    schedule.deliver(schedule.take("B", "E", "vote"))
    newcomer = schedule.lose_disk("B")
    schedule.take("E")
    schedule.settle("ABCD")
    assert not newcomer.core.is_newcomer, "three others hold the admission"
    assert newcomer.term() == term
    forget_leader(schedule, "CD")
    schedule.deliver([item for item in requests if item[1] in "CD"])
    schedule.deliver(schedule.take("CD", "E"))
    assert [schedule.members[name].term() for name in "CDE"] == [term + 1] * 3
    assert not schedule.members["E"].is_leader()


def campaign_unheard(schedule: Schedule, name: str, voters: str) -> list[tuple[str, str, object]]:
    """Let a member become a candidate while its leader is healthy. Return its vote requests."""
    forget_leader(schedule, voters)
    schedule.campaign(name, voters)
    return schedule.take(name, what="request_vote")


def forget_leader(schedule: Schedule, names: str) -> None:
    for name in names:
        schedule.members[name].core._heard_leader_at = -1e9


def founding_with(replica) -> MembershipInfo:
    """Return what a founder sends, after it has met this newcomer."""
    return MembershipInfo(2, is_newcomer=False, founders={"c": replica._core.journal.disk_id}, round=0)


# -- whole replicas, with disks and a network --------------------------------------------------------------


async def test_a_cluster_is_founded_once_all_members_are_up(world) -> None:
    cluster = Cluster(world, "abc")
    await cluster.start("a", "b")
    await trio.sleep(20)
    assert cluster.leaders() == []
    await cluster.start("c")
    leader = await cluster.leader()
    assert await cluster.replicas[leader].propose(b"x") == 1


@pytest.mark.parametrize("seed", range(8))
async def test_founding_survives_crashes(autojump_clock, seed: int) -> None:
    async with running_cluster("abc", seed=seed) as cluster:
        await trio.sleep(0.0006 * (seed + 1))
        for name in "ab":
            await cluster.world.power_off(name)
        await cluster.start("a", "b")
        leader = await cluster.leader()
        assert await cluster.replicas[leader].propose(b"x") == 1


async def test_a_member_that_lost_its_disk_recovers(cluster) -> None:
    lost = cluster.names[0]
    for round_ in range(3):
        for number in range(10):
            await cluster.replicas[lost].propose(b"%d/%d" % (round_, number))
        await cluster.world.kill(lost)
        cluster.world.disk(lost).remove(PATH)
        await cluster.start(lost)
    with trio.fail_after(10):
        assert await cluster.replicas[lost].propose(b"last") == 31
    await cluster.settle()
    assert cluster.machines["a"].commands == cluster.machines["b"].commands


async def test_without_a_majority_of_disks_the_cluster_stops(cluster) -> None:
    leader = await cluster.leader()
    await cluster.replicas[leader].propose(b"x")
    await cluster.settle()
    for name in cluster.followers():
        await cluster.world.kill(name)
        cluster.world.disk(name).remove(PATH)
        await cluster.start(name)
    await trio.sleep(30)
    assert cluster.leaders() == []
    with pytest.raises(RaftError):
        await cluster.replicas[leader].propose(b"y")


async def test_a_founder_that_the_log_also_admitted_can_propose(autojump_clock) -> None:
    """It missed the founding, and a leader without a majority appended its admission. Then it learns of the founding,
    and its own response commits the admission, after which the log drops its earlier proposals.
    """
    founders = {"a": 1, "b": 2, "c": 3}
    async with FakeWorld() as world:
        cluster = Cluster(world, "abc")
        for name, disk in founders.items():
            journal = await Journal.open(world.disk(name), PATH, fresh_id=disk)
            if name != "c":
                journal.become_member(founders)
            await journal.sync()
        await cluster.start("a", "b")
        leader = await cluster.leader()
        await world.kill("b" if leader == "a" else "a")
        await cluster.start("c")
        for number in range(3):
            with trio.fail_after(20):
                assert await cluster.replicas["c"].propose(b"x") == number + 1
            await world.kill("c")
            await cluster.start("c")


async def test_a_newcomer_sends_its_proposals_once_it_is_a_member(world) -> None:
    cluster = Cluster(world, "abc")
    await cluster.start("c")
    replica, sent = cluster.replicas["c"], []
    replica._transport.send = lambda _peer, message: sent.append(message)
    replica.on_message("a", Heartbeat(5, 1))
    await trio.sleep(0.01)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(replica.propose, b"x")
        await trio.sleep(0.01)
        replica.on_message("b", founding_with(replica))
        await trio.sleep(0.1)
        nursery.cancel_scope.cancel()
    forwarded = [request for message in sent if isinstance(message, Forward) for request in message.requests]
    assert [msgspec.msgpack.decode(request, type=Request).incarnation for request in forwarded] == [1]


async def test_a_proposal_before_an_admission_by_snapshot_has_an_unknown_outcome(world) -> None:
    """The snapshot may include it, but no longer shows that. So sending it again could apply it twice."""
    cluster = Cluster(world, "abc")
    await cluster.start("c")
    replica = cluster.replicas["c"]
    replica.on_message("a", Heartbeat(5, 1))
    replica.on_message("b", founding_with(replica))
    await trio.sleep(0.01)
    async with trio.open_nursery() as nursery:

        @nursery.start_soon
        async def propose() -> None:
            with pytest.raises(OutcomeUnknownError):
                await replica.propose(b"x")

        await trio.sleep(0.01)
        sessions = Sessions()
        sessions.reset("c")
        replica._proposals.restore(chain([msgspec.msgpack.encode(sessions.rows())], ListMachine().snapshot()))
