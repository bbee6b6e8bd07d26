from __future__ import annotations

import pytest

from ha.model.raft import JournalCorruptError
from ha.model.raft.records import (
    MAGIC,
    Kind,
    Record,
    encode_batch,
    encode_first_batch,
    encode_record,
    read_batches,
    read_records,
)


def file_of(first: bytes, *bodies: bytes) -> bytes:
    data = b"".join(encode_first_batch([first]))
    for body in bodies:
        data += encode_batch(body, len(data))
    return data


def test_records_round_trip() -> None:
    records = [Record(Kind.ENTRY, 7, 3, b"command"), Record(Kind.VOTE, 3, 0, b"a"), Record(Kind.TRUNCATE, 7, 0, b"")]
    body = b"".join(encode_record(*record) for record in records)
    bodies, end = read_batches(file_of(body, body))
    assert [read_records(body) for body in bodies] == [records, records]
    assert end == len(file_of(body, body))


@pytest.mark.parametrize("padding", [b"", b"\0", b"\0" * 4096])
def test_a_last_batch_torn_at_any_byte_is_dropped(padding: bytes) -> None:
    whole, kept = file_of(b"first", b"second", b"third"), file_of(b"first", b"second")
    for cut in range(len(kept), len(whole)):
        bodies, end = read_batches(whole[:cut] + padding)
        assert bodies == [b"first", b"second"]
        assert end == len(kept)


def test_damage_before_a_valid_batch_is_an_error() -> None:
    """The damaged batch was durable and perhaps acknowledged, so dropping it could lose data."""
    data = file_of(b"first", b"second", b"third")
    start, end = len(file_of(b"first")), len(file_of(b"first", b"second"))
    for position in range(start, end):
        damaged = bytearray(data)
        damaged[position] ^= 1
        with pytest.raises(JournalCorruptError, match=f"damaged at byte {start}"):
            read_batches(bytes(damaged))


def test_a_file_without_a_valid_first_batch_is_an_error() -> None:
    data = file_of(b"first")
    for damaged in (b"", bytes(100), data[:-1], b"x" + data):
        with pytest.raises(JournalCorruptError, match="damaged at byte 0"):
            read_batches(damaged)


def test_a_journal_inside_a_torn_command_is_not_read_as_a_batch() -> None:
    copied = MAGIC + file_of(b"another", b"journal")
    whole = file_of(b"first", b"command: " + copied + b" end")
    assert read_batches(whole[:-1])[0] == [b"first"]


def test_a_batch_with_an_incomplete_record_is_an_error() -> None:
    with pytest.raises(JournalCorruptError):
        read_records(encode_record(Kind.ENTRY, 1, 1, b"command")[:-1])
    with pytest.raises(JournalCorruptError):
        read_records(b"\x63" + encode_record(Kind.ENTRY, 1, 1, b"")[1:])


def test_the_first_batch_does_not_copy_its_pieces() -> None:
    pieces = [b"one", b"", bytes(2000), b"four"]
    batch = encode_first_batch(pieces)
    assert all(written is piece for written, piece in zip(batch[1:], pieces, strict=True))
    data = b"".join(batch)
    assert data == file_of(b"".join(pieces))
    assert read_batches(data + bytes(512)) == ([b"".join(pieces)], len(data))
