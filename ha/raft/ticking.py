"""The core with the timers and the leadership transfer of etcd 3.5, for ``behaviour: upstream``.

Votes, the log and the commit rule are those of `ha.raft.core`. Only *when* a member acts differs. The sources are
``raft.go`` of etcd-io/raft, and ``server.go`` and ``raft.go`` of etcdserver.

* *Ticks.* A member counts time in heartbeat periods, from its own start. Its election timeout is a random number of
  ticks from one election timeout to just under two (``resetRandomizedElectionTimeout``). It ignores candidates for one
  election timeout in ticks after it heard its leader (``inLease``).
* *Lost ticks.* A member that is frozen, or waits for its disk, counts no ticks: one goroutine ticks and syncs. So it
  does not campaign or step down as soon as it continues.
* *A closed connection* starts no election.
* *Check quorum* runs once per election timeout, and asks who responded since the last check (``MsgCheckQuorum``). A
  leader that is cut off therefore steps down after one to two election timeouts.
* *At the start*, a member skips all but two ticks of an election timeout when it first reaches a peer. A single member
  skips all but one (``adjustTicks``).
* *Leadership transfer* (thesis 3.10). A leader that stops drops new proposals, and chooses the follower that has been
  connected longest. Once that one has the whole log, it campaigns without a pre-vote, and the others vote despite
  their leader (``TransferLeadership``, ``MsgTimeoutNow``).
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence

from msgspec.structs import replace

from ha.raft.core import RaftCore, Timing
from ha.raft.journal import Journal
from ha.raft.messages import RaftMessage, RequestVote, TimeoutNow
from ha.raft.state import Machine
from ha.world import Random

_STALL_TICKS = 2
"""The driver calls the core at least this often. Of a longer interval, the rest counts as lost."""
_ROUNDING_S = 1e-6


class TickingCore(RaftCore):
    """One member. `now` is the injected clock without the time that the member lost."""

    checks_quorum_continuously = False

    def __init__(
        self,
        name: str,
        peers: Sequence[str],
        *,
        journal: Journal,
        machine: Machine,
        clock: Callable[[], float],
        random: Random,
        timing: Timing,
    ) -> None:
        self._election_ticks = int(timing.election_s / timing.heartbeat_s + _ROUNDING_S)
        self._started_at = clock()
        self._lost_s = 0.0
        self._was_connected = False
        self._connected: list[str] = []
        """In the order in which they connected."""
        self._responded: set[str] = set()
        self._quorum_check_at = math.inf
        self._successor: str | None = None
        self._successor_was_told = False
        self._takes_over_in: int | None = None
        """The term whose leader told this member to campaign."""
        self._ignores_lease = False
        super().__init__(name, peers, journal=journal, machine=machine, clock=clock, random=random, timing=timing)
        if not peers:
            self.set_election_deadline(self.now + self.draw_election_timeout())
            self._skip_ticks(self._election_ticks - 1)

    # -- ticks ---------------------------------------------------------------------------------------------

    def enter(self) -> None:
        latest = self.now + _STALL_TICKS * self._timing.heartbeat_s
        super().enter()
        if self._peers:
            self._lost_s = max(self._lost_s, self.now - latest - _ROUNDING_S)
        self.now -= self._lost_s

    def next_deadline(self) -> float:
        if not self._peers:
            return super().next_deadline()
        due = min(super().next_deadline(), self._quorum_check_at, self.now + _STALL_TICKS * self._timing.heartbeat_s)
        return due + self._lost_s + _ROUNDING_S

    def _after_ticks(self, ticks: int) -> float:
        """Return the time of a later tick. The next one is 1."""
        tick_s = self._timing.heartbeat_s
        return self._started_at + (math.floor((self.now - self._started_at + _ROUNDING_S) / tick_s) + ticks) * tick_s

    def _skip_ticks(self, ticks: int) -> None:
        self.set_election_deadline(self.next_timeout() - ticks * self._timing.heartbeat_s)

    def draw_election_timeout(self) -> float:
        return self._after_ticks(self._election_ticks + self._random.randrange(self._election_ticks)) - self.now

    def _follow_sender(self, peer: str, term: int) -> bool:
        follows = super()._follow_sender(peer, term)
        if follows:
            self._heard_leader_at = self._after_ticks(self._election_ticks) - self._timing.shortest_election_s
            self._heard_leader_at -= _ROUNDING_S
        return follows

    def tick(self) -> None:
        self.enter()
        if self.now >= self._quorum_check_at:
            self._check_quorum()
        if self._takes_over_in == self.term:
            self._take_over()
        super().tick()
        if self._successor is not None:
            self._tell_successor(self._successor)

    # -- peers ---------------------------------------------------------------------------------------------

    def peer_connected(self, peer: str) -> None:
        super().peer_connected(peer)
        self._connected.append(peer)
        if not self._was_connected and self.leader is None:
            self._skip_ticks(self._election_ticks - 2)
        self._was_connected = True

    def peer_disconnected(self, peer: str) -> None:
        super().peer_disconnected(peer)
        self._connected.remove(peer)
        if peer == self._successor:
            self._successor = None

    def peer_died(self, peer: str) -> None:
        """Do nothing: only the election timeout replaces a leader."""

    # -- check quorum --------------------------------------------------------------------------------------

    def on_elected(self) -> None:
        super().on_elected()
        self._responded.clear()
        self._quorum_check_at = self._after_ticks(self._election_ticks) if self._peers else math.inf

    def record_match(self, peer: str, match_index: int) -> None:
        super().record_match(peer, match_index)
        self._responded.add(peer)

    def _check_quorum(self) -> None:
        if self.is_leader and not self._is_majority(self._responded):
            self.step_down()
        self._responded.clear()
        self._quorum_check_at = self._after_ticks(self._election_ticks) if self.is_leader else math.inf

    # -- leadership transfer -------------------------------------------------------------------------------

    def transfer_leadership(self) -> None:
        """Begin to pass the leadership on, if this member leads and a voter is connected."""
        if self.is_leader:
            self._successor = next((peer for peer in self._connected if self.match_index(peer)), None)

    @property
    def is_transferring(self) -> bool:
        """Whether a successor is chosen and connected, and no other member is known to lead yet."""
        return self._successor is not None and self.leader in (self.name, None)

    def propose(self, command: bytes) -> None:
        if self._successor is None:
            super().propose(command)

    def _tell_successor(self, successor: str) -> None:
        if self.is_leader and not self._successor_was_told and self.match_index(successor) == self.journal.last_index:
            self._successor_was_told = True
            self.messages.append((successor, TimeoutNow(self.term)))

    def step(self, peer: str, message: RaftMessage) -> None:
        if type(message) is TimeoutNow:
            self._takes_over_in = None if self.is_learner else message.term
            return
        self._ignores_lease = type(message) is RequestVote and message.is_transfer
        super().step(peer, message)

    def _is_sticky(self) -> bool:
        return not self._ignores_lease and super()._is_sticky()

    def _take_over(self) -> None:
        """Campaign now, as if all members had granted a pre-vote."""
        self._pre_voters = set(self._peers)
        self.set_election_deadline(-math.inf)
        self.run_tick()
        self.messages_after_sync[:] = [
            (peer, replace(message, is_transfer=True) if type(message) is RequestVote else message)
            for peer, message in self.messages_after_sync
        ]
