"""Lenient access to the fields of another tool's file: what is missing or has another type is empty."""

from __future__ import annotations

import re
from pathlib import Path

from ha.spec.parse import Mapping, Node, Scalar, Sequence, plain_value


def child(node: Node | None, *keys: str) -> Node | None:
    """Return the value below nested keys."""
    for key in keys:
        node = node.entries[key].value if isinstance(node, Mapping) and key in node.entries else None
    return node


def text(node: Node | None, *keys: str) -> str:
    found = child(node, *keys)
    return found.text if isinstance(found, Scalar) and found.value is not None else ""


def items(node: Node | None, *keys: str) -> list[Node]:
    found = child(node, *keys)
    return found.items if isinstance(found, Sequence) else []


def api_group(document: Node) -> str:
    return text(document, "apiVersion").partition("/")[0]


def valid_name(given: str, path: Path) -> str:
    """Return a name that ha accepts: the given one, or else that of the file."""
    name = re.sub(r"[^a-z0-9]+", "-", (given or path.stem).lower())[:60].strip("-") or "mine"
    return name if plain_value(name) == name else f"my-{name}"
