"""``ha doctor``: check whether this machine can run clusters, and with which timings."""

from __future__ import annotations

import argparse
from pathlib import Path

from rich.table import Table
from rich.text import Text

from ha.cli.console import show
from ha.cli.json_output import show_json
from ha.control import errors
from ha.world.real.doctor import examine

_STYLES = {"ok": "green", "warning": "yellow", "missing": "dim", "error": "red"}


def doctor(arguments: argparse.Namespace) -> int:
    findings = examine(Path.cwd())
    fit = all(finding.grade != "error" for finding in findings)
    if arguments.json:
        show_json({"fit": fit, "findings": findings})
    else:
        table = Table(box=None, padding=(0, 2, 0, 0), show_header=False)
        for _ in range(4):
            table.add_column(overflow="fold")  # a command or a path that is cut off cannot be used
        for finding in findings:
            table.add_row(Text(finding.grade, _STYLES[finding.grade]), finding.what, finding.found, finding.advice)
        show(table)
    return errors.OK if fit else errors.FAILED
