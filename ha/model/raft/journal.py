"""The durable state of a member: term and vote, log, snapshot, origin, the identity of its disk, its start counter.

The journal is the log that the core reads and writes in memory, and also the queue of records that are not durable
yet. The core never touches the disk. The driver calls `sync` before it sends any message that promises something.
`sync` writes all records since the last one as one batch (group commit) and waits for the disk.

There are two ways to become durable:

* `append`, `truncate` and `set_term` add records to the file (`ha.model.raft.records`).
* `compact` and `install` change how the file begins. They write a new file (incarnation, disk, term and vote, snapshot,
  entries), which replaces the old one atomically. So snapshot and log can never disagree. Stock PySyncObj loses
  acknowledged writes that way, when it is killed between renaming a dump and truncating its journal.

`install` discards the log, so the next `sync` writes the whole new file. `compact` discards nothing yet. Log and file
stay in use while `rewrite`, in a separate task, takes the snapshot piece by piece and writes the new file. It pauses
in between, because a large one takes longer than an election timeout. `rewrite` also copies the records that were
added in the meantime, until few are missing. The next `sync` adds those and switches to the new file. Only then does
the log become shorter. Until then memory holds the whole log, and the new records twice.

The commit index never causes a sync. It is added to the batches that are written anyway, and once more when the member
stops. So after a crash it may lack the last commits. Only `ha.model.raft.bootstrap` reads it.

The log always begins with one entry that is never sent or applied. It represents everything before it (index 1, term 0
in a new cluster), so that every other entry has a predecessor.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass, field

import msgspec
import trio

from ha.model.raft.configuration import Origin
from ha.model.raft.errors import JournalCorruptError
from ha.model.raft.messages import Entry
from ha.model.raft.records import (
    Kind,
    Record,
    encode_batch,
    encode_first_batch,
    encode_record,
    encode_record_header,
    read_batches,
    read_records,
)
from ha.world import Disk, File
from ha.world.throttle import SLEEP_RATIO, throttle

NO_OP = b"\x01"
"""PySyncObj's command that does nothing. The first byte of a command is its type."""
_BATCH_BYTES = 1 << 20
"""Appending and syncing this much takes some milliseconds."""


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The state after the entry at `index`, whose term is `term`. In pieces, because it may be large."""

    index: int
    term: int
    pieces: list[bytes]

    @property
    def size_bytes(self) -> int:
        return sum(map(len, self.pieces))


@dataclass(slots=True)
class _NewFile:
    """A file that will replace the journal."""

    head: list[bytes]
    """The records before snapshot and entries."""
    snapshot: Snapshot | None
    entries: list[Entry]
    missing_pieces: Iterable[bytes] = ()
    """The pieces of the snapshot that are not taken yet."""
    is_started: bool = False
    file: File | None = None
    """The file, once `Journal.rewrite` has written it."""
    backlog: deque[bytes] = field(default_factory=deque)
    """The records that the old file got since `Journal.compact`, and that this one still lacks."""
    backlog_bytes: int = 0

    def add_to_backlog(self, record: bytes) -> None:
        self.backlog.append(record)
        self.backlog_bytes += len(record)

    def take_backlog(self) -> bytes:
        """Remove and return the first records of the backlog, for one batch."""
        taken: list[bytes] = []
        before = self.backlog_bytes
        while self.backlog and before - self.backlog_bytes < _BATCH_BYTES:
            taken.append(self.backlog.popleft())
            self.backlog_bytes -= len(taken[-1])
        return b"".join(taken)

    def encode(self) -> list[bytes]:
        """Return the file's content without the backlog, in pieces."""
        parts = [b"".join(self.head)]
        if (snapshot := self.snapshot) is not None:
            parts.append(encode_record_header(Kind.SNAPSHOT, snapshot.index, snapshot.term, snapshot.size_bytes))
            parts += snapshot.pieces
        entries = [encode_record(Kind.ENTRY, index, term, command) for command, index, term in self.entries]
        return encode_first_batch([*parts, b"".join(entries)])


