"""Who leads: election timers, votes, and the transfer of leadership. The base of `ha.model.raft.core`.

A follower that hears no leader becomes a candidate if `on_election_timeout` allows it. PySyncObj grants one vote per
term, to a log that is up to date (paper 5.4.1).

These guards are missing in PySyncObj:

* *Pre-vote* (thesis 9.6). When its timer expires, a member first asks the others for a promise to vote, which changes
  no term. So a member that was cut off or paused does not depose a healthy leader when it returns.
* *Stickiness* (thesis 4.2.3). A member that heard from its leader within the shortest election timeout ignores
  candidates.
* *Votes count once*, only in their own term, and only from the voters of the candidate's configuration. A newcomer
  (`ha.model.raft.admission`) grants none. Any other server does, whatever its own configuration says: it may lack the
  entry that promoted it (thesis 4.1).
* *`HigherTerm`* informs a sender that is behind. PySyncObj does not respond to it.

There is also a shortcut. When the leader's process closes its connections, its followers campaign at once instead of
waiting for the election timeout (`peer_died`). Pre-vote makes a false alarm harmless: a living leader and the followers
that hear it refuse. etcd has no such shortcut: `ha.model.raft.ticking` replaces it, and the timers, by etcd's.

**Leadership transfer** (thesis 3.10). The leader appends nothing more. Once its successor has the whole log, it sends
`TimeoutNow`. The successor campaigns without a pre-vote, and the others vote despite their leader. After one election
timeout the leader gives up and continues.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import NamedTuple

from msgspec.structs import replace

from ha.model.raft.adapter import SyncObjAdapter
from ha.model.raft.journal import Journal
from ha.model.raft.messages import HigherTerm, PreVote, PreVoteGranted, RaftMessage, RequestVote, TimeoutNow, Vote
from ha.model.raft.reconfiguration import Configurations
from ha.world import Random

FAST_ELECTION_S = 1.0
"""How long election timeouts stay short after the leader's process died."""
FIRST_FAST_TIMEOUT_S = (0.005, 0.05)
FAST_TIMEOUT_S = (0.02, 0.12)
"""Doubles with each attempt, because responses are slower than this on a busy machine."""


class Timing(NamedTuple):
    """`snapshot_every` is a number of entries."""

    heartbeat_s: float
    election_s: float
    snapshot_every: int

    @property
    def shortest_election_s(self) -> float:
        """The shortest election timeout; the longest is `election_s` more.

        etcd waits equally long: it counts whole heartbeat periods, and the first one may end at any time.
        """
        return self.election_s - self.heartbeat_s


