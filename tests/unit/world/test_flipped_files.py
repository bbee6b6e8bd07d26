"""Which bit of a real program's files is flipped, and when it is repaired."""

import os
from random import Random

import pytest

from ha.world.real.disk_corruption import SET_UP_MARK, flip_bit


@pytest.fixture
def data(tmp_path):
    data = tmp_path / "server/data"
    data.mkdir(parents=True)
    for path in (data / "server.conf", data.parent / SET_UP_MARK):
        path.write_bytes(b"x" * 1000)
        os.utime(path, (1, 1))
    return data


def test_only_bytes_that_the_program_wrote_are_flipped(tmp_path, data):
    assert flip_bit(tmp_path, None, Random(1)) is None
    (data / "0.wal").write_bytes(bytes(5000) + b"x" + bytes(5000))
    flipped = flip_bit(tmp_path, None, Random(1))
    assert (flipped.name, flipped.offset, flipped.repair()) == ("server/data/0.wal", 5000, True)
    flipped = flip_bit(tmp_path, None, Random(1), "*.conf")
    assert (flipped.name, flipped.repair()) == ("server/data/server.conf", True)
    assert flip_bit(tmp_path, None, Random(1), "snap/*") is None


@pytest.mark.parametrize(
    ("change", "is_repaired"),
    [(lambda old: old + b"more", True), (lambda old: b"sum" + old[3:] + b"more", False), (lambda old: old, False)],
    ids=["appended", "new header", "rewritten with the flipped value"],
)
def test_a_rewritten_block_is_left_alone(tmp_path, data, change, is_repaired):
    file, content = data / "state", bytes(3000) + b"x"
    file.write_bytes(content)
    flipped = flip_bit(tmp_path, None, Random(1))
    file.write_bytes(changed := change(file.read_bytes()))
    os.utime(file, (2, 2))
    assert flipped.repair() == is_repaired
    assert file.read_bytes() == (change(content) if is_repaired else changed)
