"""Files that a release wrote still open, whole."""

import json
import shutil
from pathlib import Path

import msgspec
import pytest

from ha.cli.local_clusters import local_cluster
from ha.cli.main import main
from ha.history.benchmark import BenchmarkResult
from ha.history.comparison import ComparisonResult
from ha.history.result import Result
from ha.report import benchmark, check, comparison_page, directory
from ha.world.real import daemon

RELEASES = Path(__file__).parents[1] / "data" / "releases"
LAST = RELEASES / "dd3a76e"
SHARED = Path(__file__).parents[3] / "shared" / "releases"
needs_shared = pytest.mark.skipif(not SHARED.is_dir(), reason="../shared/releases is missing")


def is_kept(stored: object, opened: object) -> bool:
    """Whether `opened` has every value of `stored`. It may have more fields."""
    if isinstance(stored, dict) and isinstance(opened, dict):
        return all(key in opened and is_kept(value, opened[key]) for key, value in stored.items())
    if isinstance(stored, list) and isinstance(opened, list):
        return len(stored) == len(opened) and all(map(is_kept, stored, opened))
    return stored == opened


def decoded(path: Path, type_: type):
    value = msgspec.json.decode(path.read_bytes(), type=type_)
    assert is_kept(json.loads(path.read_bytes()), json.loads(msgspec.json.encode(value)))
    return value


def check_run(stored: Path, copy: Path, capsys: pytest.CaptureFixture[str]) -> None:
    shutil.copytree(stored, copy, copy_function=shutil.copyfile)
    copy.chmod(0o755)
    run = directory.load(copy)
    assert run.result == decoded(stored / "result.json", Result)
    assert len(run.events) == len((stored / "events.jsonl").read_bytes().splitlines())
    assert len(run.operations) == len((stored / "history.jsonl").read_bytes().splitlines())
    capsys.readouterr()
    assert main(["report", str(copy)]) == 0
    assert f"{copy.name}/report.html" in capsys.readouterr().out
    assert main(["check", str(copy / "history.jsonl")]) == 0


def test_a_run_opens_where_it_was_copied_to(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    check_run(LAST / "run", tmp_path / "artifact", capsys)


def test_a_comparison_a_benchmark_and_a_check_open() -> None:
    assert "Lose the leader" in comparison_page.render(decoded(LAST / "comparison.json", ComparisonResult))
    assert "How fast is the simulation?" in benchmark.html(decoded(LAST / "benchmark.json", BenchmarkResult))
    assert decoded(LAST / "check.json", check.Checked).histories[0].verdict == "linearizable"


@pytest.mark.parametrize(("release", "scheme"), [("3edf6ea", "http"), ("dd3a76e", "https")])
def test_the_state_of_a_running_cluster_opens(
    release: str, scheme: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    stored = json.loads((RELEASES / release / "cluster.json").read_bytes())
    stored["pid"], stored["pid_started"] = daemon.identity()
    cluster = local_cluster("old")
    cluster.directory.mkdir(parents=True)
    cluster.file.write_text(json.dumps(stored))
    state = cluster.state()
    assert is_kept(stored, json.loads(msgspec.json.encode(state)))
    assert state.shape.insecure == (scheme == "http")
    assert state.etcdctl_environment()["ETCDCTL_ENDPOINTS"].startswith(f"{scheme}://")


@needs_shared
@pytest.mark.slow
def test_every_shared_yaml_file_is_valid() -> None:
    files = sorted(map(str, SHARED.rglob("*.yaml")))
    assert files
    assert main(["validate", *files]) == 0


@needs_shared
def test_every_shared_run_opens(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    results = sorted(SHARED.rglob("result.json"))
    assert results
    for i, result in enumerate(results):
        check_run(result.parent, tmp_path / f"artifact-{i}", capsys)


@needs_shared
def test_every_shared_repro_file_still_fails(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    files = sorted(SHARED.rglob("repro-*.yaml"))
    assert files
    for i, file in enumerate(files):
        assert main(["run", str(file), "--json", "--out", str(tmp_path / str(i))]) == 1
        printed, notes = capsys.readouterr()
        result, text = json.loads(printed), file.read_text()
        assert any(checker in text.splitlines()[0] for checker in result["convicted_by"])
        assert result["trace_digest"] in text or result["trace_digest"] in notes
