"""Databases, read by the description of the format. `tests/e2e/model/etcd/test_backup.py` reads one with etcd."""

from __future__ import annotations

from collections.abc import Iterator
from struct import unpack_from

import pytest

from ha.model.etcd.bolt import PAGE_BYTES, encode_database


def elements(database: bytes, page: int) -> Iterator[tuple[bytes, bytes]]:
    """Yield the items of a tree in order."""
    start = page * PAGE_BYTES
    number, kind, total, _ = unpack_from("<QHHL", database, start)
    assert number == page
    for at in range(start + 16, start + 16 + 16 * total, 16):
        if kind == 1:
            distance, key_bytes, child = unpack_from("<LLQ", database, at)
            first, *others = elements(database, child)
            assert first[0] == database[at + distance : at + distance + key_bytes]
            yield first
            yield from others
        else:
            assert kind == 2
            _, distance, key_bytes, value_bytes = unpack_from("<LLLL", database, at)
            value = at + distance + key_bytes
            yield database[at + distance : value], database[value : value + value_bytes]


@pytest.mark.parametrize("total", [0, 1, 5, 300, 30_000])
def test_items_can_be_read(total: int) -> None:
    many = [(b"%08d" % i, b"v" * (i % 50 if i % 100 else 3 * PAGE_BYTES)) for i in range(total)]
    *parts, first, second = encode_database({b"many": many, b"empty": [], b"few": [(b"a", b"1"), (b"b", b"")]})
    database = first + second + b"".join(parts)
    magic, _, page_bytes, _, root, _, free, pages = unpack_from("<LLLLQQQQ", database, 16)
    assert (magic, page_bytes, free, pages) == (0xED0CDAED, PAGE_BYTES, 2, len(database) // PAGE_BYTES)
    buckets = {name: int.from_bytes(value[:8], "little") for name, value in elements(database, root)}
    assert list(buckets) == [b"empty", b"few", b"many"]
    assert list(elements(database, buckets[b"many"])) == many
    assert list(elements(database, buckets[b"few"])) == [(b"a", b"1"), (b"b", b"")]
    assert list(elements(database, buckets[b"empty"])) == []
