from __future__ import annotations

import json
from pathlib import Path

import pytest

from ha.cli.main import main
from ha.control import errors
from ha.control.local_clusters import Condition, LocalCluster, local_cluster, local_clusters
from ha.world.real import daemon


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> LocalCluster:
    """A cluster whose keeper is dead."""
    monkeypatch.setenv("HOME", str(tmp_path))
    left = local_cluster("mine")
    left.directory.mkdir(parents=True)
    left.log.write_text("out of memory\n")
    return left


def test_lock_has_one_visible_holder(tmp_path: Path) -> None:
    lock = tmp_path / "lock"
    held = daemon.hold(lock)
    assert held is not None
    assert daemon.hold(lock) is None
    assert daemon.holder(lock) == daemon.identity()
    held.close()
    again = daemon.hold(lock)
    assert again is not None
    again.close()


def test_lock_file_removed_by_its_holder_is_replaced(tmp_path: Path) -> None:
    lock = tmp_path / "lock"
    with daemon.hold(lock) as _first:
        lock.unlink()
        with daemon.hold(lock) as _second:
            assert daemon.holder(lock) == daemon.identity()


def test_dead_cluster_is_reported_with_its_log_and_removed(
    cluster: LocalCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    assert cluster.condition() is Condition.DIED
    assert main(["status", "mine"]) == errors.FAILED
    said = capsys.readouterr().err
    assert "died" in said
    assert str(cluster.log) in said
    assert main(["down", "mine"]) == errors.OK
    assert str(cluster.log) in capsys.readouterr().out
    assert not cluster.directory.exists()
    assert not cluster.lock.exists()
    assert cluster.log.exists()


@pytest.mark.parametrize("content", [b"{", b"\xff", json.dumps({"name": "mine", "pid": 1}).encode()])
def test_damaged_cluster_is_reported_on_one_line(
    cluster: LocalCluster, content: bytes, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster.file.write_bytes(content)
    assert main(["status"]) == errors.FAILED
    (line,) = capsys.readouterr().err.splitlines()
    assert str(cluster.file) in line
    assert "ha down mine" in line
    assert main(["down", "mine"]) == errors.OK
    assert local_clusters() == []


def test_name_of_a_starting_cluster_is_rejected(cluster: LocalCluster, capsys: pytest.CaptureFixture[str]) -> None:
    with daemon.hold(cluster.lock) as held:
        assert held is not None
        assert main(["up", "single-node", "--name", "mine"]) == errors.BAD_INPUT
    assert "already exists" in capsys.readouterr().err


@pytest.mark.parametrize("home", ["missing", "file"])
def test_missing_home_directory_is_bad_input(
    home: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "file").write_text("")
    monkeypatch.setenv("HOME", str(tmp_path / home))
    assert main(["up", "single-node"]) == errors.BAD_INPUT
    (line,) = capsys.readouterr().err.splitlines()
    assert str(tmp_path / home) in line
