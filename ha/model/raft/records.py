"""The journal's format on disk. Pure: bytes in, bytes out.

The file is a sequence of *batches*. A batch is what one sync made durable:

    magic (4) · length of everything after the header (4) · its CRC32 (4) · CRC32 of these fields (4) · MARK (1)
    body, with a MARK after every 511 bytes and at its end (the first batch has none)

    body: records, one after another
    record: kind (1) · a (8) · b (8) · length of the payload (4) · payload

    | kind        | a              | b             | payload        |                                            |
    |-------------|----------------|---------------|----------------|--------------------------------------------|
    | entry       | index          | term          | command        |                                            |
    | truncate    | first index    |               |                | removes this entry and all after it        |
    | vote        | term           |               | member or none |                                            |
    | snapshot    | last index     | its term      | state          |                                            |
    | incarnation | start counter  |               |                |                                            |
    | disk        | its identity   | 1: a member's | its founders   | b is 0 for a newcomer: `ha.model.raft.admission` |
    | origin      |                |               | `Origin`       | missing on the disks of early releases     |
    | first disk  | its identity   |               | a new server   | see `ha.model.raft.admission`                    |
    | commit      | commit index   |               |                | missing on the disks of early releases     |

There is one CRC per batch, not per record, because a batch becomes durable as a whole. The next batch is written only
after the sync of this one has returned. (One sync may make several batches durable in a file that is not in use yet.)
Files are created atomically (`Disk.replace`, `Disk.publish`). So the first batch, which holds the snapshot, is never
torn. It must be valid, and it needs none of the marks that are explained below.

**Torn or corrupt?** If the last batch is invalid, there are two cases. The machine stopped during the write: nothing
in the batch was acknowledged, and recovery drops it. Or the batch was durable and acknowledged, and is now damaged:
recovery refuses to start, because it must never repair damage by forgetting. A CRC cannot distinguish the two, but the
bytes can. A write that did not finish leaves some sectors of the disk unchanged. There the file ends or is zero, as it
always is after its content. So a batch never writes a sector of zeros: each 512 bytes contain a MARK, and so do the
first and last byte. Recovery follows this rule for an invalid batch:

* A valid batch follows it: it was durable, so it is corrupt.
* Its last byte, or its part of a whole sector, is missing or zero: it is torn.
* It is complete: it is corrupt. (The same rule applies to an invalid header, whose length means nothing.)

So no flipped bit in written data is mistaken for a torn write. One case remains: a disk that loses a whole sector of
the very last batch, or returns it as zeros. Only a second copy could distinguish that from a write that never
happened.

The CRC covers the offset of the batch. So bytes inside a command that look like a batch (a client may store a journal)
are never mistaken for one.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Sequence
from enum import IntEnum
from typing import NamedTuple

from ha.model.raft.errors import JournalCorruptError

MAGIC = b"\xf5Rj\x03"
MARK = b"\xa5"
"""Has several bits set, so that no single flip makes it zero."""
SECTOR_BYTES = 512
_FIELDS = struct.Struct("<4sII")
_HEADER_BYTES = _FIELDS.size + 4 + len(MARK)
_CELL_BYTES = SECTOR_BYTES - len(MARK)
_RECORD = struct.Struct("<BQQI")
_OFFSET = struct.Struct("<Q")


class Kind(IntEnum):
    ENTRY = 1
    TRUNCATE = 2
    VOTE = 3
    SNAPSHOT = 4
    INCARNATION = 5
    DISK = 6
    ORIGIN = 7
    FIRST_DISK = 8
    COMMIT = 9


class Record(NamedTuple):
    """The table above defines `a` and `b`."""

    kind: Kind
    a: int
    b: int
    payload: bytes


def encode_record(kind: Kind, a: int, b: int = 0, payload: bytes = b"") -> bytes:
    return encode_record_header(kind, a, b, len(payload)) + payload


def encode_record_header(kind: Kind, a: int, b: int, payload_bytes: int) -> bytes:
    """Encode a record without its payload, which may be too large to copy."""
    return _RECORD.pack(kind, a, b, payload_bytes)


def encode_batch(body: bytes, offset: int) -> bytes:
    """Encode a batch for this offset of the file, which is not the first."""
    assert body, "recovery cannot see an empty batch"
    assert offset, "the first batch has another format"
    marked = b"".join([body[at : at + _CELL_BYTES] + MARK for at in range(0, len(body), _CELL_BYTES)])
    return _encode_header(len(marked), _checksum(marked, offset), offset) + marked


def encode_first_batch(body: Sequence[bytes]) -> list[bytes]:
    """Encode the first batch of a file. The pieces of its body may be large and are not copied."""
    length, checksum = 0, _checksum(b"", 0)
    for piece in body:
        length += len(piece)
        checksum = zlib.crc32(piece, checksum)
    return [_encode_header(length, checksum, 0), *body]


def _encode_header(length: int, checksum: int, offset: int) -> bytes:
    fields = _FIELDS.pack(MAGIC, length, checksum)
    return fields + _checksum(fields, offset).to_bytes(4, "little") + MARK


def _checksum(data: bytes, offset: int) -> int:
    return zlib.crc32(data, zlib.crc32(_OFFSET.pack(offset)))


def read_batches(data: bytes) -> tuple[list[bytes], int]:
    """Return the bodies of all valid batches, and the offset at which they end.

    Raises JournalCorruptError, which names the byte, if durable data is damaged.
    """
    bodies: list[bytes] = []
    end = 0
    while (found := _read_batch(data, end)) is not None:
        body, end = found
        bodies.append(body)
    if not bodies:
        raise JournalCorruptError(f"damaged at byte 0: the first batch is invalid ({len(data)} bytes in the file)")
    later = data.find(MAGIC, end)
    while later >= 0:
        if _read_batch(data, later) is not None:
            raise JournalCorruptError(f"damaged at byte {end}: not a torn write, a valid batch follows at byte {later}")
        later = data.find(MAGIC, later + 1)
    if not _is_torn(data, end):
        raise JournalCorruptError(f"damaged at byte {end}: the last batch is complete, but its checksum is wrong")
    return bodies, end


def _read_batch(data: bytes, offset: int) -> tuple[bytes, int] | None:
    """Return the body of the batch at this offset, and where the batch ends. None if it is invalid."""
    start, length, checksum = _read_header(data, offset)
    marked = data[start : start + length]
    if not length or len(marked) < length or _checksum(marked, offset) != checksum:
        return None
    if not offset:
        return marked, start + length
    cells = range(0, length, SECTOR_BYTES)
    body = b"".join([marked[at : min(at + SECTOR_BYTES, length) - len(MARK)] for at in cells])
    return body, start + length


def _read_header(data: bytes, offset: int) -> tuple[int, int, int]:
    """Return where the header ends, the length of what follows (0 if the header is invalid), and its checksum."""
    start = offset + _HEADER_BYTES
    fields, rest = data[offset : offset + _FIELDS.size], data[offset + _FIELDS.size : start]
    if fields[: len(MAGIC)] != MAGIC or rest != _checksum(fields, offset).to_bytes(4, "little") + MARK:
        return start, 0, 0
    _, length, checksum = _FIELDS.unpack(fields)
    return start, length, checksum


def _is_torn(data: bytes, offset: int) -> bool:
    """Return whether the invalid batch at this offset is a write that did not finish."""
    start, length, _ = _read_header(data, offset)
    end = start + length
    if end > len(data) or not data[end - 1]:
        return True
    while offset < end:
        sector_end = min(end, (offset // SECTOR_BYTES + 1) * SECTOR_BYTES)
        if not any(data[offset:sector_end]):
            return True
        offset = sector_end
    return False


def read_records(body: bytes) -> list[Record]:
    """Return the records of one batch. Raises JournalCorruptError if they do not fill it exactly."""
    records: list[Record] = []
    position = 0
    try:
        while position < len(body):
            kind, a, b, length = _RECORD.unpack_from(body, position)
            position += _RECORD.size
            payload = body[position : position + length]
            position += length
            records.append(Record(Kind(kind), a, b, payload))
    except (struct.error, ValueError) as error:
        raise JournalCorruptError(f"invalid record in a batch with a valid checksum: {error}") from error
    if position != len(body):
        raise JournalCorruptError("incomplete record in a batch with a valid checksum")
    return records
