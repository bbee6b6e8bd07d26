"""The protocol of a source of packages, and the errors of an installation."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Protocol

from ha.spec.kubernetes.engines import Program
from ha.spec.problems import NOTES

_TIMEOUT_S = 900


class InstallationError(Exception):
    """A download, a check or the unpacking failed."""


class UnavailableError(InstallationError):
    """Trying again does not help: the version does not exist, or this machine lacks the means to install it."""


def combine(failures: Sequence[InstallationError], *advice: str) -> InstallationError:
    """Return one error for several attempts. A line that they share appears once, at its last place."""
    lines = [line for failure in failures for line in str(failure).splitlines()]
    distinct_lines = [line for i, line in enumerate(lines) if line not in lines[i + 1 :]]
    is_final = all(isinstance(failure, UnavailableError) for failure in failures)
    return (UnavailableError if is_final else InstallationError)("\n".join([*distinct_lines, *advice]))


def warn_of(failures: Sequence[InstallationError]) -> None:
    """Report failed downloads and checks, although a later attempt has succeeded."""
    for failure in failures:
        if not isinstance(failure, UnavailableError):
            NOTES.warning("%s", failure)


class Progress(Protocol):
    def step(self, description: str, total_bytes: int | None = None) -> None:
        """Begin the next step."""

    def advance(self, count_bytes: int) -> None:
        """Count downloaded bytes. Any thread may call this."""


class Source(Protocol):
    title: str

    def versions(self, program: Program, wanted: str | None) -> list[str]:
        """Return the versions on offer. It may return only those that match `wanted`. Raises InstallationError."""

    def unpack(self, program: Program, version: str, directory: Path, destination: Path) -> str:
        """Download and verify a program, and create `directory`/bin. It must also work when moved to `destination`.

        Returns the version, which differs if the source had to refresh its index.
        """


def run_tool(command: Sequence[str], work: Path) -> subprocess.CompletedProcess[str]:
    """Run a package manager in the directory `work`. Raises InstallationError if it cannot start, or times out."""
    try:
        return subprocess.run(  # noqa: S603  (`ha.spec` has checked the names of packages)
            command,
            cwd=work,
            env=os.environ | {"LC_ALL": "C"},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=_TIMEOUT_S,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise InstallationError(f"{command[0]} failed: {error}") from error
