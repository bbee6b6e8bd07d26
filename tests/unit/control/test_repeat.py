from __future__ import annotations

import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from ha.control.repeat import command
from tests.programs import require

WORDS = ["run", "my files/a.yaml", "--seed", "7"]


@pytest.fixture
def uv(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A uv in a directory that is the PATH, whose environment is in use."""
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("UV", str(tmp_path / "uv"))
    monkeypatch.setenv("VIRTUAL_ENV", sys.prefix)
    (tmp_path / "uv").write_text("#!/bin/sh\n")
    (tmp_path / "uv").chmod(0o755)
    return tmp_path / "uv"


def test_command_uses_uv_run_where_ha_was_started_by_it(uv: Path) -> None:
    assert command(WORDS) == "uv run ha run 'my files/a.yaml' --seed 7"


def test_uv_outside_the_path_is_named_by_its_full_path(uv: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "/nowhere")
    assert command(WORDS) == f"{uv} run ha run 'my files/a.yaml' --seed 7"


@pytest.mark.parametrize("variable", ["UV", "VIRTUAL_ENV"])
def test_activated_environment_and_uvx_need_no_uv_run(variable: str, uv: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(variable)
    assert command(WORDS) == "ha run 'my files/a.yaml' --seed 7"


def test_uv_run_sets_the_variables(monkeypatch: pytest.MonkeyPatch) -> None:
    for variable in ("UV", "VIRTUAL_ENV"):
        monkeypatch.delenv(variable, raising=False)
    source = "from ha.control.repeat import command; print(command(['--version']))"
    line = [require("uv"), "run", "--offline", "--no-sync", "python", "-c", source]
    done = subprocess.run(line, capture_output=True, text=True, timeout=60, check=True)
    assert shlex.split(done.stdout) == ["uv", "run", "ha", "--version"]
