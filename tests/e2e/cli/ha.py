"""Runs the command line as a user does, and finds what a run leaves behind."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from tests import machine
from tests.programs import unavailable

COMMAND = [sys.executable, "-m", "ha.cli.main"]
UP_OPTIONS = os.environ.get("HA_UP_OPTIONS", "").split()
"""For the clusters that tests share. With ``--real``, they run the real programs."""
_INSTALLED = {"XDG_CACHE_HOME": os.environ.get("XDG_CACHE_HOME") or str(Path.home() / ".cache")} if UP_OPTIONS else {}
"""A test has another home, but needs the programs of `ha install`."""


def ha(
    *arguments: str | Path, home: Path | None = None, cwd: Path | None = None, timeout_s: float = 100
) -> subprocess.CompletedProcess[str]:
    """Run a command to its end."""
    environment = os.environ | ({"HOME": str(home), **_INSTALLED} if home else {})
    return subprocess.run(
        [*COMMAND, *map(str, arguments)],
        capture_output=True,
        text=True,
        timeout=timeout_s,
        env=environment,
        cwd=cwd,
        check=False,
    )


def wait_for_output(*arguments: str, home: Path, containing: str = "") -> str:
    """Repeat a command until it succeeds and prints a text. Return its output.

    A shared cluster may still be recovering from an earlier test. On a busy machine, a health check can time out.
    """
    deadline_s = time.monotonic() + 40
    while True:
        done = ha(*arguments, home=home)
        if done.returncode == 0 and containing in done.stdout:
            return done.stdout
        assert time.monotonic() < deadline_s, done.stdout + done.stderr


def passing_run(file: str | Path, directory: Path, *options: str, seed: int, timeout_s: float = 100) -> dict:
    """Return the result of a run that must pass. Only tests at idle priority run at the same time.

    In CI, a run without a verdict fails. Elsewhere, the test is skipped if other programs keep the machine too busy.
    """
    with machine.alone():
        done = ha("run", file, "--json", "--seed", str(seed), "--out", directory, *options, timeout_s=timeout_s)
    if done.returncode == 3 and "too busy" in done.stdout + done.stderr:
        unavailable(f"the machine was too busy for a verdict; the run is in {directory}\n{done.stderr}")
    assert done.returncode == 0, done.stdout + done.stderr
    return json.loads(done.stdout)


@contextmanager
def started(*arguments: str | Path) -> Iterator[subprocess.Popen[bytes]]:
    """Start a command. Kill it at the end, so that a test that fails leaves no cluster to slow down the next ones."""
    with subprocess.Popen([*COMMAND, *map(str, arguments)], stdout=subprocess.DEVNULL) as process:
        try:
            yield process
        finally:
            process.kill()


def wait_until(condition: Callable[[], object], process: subprocess.Popen[bytes]) -> None:
    """Wait for a condition that a running command brings about."""
    while not condition():
        assert process.poll() is None, "the command ended first"
        time.sleep(0.02)


def processes_of(directory: Path) -> list[int]:
    """Every process that works in or for a run directory: it is open as a log, a disk or an argument there."""
    found = []
    for entry in Path("/proc").iterdir():
        if not entry.name.isdecimal() or int(entry.name) == os.getpid():
            continue
        try:
            command = (entry / "cmdline").read_bytes().decode(errors="replace")
            files = [str(descriptor.readlink()) for descriptor in (entry / "fd").iterdir()]
            state = (entry / "stat").read_text().rpartition(") ")[2][0]
        except (FileNotFoundError, ProcessLookupError, PermissionError):
            continue
        if state != "Z" and (str(directory) in command or any(file.startswith(str(directory)) for file in files)):
            found.append(int(entry.name))
    return found


def wait_gone(directory: Path, *, within_s: float) -> list[int]:
    """Wait until no process of a run directory is left; the ones that still are after `within_s`."""
    deadline = time.monotonic() + within_s
    while left := processes_of(directory):
        if time.monotonic() > deadline:
            return left
        time.sleep(0.02)
    return []
