"""Monitors of consensus: elections, commits, disks and reads."""
# ruff: noqa: SLF001  (monitors read private state)

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from math import inf
from typing import NamedTuple, TypeAlias, cast

import trio

from ha.cluster.monitors.base import Call, Monitor, Patch, T, after, around, before
from ha.cluster.monitors.ledger import Ledger
from ha.etcd.service import EtcdService
from ha.raft import JournalCorruptError
from ha.raft.core import RaftCore
from ha.raft.journal import Journal
from ha.raft.messages import Append, Appended, Heartbeat, Message, RequestVote, SnapshotChunk, SnapshotReceived, Vote
from ha.raft.records import read_batches, read_records
from ha.raft.replica import Replica
from ha.raft.replication import Response
from ha.system import Findings
from ha.world.sim import current_node
from ha.world.sim.disk import SimFile

_ReadIndexes: TypeAlias = list[tuple[object, int | None]]


class _Synced(NamedTuple):
    """What a member must not forget. `committed`: the last committed entry on its disk."""

    term: int = 0
    vote: str | None = None
    committed: int = 0


class RaftMonitor(Monitor):
    """Compares the members with each other, and with their disks."""

    def __init__(self, findings: Findings, ledger: Ledger) -> None:
        super().__init__(findings, ledger)
        self._replicas: dict[str, Replica] = {}
        self._sessions: dict[str, int] = {}
        """The last incarnation that each member has synced and used."""
        self._leaders: dict[int, str] = {}
        """The leader of each term."""
        self._commit_index = 0
        self._committed: dict[int, int] = {}
        """The term of each committed index."""
        self._holders: defaultdict[tuple[int, int], set[str]] = defaultdict(set)
        """The voters that have synced an entry, by index and term."""
        self._synced: defaultdict[str, _Synced] = defaultdict(_Synced)
        self._checked_files: dict[str, SimFile] = {}
        self._heard_leader_s: dict[str, float] = {}
        self._votes: defaultdict[tuple[str, int], set[str]] = defaultdict(set)
        """The voters, by candidate and term."""

    def patches(self) -> list[Patch]:
        return [
            after(Replica, "_take_turn", self._check_turn),
            before(Replica, "_send_all", self._check_messages),
            after(RaftCore, "step", self._note_message),  # a snapshot may admit a newcomer, which responds as a voter
            before(Journal, "truncate", self._note_truncation),
            around(Journal, "sync", self._check_sync),
            around(Replica, "read_barrier", self._check_read),
            around(EtcdService, "lease_keep_alive", self._check_read),
        ]

    # ---- elections and commits

    def _check_turn(self, node: str, replica: Replica, core: RaftCore) -> None:
        if not core._peers:
            return
        if self._replicas.get(node) is not replica:
            self._replicas[node] = replica
            if 0 < replica._proposals.incarnation <= self._sessions.get(node, 0):
                self._report(f"{node} reused an old session after a restart")
        if core.is_leader and self._leaders.get(core.term) != node:
            self._check_elected(node, core)
        index = core.commit_index
        if index <= core.journal.first_index:
            return
        term = core.journal.term_at(index)
        if index > self._commit_index:
            self._check_commit(node, core, index, term)
        elif self._committed.get(index, term) != term:
            self._report(f"{node} committed entry {index} with term {term}, expected term {self._committed[index]}")

    def _check_elected(self, node: str, core: RaftCore) -> None:
        """Election safety and leader completeness (Raft paper, figure 3)."""
        if (other := self._leaders.setdefault(core.term, node)) != node:
            self._report(f"{other} and {node} both lead in term {core.term}")
        if 2 * len(self._votes[node, core.term] | {node}) <= len(core._peers) + 1:
            self._report(f"{node} leads in term {core.term} without the votes of a majority")
        index = self._commit_index
        if self._committed.get(index, inf) < core.term and not self._holds(core.journal, index):
            self._report(f"{node} became leader of term {core.term} but lacks committed entry {index}")
        others = any(one is not self._replicas[node] and one.status.role == "leader" for one in self._replicas.values())
        self._note("two leaders" if others else "new leader", node)

    def _holds(self, journal: Journal, index: int) -> bool:
        """Report whether a journal has this committed entry."""
        if index <= journal.first_index:
            return True
        return index <= journal.last_index and journal.term_at(index) == self._committed.get(index)

    def _check_commit(self, node: str, core: RaftCore, index: int, term: int) -> None:
        """A leader commits an entry only if it has the current term and a quorum has synced it (paper 5.4.2)."""
        holders = self._holders[index, term]
        if term != core.term or self._leaders.get(term) != node:
            self._report(f"{node} committed entry {index} first, but is not the current leader of its term {term}")
        elif 2 * len(holders) <= len(core._peers) + 1:
            synced = ", ".join(sorted(holders)) or "no member"
            self._report(f"{node} committed entry {index} without a majority: {synced} had synced it")
        for new in range(max(self._commit_index + 1, core.journal.first_index), index + 1):
            self._committed[new] = core.journal.term_at(new)
        self._commit_index = index

    def _check_messages(self, node: str, replica: Replica, messages: Sequence[tuple[str, Message]]) -> None:
        if replica._core is not None and not replica._core.journal.is_dirty:
            self._sessions[node] = replica._proposals.incarnation
        for peer, message in messages:
            if type(message) is Vote:
                self._note("election", node)
                self._votes[peer, message.term].add(node)
                synced = self._synced[node]
                if synced.term <= message.term and (synced.term, synced.vote) != (message.term, peer):
                    self._report(
                        f"{node} voted for {peer} in term {message.term} before syncing the vote, or as a newcomer"
                    )
            elif type(message) is SnapshotChunk and message.offset == 0:
                self._note("snapshot in flight", peer)

    # ---- disks

    async def _check_sync(self, call: Call[None], journal: Journal) -> None:
        await call()
        node = current_node()
        if node is not None and not journal._unsynced and not cast(SimFile, journal._file).inode.pending:
            self._check_file(node, journal, cast(SimFile, journal._file))
            self._check_synced(node, journal)

    def _check_file(self, node: str, journal: Journal, file: SimFile) -> None:
        """The journal on disk matches memory. Checked for each new or reopened file, and after a truncation."""
        if self._checked_files.get(node) is file or file.inode.flipped:
            return
        self._checked_files[node], recovered = file, Journal()
        recovered.entries = []
        try:
            for body in read_batches(bytes(file.inode.durable))[0]:
                for record in read_records(body):
                    recovered._replay(record)
        except JournalCorruptError as error:
            self._report(f"{node} wrote a journal that it could not recover: {error}")
        for part in ("entries", "term", "vote", "incarnation", "is_newcomer"):
            if getattr(recovered, part) != getattr(journal, part):
                self._report(f"the journal of {node} differs between memory and disk: {part}")

    def _note_truncation(self, node: str, _journal: Journal, _first: int) -> None:
        self._checked_files.pop(node, None)
        self._note("log truncated", node)

    def _check_synced(self, node: str, journal: Journal) -> None:
        """A voter never forgets its term, its vote or a committed entry, not even in a restart."""
        if journal.is_newcomer:
            if self._synced.pop(node, None) is not None:
                self._note("disk replaced", node)
            return
        known = self._synced[node]
        if journal.term < known.term or (journal.term == known.term and known.vote not in (None, journal.vote)):
            self._report(f"{node} forgot term {known.term} or its vote in that term")
        if not self._holds(journal, known.committed):
            self._report(f"{node} lost the committed entry {known.committed}, which it had synced")
        index = min(self._commit_index, journal.last_index)
        committed = index if self._holds(journal, index) else known.committed
        self._synced[node] = _Synced(journal.term, journal.vote, committed)
        for _, index, term in reversed(journal.entries):
            if index <= self._commit_index:
                break
            self._holders[index, term].add(node)

    # ---- reads

    def _note_message(self, node: str, core: RaftCore, _peer: str, message: Message) -> None:
        if type(message) in (Append, Heartbeat, SnapshotChunk) and not core.is_newcomer:
            self._heard_leader_s[node] = trio.current_time()

    async def _check_read(self, call: Call[T], *_: object) -> T:
        """Reads and lease renewals wait for all earlier commits and a new round of heartbeats (Raft thesis, 6.4)."""
        begun_s, index = trio.current_time(), self._commit_index
        result = await call()
        node = current_node()
        if node in self._replicas:
            applied, members = self._replicas[node].status.applied_index, len(self._replicas[node]._peers)
            if applied < index:
                self._report(f"{node} served a stale request: applied index {applied}, commit index {index}")
            elif sum(at_s >= begun_s for at_s in self._heard_leader_s.values()) < members // 2:
                self._report(f"{node} served a request before a majority confirmed the leader")
        return result


