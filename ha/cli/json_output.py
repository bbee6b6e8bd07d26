"""The output of ``--json``. Not in `ha.cli.console`, because rich takes longer to import than these commands run."""

from __future__ import annotations

import sys

import msgspec

from ha.control.escaping import escape_json


def show_json(value: object) -> None:
    """Print one JSON value on one line of stdout."""
    sys.stdout.write(escape_json(msgspec.json.encode(value).decode()) + "\n")
