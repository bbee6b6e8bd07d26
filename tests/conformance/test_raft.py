"""One test per sentence of "In Search of an Understandable Consensus Algorithm" (Ongaro, Ousterhout, extended
version; "paper") and of Ongaro's thesis. Each cites the section and the rule.
"""

from __future__ import annotations

import pytest

from ha.model.raft.messages import Append, Appended, PreVote, Rejected, RequestVote, Vote
from tests.unit.model.raft.schedules import ELECTION_S, HEARTBEAT_S, STEP_S, OurMember, Schedule, kind, led_by, numbered


def new_schedule(names: str = "ABC") -> Schedule:
    return Schedule(names, OurMember)


def messages_of(schedule: Schedule, name: str) -> list:
    return [message for *_, message in schedule.take(name)]


def log(schedule: Schedule, name: str) -> list[tuple[int, int]]:
    return [(index, term) for _, index, term in schedule.members[name].journal.entries]


# -- 5.1 terms ---------------------------------------------------------------------------------------------


def test_a_server_with_a_stale_term_updates_it_to_the_larger_value() -> None:
    """Paper 5.1: if one server's current term is smaller than the other's, it updates to the larger value."""
    schedule = new_schedule()
    schedule.members["B"].receive("A", Append(7, 1, 1, 1, 0, []))
    assert schedule.members["B"].term() == 7


@pytest.mark.parametrize("role", ["leader", "candidate"])
def test_a_leader_or_candidate_with_a_stale_term_becomes_follower(role: str) -> None:
    """Paper 5.1: if a candidate or leader discovers that its term is out of date, it reverts to follower."""
    schedule = new_schedule()
    if role == "leader":
        schedule.elect("A", "BC")
    else:
        schedule.campaign("A", "BC")
    schedule.members["A"].receive("B", Append(9, 1, 1, 1, 0, []))
    assert schedule.members["A"].core.role == "follower"
    assert schedule.members["A"].term() == 9


def test_a_request_with_a_stale_term_is_rejected() -> None:
    """Paper 5.1: a request with a stale term number is rejected. Here the response contains the term."""
    schedule = led_by("A", "ABC")
    schedule.take()
    term = schedule.members["B"].term()
    for message in (Append(term - 1, 1, 9, 1, 0, []), RequestVote(term - 1, 99, 99)):
        schedule.members["B"].receive("C", message)
        assert [kind(message) for message in messages_of(schedule, "B")] == ["higher_term"]
    assert schedule.members["B"].core.leader == "A"


def test_term_and_vote_survive_a_restart() -> None:
    """Paper figure 2, persistent state: currentTerm, votedFor."""
    schedule = new_schedule()
    schedule.members["B"].receive("A", RequestVote(5, 1, 0))
    assert [kind(message) for message in messages_of(schedule, "B")] == ["vote"]
    schedule.members["B"] = OurMember(schedule, "B", journal=schedule.members["B"].journal)
    schedule.members["B"].receive("C", RequestVote(5, 1, 0))
    assert messages_of(schedule, "B") == []
    assert schedule.members["B"].term() == 5


# -- 5.2 leader election -----------------------------------------------------------------------------------


def test_a_server_starts_as_follower() -> None:
    """Paper 5.2: when servers start up, they begin as followers."""
    assert all(member.core.role == "follower" for member in new_schedule().members.values())


def test_a_follower_that_hears_no_leader_begins_an_election() -> None:
    """Paper 5.2: it increments its term, votes for itself, and requests votes (here after a pre-vote, thesis 9.6)."""
    schedule = new_schedule()
    schedule.campaign("A", "BC")
    requests = schedule.take("A", None, "request_vote")
    assert sorted(destination for _, destination, _ in requests) == ["B", "C"]
    assert schedule.members["A"].term() == 1
    assert schedule.members["A"].journal.vote == "A"


