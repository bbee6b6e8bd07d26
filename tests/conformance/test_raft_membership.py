"""One test per sentence of Ongaro's thesis on membership changes (chapter 4) and leadership transfer (3.10)."""

from __future__ import annotations

from ha.model.raft.messages import Append, RequestVote, Vote
from tests.unit.model.raft.changes import join, request, voters
from tests.unit.model.raft.schedules import ELECTION_S, OurMember, Schedule, led_by, numbered


def with_learner(names: str = "ABC") -> Schedule:
    """Return a schedule that A leads, with the learner L."""
    schedule = led_by("A", names)
    request(schedule, "A", "add", "L")
    schedule.settle(names)
    join(schedule, "L", "A")
    schedule.settle(f"{names}L")
    return schedule


def test_a_configuration_takes_effect_when_it_is_added_to_the_log() -> None:
    """4.1: the new configuration takes effect on each server as soon as it is added to that server's log."""
    schedule = led_by("A", "ABCD")
    committed = schedule.members["A"].commit()
    request(schedule, "A", "remove", "D")
    schedule.deliver(schedule.take("A", "B"))
    assert [voters(schedule, name) for name in "ABC"] == ["ABC", "ABC", "ABCD"]
    assert schedule.members["A"].commit() == committed


def test_a_majority_of_the_new_configuration_commits_it() -> None:
    """4.1: a majority of the new configuration is used to determine the C_new entry's commitment."""
    schedule = led_by("A", "ABCD")
    request(schedule, "A", "remove", "D")
    leader = schedule.members["A"]
    schedule.exchange("A", "D")
    schedule.tick("A")
    assert leader.commit() < leader.last()
    schedule.exchange("A", "B")
    schedule.tick("A")
    assert leader.commit() == leader.last()


def test_the_next_change_waits_until_the_last_one_is_committed() -> None:
    """4.1: once C_new is committed, further configuration changes can be started."""
    schedule = led_by("A", "ABCDE")
    request(schedule, "A", "remove", "E")
    request(schedule, "A", "remove", "D")
    assert voters(schedule, "A") == "ABCD"
    schedule.settle("ABC")
    assert voters(schedule, "A") == "ABC"


def test_a_leader_commits_an_entry_of_its_term_before_any_change() -> None:
    """The correction of 4.1 (raft-dev, 2015): no new configuration before an entry of the current term is committed."""
    schedule = led_by("A", "ABCD")
    schedule.elect("B", "CD")
    request(schedule, "B", "remove", "A")
    assert voters(schedule, "B") == "ABCD"
    schedule.settle("BCD")
    assert voters(schedule, "B") == "BCD"


def test_a_server_falls_back_if_its_configuration_is_truncated() -> None:
    """4.1: a log entry for a configuration change can be removed; a server must fall back to the previous one."""
    schedule = led_by("A", "ABC")
    request(schedule, "A", "remove", "C")
    schedule.take("A")
    assert voters(schedule, "A") == "AB"
    schedule.elect("B", "C")
    schedule.settle("ABC")
    assert voters(schedule, "A") == "ABC"


def test_a_server_accepts_entries_from_a_leader_outside_its_configuration() -> None:
    """4.1: a server accepts AppendEntries requests from a leader that is not part of its latest configuration."""
    follower = Schedule("ABC", OurMember).members["B"]
    follower.receive("X", Append(3, 1, 1, 1, 0, [(b"\x01", 2, 3)]))
    assert (follower.core.leader, follower.last()) == ("X", 2)


def test_a_server_votes_for_a_candidate_outside_its_configuration() -> None:
    """4.1: a server also grants its vote to a candidate that is not part of its latest configuration."""
    schedule = Schedule("ABC", OurMember)
    schedule.members["B"].receive("X", RequestVote(3, 1, 0))
    assert schedule.take("B") == [("B", "X", Vote(3))]


def test_a_learner_receives_the_log_but_does_not_count() -> None:
    """4.2.1: the leader replicates entries to it, but it is not yet counted towards majorities for commitment."""
    schedule = with_learner()
    leader = schedule.members["A"]
    schedule.propose("A", b"x")
    leader.core.read_index("read")
    schedule.settle("AL", rounds=3)
    assert leader.commit() < leader.last() == schedule.members["L"].last()
    assert leader.core.take_reads() == []


def test_a_learner_neither_campaigns_nor_elects() -> None:
    """4.2.1: ... nor towards majorities for voting."""
    schedule = with_learner()
    schedule.now += 2 * ELECTION_S
    schedule.take()
    schedule.members["L"].expire_election_timer()
    schedule.tick("L")
    assert schedule.take("L") == []
    schedule.campaign("B", "C")
    schedule.members["B"].receive("L", Vote(schedule.members["B"].term()))
    assert schedule.members["B"].core.role == "candidate"


