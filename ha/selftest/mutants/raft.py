"""Mutants of consensus: votes, the log, its durability, reads, sessions, damaged and emptied disks."""
# ruff: noqa: SLF001  (mutants patch private code)

from __future__ import annotations

from collections.abc import Sequence
from math import inf

import trio

from ha.model.raft import records, snapshots
from ha.model.raft.adapter import SyncObjAdapter
from ha.model.raft.configuration import Origin
from ha.model.raft.core import RaftCore
from ha.model.raft.elections import Elections
from ha.model.raft.journal import Journal
from ha.model.raft.messages import Append, PreVote, PreVoteGranted, RequestVote, SnapshotChunk, Vote
from ha.model.raft.records import encode_batch
from ha.model.raft.replica import Replica
from ha.model.raft.replication import Replicator
from ha.model.raft.sessions import Request, SessionRow, Sessions
from ha.selftest.mutants import Patch, after, mutant
from ha.world import Disk

_FAR = 1 << 60
_SYNC_DELAY_S = 0.2


@mutant("vote-twice", "raft", "a member votes for every candidate of a term, even while it has a healthy leader")
def _vote_twice() -> Sequence[Patch]:
    original = SyncObjAdapter.grant_vote

    def grant_vote(self: SyncObjAdapter, candidate: str, request: RequestVote) -> None:
        self._SyncObj__votedForNodeId = self.journal.vote = None
        original(self, candidate, request)

    def is_sticky(_self: Elections) -> bool:
        return False

    return [(SyncObjAdapter, "grant_vote", grant_vote), (Elections, "_is_sticky", is_sticky)]


@mutant("forget-vote", "raft", "a restarted member has forgotten its term and vote, and votes again")
def _forget_vote() -> Sequence[Patch]:
    def init(self: RaftCore, *_: object) -> None:
        self.journal.vote = None
        self._SyncObj__raftCurrentTerm = self.journal.term = 0

    return [after(RaftCore, "__init__", init)]


@mutant("skip-fsync", "raft", "a member acknowledges entries that it has written but not synced")
def _skip_fsync() -> Sequence[Patch]:
    original = Journal.sync

    async def sync(self: Journal) -> None:
        if self._must_replace or self._is_next_written:
            await original(self)
        elif self._unsynced:
            assert self._file is not None
            batch = encode_batch(b"".join(self._unsynced), self._end)
            self._unsynced.clear()
            self._file.append(batch)
            self._end += len(batch)
            await trio.lowlevel.checkpoint()

    return [(Journal, "sync", sync)]


@mutant(
    "acknowledge-before-sync", "raft", "a member sends acknowledgements and votes before it syncs its journal to disk"
)
def _acknowledge_before_sync() -> Sequence[Patch]:
    async def drive(self: Replica, core: RaftCore, journal: Journal) -> None:
        synced_s = trio.current_time()
        while True:
            await self._alarm.wait(min(core.next_deadline(), synced_s + _SYNC_DELAY_S if journal.is_dirty else inf))
            self._take_turn(core)
            self._send_all(core.messages)
            self._send_all(core.messages_after_sync)
            await self._transport.flush()
            if journal.is_dirty and trio.current_time() >= synced_s + _SYNC_DELAY_S:
                await journal.sync()
                synced_s = trio.current_time()

    return [(Replica, "_drive", drive)]


@mutant("torn-tail-kept", "raft", "recovery leaves a torn batch in the journal, which hides the batches after it")
def _torn_tail_kept() -> Sequence[Patch]:
    def recover(self: Journal, data: bytes) -> None:
        if self._file is not None and self._file.size_bytes < len(data):
            self._file.append(data[self._end :])  # undo the truncation

    return [after(Journal, "_recover", recover)]


