"""Closed streams and readers that are gone."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from ha.control import errors


@pytest.mark.parametrize("redirect", [">&-", "<&- >&- 2>&-"])
def test_closed_stream_is_ignored(redirect: str) -> None:
    command = f"{sys.executable} -m ha.cli.main validate single-node {redirect}"
    done = subprocess.run(["bash", "-c", command], capture_output=True, text=True, timeout=30, check=False)
    assert (done.returncode, done.stderr) == (errors.OK, "")


@pytest.mark.parametrize(
    ("broken", "command"),
    [
        ("stdout", "validate single-node"),
        ("stderr", "validate no-such-thing"),
        ("stderr", "run no-such-thing"),
        ("stderr", "report no-such-directory"),
        ("stderr", "run single-node --world sim --seed 1"),  # its progress
    ],
)
def test_reader_that_is_gone_ends_a_command_without_a_verdict(broken: str, command: str, tmp_path: Path) -> None:
    reader, writer = os.pipe()
    os.close(reader)
    streams = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE} | {broken: writer}
    line = [sys.executable, "-m", "ha.cli.main", *command.split()]
    done = subprocess.run(line, cwd=tmp_path, text=True, timeout=60, check=False, **streams)
    os.close(writer)
    assert (done.returncode, done.stdout or done.stderr or "") == (errors.READER_GONE, "")
