"""Exit codes: a crash, a full disk or a lost world must not look like a verdict."""

from __future__ import annotations

import errno
import os
from pathlib import Path

import pytest

from ha.cli import run
from ha.cli.main import main
from ha.cli.parser import parser
from ha.cli.run_options import RunOptions
from ha.control import errors
from ha.control.errors import CommandError
from ha.control.run_directory import copy_inputs, warn_if_large
from ha.experiment import worlds
from ha.spec import load
from ha.world.real import external_programs
from ha.world.real.external_programs import ExternalProgramError
from ha.world.real.zygote.client import WorldLostError
from tests.unit.spec.conftest import SYSTEM


@pytest.mark.parametrize(("verdict", "code"), [("pass", 0), ("fail", 1), ("inconclusive", 3)])
def test_each_verdict_has_its_exit_code(verdict: str, code: int) -> None:
    assert errors.OF_VERDICT[verdict] == code


def test_crash_of_ha_is_not_a_verdict(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    def broken(*_args: object, **_options: object) -> None:
        raise ZeroDivisionError("ours")

    monkeypatch.setattr(run, "load_scenario", broken)
    assert main(["run", "stacked-3"]) == errors.INCONCLUSIVE
    assert "ZeroDivisionError: ours" in capsys.readouterr().err


def test_broken_pipe_inside_ha_is_a_crash(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    def broken(*_args: object, **_options: object) -> None:
        raise BrokenPipeError(errno.EPIPE, "Broken pipe")

    monkeypatch.setattr(run, "load_scenario", broken)
    assert main(["run", "stacked-3"]) == errors.INCONCLUSIVE
    assert "a bug in ha" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("error", "says"),
    [
        (OSError(errno.ENOSPC, "No space left on device", "/x/y"), "ha: /x/y: No space left on device\n"),
        (ExceptionGroup("", [OSError(errno.EIO, "Input/output error")]), "ha: Input/output error\n"),
        (
            ExceptionGroup("", [BrokenPipeError(errno.EPIPE, "Broken pipe"), OSError(errno.EIO, "Input/output error")]),
            "ha: Input/output error\n",
        ),
    ],
)
def test_system_error_is_reported_without_a_traceback(
    error: Exception, says: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def refused(*_args: object, **_options: object) -> None:
        raise error

    monkeypatch.setattr(run, "load_scenario", refused)
    assert main(["run", "stacked-3"]) == errors.INCONCLUSIVE
    assert capsys.readouterr().err == says


def test_run_directory_that_is_a_file_is_rejected(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "file").write_text("")
    assert main(["run", "single-node", "--out", str(tmp_path / "file")]) == errors.BAD_INPUT
    assert "not a directory" in capsys.readouterr().err


def test_lost_world_is_inconclusive(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    def lost(_programs: object, **_arguments: object) -> None:
        raise WorldLostError("the zygote died")

    monkeypatch.setattr(worlds, "real", lost)
    assert main(["run", "single-node", "--out", str(tmp_path / "run")]) == errors.INCONCLUSIVE
    said = capsys.readouterr().err
    assert "the zygote died" in said
    assert "Traceback" not in said


@pytest.mark.parametrize("flags", [[], ["--world", "sim"], ["--engine", "pysyncobj-stock", "--world", "real"]])
def test_repeat_command_parses_to_the_same_arguments(flags: list[str]) -> None:
    given = ["run", "my files/a shape.yaml", "--chaos", "it's.yaml", *flags, "--seed", "7"]
    arguments = parser().parse_args(given)
    assert parser().parse_args(["run", *run._run_options(arguments).words(load.scenario("stacked-3"), 7)]) == arguments


def test_repeat_command_contains_a_seed_that_was_drawn() -> None:
    arguments = parser().parse_args(["run", "stacked-3"])
    assert run._run_options(arguments).words(load.scenario("stacked-3"), 7) == ["stacked-3", "--seed", "7"]


@pytest.mark.parametrize("seed", ["-1", "x", "", "1.5", str(2**53 + 1)])
def test_seed_outside_the_range_of_json_integers_is_rejected(seed: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        main(["run", "stacked-3", f"--seed={seed}"])
    assert ended.value.code == errors.BAD_INPUT
    assert f"{seed!r} is not an integer from 0 to 9007199254740992" in capsys.readouterr().err


def test_run_directory_that_is_not_empty_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "mine.txt").write_text("keep")
    assert main(["run", "single-node", "--out", str(tmp_path)]) == errors.BAD_INPUT
    assert [path.name for path in tmp_path.iterdir()] == ["mine.txt"]


def test_two_input_files_of_one_name_are_both_copied(tmp_path: Path) -> None:
    for folder in ("a", "b"):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "x.yaml").write_text(folder)
    (tmp_path / "run").mkdir()
    copy_inputs(tmp_path / "run", [tmp_path / "a" / "x.yaml", tmp_path / "b" / "x.yaml"])
    kept = {path.name: path.read_text() for path in (tmp_path / "run" / "inputs").iterdir()}
    assert kept == {"x.yaml": "a", "2-x.yaml": "b"}


def test_command_error_decides_the_exit_code(monkeypatch: pytest.MonkeyPatch) -> None:
    def refused(*_args: object, **_options: object) -> None:
        raise CommandError("no", errors.BAD_INPUT)

    monkeypatch.setattr(run, "load_scenario", refused)
    assert main(["run", "x"]) == errors.BAD_INPUT


@pytest.mark.parametrize("command", ["run", "up"])
def test_missing_etcd_is_reported_before_anything_starts(
    command: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    def missing(*_: object) -> None:
        raise ExternalProgramError("this machine has no etcd", "an etcd")

    monkeypatch.setattr(external_programs, "find_program", missing)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    assert main([command, "stacked-3", "--engine", "etcd"]) == errors.BAD_INPUT
    said = capsys.readouterr().err
    assert said.startswith("ha: stacked-3: etcd.engine: this machine has no etcd; allowed: an etcd")
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("command", ["run", "up"])
def test_missing_haproxy_is_reported_before_anything_starts(
    command: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    def missing(*_: object) -> None:
        raise ExternalProgramError("this machine has no HAProxy", "the package haproxy")

    monkeypatch.setattr(external_programs, "find_program", missing)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    assert main([command, "stacked-3", "--load-balancer", "haproxy"]) == errors.BAD_INPUT
    said = capsys.readouterr().err
    assert said.startswith("ha: stacked-3: load_balancer.engine: this machine has no HAProxy; allowed: the package")
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        (["stacked-3", "--world", "sim"], "load_balancer.engine: the real HAProxy of 'stacked-3' cannot run"),
        (["single-node"], "load_balancer.engine: 'single-node' has no load balancer"),
    ],
)
def test_unsupported_use_of_haproxy_is_rejected(
    arguments: list[str], says: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["run", *arguments, "--load-balancer", "haproxy"]) == errors.BAD_INPUT
    assert says in capsys.readouterr().err


def test_missing_binary_is_named(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    file = tmp_path / "t.yaml"
    header = "apiVersion: ha/v1\nkind: Topology\nname: mine\nnodes: [{role: control-plane}]\n"
    file.write_text(header + "etcd: {engine: etcd, binary: bin/etcd}\n")
    assert main(["run", str(file), "--out", str(tmp_path / "run")]) == errors.BAD_INPUT
    assert f"{file}: etcd.binary: {tmp_path}/bin/etcd cannot be executed" in capsys.readouterr().err
    assert {file.name for file in (tmp_path / "run").iterdir()} == {"result.json", "junit.xml"}


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        (["run", "stacked-3", "--world", "sim"], "etcd.engine: the real etcd of 'stacked-3' cannot run"),
        (["run", "stacked-3", "--chaos", "clock-drift"], "faults[0].target: the real etcd on control-plane-1 does not"),
        (["run", "external-3", "--chaos", "disk-lost"], "the real etcd on etcd-1"),
        (
            ["fuzz", "etcd-3", "--seeds", "1", "--mutant", "vote-twice"],
            "etcd.engine: the real etcd of 'etcd-3' cannot run",
        ),
    ],
)
def test_unsupported_use_of_etcd_is_rejected(
    arguments: list[str], says: str, capsys: pytest.CaptureFixture[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert main([*arguments, "--engine", "etcd"]) == errors.BAD_INPUT
    assert says in capsys.readouterr().err
    assert list(tmp_path.iterdir()) == []


def test_large_run_directory_is_reported(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "disks").mkdir()
    file = (tmp_path / "disks" / "journal").open("wb")
    with file:
        os.posix_fallocate(file.fileno(), 0, 200 << 20)
        warn_if_large(tmp_path)
        assert capsys.readouterr().err == ""
        os.posix_fallocate(file.fileno(), 200 << 20, 200 << 20)
    warn_if_large(tmp_path)
    assert capsys.readouterr().err.startswith(f"ha: note: {tmp_path} takes 400 MiB")


def test_repeat_command_of_a_system_has_absolute_paths(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("s.yaml").write_text(SYSTEM)
    words = RunOptions(file="s.yaml", chaos="a").words(load.scenario("s.yaml"), 7)
    assert words == [str(tmp_path / "s.yaml"), "--chaos", "a", "--seed", "7"]