def test_a_candidate_with_a_majority_of_votes_becomes_leader() -> None:
    """Paper 5.2: a candidate wins with votes from a majority of the servers in the full cluster, same term."""
    schedule = new_schedule("ABCDE")
    schedule.campaign("A", "BCDE")
    schedule.members["A"].receive("B", Vote(1))
    assert not schedule.members["A"].is_leader()
    schedule.members["A"].receive("C", Vote(0))
    assert not schedule.members["A"].is_leader()
    schedule.members["A"].receive("C", Vote(1))
    assert schedule.members["A"].is_leader()


def test_each_server_votes_for_at_most_one_candidate_first_come_first_served() -> None:
    """Paper 5.2."""
    schedule = new_schedule()
    schedule.members["C"].receive("B", RequestVote(1, 1, 0))
    schedule.members["C"].receive("A", RequestVote(1, 1, 0))
    assert [(destination, kind(m)) for _, destination, m in schedule.take("C")] == [("B", "vote")]


def test_a_new_leader_sends_heartbeats_at_once() -> None:
    """Paper 5.2: it sends heartbeats to all of the others to establish its authority."""
    schedule = new_schedule()
    schedule.elect("A", "BC")
    assert {destination for _, destination, _ in schedule.take("A", None, "append")} == {"B", "C"}


def test_a_candidate_recognises_a_leader_of_its_term() -> None:
    """Paper 5.2: if the leader's term is at least as large, the candidate returns to follower state."""
    schedule = new_schedule()
    schedule.campaign("A", "BC")
    schedule.members["A"].receive("B", Append(1, 1, 1, 1, 0, []))
    assert schedule.members["A"].core.role == "follower"
    assert schedule.members["A"].core.leader == "B"


def test_election_timeouts_are_drawn_from_an_interval() -> None:
    """Paper 5.2: chosen randomly from a fixed interval, so that split votes are rare."""
    core = new_schedule().members["A"].core
    drawn = [core.draw_election_timeout() for _ in range(200)]
    assert ELECTION_S - HEARTBEAT_S <= min(drawn) < 1.1 * ELECTION_S - HEARTBEAT_S
    assert 1.9 * ELECTION_S - HEARTBEAT_S < max(drawn) <= 2 * ELECTION_S - HEARTBEAT_S


def test_a_leader_sends_heartbeats() -> None:
    """Paper 5.2: periodic heartbeats (appends without entries) prevent elections."""
    schedule = led_by("A", "ABC")
    schedule.take()
    schedule.now += HEARTBEAT_S * 1.01
    schedule.tick("A")
    assert [message.entries for *_, message in schedule.take("A", None, "append")] == [[], []]


# -- 5.3 log replication -----------------------------------------------------------------------------------


def test_an_entry_is_committed_once_a_majority_has_it() -> None:
    """Paper 5.3: a log entry is committed once the leader that created it replicated it on a majority."""
    schedule = led_by("A", "ABCDE")
    schedule.propose("A", b"x")
    schedule.tick("A")
    for name in "BC":
        assert b"x" not in schedule.members["A"].commands
        schedule.exchange("A", name)
        schedule.tick("A")
    assert schedule.members["A"].commands == [b"x"]


def test_followers_learn_the_commit_index_and_apply() -> None:
    """Paper 5.3: once a follower learns that an entry is committed, it applies it."""
    schedule = led_by("A", "ABC")
    schedule.propose("A", b"x")
    schedule.tick("A")
    schedule.exchange("A", "B")
    schedule.tick("A", "B")
    assert schedule.members["B"].commands == []
    schedule.deliver(schedule.take("A", "B"))
    schedule.tick("B")
    assert schedule.members["B"].commands == [b"x"]


