"""Consensus of one member: roles, votes, the commit rule and the log. Sans-IO, on a hardened PySyncObj 0.3.17.

The driver passes in what happens (`step`, `propose`, `read_index`, `peer_connected`, `peer_disconnected`,
`peer_died`), calls `tick`, and then sends ``messages``, syncs the journal, and sends ``messages_after_sync``. It must
not call the core while it syncs. `next_deadline` returns when to call `tick` if nothing happens. Proposals enter the
log at the *end* of a tick, after the commit rule, so this member counts an entry only after it has synced it.

**Where each rule is.** PySyncObj implements some of them, behind `ha.model.raft.adapter`.

* *Elections* and *leadership transfer*: `ha.model.raft.elections`.
* *Membership changes*: `ha.model.raft.configuration`, and `_reconfigure`.
* *Commit*: in each tick, PySyncObj commits the highest index that a majority holds and whose entry is of the leader's
  own term (paper 5.4.2). `ha.model.raft.replication` records how far each log matches.
* *Check quorum*: in each tick, a leader steps down if no majority responded within one election timeout (PySyncObj).
* *Log matching* (paper 5.3): `_find_conflict` and `_append_entries`.
* *ReadIndex* (thesis 6.4): `read_index` and `take_reads`.

**What stock PySyncObj gets wrong**, and the fix. Each number names the tests in
``tests/unit/model/raft/test_safety_fixes.py`` that reproduce the bug on the stock class:

1.  It never syncs. → The journal, and ``messages_after_sync``.
2.  A resent append truncates a matching suffix. → `_append_entries` cuts only at a real conflict (paper 5.3).
3.  An acknowledgement has no term, so a delayed one counts in a later term. → `_on_response`.
4.  A snapshot chunk raises the commit index over entries that were never compared. → Only `_on_append` commits, and
    only what it compared.
5.  6. 7. 8. Snapshot and log are stored apart, snapshots may exist only in memory, load errors are ignored, and logs
    are rewritten in place. → One journal file, replaced atomically; errors raise.
9.  Votes are counted without their voter. → `_on_vote`.
10. A leader that lost its majority serves stale reads for 30 s. → ReadIndex, and check quorum after one election
    timeout.
11. Proposals are executed twice, or their callers get no result. → `ha.model.raft.sessions`.
12. An exception in a callback applies a command twice. → There are no callbacks. An exception of the state machine
    leaves `tick` and stops the member.
13. Membership changes overlap. → One at a time, after an entry of the leader's term (`ha.model.raft.configuration`).
14. Log repair advances one index per heartbeat. → A rejection names the first index of the conflicting term (paper
    5.3), and the leader repairs at once.
15. A deposed leader is not informed, and a member that was cut off disrupts the others. → `HigherTerm`, stickiness,
    pre-vote.
16. Large entries are split incorrectly. → They are never split; the driver limits their size.
17. The send loop ends only when the clock advances. → `Replicator.broadcast` ends when everything is sent.
18. A full disk kills the process with SIGBUS. → No memory maps; OSError.
19. Callbacks of a deposed leader never fire. → There are none.
"""
# ruff: noqa: SLF001  (the table of handlers names those of the base class)

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable, Sequence
from typing import Any, ClassVar, NamedTuple

from ha.model.raft.adapter import REGULAR
from ha.model.raft.admission import Founding
from ha.model.raft.configuration import CONFIGURATION, Configuration, Origin, encode_configuration
from ha.model.raft.elections import FAST_ELECTION_S, Elections, Timing
from ha.model.raft.interface import Role
from ha.model.raft.journal import Journal, Snapshot
from ha.model.raft.messages import (
    NO_RESPONSE,
    Append,
    Appended,
    ChangeRequest,
    FirstDisk,
    Heartbeat,
    HigherTerm,
    MembershipInfo,
    MembershipQuery,
    PreVote,
    PreVoteGranted,
    RaftMessage,
    Rejected,
    RequestVote,
    SnapshotChunk,
    SnapshotReceived,
    TimeoutNow,
    Vote,
)
from ha.model.raft.reconfiguration import ChangeQueue, Configurations
from ha.model.raft.replication import Replicator, Response
from ha.model.raft.snapshots import COMPACT_BYTES, Incoming, is_snapshot_due, pack, unpack
from ha.model.raft.state import Machine, ReplicatedState
from ha.world import Random


class _Read(NamedTuple):
    """A read that may use `read_index` once a majority acknowledged the broadcast `sequence`."""

    sequence: int
    read_index: int
    token: object