@mutant("quorum-of-half", "raft", "half of the members, rounded down, are enough to commit")
def _quorum_of_half() -> Sequence[Patch]:
    def tick(self: RaftCore) -> None:
        if self.is_leader and self._peers:
            matched = sorted([self.journal.last_index, *(self.match_index(peer) for peer in self._peers)])
            reached = matched[(len(matched) + 1) // 2]
            if reached > self.commit_index and self.journal.term_at(reached) == self.term:
                self.commit_to(reached)

    return [after(RaftCore, "tick", tick)]


@mutant("commit-older-term", "raft", "a follower commits its entries before checking that they match the leader's")
def _commit_older_term() -> Sequence[Patch]:
    original = RaftCore._on_append

    def on_append(self: RaftCore, peer: str, append: Append) -> None:
        if append.term >= self.term:
            self.commit_to(min(append.commit_index, self.journal.last_index))
        original(self, peer, append)

    return [(RaftCore._HANDLERS, Append, on_append)]  # type: ignore[list-item]


@mutant("stale-log-elected", "raft", "members vote for candidates whose log is behind")
def _stale_log_elected() -> Sequence[Patch]:
    original = SyncObjAdapter.grant_vote

    def grant_vote(self: SyncObjAdapter, candidate: str, request: RequestVote) -> None:
        original(self, candidate, RequestVote(request.term, _FAR, _FAR))

    def on_pre_vote(self: RaftCore, peer: str, request: PreVote) -> None:
        if not self._is_sticky() and request.term > self.term:
            self._respond(peer, PreVoteGranted(request.term, request.round))

    return [(SyncObjAdapter, "grant_vote", grant_vote), (RaftCore._HANDLERS, PreVote, on_pre_vote)]  # type: ignore[list-item]


@mutant("truncate-acknowledged", "raft", "recovery removes all entries after the snapshot, even acknowledged ones")
def _truncate_acknowledged() -> Sequence[Patch]:
    def recover(self: Journal, *_: object) -> None:
        kept = max(self.first_index, self.snapshot.index if self.snapshot else 0)
        if self.last_index > kept:
            self.truncate(kept + 1)

    return [after(Journal, "_recover", recover)]


@mutant(
    "snapshot-raises-commit",
    "raft",
    "a snapshot chunk makes a follower commit entries that may differ from the leader's; chunks are also smaller",
)
def _snapshot_raises_commit() -> Sequence[Patch]:
    original = RaftCore._on_snapshot_chunk

    def on_snapshot_chunk(self: RaftCore, peer: str, chunk: SnapshotChunk) -> None:
        if chunk.term >= self.term:
            self.commit_to(min(chunk.index, self.journal.last_index))
        original(self, peer, chunk)

    return [(RaftCore._HANDLERS, SnapshotChunk, on_snapshot_chunk), (snapshots, "CHUNK_BYTES", 256)]  # type: ignore[list-item]


@mutant("stale-read", "raft", "a member that knows a leader serves reads without requesting a read index")
def _stale_read() -> Sequence[Patch]:
    async def read_barrier(self: Replica) -> None:
        await self._wait_leader()

    return [(Replica, "read_barrier", read_barrier)]


@mutant("read-index-reused", "raft", "a member uses its own commit index if a read index request is lost")
def _read_index_reused() -> Sequence[Patch]:
    original = Replica._resend_reads

    def resend_reads(self: Replica) -> None:
        waiting = [read for reads in self._requested_reads.values() for read in reads]
        if self._core is not None and waiting:
            self._requested_reads.clear()
            self._confirmed_reads.append((self._core.commit_index, waiting))
        original(self)

    return [(Replica, "_resend_reads", resend_reads)]


@mutant("apply-twice", "raft", "a proposal that is sent again after a change of leader is applied again")
def _apply_twice() -> Sequence[Patch]:
    def record(_self: Sessions, _request: Request) -> bool:
        return True

    return [(Sessions, "record", record)]


@mutant(
    "incarnation-not-counted", "raft", "a restarted member's proposals are mistaken for those from before the restart"
)
def _incarnation_not_counted() -> Sequence[Patch]:
    def set_incarnation(_self: Journal, _incarnation: int) -> None:
        pass

    return [(Journal, "set_incarnation", set_incarnation)]


@mutant("rot-accepted", "raft", "recovery ignores the checksums of the journal")
def _rot_accepted() -> Sequence[Patch]:
    def read_header(data: bytes, offset: int) -> tuple[int, int, int]:
        start = offset + records._HEADER_BYTES
        magic, length, _ = records._FIELDS.unpack(data[offset : offset + records._FIELDS.size].ljust(12, b"\0"))
        marked = data[start : start + length]
        return start, length if magic == records.MAGIC else 0, records._checksum(marked, offset)

    return [(records, "_read_header", read_header)]


@mutant("empty-disk-votes", "raft", "a member with an empty disk votes at once, before the log has admitted its disk")
def _empty_disk_votes() -> Sequence[Patch]:
    original = Journal.open.__func__  # type: ignore[attr-defined]

    async def open_(cls: type[Journal], /, disk: Disk, path: str, *, origin: Origin | None = None, **_: int) -> Journal:
        journal: Journal = await original(cls, disk, path, origin=origin)
        return journal

    return [(Journal, "open", classmethod(open_))]


@mutant("unsynced-entries-counted", "raft", "a leader counts its own entries towards the quorum, and never syncs them")
def _unsynced_entries_counted() -> Sequence[Patch]:
    original_tick, original_sync = RaftCore.tick, Journal.sync

    def tick(self: RaftCore) -> None:
        original_tick(self)
        vars(self.journal)["is_of_leader"] = self.is_leader and bool(self._peers)

    async def sync(self: Journal) -> None:
        if vars(self).get("is_of_leader") and not (self._must_replace or self._is_next_written):
            await trio.lowlevel.checkpoint()
        else:
            await original_sync(self)

    return [(RaftCore, "tick", tick), (Journal, "sync", sync)]


@mutant("learner-votes", "raft", "a member that has lost its disk grants votes before its admission")
def _learner_votes() -> Sequence[Patch]:
    def on_request(self: RaftCore, peer: str, request: PreVote | RequestVote) -> None:
        if self.is_newcomer and not self._is_sticky() and request.term > self.term:
            vote = PreVoteGranted(request.term, request.round) if isinstance(request, PreVote) else Vote(request.term)
            self._respond(peer, vote)
        else:
            originals[type(request)](self, peer, request)

    originals = dict(RaftCore._HANDLERS)
    return [(RaftCore._HANDLERS, PreVote, on_request), (RaftCore._HANDLERS, RequestVote, on_request)]  # type: ignore[list-item]


@mutant("read-index-of-old-round", "raft", "acknowledgements of earlier heartbeats confirm a read index")
def _read_index_of_old_round() -> Sequence[Patch]:
    original = Replicator.confirmed_sequence

    def confirmed_sequence(self: Replicator) -> int:
        return self.sequence if original(self) else 0

    return [(Replicator, "confirmed_sequence", confirmed_sequence)]


@mutant("read-before-first-commit", "raft", "a new leader serves reads before it has committed an entry of its term")
def _read_before_first_commit() -> Sequence[Patch]:
    return [(SyncObjAdapter, "first_index_of_term", 0)]


@mutant("snapshot-forgets-sessions", "raft", "a snapshot forgets which proposals were applied")
def _snapshot_forgets_sessions() -> Sequence[Patch]:
    original = Sessions.rows

    def rows(self: Sessions) -> list[SessionRow]:
        return [(member, incarnation, 0, []) for member, incarnation, _, _ in original(self)]

    return [(Sessions, "rows", rows)]
