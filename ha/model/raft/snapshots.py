"""Snapshots: how a state is split into pieces, and how a leader transfers it to a follower.

A state may be large, so it is never copied as a whole while others wait. A state machine returns it in *parts*, one at
a time. `pack` joins them into pieces, with the length of each part; `unpack` returns the same parts.

The leader sends one chunk at a time, and the next one when the follower has responded. Each response contains how many
bytes the follower holds, so both agree again after a loss. A follower installs a snapshot only if the checksum of the
whole is right. Stock PySyncObj installs whatever arrived, and acknowledges it.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Iterable, Iterator, Sequence

from ha.model.raft.journal import Journal, Snapshot
from ha.model.raft.messages import SnapshotChunk

CHUNK_BYTES = 512 << 10
PIECE_BYTES = 256 << 10
"""The minimum: small parts share a piece. A chunk ends where its piece ends."""
COMPACT_BYTES = 64 << 20
"""A log of this size justifies a snapshot, however few entries it has."""
SMALL_STATE_BYTES = 1 << 20
LOG_PER_STATE = 4
"""A larger state waits until the log has this many times its size."""
_LENGTH = struct.Struct("<I")


def pack(parts: Iterable[bytes]) -> Iterator[bytes]:
    """Join parts into pieces. Takes the parts only as the pieces are requested."""
    piece: list[bytes] = []
    size_bytes = 0
    for part in parts:
        piece += (_LENGTH.pack(len(part)), part)
        size_bytes += len(part)
        if size_bytes >= PIECE_BYTES:
            yield b"".join(piece)
            piece, size_bytes = [], 0
    if piece:
        yield b"".join(piece)


def unpack(state: bytes) -> Iterator[bytes]:
    """Return the parts of a state, given all its pieces joined."""
    position = 0
    while position < len(state):
        (length,) = _LENGTH.unpack_from(state, position)
        position += _LENGTH.size + length
        yield state[position - length : position]


def is_snapshot_due(journal: Journal, entries: int, snapshot_every: int) -> bool:
    """Return whether the number of new entries, or their size, justifies a snapshot.

    A large state waits until the log has grown to several times its size, or to its size if that is very large. So
    snapshots never cost more than the log itself.
    """
    written = journal.bytes_since_rewrite
    if entries < snapshot_every and written <= COMPACT_BYTES:
        return False
    state = journal.snapshot.size_bytes if journal.snapshot is not None else 0
    return state <= SMALL_STATE_BYTES or written >= max(state, min(LOG_PER_STATE * state, COMPACT_BYTES))


class Transfer:
    """The leader's side: a snapshot that is being sent to one follower."""

    def __init__(self, snapshot: Snapshot) -> None:
        self.snapshot = snapshot
        self.total_bytes = snapshot.size_bytes
        self.offset = 0
        """How many bytes the follower holds."""
        self.is_waiting = False
        """Whether a chunk was sent and has no response yet."""
        self.sent_sequence = 0
        """The broadcast with which the last chunk was sent."""
        self._checksum = 0
        for piece in snapshot.pieces:
            self._checksum = zlib.crc32(piece, self._checksum)

    def next_chunk(self, term: int, sequence: int) -> SnapshotChunk:
        """Return the chunk at `offset`."""
        self.is_waiting = True
        self.sent_sequence = sequence
        snapshot, offset = self.snapshot, self.offset
        data = _read_piece(snapshot.pieces, offset, CHUNK_BYTES)
        return SnapshotChunk(
            term, sequence, snapshot.index, snapshot.term, offset, self.total_bytes, self._checksum, data
        )


def _read_piece(pieces: Sequence[bytes], offset: int, max_bytes: int) -> bytes:
    """Return up to `max_bytes` from an offset in the joined pieces, but not beyond the end of a piece."""
    for piece in pieces:
        if offset < len(piece):
            return piece[offset : offset + max_bytes]
        offset -= len(piece)
    raise AssertionError("offset after the end of the snapshot")


class Incoming:
    """The follower's side: a snapshot that is being received."""

    def __init__(self, source: str, chunk: SnapshotChunk) -> None:
        self._key = (source, chunk.term, chunk.index)
        self._data = bytearray()

    def continues_with(self, source: str, chunk: SnapshotChunk) -> bool:
        """Return whether a chunk belongs to this snapshot and is not its first one."""
        return self._key == (source, chunk.term, chunk.index) and chunk.offset > 0

    def add(self, chunk: SnapshotChunk) -> Snapshot | int:
        """Add a chunk. Return the snapshot if that completes it, else the number of bytes received so far."""
        if chunk.offset == len(self._data):
            self._data += chunk.data
        if len(self._data) < chunk.total_bytes:
            return len(self._data)
        if zlib.crc32(self._data) != chunk.checksum:
            self._data.clear()
            return 0
        return Snapshot(chunk.index, chunk.index_term, [bytes(self._data)])
