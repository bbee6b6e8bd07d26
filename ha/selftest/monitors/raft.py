"""Monitors of consensus: elections, commits, configurations, disks and reads."""
# ruff: noqa: SLF001  (monitors read private state)

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from math import inf
from typing import NamedTuple, TypeAlias, cast
from weakref import WeakKeyDictionary

import trio

from ha.model.etcd.service import EtcdService
from ha.model.raft import Configuration, JournalCorruptError
from ha.model.raft.configuration import CONFIGURATION, decode_configuration
from ha.model.raft.core import RaftCore
from ha.model.raft.journal import Journal
from ha.model.raft.messages import (
    Append,
    Appended,
    Heartbeat,
    Message,
    RequestVote,
    SnapshotChunk,
    SnapshotReceived,
    Vote,
)
from ha.model.raft.records import read_batches, read_records
from ha.model.raft.replica import Replica
from ha.model.raft.replication import Response
from ha.selftest.monitors.base import Call, Monitor, Patch, T, after, around, before
from ha.selftest.monitors.ledger import Ledger
from ha.selftest.monitors.raft_history import RaftHistory, Synced, is_majority
from ha.system import Findings
from ha.world.sim import current_node
from ha.world.sim.disk import SimFile

_ReadIndexes: TypeAlias = list[tuple[object, int | None]]
_DURABLE = (
    *("entries", "term", "vote", "commit_index", "incarnation"),
    *("disk_id", "is_newcomer", "founders", "origin", "first_disks"),
)