class Elections(SyncObjAdapter):
    """One member's part in elections."""

    def __init__(
        self,
        name: str,
        configurations: Configurations,
        journal: Journal,
        clock: Callable[[], float],
        random: Random,
        timing: Timing,
    ) -> None:
        self.configurations = configurations
        self._timing, self._random = timing, random
        self._heard_leader_at = self._fast_until = -math.inf
        self._fast_attempts = 0
        self._pre_vote_round = 0
        self._pre_voters: set[str] | None = None
        """None: no pre-vote is under way."""
        self._voters: tuple[int, set[str]] = (0, set())
        """A term, and the members that voted for this one in it."""
        self._successor: str | None = None
        self._successor_was_told = False
        self._transfer_ends_at = math.inf
        self._takes_over_in: int | None = None
        """The term whose leader told this member to campaign."""
        peers = [voter for voter in configurations.latest.voters if voter != name]
        super().__init__(name, peers, journal, clock, heartbeat_s=timing.heartbeat_s, election_s=timing.election_s)

    @property
    def is_newcomer(self) -> bool:
        """Whether this member's disk was empty and has not been admitted yet (`ha.model.raft.admission`)."""
        return self.journal.is_newcomer

    @property
    def _may_campaign(self) -> bool:
        return not self.is_newcomer and self.configurations.may_campaign(self.name)

    def peer_died(self, peer: str) -> None:
        """The peer's process or kernel closed a connection. If it was the leader, campaign soon."""
        self.enter()
        if self.leader == peer:
            self._on_leader_gone()

    def _on_leader_gone(self) -> None:
        self.forget_leader()
        self._heard_leader_at, self._fast_until = -math.inf, self.now + FAST_ELECTION_S
        self._fast_attempts = 0
        self.set_election_deadline(self.now + self._random.uniform(*FIRST_FAST_TIMEOUT_S))

    # -- elections -----------------------------------------------------------------------------------------

    def draw_election_timeout(self) -> float:
        """Return a random time to wait for a leader (paper 5.2). It is short after the leader's process died."""
        if self.now < self._fast_until:
            self._fast_attempts += 1
            return math.ldexp(self._random.uniform(*FAST_TIMEOUT_S), self._fast_attempts - 1)
        shortest_s = self._timing.shortest_election_s
        return self._random.uniform(shortest_s, shortest_s + self._timing.election_s)

    def on_election_timeout(self) -> bool:
        """Return True to campaign, if a majority has granted a pre-vote. Otherwise ask for one."""
        if not self._may_campaign:
            self.forget_leader()
            self.set_election_deadline(self.now + self.draw_election_timeout())
            return False
        if self._is_majority(self._pre_voters or set()):
            self._pre_voters = None
            return True
        self.forget_leader()
        self._pre_voters = set()
        self._pre_vote_round += 1
        self.set_election_deadline(self.now + self.draw_election_timeout())
        last = self.journal.last_index
        request = PreVote(self.term + 1, last, self.journal.term_at(last), self._pre_vote_round)
        self.messages_after_sync += [(peer, request) for peer in self._peers]
        return False

    def on_elected(self) -> None:
        self._fast_until, self._successor = -math.inf, None

    def _is_majority(self, others: set[str]) -> bool:
        """Whether this member and these others are a majority of the voters."""
        return 2 * (len(others.intersection(self._peers)) + self.is_voter) > len(self._peers) + self.is_voter

    def _is_sticky(self) -> bool:
        """Whether this member ignores candidates, because it knows a healthy leader (thesis 4.2.3)."""
        return self.is_leader or self.now < self._heard_leader_at + self._timing.shortest_election_s

    def _on_pre_vote(self, peer: str, request: PreVote) -> None:
        if self.is_newcomer or self._is_sticky():
            return
        if request.term <= self.term:
            self._respond(peer, HigherTerm(self.term))
        elif (request.last_term, request.last_index) >= (self.journal.entries[-1][2], self.journal.last_index):
            self._respond(peer, PreVoteGranted(request.term, request.round))

    def _on_pre_vote_granted(self, peer: str, vote: PreVoteGranted) -> None:
        if self._pre_voters is None or vote.round != self._pre_vote_round or vote.term != self.term + 1:
            return
        self._pre_voters.add(peer)
        if self._is_majority(self._pre_voters):
            self.set_election_deadline(-math.inf)

    def _on_request_vote(self, peer: str, request: RequestVote) -> None:
        if self.is_newcomer:
            return
        if request.term < self.term:
            self._respond(peer, HigherTerm(self.term))
        elif request.is_transfer or not self._is_sticky():
            if request.term > self.term:
                self._pre_voters = None
            self.grant_vote(peer, request)

    def _on_vote(self, peer: str, vote: Vote) -> None:
        if vote.term != self.term or self.role != "candidate" or peer not in self._peers:
            return
        if self._voters[0] != self.term:
            self._voters = (self.term, set())
        if peer not in self._voters[1]:
            self._voters[1].add(peer)
            self.count_vote(peer, vote)

    def _on_higher_term(self, _peer: str, message: HigherTerm) -> None:
        if message.term > self.term:
            self._pre_voters = None
            self.become_follower(message.term, leader=None)

    def _respond(self, peer: str, message: RaftMessage) -> None:
        self.messages_after_sync.append((peer, message))

    # -- leadership transfer -------------------------------------------------------------------------------

    def transfer_leadership(self, successor: str | None) -> None:
        """Begin to pass the leadership on, if this member leads and the successor is another voter."""
        if self.is_leader and successor in self._peers:
            self._successor, self._successor_was_told, self._transfer_ends_at = successor, False, math.inf

    @property
    def is_transferring(self) -> bool:
        """Whether a successor is chosen and connected, and no other member is known to lead yet."""
        return self._successor is not None and self.leader in (self.name, None)

    def _tell_successor(self, successor: str) -> None:
        self._transfer_ends_at = min(self._transfer_ends_at, self.now + self._timing.election_s)
        if self.now >= self._transfer_ends_at:
            self._successor = None
        elif self.is_leader and not self._successor_was_told and self.match_index(successor) == self.journal.last_index:
            self._successor_was_told = True
            self.messages.append((successor, TimeoutNow(self.term)))

    def _on_timeout_now(self, _peer: str, message: TimeoutNow) -> None:
        self._takes_over_in = message.term

    def _take_over(self) -> None:
        """Campaign now, as if all members had granted a pre-vote."""
        term, self._takes_over_in = self._takes_over_in, None
        if term != self.term or not self._may_campaign:
            return
        self._pre_voters = set(self._peers)
        self.set_election_deadline(-math.inf)
        self.run_tick()
        self.messages_after_sync[:] = [
            (peer, replace(message, is_transfer=True) if type(message) is RequestVote else message)
            for peer, message in self.messages_after_sync
        ]
