"""Files that a release wrote still open, whole."""

import errno
import json
import os
import shutil
from pathlib import Path

import msgspec
import pytest

from ha.cli.fuzz_case import Reply
from ha.cli.main import main
from ha.control import errors
from ha.control.custom import SystemReport
from ha.control.local_clusters import local_cluster
from ha.fuzz.system_outcome import outcome_of
from ha.history.benchmark import BenchmarkResult
from ha.history.comparison import ComparisonResult
from ha.history.result import Result
from ha.report import check, directory
from ha.world.real import daemon
from tests.e2e.cli.ha import ha

RELEASES = Path(__file__).parents[1] / "data" / "releases"
SECOND, THIRD = RELEASES / "dd3a76e", RELEASES / "e1f88f1"
FOURTH = RELEASES / "d9ea77d6"


def name_of(path: Path) -> str:
    return str(path.relative_to(RELEASES))


def is_kept(stored: object, opened: object) -> bool:
    """Whether `opened` has every value of `stored`. It may have more fields."""
    if isinstance(stored, dict) and isinstance(opened, dict):
        return all(key in opened and is_kept(value, opened[key]) for key, value in stored.items())
    if isinstance(stored, list) and isinstance(opened, list):
        return len(stored) == len(opened) and all(map(is_kept, stored, opened))
    return stored == opened


def types(fields: dict) -> set:
    return {(name, type(value)) for name, value in fields.items()}


def decoded(path: Path, type_: type):
    value = msgspec.json.decode(path.read_bytes(), type=type_)
    assert is_kept(json.loads(path.read_bytes()), json.loads(msgspec.json.encode(value)))
    return value


