"""The steps of a transaction on lists, as plain data.

Each key holds a list, which is empty at the beginning. A transaction appends elements and reads whole lists. An element
is appended to a key at most once in a history, so a read shows which transactions wrote the list, and in which order.

In JSON a step is an array, as in Jepsen: ``["append", "x", 3]`` and ``["r", "x", [1, 3]]``.
"""

from __future__ import annotations

from typing import TypeAlias

import msgspec

Element: TypeAlias = int | str


class Append(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True, gc=False, tag="append"):
    """Add an element to the end of a list."""

    key: str
    element: Element


class ReadList(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True, gc=False, tag="r"):
    """Read a whole list."""

    key: str
    elements: tuple[Element, ...] | None = None
    """None: there was no response. An absent key is the empty list."""


Step: TypeAlias = Append | ReadList