def test_a_follower_without_the_preceding_entry_rejects_an_append() -> None:
    """Paper 5.3, consistency check: no entry with the same index and term → the follower rejects the new entries."""
    schedule = led_by("A", "ABC")
    last, term = schedule.members["B"].last(), schedule.members["B"].term()
    schedule.take()
    schedule.members["B"].receive("A", Append(term, 50, 1, last + 5, term, [(b"\0x", last + 6, term)]))
    assert messages_of(schedule, "B") == [Rejected(term, 50, last + 1)]
    assert schedule.members["B"].last() == last


def test_a_conflicting_entry_and_all_that_follow_are_removed() -> None:
    """Paper 5.3 / figure 2, receiver rule 3."""
    schedule = new_schedule()
    schedule.members["B"].receive("A", Append(1, 1, 1, 1, 0, [(b"\0a", 2, 1), (b"\0b", 3, 1), (b"\0c", 4, 1)]))
    schedule.members["B"].receive("C", Append(2, 1, 1, 2, 1, [(b"\0z", 3, 2)]))
    assert log(schedule, "B") == [(1, 0), (2, 1), (3, 2)]


def test_an_entry_that_does_not_conflict_is_kept() -> None:
    """Figure 2, receiver rule 3: only a conflict removes entries, so a late, shorter append removes none."""
    schedule = new_schedule()
    entries = [(b"\0a", 2, 1), (b"\0b", 3, 1), (b"\0c", 4, 1)]
    schedule.members["B"].receive("A", Append(1, 1, 1, 1, 0, entries))
    schedule.members["B"].receive("A", Append(1, 1, 1, 1, 0, entries[:1]))
    assert log(schedule, "B") == [(1, 0), (2, 1), (3, 1), (4, 1)]


def test_a_rejection_names_the_first_index_of_the_conflicting_term() -> None:
    """Paper 5.3, the optimisation: one append per conflicting term rather than per conflicting entry."""
    schedule = new_schedule()
    entries = [(b"\0", 2, 1), *((b"\0", index, 2) for index in range(3, 30))]
    schedule.members["B"].receive("A", Append(2, 1, 1, 1, 0, entries))
    schedule.take()
    schedule.members["B"].receive("C", Append(4, 9, 1, 20, 3, []))
    assert messages_of(schedule, "B") == [Rejected(4, 9, 3)]


def test_the_commit_index_of_a_follower_is_bounded_by_the_last_new_entry() -> None:
    """Figure 2, receiver rule 5: min(leaderCommit, index of last new entry)."""
    schedule = new_schedule()
    schedule.members["B"].receive("A", Append(1, 1, 1, 1, 0, [(b"\0a", 2, 1), (b"\0b", 3, 1)]))
    schedule.members["B"].receive("C", Append(2, 1, 3, 2, 1, []))
    assert schedule.members["B"].commit() == 2


def test_a_leader_never_overwrites_its_own_log() -> None:
    """Paper 5.3, Leader Append-Only. A second leader in the same term is a bug, and stops the member."""
    schedule = led_by("A", "ABC")
    with pytest.raises(AssertionError, match="both lead"):
        schedule.members["A"].receive("B", Append(schedule.members["A"].term(), 1, 1, 1, 0, [(b"\0x", 2, 9)]))


# -- 5.4 safety --------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("last_index", "last_term", "granted"), [(3, 2, True), (4, 2, True), (2, 2, False), (9, 1, False), (2, 3, True)]
)
def test_a_voter_denies_its_vote_to_a_log_that_is_behind(last_index: int, last_term: int, *, granted: bool) -> None:
    """Paper 5.4.1: later last term wins; with equal terms, the longer log."""
    schedule = new_schedule()
    schedule.members["B"].receive("A", Append(2, 1, 1, 1, 0, [(b"\0", 2, 1), (b"\0", 3, 2)]))
    schedule.take()
    schedule.now += 2 * ELECTION_S
    schedule.members["B"].receive("C", PreVote(8, last_index, last_term, 1))
    assert bool(messages_of(schedule, "B")) == granted
    schedule.members["B"].receive("C", RequestVote(8, last_index, last_term))
    assert bool(messages_of(schedule, "B")) == granted


