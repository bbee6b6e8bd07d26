"""The core with the timers of etcd 3.5, for ``behaviour: upstream``.

Votes, the log and the commit rule are those of `ha.model.raft.core`. Only *when* a member acts differs. The sources are
``raft.go`` of etcd-io/raft, and ``server.go`` and ``raft.go`` of etcdserver.

* *Ticks.* A member counts time in heartbeat periods, from its own start. Its election timeout is a random number of
  ticks from one election timeout to just under two (``resetRandomizedElectionTimeout``). It ignores candidates for one
  election timeout in ticks after it heard its leader (``inLease``).
* *Lost ticks.* A member that is frozen, or waits for its disk, counts no ticks: one goroutine ticks and syncs. So it
  does not campaign or step down as soon as it continues.
* *A closed connection* starts no election, and neither does the removal of the leader.
* *Check quorum* runs once per election timeout, and asks who responded since the last check (``MsgCheckQuorum``). A
  leader that is cut off therefore steps down after one to two election timeouts.
* *At the start*, a member skips all but two ticks of an election timeout when it first reaches a peer. A single member
  skips all but one (``adjustTicks``).
* *A leader that stops* passes its leadership to the voter that has been connected longest (``TransferLeadership``).
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Sequence

from ha.model.raft.configuration import Origin
from ha.model.raft.core import RaftCore
from ha.model.raft.elections import Timing
from ha.model.raft.journal import Journal
from ha.model.raft.state import Machine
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
        origin: Origin | None = None,
    ) -> None:
        self._election_ticks = int(timing.election_s / timing.heartbeat_s + _ROUNDING_S)
        self._started_at = clock()
        self._lost_s = 0.0
        self._was_connected = False
        self._connected: list[str] = []
        """In the order in which they connected."""
        self._responded: set[str] = set()
        self._quorum_check_at = math.inf
        super().__init__(
            name, peers, journal=journal, machine=machine, clock=clock, random=random, timing=timing, origin=origin
        )
        if not self._peers:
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
        due = super().next_deadline()
        if self._peers:
            due = min(due, self._quorum_check_at, self.now + _STALL_TICKS * self._timing.heartbeat_s)
        elif not self._lost_s:
            return due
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
        super().tick()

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

    def _on_leader_gone(self) -> None:
        """Do nothing: only the election timeout replaces a leader."""

    def longest_connected(self) -> str | None:
        """Return the voter to which a leader that stops passes its leadership."""
        return next((peer for peer in self._connected if peer in self._peers and self.match_index(peer)), None)

    # -- check quorum --------------------------------------------------------------------------------------

    def on_elected(self) -> None:
        super().on_elected()
        self._responded.clear()
        self._quorum_check_at = self._after_ticks(self._election_ticks) if self._peers else math.inf

    def set_servers(self, voters: Collection[str], followers: Collection[str]) -> None:
        """Give a new voter a whole election timeout to respond."""
        has_new_voter = not {self.name, *self._peers}.issuperset(voters)
        super().set_servers(voters, followers)
        if has_new_voter and self.is_leader:
            self._quorum_check_at = self._after_ticks(self._election_ticks)

    def record_match(self, peer: str, match_index: int) -> None:
        super().record_match(peer, match_index)
        self._responded.add(peer)

    def _check_quorum(self) -> None:
        if self.is_leader and not self._is_majority(self._responded):
            self.step_down()
        self._responded.clear()
        self._quorum_check_at = self._after_ticks(self._election_ticks) if self.is_leader else math.inf
