"""The scenarios that 0.3.0 saved run in another folder, with the copies of the user's files."""

import json
import shutil
from pathlib import Path

import pytest

from tests.compatibility.test_stored_files import FOURTH
from tests.e2e.cli.ha import ha, passing_run
from tests.e2e.world.in_fabric import require_namespaces


@pytest.fixture
def stored(tmp_path: Path) -> Path:
    require_namespaces()
    return shutil.copytree(FOURTH, tmp_path / "stored")


def test_a_repro_file_breaks_the_promise_of_the_user_again(stored: Path, tmp_path: Path) -> None:
    done = ha("run", stored / "system-repro.yaml", "--json", "--out", tmp_path / "run")
    assert done.returncode == 1, done.stdout + done.stderr
    result = json.loads(done.stdout)
    assert result["convicted_by"] == ["own"]
    assert "was issued twice" in result["reason"]


def test_the_sound_system_keeps_that_promise(stored: Path, tmp_path: Path) -> None:
    result = passing_run(stored / "promise-run/inputs/ids.yaml", tmp_path / "run", seed=2)
    assert [claim["held"] for claim in result["claims"] if claim["checker"] == "own"] == [True]


def test_a_runbook_finds_its_scripts(stored: Path, tmp_path: Path) -> None:
    passing_run(stored / "runbook-run/repeat.yaml", tmp_path / "run", seed=4)
    assert "keeping 7 backups" in (tmp_path / "run/logs/etcd-1/step_command.log").read_text()
