"""Reads and writes a bolt database: the file format of the real etcd's store.

A database consists of pages. Pages 0 and 1 describe it, and page 2 lists the free pages, of which we write none. A
bucket is a B+ tree whose keys are sorted. The root bucket contains the other buckets. A small one may be inline: its
only page follows its name. A node that does not fit into one page continues in the pages that follow. All numbers are
little-endian.

Only pages 0 and 1 have a checksum. The reader checks the structure of the others, and cannot detect a changed value.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator, Mapping
from itertools import chain, pairwise
from struct import Struct
from struct import error as struct_error
from typing import TypeAlias

PAGE_BYTES = 4096

_PAGE = Struct("<QHHL")
"""Number, kind, number of elements, number of additional pages."""
_BRANCH, _LEAF, _DESCRIPTION, _FREE_LIST = 1, 2, 4, 16
_LEAF_ELEMENT = Struct("<LLLL")
"""Whether it is a bucket, distance to its key, size of key and value. The value follows the key."""
_BRANCH_ELEMENT = Struct("<LL")
"""Distance to its key, size of the key. The number of its page follows."""
_NUMBER = Struct("<Q")
_BUCKET = Struct("<QQ")
"""Number of the root page, sequence number."""
_DATABASE = Struct("<LLLLQQQQQ")
"""Magic number, version, size of a page, flags, root bucket, page of the free list, number of pages, transaction."""
_MAGIC, _VERSION = 0xED0CDAED, 2

_Item: TypeAlias = tuple[bytes, bytes]


class DamagedDatabaseError(Exception):
    """The file is not a complete database."""


def decode_database(data: bytes) -> dict[bytes, dict[bytes, bytes]]:
    """Return the items of each bucket, sorted by their keys. Raises DamagedDatabaseError."""
    try:
        reader = _Reader(data)
        return {name: dict(reader.read_bucket(value)) for name, value in reader.read_tree(reader.root)}
    except struct_error as error:
        raise DamagedDatabaseError("a node ends too early") from error


class _Reader:
    def __init__(self, data: bytes) -> None:
        self._data = memoryview(data)
        self._page_bytes = _read_description(data, 0)[2]
        newest = max(_read_description(data, 0), _read_description(data, self._page_bytes), key=lambda one: one[-1])
        self.root, size_bytes = newest[4], newest[7] * self._page_bytes
        if len(data) < size_bytes:
            raise DamagedDatabaseError(f"it is truncated: {len(data)} of {size_bytes} bytes")
        self._visited: set[int] = set()

    def read_bucket(self, header: bytes) -> list[_Item]:
        root, _ = _BUCKET.unpack_from(header)
        return self.read_tree(root) if root else _read_leaf(memoryview(header)[_BUCKET.size :])

    def read_tree(self, root: int) -> list[_Item]:
        items, pending = [], [root]
        while pending:
            node = self._read_node(pending.pop())
            _, kind, total, _ = _PAGE.unpack_from(node)
            if kind == _BRANCH:
                size = _BRANCH_ELEMENT.size + _NUMBER.size
                starts = range(_PAGE.size + _BRANCH_ELEMENT.size, _PAGE.size + total * size, size)
                pending += [_NUMBER.unpack_from(node, start)[0] for start in reversed(starts)]
            else:
                items += _read_leaf(node)
        if any(first[0] >= second[0] for first, second in pairwise(items)):
            raise DamagedDatabaseError(f"the keys below page {root} are not sorted")
        return items

    def _read_node(self, page: int) -> memoryview:
        rest = self._data[page * self._page_bytes :]
        if page in self._visited or len(rest) < _PAGE.size or _PAGE.unpack_from(rest)[0] != page:
            raise DamagedDatabaseError(f"page {page} is missing, misplaced or used twice")
        self._visited.add(page)
        return rest[: (1 + _PAGE.unpack_from(rest)[3]) * self._page_bytes]


def _read_description(data: bytes, start: int) -> tuple[int, ...]:
    """Return the fields of `_DATABASE`. bolt falls back to the older page, which would lose data silently here."""
    text = data[start + _PAGE.size : start + _PAGE.size + _DATABASE.size + _NUMBER.size]
    if len(text) < _DATABASE.size + _NUMBER.size or _DATABASE.unpack_from(text)[:2] != (_MAGIC, _VERSION):
        raise DamagedDatabaseError("it does not begin like a bolt database")
    if text[_DATABASE.size :] != _NUMBER.pack(_fnv_1a(text[: _DATABASE.size])):
        raise DamagedDatabaseError("the checksum of its header is wrong")
    return _DATABASE.unpack_from(text)


def _read_leaf(node: memoryview) -> list[_Item]:
    page, kind, total, _ = _PAGE.unpack_from(node)
    if kind != _LEAF:
        raise DamagedDatabaseError(f"page {page} is not a node of a tree")
    items = []
    for start in range(_PAGE.size, _PAGE.size + total * _LEAF_ELEMENT.size, _LEAF_ELEMENT.size):
        _, distance, key_bytes, value_bytes = _LEAF_ELEMENT.unpack_from(node, start)
        middle = start + distance + key_bytes
        if middle + value_bytes > len(node):
            raise DamagedDatabaseError(f"an item ends outside of page {page}")
        items.append((bytes(node[start + distance : middle]), bytes(node[middle : middle + value_bytes])))
    return items


def encode_database(buckets: Mapping[bytes, Iterable[_Item]]) -> Iterator[bytes]:
    """Yield the pages from 2 on, then pages 0 and 1. The items of a bucket must be sorted by their keys."""
    writer = _Writer()
    yield writer.encode(_FREE_LIST, 0, b"")
    roots = []
    for name in sorted(buckets):
        root = yield from writer.encode_tree(buckets[name])
        roots.append((name, _BUCKET.pack(root, 0)))
    root = yield from writer.encode_tree(roots, are_buckets=True)
    for number in (0, 1):
        text = _DATABASE.pack(_MAGIC, _VERSION, PAGE_BYTES, 0, root, 0, 2, writer.pages_total, number)
        page = _PAGE.pack(number, _DESCRIPTION, 0, 0) + text + _NUMBER.pack(_fnv_1a(text))
        yield page.ljust(PAGE_BYTES, b"\0")


class _Writer:
    def __init__(self) -> None:
        self.pages_total = 2

    def encode(self, kind: int, elements_total: int, body: bytes) -> bytes:
        """Encode the next node."""
        more = (_PAGE.size + len(body) - 1) // PAGE_BYTES
        head = _PAGE.pack(self.pages_total, kind, elements_total, more)
        self.pages_total += 1 + more
        return (head + body).ljust(PAGE_BYTES * (1 + more), b"\0")

    def encode_tree(self, items: Iterable[_Item], *, are_buckets: bool = False) -> Generator[bytes, None, int]:
        """Yield the nodes of a tree, and return the number of its root."""
        nodes: list[tuple[bytes, int]] = []
        for group in _groups(items):
            nodes.append((group[0][0] if group else b"", self.pages_total))
            yield self.encode(_LEAF, len(group), _encode_leaf(group, are_buckets=are_buckets))
        while len(nodes) > 1:
            children, nodes = nodes, []
            for group in _groups((key, _NUMBER.pack(page)) for key, page in children):
                nodes.append((group[0][0], self.pages_total))
                yield self.encode(_BRANCH, len(group), _encode_branch(group))
        return nodes[0][1]


def _groups(items: Iterable[_Item]) -> Iterator[list[_Item]]:
    """Split items into nodes of about one page. Without items there is one empty node."""
    group: list[_Item] = []
    size_bytes = _PAGE.size
    for key, value in items:
        item_bytes = _LEAF_ELEMENT.size + len(key) + len(value)
        if len(group) > 1 and size_bytes + item_bytes > PAGE_BYTES:
            yield group
            group, size_bytes = [], _PAGE.size
        group.append((key, value))
        size_bytes += item_bytes
    yield group


def _encode_leaf(items: list[_Item], *, are_buckets: bool) -> bytes:
    heads, distance = [], len(items) * _LEAF_ELEMENT.size
    for key, value in items:
        heads.append(_LEAF_ELEMENT.pack(are_buckets, distance, len(key), len(value)))
        distance += len(key) + len(value) - _LEAF_ELEMENT.size
    return b"".join(chain(heads, *items))


def _encode_branch(children: list[_Item]) -> bytes:
    heads, distance = [], len(children) * (_BRANCH_ELEMENT.size + _NUMBER.size)
    for key, page in children:
        heads.append(_BRANCH_ELEMENT.pack(distance, len(key)) + page)
        distance += len(key) - _BRANCH_ELEMENT.size - _NUMBER.size
    return b"".join(chain(heads, [key for key, _ in children]))


def _fnv_1a(data: bytes) -> int:
    """Return the 64-bit FNV-1a hash."""
    value = 0xCBF29CE484222325
    for byte in data:
        value = (value ^ byte) * 0x100000001B3 & 0xFFFF_FFFF_FFFF_FFFF
    return value