class Journal:
    """One member's durable state. Read `entries` as the log, but change it only through the methods."""

    def __init__(self) -> None:
        self.entries: list[Entry] = [(NO_OP, 1, 0)]
        self.term = 0
        self.vote: str | None = None
        self.snapshot: Snapshot | None = None
        self.commit_index = 1
        """The highest commit index that the member has known. The driver sets it. 0: the file has none."""
        self.incarnation = 0
        """How often the member was started."""
        self.disk_id = 0
        """The identity of the disk. A disk that was emptied or replaced gets a new one."""
        self.is_newcomer = False
        """Whether the disk was found empty and has not been admitted yet (`ha.model.raft.admission`)."""
        self.founders: dict[str, int] = {}
        """The disks of all members, if this disk is one of those that founded the cluster."""
        self.origin: Origin | None = None
        self.first_disks: dict[str, int] = {}
        """The disk with which this member first saw each server that was added."""
        self.bytes_since_rewrite = 0
        self._unsynced: list[bytes] = []
        self._recorded_commit = 0
        self._is_writing = False
        """Whether a `sync` has begun and has not succeeded. No batch may follow its batch."""
        self._must_replace = True
        """Whether the next `sync` must write the whole file."""
        self._next: _NewFile | None = None
        self._disk: Disk | None = None
        self._path = ""
        self._file: File | None = None
        self._end = 0

    # -- open ----------------------------------------------------------------------------------------------

    @classmethod
    async def open(cls, disk: Disk, path: str, *, fresh_id: int | None = None, origin: Origin | None = None) -> Journal:
        """Recover from disk or begin a new journal, and count the start. Durable when this returns.

        An empty disk gets the identity `fresh_id` and belongs to a newcomer; with None, to a member. A disk
        without an origin gets `origin`. Raises JournalCorruptError if durable data is damaged, and OSError.
        """
        journal = cls()
        journal._disk, journal._path = disk, path
        try:
            data = disk.read(path)
        except FileNotFoundError:
            journal.incarnation = 1
            journal.disk_id, journal.is_newcomer = fresh_id or 0, fresh_id is not None
        else:
            try:
                journal._recover(data)
            except JournalCorruptError as error:
                remedy = "restart this member with an empty disk, and its peers will restore it"
                raise JournalCorruptError(f"{path}: {error}; {remedy}") from error
            journal.set_incarnation(journal.incarnation + 1)
        if journal.origin is None and origin is not None:
            journal.set_origin(origin)
        await journal.sync()
        return journal

    @classmethod
    async def create(cls, disk: Disk, path: str, origin: Origin, snapshot: Snapshot, disk_id: int) -> None:
        """Replace the file, atomically, by that of a member that has never run and starts from a snapshot."""
        journal = cls()
        journal._disk, journal._path = disk, path
        journal.origin, journal.disk_id, journal.term = origin, disk_id, snapshot.term
        journal.install(snapshot)
        try:
            await journal.sync()
        finally:
            journal.close()

    def _recover(self, data: bytes) -> None:
        assert self._disk is not None
        self.entries, self.commit_index = [], 0
        bodies, end = read_batches(data)
        for body in bodies:
            for record in read_records(body):
                self._replay(record)
        if not self.entries or self.entries[0][1] > (self.snapshot.index if self.snapshot else 1):
            raise JournalCorruptError("gap between the snapshot and the log")
        self._must_replace = False
        self._end = end
        self.bytes_since_rewrite = end - (self.snapshot.size_bytes if self.snapshot else 0)
        self._file = self._disk.open(self._path)
        if len(data) > end:
            self._file.truncate(end)

    def _replay(self, record: Record) -> None:
        if record.kind is Kind.ENTRY:
            if self.entries and record.a != self.last_index + 1:
                raise JournalCorruptError(f"entry {record.a} follows entry {self.last_index} in the journal")
            self.entries.append((record.payload, record.a, record.b))
        elif record.kind is Kind.TRUNCATE:
            del self.entries[record.a - self.first_index :]
        elif record.kind is Kind.VOTE:
            self.term, self.vote = record.a, record.payload.decode() or None
        elif record.kind is Kind.SNAPSHOT:
            self.snapshot = Snapshot(record.a, record.b, [record.payload])
        elif record.kind is Kind.DISK:
            self.disk_id, self.is_newcomer = record.a, not record.b
            self.founders = msgspec.msgpack.decode(record.payload, type=dict[str, int])
        elif record.kind is Kind.ORIGIN:
            self.origin = msgspec.msgpack.decode(record.payload, type=Origin)
        elif record.kind is Kind.FIRST_DISK:
            self.first_disks[record.payload.decode()] = record.a
        elif record.kind is Kind.COMMIT:
            self.commit_index = self._recorded_commit = record.a
        else:
            self.incarnation = record.a

    # -- read ----------------------------------------------------------------------------------------------

    @property
    def first_index(self) -> int:
        """Index of the entry that represents everything before the log."""
        return self.entries[0][1]

    @property
    def last_index(self) -> int:
        return self.entries[-1][1]

    def term_at(self, index: int) -> int:
        """Return the term of an entry between `first_index` and `last_index`."""
        return self.entries[index - self.entries[0][1]][2]

    def slice(self, first: int, max_bytes: int) -> list[Entry]:
        """Return at least one entry from index `first` on, until their commands reach `max_bytes`."""
        start = first - self.entries[0][1]
        end, size = start, 0
        while end < len(self.entries) and (end == start or size < max_bytes):
            size += len(self.entries[end][0])
            end += 1
        return self.entries[start:end]

    @property
    def is_dirty(self) -> bool:
        """Whether `sync` has anything to do."""
        return self._must_replace or bool(self._unsynced) or self._is_next_written

    @property
    def is_being_rewritten(self) -> bool:
        """Whether the last `compact` has not taken effect on disk and log yet."""
        return self._next is not None

    @property
    def wants_rewriting(self) -> bool:
        """Whether `rewrite` has anything to do."""
        return self._next is not None and not self._next.is_started

    @property
    def _is_next_written(self) -> bool:
        return self._next is not None and self._next.file is not None

    # -- change --------------------------------------------------------------------------------------------

    def append(self, command: bytes, index: int, term: int) -> None:
        assert index == self.last_index + 1, f"entry {index} after {self.last_index}"
        self.entries.append((command, index, term))
        self._record(encode_record(Kind.ENTRY, index, term, command))

    def truncate(self, first: int) -> None:
        """Remove an entry and everything after it."""
        assert first > self.first_index, f"entry {first} is before the log"
        del self.entries[first - self.first_index :]
        self._record(encode_record(Kind.TRUNCATE, first))

    def set_term(self, term: int, vote: str | None) -> None:
        """Record the current term and this member's vote in it."""
        assert term > self.term or (term == self.term and self.vote in (None, vote)), "one vote per term"
        self.term, self.vote = term, vote
        self._record(encode_record(Kind.VOTE, term, 0, (vote or "").encode()))

    def set_incarnation(self, incarnation: int) -> None:
        self.incarnation = incarnation
        self._record(encode_record(Kind.INCARNATION, incarnation))

    def set_origin(self, origin: Origin) -> None:
        self.origin = origin
        self._record(encode_record(Kind.ORIGIN, 0, 0, msgspec.msgpack.encode(origin)))

    def set_first_disk(self, server: str, disk: int) -> None:
        self.first_disks[server] = disk
        self._record(encode_record(Kind.FIRST_DISK, disk, 0, server.encode()))

    def become_member(self, founders: dict[str, int]) -> None:
        assert self.is_newcomer, "already a member"
        self.is_newcomer, self.founders = False, founders
        self._record(self._encode_disk())

    def compact(self, index: int, state: Iterable[bytes], keep_from: int) -> None:
        """Replace the entries before `keep_from` by the state after entry `index`, once that is durable.

        `rewrite` takes the pieces of `state` later, when the log may have grown.
        """
        assert self.first_index <= keep_from <= index, "a gap between the snapshot and its log"
        self._drop_next()
        entries = self.entries[keep_from - self.first_index :]
        self._next = self._new_file(Snapshot(index, self.term_at(index), []), entries, state)
        self.bytes_since_rewrite = 0

    def install(self, snapshot: Snapshot) -> None:
        """Replace the whole log by a snapshot."""
        self.snapshot = snapshot
        self.entries[:] = [(NO_OP, snapshot.index, snapshot.term)]
        self._must_replace = True
        self._unsynced.clear()
        self.bytes_since_rewrite = 0
        self._drop_next()

    def _record(self, record: bytes) -> None:
        self._unsynced.append(record)
        if self._next is not None:
            self._next.add_to_backlog(record)
        self.bytes_since_rewrite += len(record)

    def _new_file(self, snapshot: Snapshot | None, entries: list[Entry], missing: Iterable[bytes] = ()) -> _NewFile:
        head = [
            encode_record(Kind.INCARNATION, self.incarnation),
            self._encode_disk(),
            encode_record(Kind.VOTE, self.term, 0, (self.vote or "").encode()),
            *(encode_record(Kind.FIRST_DISK, disk, 0, server.encode()) for server, disk in self.first_disks.items()),
        ]
        if self.origin is not None:
            head.append(encode_record(Kind.ORIGIN, 0, 0, msgspec.msgpack.encode(self.origin)))
        if self.commit_index:
            head.append(encode_record(Kind.COMMIT, self.commit_index))
        return _NewFile(head, snapshot, entries, missing)

    def _encode_disk(self) -> bytes:
        founders = msgspec.msgpack.encode(self.founders, order="deterministic")
        return encode_record(Kind.DISK, self.disk_id, not self.is_newcomer, founders)

    def _drop_next(self) -> None:
        if self._next is not None and self._next.file is not None:
            self._next.file.close()
        self._next = None

    # -- make durable --------------------------------------------------------------------------------------

    async def sync(self) -> None:
        """Make everything recorded so far durable. The journal must not change in the meantime.

        Raises OSError if the disk fails. It is then unknown what is durable, so the member must stop.
        """
        if not self.is_dirty:
            return
        self._record_commit()
        self._is_writing = True
        if self._must_replace:
            await self._replace()
        elif self._next is not None and self._next.file is not None:
            await self._switch(self._next, self._next.file)
        else:
            await self._write_batch().sync()
        self._is_writing = False

    def write_commit(self) -> None:
        """Write the commit index without a sync, as the last thing before `close`. Raises OSError."""
        if self.commit_index > self._recorded_commit and not (self._is_writing or self._must_replace):
            self._record_commit()
            self._write_batch().flush()

    def _record_commit(self) -> None:
        if self.commit_index > self._recorded_commit:
            self._recorded_commit = self.commit_index
            self._record(encode_record(Kind.COMMIT, self.commit_index))

    def _write_batch(self) -> File:
        assert self._file is not None
        batch = encode_batch(b"".join(self._unsynced), self._end)
        self._unsynced.clear()
        self._file.append(batch)
        self._end += len(batch)
        return self._file

    async def rewrite(self) -> None:
        """Write the new file of the last `compact`. The journal may change and be synced in the meantime.

        Raises OSError if the disk fails: the member must stop.
        """
        new = self._next
        if new is None or new.is_started:
            return
        assert self._disk is not None
        assert new.snapshot is not None, "a compaction has a snapshot"
        new.is_started = True
        begun_s = trio.current_time()
        for piece in new.missing_pieces:
            new.snapshot.pieces.append(piece)
            await throttle(begun_s)
            if new is not self._next:
                return  # `install` has replaced the log
            begun_s = trio.current_time()
        file = await self._disk.prepare(self._path, new.encode)
        try:
            await self._catch_up(new, file)
        except BaseException:
            file.close()
            raise
        if new is self._next:
            new.file = file
        else:
            file.close()

    async def _catch_up(self, new: _NewFile, file: File) -> None:
        """Copy the backlog. The pauses get shorter and end, or a fast writer would delay the new file forever."""
        for times in (SLEEP_RATIO, 1, 0):
            left = new.backlog_bytes
            while new is self._next and left > _BATCH_BYTES:
                begun_s = trio.current_time()
                records = new.take_backlog()
                left -= len(records)
                file.append(encode_batch(records, file.size_bytes))
                await file.sync()
                await throttle(begun_s, times)

    async def _replace(self) -> None:
        assert self._disk is not None
        data = b"".join(self._new_file(self.snapshot, self.entries).encode())
        await self._disk.replace(self._path, data)
        self._must_replace = False
        self._use(self._disk.open(self._path), len(data))

    async def _switch(self, new: _NewFile, file: File) -> None:
        assert self._disk is not None
        while new.backlog:
            file.append(encode_batch(new.take_backlog(), file.size_bytes))
        await self._disk.publish(self._path, file)
        self._shorten_log(new)
        self._use(file, file.size_bytes)

    def _shorten_log(self, new: _NewFile) -> None:
        self.snapshot = new.snapshot
        del self.entries[: new.entries[0][1] - self.first_index]
        self._next = None

    def _use(self, file: File, end: int) -> None:
        self._unsynced.clear()
        if self._file is not None:
            self._file.close()
        self._file, self._end = file, end

    def close(self) -> None:
        """Close the file without syncing."""
        self._drop_next()
        if self._file is not None:
            self._file.close()
