from __future__ import annotations

from random import Random

import pytest

from ha.model.raft import snapshots
from ha.model.raft.journal import Snapshot
from ha.model.raft.snapshots import Incoming, Transfer, pack, unpack

SIZES = [0, 1, 300, 5, 1500, 0, 1000, 40]


@pytest.fixture
def parts(monkeypatch) -> list[bytes]:
    monkeypatch.setattr(snapshots, "PIECE_BYTES", 600)
    monkeypatch.setattr(snapshots, "CHUNK_BYTES", 400)
    random = Random(1)
    return [random.randbytes(size) for size in SIZES]


def received(snapshot: Snapshot) -> Snapshot:
    """Transfer a snapshot, and deliver every chunk twice."""
    transfer = Transfer(snapshot)
    incoming = Incoming("leader", transfer.next_chunk(7, 1))
    for _ in range(100):
        chunk = transfer.next_chunk(7, 1)
        assert chunk.total_bytes == snapshot.size_bytes
        incoming.add(chunk)
        result = incoming.add(chunk)
        if isinstance(result, Snapshot):
            return result
        assert result > transfer.offset
        transfer.offset = result
    raise AssertionError("it never ends")


def test_a_snapshot_of_several_pieces_round_trips(parts: list[bytes]) -> None:
    pieces = list(pack(parts))
    assert len(pieces) == 3
    arrived = received(Snapshot(9, 3, pieces))
    assert (arrived.index, arrived.term) == (9, 3)
    assert list(unpack(b"".join(arrived.pieces))) == parts


def test_a_snapshot_of_one_piece_round_trips(parts: list[bytes]) -> None:
    """After a restart a snapshot has one piece."""
    whole = b"".join(pack(parts))
    assert received(Snapshot(9, 3, [whole])).pieces == [whole]


def test_pack_takes_parts_lazily(parts: list[bytes]) -> None:
    remaining = iter(parts)
    next(pack(remaining))
    assert list(remaining) == parts[5:]