class _Acknowledged(NamedTuple):
    sequence: int = 0
    match_index: int = 0


class QuorumMonitor(Monitor):
    """Checks each commit, vote and read index against the messages that the member has received.

    A premature decision is usually harmless, because the missing message is about to arrive. So `RaftMonitor` sees it
    only if that message is lost.
    """

    def __init__(self, findings: Findings, ledger: Ledger) -> None:
        super().__init__(findings, ledger)
        self._acknowledged: defaultdict[tuple[int, str], _Acknowledged] = defaultdict(_Acknowledged)
        """What the leader has received from each voter, by term and voter."""
        self._reads: dict[tuple[str, object], int] = {}
        """The last broadcast before each read, by leader and token."""

    def patches(self) -> list[Patch]:
        return [
            around(RaftCore, "step", self._check_step),
            before(RaftCore, "read_index", self._note_read),
            around(RaftCore, "take_reads", self._check_reads),
        ]

    def _check_step(self, call: Callable[[], None], core: RaftCore, peer: str, message: Message) -> None:
        committed, sent = core.commit_index, len(core.messages_after_sync)
        call()
        if core.commit_index > max(committed, core.applied_index) and core.commit_index > _commit_limit(core, message):
            self._report(f"{core.name} committed entry {core.commit_index} without comparing it with the leader's")
        if isinstance(message, Response) and core.is_leader:
            self._check_response(core, peer, message)
        elif type(message) is RequestVote and (peer, Vote(message.term)) in core.messages_after_sync[sent:]:
            _, index, term = core.journal.entries[-1]
            if (message.last_term, message.last_index) < (term, index):
                self._report(f"{core.name} voted for {peer}, whose log is behind its own")

    def _check_response(self, core: RaftCore, peer: str, response: Response) -> None:
        """A leader counts only what a voter has acknowledged in this term, with its current disk."""
        sequence, index = self._acknowledged[core.term, peer]
        if response.term == core.term:
            if isinstance(response, Appended):
                index = max(index, response.match_index)
            elif isinstance(response, SnapshotReceived):
                index = max(index, response.index)
            sequence, index = (0, 0) if response.newcomer_disk else (max(sequence, response.sequence), index)
            self._acknowledged[core.term, peer] = _Acknowledged(sequence, index)
        if core.match_index(peer) > index:
            self._report(f"{core.name} counts entries that {peer} has not acknowledged as a voter in term {core.term}")

    def _note_read(self, _node: str, core: RaftCore, token: object) -> None:
        self._reads[core.name, token] = core._replicator.sequence

    def _check_reads(self, call: Callable[[], _ReadIndexes], core: RaftCore) -> _ReadIndexes:
        """A read index is from the current term, and a majority of voters has acknowledged a later broadcast."""
        reads = call()
        for token, index in reads:
            sequence = self._reads.pop((core.name, token), None)
            if index is None or sequence is None:
                continue
            voters = 1 + sum(self._acknowledged[core.term, peer].sequence > sequence for peer in core._peers)
            if 2 * voters <= len(core._peers) + 1:
                self._report(f"{core.name} confirmed a read index without a majority of voters")
            elif index >= core.journal.first_index and core.journal.term_at(index) != core.term:
                self._report(f"{core.name} confirmed the read index {index}, which is from an earlier term")
        return reads


def _commit_limit(core: RaftCore, message: Message) -> int:
    """Return the highest index that a follower may commit after this message."""
    if type(message) is not Append or message.previous_index > core.journal.last_index:
        return 0
    return min(message.commit_index, message.previous_index + len(message.entries))
