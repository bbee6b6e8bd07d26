"""``ha report``: show a finished run again."""

from __future__ import annotations

import argparse
from pathlib import Path

import msgspec

from ha.cli import errors
from ha.cli.console import show_summary
from ha.cli.errors import CommandError
from ha.cli.json_output import show_json
from ha.cli.run_directory import RUNS
from ha.live import replay
from ha.report.directory import RESULT, RunDirectoryError, load, write


def report(arguments: argparse.Namespace) -> int:
    directory = (arguments.directory or _newest_run()).absolute()
    try:
        run = load(directory)
    except RunDirectoryError as error:
        raise CommandError(str(error), errors.BAD_INPUT) from error
    run = msgspec.structs.replace(run, result=msgspec.structs.replace(run.result, run_dir=str(directory)))  # if moved
    write(run, directory, replay=replay.render(run))
    if arguments.json:
        show_json(run.result)
    else:
        show_summary(run, verbose=arguments.verbose)
    return errors.OF_VERDICT[run.result.verdict]


def _newest_run() -> Path:
    """The run directory written last. Raises CommandError if there is none."""
    results = list(RUNS.glob(f"*/{RESULT}"))
    if not results:
        raise CommandError(f"no finished run in {RUNS.absolute()}; give a run directory", errors.BAD_INPUT)
    return max(results, key=lambda path: path.stat().st_mtime).parent