def test_a_learner_is_promoted_only_when_it_has_caught_up() -> None:
    """4.2.1: once the new server has caught up with the rest of the cluster, the reconfiguration can proceed."""
    schedule = with_learner()
    schedule.propose("A", *numbered("x", 10))
    schedule.settle("ABC")
    request(schedule, "A", "promote", "L")
    assert [refusal.objection for _, refusal in schedule.members["A"].core.changes.refusals] == ["not in sync"]
    schedule.settle("ABCL")
    request(schedule, "A", "promote", "L")
    assert voters(schedule, "A") == "ABCL"


def test_a_removed_leader_does_not_count_itself_and_steps_down() -> None:
    """4.2.2: it replicates entries but does not count itself in majorities, and steps down once C_new is committed."""
    schedule = led_by("A", "ABC")
    leader = schedule.members["A"]
    request(schedule, "A", "remove", "A")
    schedule.settle("AB", rounds=3)
    assert (leader.is_leader(), leader.commit()) == (True, leader.last() - 1)
    schedule.settle("ABC", rounds=3)
    assert (leader.is_leader(), leader.commit()) == (False, leader.last())
    leader.expire_election_timer()
    schedule.tick("A")
    assert schedule.take("A", what="pre_vote") == []


def test_a_server_outside_its_configuration_campaigns_until_that_is_committed() -> None:
    """4.2.2, figure 4.6: it should still start new elections, as it might still be needed until C_new is committed."""
    schedule = led_by("A", "AB")
    request(schedule, "A", "remove", "A")
    journal = schedule.members["A"].journal
    schedule.crash("A")
    schedule.start("A", journal=journal)
    schedule.elect("A", "B")
    schedule.settle("AB")
    schedule.elect("B", "")
    assert voters(schedule, "B") == "B"


def test_a_removed_server_does_not_disrupt_the_leader() -> None:
    """4.2.3: within the minimum election timeout of hearing from a leader, a server does not update its term."""
    schedule = led_by("A", "ABC")
    term = schedule.members["A"].term()
    request(schedule, "A", "remove", "C")
    schedule.settle("AB")
    for name in "AB":
        schedule.members[name].receive("C", RequestVote(term + 5, 99, term))
    assert (schedule.members["A"].is_leader(), schedule.members["B"].term()) == (True, term)


def test_a_snapshot_contains_the_configuration() -> None:
    """5: Raft retains the latest configuration from the discarded log prefix."""
    schedule = led_by("A", "ABCD")
    request(schedule, "A", "remove", "D")
    schedule.propose("A", b"x")
    schedule.settle("AB")
    schedule.take()
    schedule.members["A"].compact()
    schedule.settle("ABC")
    journal = schedule.members["C"].journal
    schedule.crash("C")
    schedule.start("C", journal=journal)
    assert (journal.snapshot is not None, voters(schedule, "C")) == (True, "ABC")


def test_only_the_first_disk_of_a_new_voter_counts_without_an_admission() -> None:
    """3.8: a server that loses its persistent state cannot safely rejoin the cluster with its prior identity."""
    schedule = led_by("A", "A")
    request(schedule, "A", "add", "B", "voter")
    schedule.tick("A")
    for disk, is_newcomer in ((1, False), (2, True)):
        server = join(schedule, "B", "A", disk=disk)
        schedule.settle("AB")
        assert server.core.is_newcomer == is_newcomer
        schedule.crash("B")


def test_a_leader_brings_its_successor_up_to_date_and_tells_it_to_campaign() -> None:
    """3.10: it stops accepting requests, fully updates the target's log, and sends it a TimeoutNow request."""
    schedule = led_by("A", "ABC")
    schedule.propose("A", b"before")
    schedule.tick("A")
    schedule.members["A"].core.transfer_leadership("C")
    schedule.propose("A", b"during")
    schedule.settle("ABC")
    assert (schedule.members["C"].is_leader(), schedule.members["C"].commands) == (True, [b"before"])


def test_a_transfer_is_aborted_after_an_election_timeout() -> None:
    """3.10: if the transfer does not complete within an election timeout, the leader accepts requests again."""
    schedule = led_by("A", "ABC")
    schedule.members["A"].core.transfer_leadership("C")
    schedule.propose("A", b"x")
    schedule.settle("AB", rounds=5)
    assert schedule.members["A"].commands == []
    schedule.settle("AB")
    assert schedule.members["A"].commands == [b"x"]