class RaftMonitor(Monitor):
    """Compares the members of each history with each other, and with their disks."""

    def __init__(self, findings: Findings, ledger: Ledger) -> None:
        super().__init__(findings, ledger)
        self._replicas: dict[str, Replica] = {}
        self._histories: dict[tuple[int, int], RaftHistory] = {}
        self._has_changes = False
        self._commits: Counter[str] = Counter()
        """The commit index that each node knew at its last sync."""
        self._journals: dict[str, tuple[Journal, RaftHistory]] = {}
        """What each node has synced last."""
        self._checked_files: dict[str, SimFile] = {}

    def patches(self) -> list[Patch]:
        return [
            around(Replica, "_take_turn", self._watch_turn),
            before(Replica, "_send_all", self._check_messages),
            after(RaftCore, "step", self._note_message),  # a snapshot may admit a newcomer, which responds as a voter
            before(Journal, "append", self._note_entry),
            before(Journal, "truncate", self._note_truncation),
            around(Journal, "sync", self._check_sync),
            around(Replica, "read_barrier", self._check_read),
            around(EtcdService, "lease_keep_alive", self._check_read),
        ]

    def _history(self, journal: Journal, *, begins_again: bool = False) -> RaftHistory:
        assert journal.origin is not None
        key = journal.origin.configuration.cluster_id, journal.origin.history
        if begins_again or key not in self._histories:
            self._histories[key] = RaftHistory(journal.snapshot.index if key[1] and journal.snapshot else 0)
        return self._histories[key]

    # ---- elections, commits and configurations

    def _watch_turn(self, call: Callable[[], None], replica: Replica, core: RaftCore) -> None:
        last_index = core.journal.last_index
        call()
        if (node := current_node()) is not None and (core._peers or core.configurations.latest.index):
            self._check_turn(node, replica, core, min(last_index, core.journal.last_index))

    def _check_turn(self, node: str, replica: Replica, core: RaftCore, last_index: int) -> None:
        """`last_index`: the end of the log before the turn. A leader appends only after it has decided."""
        history, journal = self._history(core.journal), core.journal
        if self._replicas.get(node) is not replica:
            if replica._proposals.incarnation and replica._proposals.incarnation <= history.sessions.get(core.name, 0):
                self._report(f"{node} reused an old session after a restart")
            self._replicas[node] = replica
        in_force = history.configuration(journal, last_index)
        if core.is_leader and history.leaders.get(core.term) != core.name:
            self._check_elected(node, core, history, in_force)
        if self._has_changes:
            self._check_configuration(node, core, history, last_index)
        index = core.commit_index
        if index <= journal.first_index:
            return
        term = journal.term_at(index)
        if index > history.commit_index:
            self._check_commit(node, core, history, in_force)
        elif history.committed.get(index, term) != term:
            self._report(f"{node} committed entry {index} with term {term}, expected term {history.committed[index]}")

    def _check_elected(self, node: str, core: RaftCore, history: RaftHistory, in_force: Configuration) -> None:
        """Election safety and leader completeness (Raft paper, figure 3)."""
        if (other := history.leaders.setdefault(core.term, core.name)) != core.name:
            self._report(f"{other} and {node} both lead in term {core.term}")
        if not is_majority(history.votes[core.name, core.term] | {core.name}, in_force):
            self._report(f"{node} leads in term {core.term} without the votes of a majority")
        if (server := in_force.find(core.name)) is not None and server.suffrage != "voter":
            self._report(f"{node} leads in term {core.term}, but is a learner")
        index = history.commit_index
        if history.committed.get(index, inf) < core.term and not history.holds(core.journal, index):
            self._report(f"{node} became leader of term {core.term} but lacks committed entry {index}")
        others = any(one is not self._replicas[node] and one.status.role == "leader" for one in self._replicas.values())
        self._note("two leaders" if others else "new leader", node)

    def _check_commit(self, node: str, core: RaftCore, history: RaftHistory, in_force: Configuration) -> None:
        """A leader commits an entry only if it has the current term and a quorum has synced it (paper 5.4.2)."""
        journal, index = core.journal, core.commit_index
        term = journal.term_at(index)
        holders = history.holders[index, term]
        is_own_election = in_force.voters == [core.name] and index == core.first_index_of_term  # in one turn
        if term != core.term or history.leaders.get(term) != core.name:
            self._report(f"{node} committed entry {index} first, but is not the current leader of its term {term}")
        elif not (is_majority(holders, in_force) or is_own_election):
            synced, voters = ", ".join(sorted(holders)) or "no member", ", ".join(in_force.voters)
            self._report(f"{node} committed entry {index} without a majority of {voters}: {synced} had synced it")
        for new in range(max(history.commit_index + 1, journal.first_index), index + 1):
            history.committed[new] = journal.term_at(new)
        history.commit_index = index
        history.committed_configuration = history.configuration(journal, index).index

    def _note_entry(self, node: str, journal: Journal, command: bytes, index: int, term: int) -> None:
        if command[:1] == CONFIGURATION:
            self._has_changes = True
            self._history(journal).configurations[index, term] = decode_configuration(command)
            self._note("members changing", node)
        elif self._has_changes:  # the only voter may use a term again that it had not synced
            self._history(journal).configurations.pop((index, term), None)

    def _check_configuration(self, node: str, core: RaftCore, history: RaftHistory, last_index: int) -> None:
        """A member uses the latest configuration in its log. A leader changes one voter at a time (thesis 4.1)."""
        journal = core.journal
        latest = history.configuration(journal, journal.last_index)
        if core.configurations.latest.index != latest.index:
            self._report(f"{node} does not use the latest configuration in its log, which is entry {latest.index}")
        if not core.is_leader or latest.index <= last_index or (latest.index, core.term) not in history.configurations:
            return
        previous = history.configuration(journal, latest.index - 1)
        if previous.index > core.commit_index:
            self._report(f"{node} changed the members again before entry {previous.index} was committed")
        elif journal.term_at(core.commit_index) != core.term:
            self._report(f"{node} changed the members before it committed an entry of its term {core.term}")
        elif len(set(previous.voters) ^ set(latest.voters)) > 1:
            self._report(f"{node} changed several voters at once in entry {latest.index}")

    def _check_messages(self, node: str, replica: Replica, messages: Sequence[tuple[str, Message]]) -> None:
        core = replica._core
        assert core is not None
        history = self._history(core.journal)
        if not core.journal.is_dirty and self._replicas.get(node) is replica:
            history.sessions[core.name] = replica._proposals.incarnation
        for peer, message in messages:
            if type(message) is Vote:
                self._note("election", node)
                history.votes[peer, message.term].add(core.name)
                synced = history.synced[core.name]
                if synced.term <= message.term and (synced.term, synced.vote) != (message.term, peer):
                    self._report(
                        f"{node} voted for {peer} in term {message.term} before syncing the vote, or as a newcomer"
                    )
            elif type(message) is SnapshotChunk and message.offset == 0:
                server = core.configurations.latest.find(peer)
                self._note("snapshot in flight", server.label if server is not None and server.label else node)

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
        for part in _DURABLE:
            if getattr(recovered, part) != getattr(journal, part):
                self._report(f"the journal of {node} differs between memory and disk: {part}")

    def _note_truncation(self, node: str, _journal: Journal, _first: int) -> None:
        self._checked_files.pop(node, None)
        self._note("log truncated", node)

    def _check_synced(self, node: str, journal: Journal) -> None:
        """A voter never forgets its term, its vote or a committed entry, not even in a restart."""
        assert journal.origin is not None
        name, history = journal.origin.name, self._history(journal)
        if not journal.incarnation:  # a restore. The same snapshot may be restored again.
            self._history(journal, begins_again=name in history.restored).restored.add(name)
            return
        last_journal, abandoned = self._journals.get(node, (None, history))
        self._journals[node] = journal, history
        is_forced = last_journal is journal and abandoned is not history
        if is_forced and not abandoned.holds(journal, min(abandoned.synced[name].committed, self._commits[node])):
            self._report(f"{node} forced a new cluster without the committed entries that it knew of")
        self._commits[node] = journal.commit_index
        if journal.is_newcomer:
            if history.synced.pop(name, None) is not None:
                self._note("disk replaced", node)
            return
        known = history.synced[name]
        if journal.term < known.term or (journal.term == known.term and known.vote not in (None, journal.vote)):
            self._report(f"{node} forgot term {known.term} or its vote in that term")
        if not history.holds(journal, known.committed):
            self._report(f"{node} lost the committed entry {known.committed}, which it had synced")
        index = min(history.commit_index, journal.last_index)
        committed = index if history.holds(journal, index) else known.committed
        history.synced[name] = Synced(journal.term, journal.vote, committed)
        for _, index, term in reversed(journal.entries):
            if index <= history.commit_index:
                break
            history.holders[index, term].add(name)

    # ---- reads

    def _note_message(self, _node: str, core: RaftCore, _peer: str, message: Message) -> None:
        if type(message) in (Append, Heartbeat, SnapshotChunk) and not core.is_newcomer:
            self._history(core.journal).heard_leader_s[core.name] = trio.current_time()

    async def _check_read(self, call: Call[T], server: Replica | EtcdService, *_: object) -> T:
        """Reads and lease renewals wait for all earlier commits and a new round of heartbeats (Raft thesis, 6.4)."""
        replica = server._replica if isinstance(server, EtcdService) else server
        if not isinstance(replica, Replica) or (core := replica._core) is None or core.journal.origin is None:
            return await call()
        history = self._history(core.journal)
        begun_s, index, since = trio.current_time(), history.commit_index, history.committed_configuration
        result = await call()
        if (node := current_node()) is not None:
            heard = {name for name, at_s in history.heard_leader_s.items() if at_s >= begun_s}
            known = (core.journal.origin.configuration, *history.configurations.values())
            voters = [one.voters for one in known if one.index >= since]
            if core.applied_index < index:
                self._report(f"{node} served a stale request: applied index {core.applied_index}, commit index {index}")
            elif all(len(heard.intersection(names)) < len(names) // 2 for names in voters):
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
        self._terms: WeakKeyDictionary[RaftCore, dict[int, defaultdict[str, _Acknowledged]]] = WeakKeyDictionary()
        self._reads: dict[tuple[str, object], int] = {}
        """The last broadcast before each read, by leader and token."""

    def patches(self) -> list[Patch]:
        return [
            around(RaftCore, "step", self._check_step),
            before(RaftCore, "read_index", self._note_read),
            around(RaftCore, "take_reads", self._check_reads),
        ]

    def _acknowledged(self, core: RaftCore) -> defaultdict[str, _Acknowledged]:
        """Return what a leader has received from each member in its term. Two histories may have the same terms."""
        return self._terms.setdefault(core, {}).setdefault(core.term, defaultdict(_Acknowledged))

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
        sequence, index = self._acknowledged(core)[peer]
        if response.term == core.term:
            if isinstance(response, Appended):
                index = max(index, response.match_index)
            elif isinstance(response, SnapshotReceived):
                index = max(index, response.index)
            sequence, index = (0, 0) if response.newcomer_disk else (max(sequence, response.sequence), index)
            self._acknowledged(core)[peer] = _Acknowledged(sequence, index)
        if peer in core.configurations.addresses and core.match_index(peer) > index:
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
            confirmed = {peer for peer, last in self._acknowledged(core).items() if last.sequence > sequence}
            if not is_majority(confirmed | {core.name}, core.configurations.latest):
                self._report(f"{core.name} confirmed a read index without a majority of voters")
            elif index >= core.journal.first_index and core.journal.term_at(index) != core.term:
                self._report(f"{core.name} confirmed the read index {index}, which is from an earlier term")
        return reads


def _commit_limit(core: RaftCore, message: Message) -> int:
    """Return the highest index that a follower may commit after this message."""
    if type(message) is not Append or message.previous_index > core.journal.last_index:
        return 0
    return min(message.commit_index, message.previous_index + len(message.entries))
