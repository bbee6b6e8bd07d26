"""``ha schema``: the JSON Schema of the files."""

from __future__ import annotations

import argparse

from ha.cli.json_output import show_json
from ha.control import errors
from ha.spec import schema as json_schema


def schema(arguments: argparse.Namespace) -> int:
    show_json(json_schema.schema(arguments.kind))
    return errors.OK