@pytest.mark.parametrize(("late_s", "granted"), [(-0.001, False), (0.001, True)])
def test_a_voter_ignores_candidates_for_the_shortest_election_timeout(late_s: float, *, granted: bool) -> None:
    """Thesis 4.2.3. If it did so for longer, it would reject the member with the shortest timeout."""
    schedule = new_schedule()
    schedule.members["B"].receive("A", Append(2, 1, 1, 1, 0, []))
    schedule.take()
    schedule.now += ELECTION_S - HEARTBEAT_S + late_s
    schedule.members["B"].receive("C", PreVote(8, 9, 9, 1))
    assert bool(messages_of(schedule, "B")) == granted


def test_only_entries_of_the_leaders_own_term_are_committed_by_counting() -> None:
    """Paper 5.4.2, figure 8: an entry of an earlier term on a majority is not committed by that."""
    schedule = new_schedule("ABCDE")
    schedule.elect("A", "BCDE")
    schedule.propose("A", b"old")
    schedule.tick("A")
    schedule.deliver(schedule.take("A", "B"))
    schedule.take()
    schedule.elect("B", "CDE")
    schedule.take()
    member = schedule.members["B"]
    term, last = member.term(), member.last()
    for name in "CD":
        member.receive(name, Appended(term, 99, last - 1))
    schedule.tick("B")
    assert member.commit() == 1
    for name in "CD":
        member.receive(name, Appended(term, 99, last))
    schedule.tick("B")
    assert member.commit() == last


def test_a_new_leader_begins_its_term_with_a_no_op() -> None:
    """Paper 8: each leader commits a blank no-op entry at the start of its term."""
    schedule = new_schedule()
    schedule.elect("A", "BC")
    assert log(schedule, "A") == [(1, 0), (2, 1)]
    schedule.settle("ABC", 2)
    assert schedule.members["A"].commit() == 2
    assert schedule.members["A"].commands == []


# -- 7 snapshots -------------------------------------------------------------------------------------------


def test_a_follower_that_is_too_far_behind_receives_a_snapshot() -> None:
    """Paper 7: InstallSnapshot when the next entry was discarded."""
    schedule = led_by("A", "ABC")
    schedule.crash("C")
    schedule.propose("A", *numbered("x", 50))
    schedule.settle("AB")
    schedule.members["A"].compact()
    schedule.start("C")
    schedule.settle("ABC")
    assert schedule.members["C"].commands == schedule.members["A"].commands
    assert schedule.members["C"].journal.snapshot is not None


def test_entries_after_a_snapshot_are_kept() -> None:
    """Paper 7 / figure 13, rule 6: an existing entry with the snapshot's index and term retains what follows it."""
    schedule = led_by("A", "ABC")
    schedule.propose("A", *numbered("x", 10))
    schedule.settle("ABC")
    schedule.members["A"].compact()
    snapshot = schedule.members["A"].journal.snapshot
    assert snapshot is not None
    other = new_schedule()
    follower = other.members["B"]
    entries = [entry for entry in schedule.members["C"].journal.entries if entry[1] > 1]
    after = (b"\0after", entries[-1][1] + 1, 1)
    follower.receive("A", Append(1, 1, 1, 1, 0, [*entries, after]))
    assert follower.commands == []
    follower.core._install(snapshot)
    assert follower.journal.entries[-1] == after
    assert follower.commands == schedule.members["A"].commands


# -- 8 client interaction, thesis 4.2.3, 6.4, 9.6 ----------------------------------------------------------


def test_a_read_waits_for_the_no_op_of_a_new_leader() -> None:
    """Paper 8 / thesis 6.4: a leader must have committed an entry of its term to know which are committed."""
    schedule = new_schedule()
    schedule.elect("A", "BC")
    core = schedule.members["A"].core
    core.read_index("r")
    schedule.settle("ABC", 3)
    [(token, index)] = core.take_reads()
    assert token == "r"
    assert index == 2