@pytest.mark.parametrize("stored", sorted(path.parent for path in RELEASES.rglob("result.json")), ids=name_of)
def test_a_run_opens_where_it_was_copied_to(stored: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    copy = shutil.copytree(stored, tmp_path / "artifact")
    run = directory.load(copy)
    assert run.result == decoded(stored / "result.json", Result)
    assert len(run.events) == len((stored / "events.jsonl").read_bytes().splitlines())
    assert len(run.operations) == len((stored / "history.jsonl").read_bytes().splitlines())
    code = errors.OF_VERDICT[run.result.verdict]
    assert main(["report", str(copy)]) == code
    assert "artifact/report.html" in capsys.readouterr().out
    if run.result.system and "own" in run.result.system.promises:
        code = errors.INCONCLUSIVE  # ha check never runs the user's class
    assert main(["check", str(copy / "history.jsonl"), "--svg", str(tmp_path / "picture.svg")]) == code


@pytest.mark.parametrize(
    ("name", "type_", "text"),
    [("comparison.json", ComparisonResult, "Lose the leader"), ("benchmark.json", BenchmarkResult, "simulation?")],
)
def test_a_comparison_and_a_benchmark_open(name, type_, text, tmp_path, capsys) -> None:
    decoded(SECOND / name, type_)
    shutil.copy(SECOND / name, tmp_path)
    assert main(["report", str(tmp_path)]) == 0
    printed = capsys.readouterr().out
    assert text in printed
    assert f"{tmp_path}/report.html" in printed
    assert text in (tmp_path / "report.html").read_text()
    (tmp_path / name).write_text("{}")
    assert main(["report", str(tmp_path)]) == errors.BAD_INPUT


@pytest.mark.parametrize("number", [errno.EACCES, errno.EROFS])
@pytest.mark.parametrize(
    ("command", "code"),
    [
        (["report", "repair-run"], 0),
        (["report", "failed-system-run"], 1),
        (["report", str(SECOND)], 0),
        (["check", "failed-system-run/history.jsonl"], 1),
    ],
    ids=["passed", "failed", "benchmark", "history"],
)
def test_read_only_files_keep_their_verdict(command, code, number, monkeypatch, capsys) -> None:
    def refuse(*_: object, **__: object) -> None:  # permissions do not stop root
        raise OSError(number, os.strerror(number))

    monkeypatch.chdir(THIRD)
    monkeypatch.setattr(Path, "write_bytes", refuse)
    monkeypatch.setattr(Path, "write_text", refuse)
    assert main(command) == code
    printed, notes = capsys.readouterr()
    assert printed
    assert os.strerror(number) in notes


@pytest.mark.parametrize(("release", "verdict"), [(SECOND, "linearizable"), (THIRD, "not serializable")])
def test_a_check_opens(release: Path, verdict: str) -> None:
    assert decoded(release / "check.json", check.Checked).histories[0].verdict == verdict


@pytest.mark.parametrize("file", sorted(RELEASES.glob("*/*cluster.json")), ids=name_of)
def test_the_state_of_a_running_cluster_opens(file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    stored = json.loads(file.read_bytes())
    stored["pid"], stored["pid_started"] = daemon.identity()
    cluster = local_cluster("old")
    cluster.directory.mkdir(parents=True)
    cluster.file.write_text(json.dumps(stored))
    state = cluster.state()
    assert is_kept(stored, json.loads(msgspec.json.encode(state)))
    if state.shape.system is None:
        scheme = "http" if file.parent.name == "3edf6ea" else "https"
        assert state.shape.insecure == (scheme == "http")
        assert state.etcdctl_environment()["ETCDCTL_ENDPOINTS"].startswith(f"{scheme}://")


@pytest.mark.parametrize("file", sorted(RELEASES.glob("*/system-status.json")), ids=name_of)
def test_the_status_of_a_system_keeps_its_fields(file: Path) -> None:
    assert decoded(file, dict[str, list[SystemReport]])["clusters"][0].healthy


@pytest.mark.parametrize("file", sorted(RELEASES.glob("*/system-fuzz.json")), ids=name_of)
def test_the_search_of_a_system_keeps_its_fields(file, tmp_path, monkeypatch, capsys) -> None:
    async def perform(_workers, task):
        run = directory.load(THIRD / "failed-system-run")
        return Reply(outcome=outcome_of(task.scenario, run, [], str(task.destination)))

    monkeypatch.setattr("ha.cli.fuzz_system._perform", perform)
    monkeypatch.setattr("ha.cli.fuzz_runner._TICK_S", 0)
    monkeypatch.setattr("ha.cli.fuzz_system.require_runnable", lambda topology, _: topology)
    monkeypatch.chdir(tmp_path)
    assert main(["fuzz", str(THIRD / "systems/forgetful.yaml"), "--seed", "1", "--seeds", "1", "--json"]) == 1
    stored, today = json.loads(file.read_text()), json.loads(capsys.readouterr().out)
    assert types(stored) <= types(today)
    assert types(stored["failures"][0]) <= types(today["failures"][0])


@pytest.mark.slow
def test_the_doctor_keeps_the_names_and_fields_of_its_findings(tmp_path: Path) -> None:
    stored = json.loads((FOURTH / "doctor.json").read_text())
    today = json.loads(ha("doctor", "--json", cwd=tmp_path).stdout)
    assert types(stored) <= types(today)
    findings = {finding["what"]: finding for finding in today["findings"]}
    for finding in stored["findings"]:
        assert types(finding) <= types(findings[finding["what"]])
    assert {finding["grade"] for finding in findings.values()} <= {"ok", "warning", "missing", "error"}


@pytest.mark.slow
def test_every_yaml_file_is_valid() -> None:
    incomplete = FOURTH / "front-run/inputs"  # a run stores haproxy.cfg and keepalived.conf only inside repeat.yaml
    files = [str(file) for file in sorted(RELEASES.rglob("*.yaml")) if file.parent != incomplete]
    assert main(["validate", *files]) == 0


@pytest.mark.slow
@pytest.mark.parametrize("file", sorted(RELEASES.rglob("repro-*.yaml")), ids=name_of)
def test_a_repro_file_still_fails(file: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["run", str(file), "--json", "--out", str(tmp_path / "run")]) == 1
    printed, notes = capsys.readouterr()
    result, text = json.loads(printed), file.read_text()
    assert any(checker in text.splitlines()[0] for checker in result["convicted_by"])
    assert result["trace_digest"] in text or result["trace_digest"] in notes
