"""``ha doctor``: show which jobs work on this machine, each check, and the cures."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from pathlib import Path

from rich.table import Table
from rich.text import Text

from ha.cli.console import show
from ha.cli.json_output import show_json
from ha.control import errors
from ha.world.real.doctor import Finding, Job, examine, jobs

_STYLES = {"ok": "green", "warning": "yellow", "missing": "dim", "error": "red"}


def doctor(arguments: argparse.Namespace) -> int:
    findings = examine(Path.cwd())
    fit = all(finding.grade != "error" for finding in findings)
    if arguments.json:
        show_json({"fit": fit, "jobs": jobs(findings), "findings": findings})
    else:
        _show_jobs(jobs(findings))
        _show_checks(findings)
        _show_cures(findings)
    return errors.OK if fit else errors.FAILED


def _show_jobs(decided: Sequence[Job]) -> None:
    show(Text("What works here", "bold"))
    table = _table()
    for job in decided:
        if job.works:
            table.add_row(Text("yes", "green"), job.name)
        else:
            table.add_row(Text("no", "red"), job.name, f"see {job.obstacle}")
    show(table)


def _show_checks(findings: Sequence[Finding]) -> None:
    show(Text("\nChecks", "bold"))
    table = _table()
    for finding in findings:
        table.add_row(Text(finding.grade, _STYLES[finding.grade]), finding.what, finding.found)
    show(table)


def _show_cures(findings: Sequence[Finding]) -> None:
    """Print each cure once. Its line is never wrapped, so that it can be copied."""
    for advice in dict.fromkeys(finding.advice for finding in findings if finding.advice):
        cured = [finding for finding in findings if finding.advice == advice]
        show(Text(f"\nTo fix {', '.join(finding.what for finding in cured)}:", "bold"))
        show(Text(f"  {advice}"), wrap=False)
        if command := cured[0].apparmor_command:
            show(Text("In place of the sysctl, this AppArmor profile allows only the command ha:", "bold"))
            show(Text(f"  {command}"), wrap=False)


def _table() -> Table:
    table = Table(box=None, padding=(0, 0, 0, 2), show_header=False)
    for _ in range(3):
        table.add_column(overflow="fold")  # a path that is cut off cannot be used
    return table