class RaftCore(Elections):
    """One member. The module's docstring defines the order of calls. `peers` count only if there is no `origin`."""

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
        self._proposals: list[bytes] = []
        self._reads: deque[_Read] = deque()
        self._failed_reads: list[tuple[object, int | None]] = []
        self._incoming: Incoming | None = None
        self.on_configuration_applied: Callable[[Configuration], None] = lambda _configuration: None
        origin = origin or journal.origin or Origin(name, Configuration.of(dict.fromkeys([name, *peers], "")))
        super().__init__(name, Configurations(journal, origin.configuration), journal, clock, random, timing)
        self.state = ReplicatedState(machine)
        self.changes = ChangeQueue(self, self.configurations)
        self._replicator = Replicator(self, self.state, timing.heartbeat_s)
        self._founding = Founding(origin, journal, self.messages_after_sync, self._become_member)
        if journal.snapshot is not None:
            self._restore(journal.snapshot)
        self._reconfigure()
        if not self._peers:
            self.set_election_deadline(clock())
            if self.is_newcomer:
                self._founding.query_peers()

    # -- API for the driver --------------------------------------------------------------------------------

    def propose(self, command: bytes) -> None:
        """Queue a command for the log. It is dropped if this member does not lead at the end of the next tick."""
        self._proposals.append(command)

    def read_index(self, token: object) -> None:
        """Request a read index, which `take_reads` returns with the token. Fails if this member does not lead.

        The read index is the leader's commit index, but at least its term's no-op: every write that was acknowledged
        before is at or below it. It is confirmed by a majority that acknowledges a later broadcast, because then no
        other member can have led in between (thesis 6.4).
        """
        if self.is_leader:
            index = max(self.commit_index, self.first_index_of_term)
            self._reads.append(_Read(self._replicator.sequence + 1, index, token))
        else:
            self._failed_reads.append((token, None))

    def take_reads(self) -> list[tuple[object, int | None]]:
        """Return confirmed read indexes: reads are linearizable once they are applied. None: leadership was lost."""
        reads, self._failed_reads = self._failed_reads, []
        if self._reads:
            confirmed = self._replicator.confirmed_sequence()
            while self._reads and self._reads[0].sequence <= confirmed:
                read = self._reads.popleft()
                reads.append((read.token, read.read_index))
        return reads

    def step(self, peer: str, message: RaftMessage) -> None:
        """Handle a message of another member."""
        self.enter()
        self._HANDLERS[type(message)](self, peer, message)

    def peer_connected(self, peer: str) -> None:
        """Messages reach this peer from now on. What was in flight before is lost."""
        if self.is_newcomer:
            self._founding.query_peers()
        self._replicator.peer_connected(peer)

    def peer_disconnected(self, peer: str) -> None:
        """Messages do not reach this peer from now on."""
        self._replicator.peer_disconnected(peer)
        if peer == self._successor:
            self._successor = None

    def tick(self) -> None:
        """Do all work that is due: campaign, commit, check the quorum, apply, send, append proposals, compact."""
        self.enter()
        if self._takes_over_in is not None:
            self._take_over()
        was_leader = self.is_leader
        self.run_tick()
        if not was_leader and self.is_leader:  # the only voter has elected itself, and its term is not durable yet
            self._send_after_sync()
        if self._successor is not None:
            self._tell_successor(self._successor)

    def _send_after_sync(self) -> None:
        self.messages_after_sync += self.messages
        self.messages.clear()

    def next_deadline(self) -> float:
        """Return when `tick` is due at the latest, by the injected clock."""
        if self.is_leader and not self._peers:
            if self.commit_index < self.journal.last_index:
                return -math.inf
            if not self._replicator.has_followers:
                return math.inf
        return self.next_timeout()

    # -- roles and configurations --------------------------------------------------------------------------

    def on_election_timeout(self) -> bool:
        if self.is_newcomer:
            self._founding.query_peers()
        return super().on_election_timeout()

    def on_elected(self) -> None:
        super().on_elected()
        self._replicator.start_term()

    def on_role_changed(self, before: Role) -> None:
        """Fail the pending reads of a leader that was deposed, and restart its election timer."""
        if before == "leader":
            self._failed_reads += [(read.token, None) for read in self._reads]
            self._reads.clear()
            self.changes.requests.clear()
            self.set_election_deadline(self.now + self.draw_election_timeout())

    def _reconfigure(self) -> None:
        """Use the latest configuration in the log, committed or not (thesis 4.1)."""
        configurations, before = self.configurations, self.configurations.applied
        configurations.reload(self.state.configuration, self.applied_index)
        voters, followers = configurations.latest.voters, sorted(configurations.addresses.keys() - {self.name})
        self.set_servers(voters, followers)
        self._replicator.set_followers(followers, voters)
        self._founding.configuration = configurations.latest
        if configurations.applied is not before:
            self.on_configuration_applied(configurations.applied)
            if not self.is_leader and self.leader in configurations.applied.removed:
                self._on_leader_gone()

    def _on_change_request(self, peer: str, request: ChangeRequest) -> None:
        if self.is_leader:
            self.changes.requests.append((peer, request))

    def _append_configuration(self) -> bool:
        """Append the next change, if the rules allow one now. Return whether they did."""
        configuration = self.changes.take_next()
        if configuration is not None:
            self.journal.append(encode_configuration(configuration), configuration.index, self.term)
            self._reconfigure()
        return configuration is not None

    # -- newcomers ------------------------------------------------------------------------------------------

    @property
    def _newcomer_disk(self) -> int:
        return self.journal.disk_id if self.journal.is_newcomer else 0

    def _become_member(self, founders: dict[str, int]) -> None:
        """Count as a member from now on, but do not vote in this term: the lost disk may have voted in it."""
        self.journal.become_member(founders)
        self.vote_for_self()
        is_first_founder = len(founders) > 1 and self.journal.disk_id == min(founders.values())
        if is_first_founder and self._timing.election_s >= FAST_ELECTION_S:  # a short timeout expires soon anyway
            self.set_election_deadline(self.now + self._timing.heartbeat_s)  # a new cluster has no leader to wait for

    def _check_admission(self) -> None:
        if self.is_newcomer and self.state.disks.get(self.name) == self.journal.disk_id:
            self._become_member({})

    # -- the leader ----------------------------------------------------------------------------------------

    def broadcast_appends(self) -> None:
        """Send new entries or a heartbeat to every peer."""
        self._replicator.broadcast()

    def append_proposals(self) -> None:
        """Append all proposals to the log, and send them at once in one message (group commit)."""
        if not self.is_voter and self.is_leader and not self.configurations.unapplied:
            self._replicator.broadcast()
            self.step_down()  # its removal is committed (thesis 4.2.2)
        if self._successor is not None and self.is_leader:
            self._replicator.send_urgent()  # the log waits, so that the successor can catch up (thesis 3.10)
            return
        proposals, self._proposals = self._proposals, []
        admissions = self._replicator.take_admissions()
        if not self.is_leader:
            return
        for command in (*admissions, *map(REGULAR.__add__, proposals)):
            self.journal.append(command, self.journal.last_index + 1, self.term)
        has_reads = self._reads and self._reads[-1].sequence > self._replicator.sequence
        if self._append_configuration() or admissions or proposals or has_reads:
            self._replicator.broadcast()
        else:
            self._replicator.send_urgent()

    def _on_response(self, peer: str, response: Response) -> None:
        """Ignore a response to a message of an earlier term."""
        if response.term == self.term and self.is_leader:
            self._replicator.on_response(peer, response)

    # -- a follower ----------------------------------------------------------------------------------------

    def _follow_sender(self, peer: str, term: int) -> bool:
        """Follow the sender of a leader's message. Return False if its term is over."""
        if term < self.term:
            self._respond(peer, HigherTerm(self.term))
            return False
        assert not (self.is_leader and term == self.term), f"{peer} and {self.name} both lead term {term}"
        self._heard_leader_at = self.now
        self._pre_voters = None
        self._fast_until = -math.inf
        self.become_follower(term, peer)
        return True

    def _on_heartbeat(self, peer: str, message: Heartbeat) -> None:
        if self._follow_sender(peer, message.term):
            self._respond(peer, Appended(self.term, message.sequence, 0, self._newcomer_disk))

    def _on_append(self, peer: str, append: Append) -> None:
        if not self._follow_sender(peer, append.term):
            return
        next_index = self._find_conflict(append)
        if next_index is not None:
            if append.sequence != NO_RESPONSE:
                self._respond(peer, Rejected(self.term, append.sequence, next_index, self._newcomer_disk))
            return
        self._append_entries(append)
        match_index = max(append.previous_index + len(append.entries), self.journal.first_index)
        self.commit_to(min(append.commit_index, match_index))
        if append.sequence != NO_RESPONSE:
            self._respond(peer, Appended(self.term, append.sequence, match_index, self._newcomer_disk))

    def _find_conflict(self, append: Append) -> int | None:
        """Return None if the log has the entry before the new ones, else the index from which the leader must send."""
        journal, previous = self.journal, append.previous_index
        if previous > journal.last_index:
            return journal.last_index + 1
        if previous <= journal.first_index or journal.term_at(previous) == append.previous_term:
            return None
        assert previous > self.commit_index, f"committed entry {previous} conflicts with the leader of {append.term}"
        first = previous
        while first > self.commit_index + 1 and journal.term_at(first - 1) == journal.term_at(previous):
            first -= 1
        return first

    def _append_entries(self, append: Append) -> None:
        """Append the new entries. Truncate only at a conflict (paper 5.3), never because entries arrive again."""
        journal = self.journal
        for position, (_, index, term) in enumerate(append.entries):
            if index <= journal.first_index:
                continue
            if index <= journal.last_index:
                if journal.term_at(index) == term:
                    continue
                assert index > self.commit_index, f"committed entry {index} conflicts with the leader of {append.term}"
                journal.truncate(index)
            may_differ = bool(self.configurations.unapplied)
            for entry in append.entries[position:]:
                journal.append(*entry)
                may_differ = may_differ or entry[0][:1] == CONFIGURATION
            if may_differ:
                self._reconfigure()
            return

    def _on_snapshot_chunk(self, peer: str, chunk: SnapshotChunk) -> None:
        if self._follow_sender(peer, chunk.term):
            offset = chunk.total_bytes if chunk.index <= self.commit_index else self._receive_chunk(peer, chunk)
            response = SnapshotReceived(self.term, chunk.sequence, chunk.index, offset, self._newcomer_disk)
            self._respond(peer, response)

    def _receive_chunk(self, peer: str, chunk: SnapshotChunk) -> int:
        """Return how many bytes of the snapshot have arrived. Install it once it is complete."""
        if self._incoming is None or not self._incoming.continues_with(peer, chunk):
            self._incoming = Incoming(peer, chunk)
        received = self._incoming.add(chunk)
        if isinstance(received, Snapshot):
            self._incoming = None
            self._install(received)
            return chunk.total_bytes
        return received

    # -- the state machine ---------------------------------------------------------------------------------

    def apply_entry(self, command: bytes) -> None:
        """Apply the entry after `applied_index`."""
        index = self.applied_index + 1
        self.state.apply(index, self.journal.term_at(index), command)
        if command[:1] == CONFIGURATION:
            self._reconfigure()
        if self.is_newcomer:
            self._check_admission()

    def _install(self, snapshot: Snapshot) -> None:
        """Adopt a leader's snapshot. Keep the entries after it if they belong to the same log (paper 7)."""
        journal = self.journal
        in_log = journal.first_index <= snapshot.index <= journal.last_index
        if in_log and journal.term_at(snapshot.index) == snapshot.term:
            journal.compact(snapshot.index, snapshot.pieces, snapshot.index)
        else:
            journal.install(snapshot)
        self._restore(snapshot)
        self.set_applied(snapshot.index)
        self._reconfigure()
        self._check_admission()

    def _restore(self, snapshot: Snapshot) -> None:
        self.state.restore(unpack(b"".join(snapshot.pieces)))

    def compact_log(self) -> None:
        """Take a snapshot if the log is long or the state has shrunk. Keep some entries for slow followers."""
        journal, applied = self.journal, self.applied_index
        entries = applied - (journal.snapshot.index if journal.snapshot is not None else 1)
        if (
            not entries
            or journal.is_being_rewritten
            or not (self.state.has_shrunk or is_snapshot_due(journal, entries, self._timing.snapshot_every))
        ):
            return
        frees_memory = self.state.has_shrunk or journal.bytes_since_rewrite >= COMPACT_BYTES
        keep = 0 if frees_memory else self._timing.snapshot_every // 4
        state = pack(self.state.snapshot())
        journal.compact(applied, state, max(journal.first_index, applied - keep))

    _HANDLERS: ClassVar[dict[type[RaftMessage], Callable[[RaftCore, str, Any], None]]] = {
        PreVote: Elections._on_pre_vote,
        PreVoteGranted: Elections._on_pre_vote_granted,
        RequestVote: Elections._on_request_vote,
        Vote: Elections._on_vote,
        HigherTerm: Elections._on_higher_term,
        TimeoutNow: Elections._on_timeout_now,
        ChangeRequest: _on_change_request,
        FirstDisk: lambda self, peer, confirmation: self._founding.on_first_disk(peer, confirmation),
        Append: _on_append,
        Heartbeat: _on_heartbeat,
        SnapshotChunk: _on_snapshot_chunk,
        Appended: _on_response,
        Rejected: _on_response,
        SnapshotReceived: _on_response,
        MembershipQuery: lambda self, peer, query: self._founding.on_query(peer, query),
        MembershipInfo: lambda self, peer, info: self._founding.on_info(peer, info),
    }