def test_a_read_index_needs_a_later_broadcast() -> None:
    """Thesis 6.4, step 3: heartbeats sent after the read are acknowledged by a majority."""
    schedule = led_by("A", "ABC")
    core = schedule.members["A"].core
    schedule.now += STEP_S
    schedule.tick("A")
    before = schedule.take("A")
    core.read_index("r")
    schedule.deliver(before)
    schedule.deliver(schedule.take("BC", "A"))
    assert core.take_reads() == []
    schedule.tick("A")
    schedule.exchange("A", "B")
    assert core.take_reads() == [("r", core.commit_index)]


def test_a_server_that_hears_its_leader_ignores_candidates() -> None:
    """Thesis 4.2.3: within the minimum election timeout of hearing from a current leader."""
    schedule = led_by("A", "ABC")
    schedule.take()
    term = schedule.members["B"].term()
    schedule.members["B"].receive("C", RequestVote(term + 5, 99, 99))
    schedule.members["B"].receive("C", PreVote(term + 5, 99, 99, 1))
    assert messages_of(schedule, "B") == []
    assert schedule.members["B"].term() == term


def test_a_pre_vote_changes_nothing() -> None:
    """Thesis 9.6: neither the candidate's term nor the voter's term or vote."""
    schedule = new_schedule()
    schedule.members["A"].expire_election_timer()
    schedule.tick("A")
    schedule.deliver(schedule.take("A", "B", "pre_vote"))
    assert [kind(message) for message in messages_of(schedule, "B")] == ["pre_vote_granted"]
    assert [schedule.members[name].term() for name in "AB"] == [0, 0]
    assert schedule.members["B"].journal.vote is None


def test_a_leader_without_responses_of_a_majority_steps_down() -> None:
    """Thesis 6.2: if an election timeout elapses without a successful round of heartbeats to a majority."""
    schedule = led_by("A", "ABCDE")
    schedule.take()
    for _ in range(11):
        schedule.now += STEP_S
        schedule.tick("A")
        schedule.exchange("A", "B")
    assert not schedule.members["A"].is_leader()


# -- thesis 4.2.1: non-voting servers; here: members with an empty disk -----------------------------------------


def with_a_learner() -> Schedule:
    """Led by A; B lost its disk."""
    schedule = led_by("A", "ABC")
    schedule.lose_disk("B")
    return schedule


def test_a_non_voting_server_receives_the_log_but_does_not_count() -> None:
    """Thesis 4.2.1: the leader replicates log entries to it, but it is not yet counted towards majorities for voting
    or commitment purposes.
    """
    schedule = with_a_learner()
    schedule.crash("C")
    leader = schedule.members["A"]
    before = leader.commit()
    leader.propose(b"x")
    schedule.settle("AB", rounds=4)
    assert log(schedule, "B") == log(schedule, "A")
    assert leader.commit() == before


def test_a_non_voting_server_does_not_vote() -> None:
    """Thesis 4.2.1: not counted for voting purposes. Paper figure 2: votedFor must not be forgotten."""
    schedule = with_a_learner()
    for term in (schedule.members["A"].term(), schedule.members["A"].term() + 1):
        schedule.members["B"].receive("C", RequestVote(term, 99, 99))
        schedule.members["B"].receive("C", PreVote(term, 99, 99, 1))
    assert {kind(message) for message in messages_of(schedule, "B")} <= {"who_are_you"}


def test_a_non_voting_server_counts_once_its_admission_is_committed() -> None:
    """Thesis 4.1: a server is added by an entry of the log."""
    schedule = with_a_learner()
    schedule.settle("ABC")
    schedule.crash("C")
    schedule.propose("A", b"x")
    schedule.settle("AB")
    assert schedule.members["A"].acknowledged() == {b"x"}
