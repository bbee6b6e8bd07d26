"""The options for Docker. No engine runs here, so the tests load the seccomp profile themselves."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.e2e.world.in_fabric import require_namespaces

ROOT = Path(__file__).parents[2]
PROFILE = ROOT / ".devcontainer" / "seccomp.json"
HA = Path(sys.executable).with_name("ha")


def under(profile: Path) -> list[str | Path]:
    """Return the words that start ha with a profile."""
    require_namespaces()
    return [sys.executable, ROOT / "tests" / "seccomp_profile.py", profile, HA]


def json_output(*command: str | Path) -> dict:
    return json.loads(subprocess.run([*command, "--json"], stdout=subprocess.PIPE, check=False).stdout)


def working_jobs(*ha: str | Path) -> set[str]:
    return {job["name"] for job in json_output(*ha, "doctor")["jobs"] if job["works"]}


def test_the_profile_prevents_no_job(tmp_path: Path) -> None:
    without_mount = tmp_path / "seccomp.json"
    without_mount.write_text(PROFILE.read_text().replace('"mount", ', ""))

    unrestricted = working_jobs(HA)
    assert working_jobs(*under(PROFILE)) == unrestricted
    assert working_jobs(*under(without_mount)) < unrestricted


def test_faults_reach_a_system_under_the_profile(tmp_path: Path) -> None:
    system = ROOT / "tests" / "data" / "platform" / "store.yaml"
    result = json_output(*under(PROFILE), "run", system, "--set", "sync=never", "--seed", "1", "--out", tmp_path)

    assert {fault["fault"] for fault in result["faults"] if fault["attested"]} == {"partition", "power-cut"}
    assert result["convicted_by"] == ["linearizability"]


@pytest.mark.parametrize("file", ["docs/guides/docker.md", ".github/workflows/ci.yml"])
def test_options_are_those_of_the_development_container(file: str) -> None:
    options = json.loads((ROOT / ".devcontainer" / "devcontainer.json").read_text())["runArgs"]
    words = (ROOT / file).read_text().split()
    assert {option.replace("${localWorkspaceFolder}/", "") for option in options} <= set(words)
