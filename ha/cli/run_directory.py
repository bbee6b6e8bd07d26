"""The directory that a run or a benchmark writes to."""

from __future__ import annotations

import shutil
import sys
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path

from ha.cli import errors
from ha.cli.errors import CommandError

RUNS = Path("runs")
"""Where new run directories are made, relative to the working directory."""
_LARGE_BYTES = 256 << 20
_BLOCK_BYTES = 512
"""The unit of ``st_blocks``."""


def run_directory(out: Path | None, name: str) -> Path:
    """Return `out`, or the path of a new directory in ``runs/``."""
    return (out or RUNS / f"{datetime.now(UTC):%Y%m%d-%H%M%S}-{name}").absolute()


def create_run_directory(out: Path | None, name: str) -> Path:
    """Create `out`, or a new directory in ``runs/``. Raises CommandError if it is not empty or not writable."""
    directory = run_directory(out, name)
    try:
        directory.mkdir(parents=True, exist_ok=True)
        in_use = any(directory.iterdir())
    except FileExistsError as error:
        raise CommandError(f"{directory}: not a directory", errors.BAD_INPUT) from error
    except OSError as error:
        raise CommandError(f"{directory}: cannot create directory: {error.strerror}", errors.BAD_INPUT) from error
    if in_use:
        raise CommandError(f"{directory}: not empty; choose a new or empty directory", errors.BAD_INPUT)
    return directory


def copy_inputs(directory: Path, files: Sequence[Path]) -> None:
    """Copy the input files. If two have the same name, the second gets a number."""
    kept = directory / "inputs"
    kept.mkdir()
    for number, file in enumerate(files, start=1):
        name = file.name if not (kept / file.name).exists() else f"{number}-{file.name}"
        shutil.copy(file, kept / name)


def warn_if_large(directory: Path) -> None:
    """Tell the user about a run that takes much disk space, because nothing deletes it."""
    size = sum(path.stat().st_blocks * _BLOCK_BYTES for path in directory.rglob("*") if not path.is_symlink())
    if size > _LARGE_BYTES:
        print(f"ha: note: {directory} takes {size >> 20} MiB, mostly the disks of the nodes", file=sys.stderr)
