"""The notes and errors of a command, on stderr: text for a person, or data for `ha.api`."""

from __future__ import annotations

import sys
from contextvars import ContextVar
from typing import Literal, TypeAlias

import msgspec

from ha.control.escaping import escape

Kind: TypeAlias = Literal["error", "logs", "note", "prompt"]
VARIABLE = "HA_MESSAGES_AS_DATA"
"""The environment variable with which a parent process sets `AS_DATA`."""
AS_DATA = ContextVar(VARIABLE, default=False)
PREFIXES = {"error": "ha: ", "logs": "    logs: ", "note": "ha: note: ", "prompt": "ha: "}
_MARK = "ha-message "


def show_message(kind: Kind, text: str) -> None:
    """Print a message. As data it starts a new line, because a user's module may have left one open."""
    data = f"\n{_MARK}{msgspec.json.encode([kind, escape(text)]).decode()}"
    print(data if AS_DATA.get() else PREFIXES[kind] + text, file=sys.stderr)  # noqa: T201


def show_notes(*notes: str) -> None:
    for note in notes:
        show_message("note", note)


def read_message(line: str) -> tuple[Kind | None, str]:
    """Return the kind and the text of a line of stderr. Other output has no kind."""
    if line.startswith(_MARK):
        return msgspec.json.decode(line.removeprefix(_MARK), type=tuple[Kind, str])
    return None, line
