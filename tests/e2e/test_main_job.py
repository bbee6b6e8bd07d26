"""The README's first command, with real processes: the verdict, the files, and that no process stays behind."""

from __future__ import annotations

import json
import re
import xml.etree.ElementTree as ET
from pathlib import Path

import pytest

from ha.control.past_runs import past_runs
from ha.world.real.scrubbing import deletion_notes
from tests.e2e.cli.ha import ha, passing_run, processes_of

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(200)]


@pytest.fixture(scope="module")
def default_run(tmp_path_factory: pytest.TempPathFactory) -> tuple[dict[str, object], Path]:
    """The result and the run directory of one default run."""
    directory = tmp_path_factory.mktemp("run") / "stacked-3"
    result = passing_run("topologies/stacked-3.yaml", directory, seed=1)
    return result, directory


def test_default_run_passes_with_evidence(default_run: tuple[dict, Path]) -> None:
    result, directory = default_run
    assert result["verdict"] == "pass"
    assert result["checks"]["linearizable"] is True
    assert result["checks"]["lost_writes"] == 0
    assert result["operations"]["write"]["ok"] >= 300
    assert {"fail", "info"} <= set(result["operations"]["write"])
    assert result["unavailability"]["write"]["longest_s"] <= result["unavailability"]["write"]["total_s"]
    assert result["seed"] == 1
    assert result["run_dir"] == str(directory)
    for fault in result["faults"]:
        assert fault["attested"] is True
        assert fault["evidence"]


def test_fault_hits_the_leader_and_recovery_is_measured(
    default_run: tuple[dict, Path],
) -> None:
    result, _ = default_run
    (victim,) = result["faults"][0]["nodes"]
    assert victim.startswith("control-plane-")
    for phase in ("load_balancer_detection", "raft_election", "first_write", "node_not_ready"):
        assert result["recovery"][phase] > 0, phase


def test_run_directory_is_complete(default_run: tuple[dict, Path]) -> None:
    result, directory = default_run
    assert json.loads((directory / "result.json").read_text()) == result
    assert ET.parse(directory / "junit.xml").getroot().get("failures") in (None, "0")
    report = (directory / "report.html").read_text()
    assert "http://" not in report.replace("http://www.w3.org", "")
    assert len(report) < 1_000_000
    operations = [json.loads(line) for line in (directory / "history.jsonl").read_text().splitlines()]
    assert sum(o["outcome"] == "ok" for o in operations) >= result["operations"]["write"]["ok"]
    assert (directory / "inputs" / "stacked-3.yaml").is_file()
    assert (directory / "logs" / "control-plane-1" / "etcd.log").is_file()


def test_run_directory_has_no_secrets_and_can_be_pruned(default_run: tuple[dict, Path]) -> None:
    _, directory = default_run
    files = [path for path in directory.rglob("*") if path.is_file()]
    assert [file for file in files if re.search(rb"PRIVATE KEY|LS0tLS1CRUdJTi|eyJhbGci", file.read_bytes())] == []
    assert [file for file in files if "etcd" in file.relative_to(directory).parts]
    assert not any(deletion_notes(directory))
    assert [run.protected for run in past_runs(directory)] == [None]


def test_no_process_stays_behind(default_run: tuple[dict, Path]) -> None:
    _, directory = default_run
    assert processes_of(directory) == []


def test_report_command_shows_the_same_result(default_run: tuple[dict, Path]) -> None:
    result, directory = default_run
    again = ha("report", directory, "--json")
    assert again.returncode == 0, again.stderr
    assert json.loads(again.stdout) == result
