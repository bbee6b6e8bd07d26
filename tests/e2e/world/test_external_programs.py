"""`ha.world.real.external_programs`: finding the real Kubernetes, etcd and HAProxy."""

from __future__ import annotations

import shutil
import sysconfig
from pathlib import Path
from typing import get_args

import msgspec
import pytest

from ha.experiment.environment import versions
from ha.spec import Topology
from ha.spec.kubernetes.control_plane import ControlPlane
from ha.spec.kubernetes.engines import PROGRAMS
from ha.spec.load import load_topology
from ha.spec.problems import SpecError
from ha.spec.vocabulary import RealComponent
from ha.world.real import external_programs
from ha.world.real.doctor import check_program
from ha.world.real.external_programs import ExternalProgram, ExternalProgramError, find_program, locate_programs
from ha.world.real.system_programs import base_environment
from tests.e2e.model.etcd.real_etcd import etcd_binary
from tests.programs import require


def executable(path: Path, output: str) -> str:
    """Create a program that prints `output`, and counts its calls in a file."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\necho '{output}'\necho >>\"$0.calls\"\n")
    path.chmod(0o755)
    return str(path)


def kubernetes(directory: Path, version: str) -> str:
    for file in PROGRAMS["kubernetes"].files:
        executable(directory / file, f"Kubernetes v{version}")
    return str(directory)


def real_control_plane(**fields: object) -> Topology:
    topology = load_topology("stacked-3")
    return msgspec.structs.replace(topology, control_plane=ControlPlane(engine="kubernetes", **fields))


@pytest.fixture
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The empty cache of a machine without programs. Its PATH is `tmp_path`/path."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setenv("PATH", str(tmp_path / "path"))
    monkeypatch.setattr(external_programs, "_SBIN", ())
    monkeypatch.setattr(external_programs, "_packaged", lambda _: None)
    return tmp_path / "ha" / "programs"


@pytest.mark.program
def test_the_real_etcd_is_found_with_its_version() -> None:
    found = find_program("etcd", etcd_binary())
    assert found.path == etcd_binary()
    assert found.version.startswith("3.")


def test_the_order_is_the_given_binary_the_cache_the_path_and_the_extra(
    cache: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    order = [cache / "etcd/3.5.10/bin/etcd", cache / "etcd/3.5.9/bin/etcd", tmp_path / "path/etcd", tmp_path / "extra"]
    for path in (*order, tmp_path / "given", tmp_path / "scripts/etcd"):
        executable(path, "etcd Version: 3.5.0")
    executable(tmp_path / "old/etcd", "etcd Version: 3.3.25")
    monkeypatch.setenv("PATH", ":".join(str(tmp_path / name) for name in ("scripts", "old", "path")))
    monkeypatch.setattr(sysconfig, "get_path", lambda _: str(tmp_path / "scripts"))  # has the extra's launcher
    monkeypatch.setattr(external_programs, "_packaged", lambda _: str(order[-1]))
    assert find_program("etcd", str(tmp_path / "given")).path == str(tmp_path / "given")
    for path in order:
        assert find_program("etcd").path == str(path)
        path.unlink()


@pytest.mark.parametrize(("version", "grade"), [("3.5.10", "warning"), ("3.5.11", "ok")])
def test_an_etcd_that_kubeadm_refuses_hides_no_newer_one_and_is_named(
    cache: Path, tmp_path: Path, version: str, grade: str
) -> None:
    executable(cache / "etcd/3.4.23/bin/etcd", "etcd Version: 3.4.23")
    newer = executable(tmp_path / "path/etcd", f"etcd Version: {version}")
    assert (find_program("etcd").path, check_program("etcd").grade) == (newer, grade)
    assert len(external_programs.version_warnings(load_topology("etcd-3", engine="etcd"))) == (grade == "warning")


def test_a_system_finds_installed_programs_after_those_of_the_path(cache: Path, tmp_path: Path) -> None:
    for directory in (cache / "etcd/3.4.23/bin", cache / "etcd/3.5.16/bin", tmp_path / "path"):
        path = executable(directory / "etcd", "")
        assert shutil.which("etcd", path=base_environment()["PATH"]) == path


def test_the_version_selects_an_old_etcd(cache: Path, tmp_path: Path) -> None:
    executable(cache / "etcd/3.5.16/bin/etcd", "etcd Version: 3.5.16")
    with pytest.raises(SpecError, match=r"etcd\.version: .* no etcd 3\.5\.1, only 3\.5\.16"):
        locate_programs(load_topology("etcd-3-old"), "t.yaml")
    old = executable(tmp_path / "path/etcd", "etcd Version: 3.5.1")
    assert locate_programs(load_topology("etcd-3-old"), "t.yaml").etcd.binary == old


@pytest.mark.parametrize(
    ("wanted", "found"), [(None, "1.34.10"), ("1.34", "1.34.10"), ("v1.34.1", "1.34.1"), ("1.35", "1.35.0")]
)
def test_the_version_selects_the_control_plane_and_is_read_once(
    cache: Path, tmp_path: Path, wanted: str | None, found: str
) -> None:
    places = {one: kubernetes(cache / "kubernetes" / one / "bin", one) for one in ("1.33.4", "1.34.1", "1.34.10")}
    places["1.35.0"] = kubernetes(tmp_path / "path", "1.35.0")
    located = locate_programs(real_control_plane(version=wanted), "t.yaml")
    assert located.control_plane.directory == places[found]
    assert versions(located)["kubernetes"] == found
    assert [calls.read_text() for calls in tmp_path.rglob("*.calls")] == ["\n"]


@pytest.mark.parametrize(
    ("place", "version", "field", "found"),
    [
        ("given", "1.3", "directory", "is Kubernetes 1.34.3, not 1.3"),
        ("path", "1.33", "version", "is Kubernetes 1.34.3, not 1.33"),
        ("ha/programs/kubernetes/1.34.3/bin", "1.33", "version", "no Kubernetes 1.33, only 1.34.3"),
        ("given", None, "directory", "no executable kube-scheduler"),
        ("path", None, "engine", "no executable kube-scheduler"),
    ],
)
def test_a_wrong_or_incomplete_control_plane_is_rejected(
    cache: Path, tmp_path: Path, place: str, version: str | None, field: str, found: str
) -> None:
    directory = kubernetes(tmp_path / place, "1.34.3")
    Path(directory, "kube-scheduler").unlink()
    with pytest.raises(SpecError) as caught:
        locate_programs(
            real_control_plane(version=version, directory=directory if place == "given" else None), "t.yaml"
        )
    [problem] = caught.value.problems
    assert (problem.file, problem.field) == ("t.yaml", f"control_plane.{field}")
    assert found in problem.message
    assert (f"`ha install kubernetes={version}`" if version else "`ha install kubernetes`") in str(problem)


@pytest.mark.program
def test_extra_args_that_a_real_program_rejects_are_reported() -> None:
    require("kubernetes")
    flags = dict(zip(get_args(RealComponent), (["--v=2"], ["--no-such=1"], ["--leader-elect=perhaps"]), strict=True))
    with pytest.raises(SpecError) as caught:
        locate_programs(real_control_plane(extra_args=flags), "t.yaml")
    unknown, invalid = caught.value.problems
    assert [unknown.field, invalid.field] == [f"control_plane.extra_args.{name}" for name in list(flags)[1:]]
    assert unknown.message == "unknown flag: --no-such"
    assert invalid.message.startswith('invalid argument "perhaps"')


@pytest.mark.parametrize("name", PROGRAMS)
def test_the_doctor_names_the_command_that_installs_a_missing_program(cache: Path, name: str) -> None:
    finding = check_program(name)
    assert (finding.what, finding.grade) == (name, "missing")
    assert f"`ha install {name}`" in finding.advice


def test_the_doctor_lists_the_versions_of_a_program(cache: Path) -> None:
    path = executable(cache / "kubernetes/1.34.3/bin/kubectl", "Client Version: v1.34.3")
    executable(cache / "kubectl/1.32.3/bin/kubectl", "Client Version: v1.32.3")
    finding = check_program("kubectl")
    assert (finding.grade, finding.found) == ("ok", f"1.34.3, {path}; also installed: 1.32.3")


@pytest.mark.parametrize("output", ["HAProxy version 2.6.12-1+deb12u3 2026/01/01 - x", "HAProxy version 2.4.9 2021/02"])
def test_the_version_of_haproxy_is_recognized(tmp_path: Path, output: str) -> None:
    path = executable(tmp_path / "haproxy", output)
    assert find_program("haproxy", path) == ExternalProgram(path, output.split()[2])


def test_haproxy_is_found_in_sbin(cache: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The PATH of unprivileged users may not include /usr/sbin."""
    path = executable(tmp_path / "haproxy", "HAProxy version 2.6.12 2026")
    monkeypatch.setattr("ha.world.real.external_programs._SBIN", (str(tmp_path),))
    assert find_program("haproxy").path == path


@pytest.mark.parametrize(
    ("engine", "output", "advice"),
    [
        ("etcd", "etcd Version: 3.3.25", "etcd 3.4 or newer"),
        ("etcd", "HAProxy version 2.6", "etcd: {binary: PATH}"),
        ("haproxy", "HA-Proxy version 1.8.4-1", "HAProxy 2.4 or newer"),
    ],
)
def test_an_old_or_wrong_program_is_rejected(tmp_path: Path, engine: str, output: str, advice: str) -> None:
    with pytest.raises(ExternalProgramError) as caught:
        find_program(engine, executable(tmp_path / "it", output))
    assert advice in caught.value.advice


def test_a_file_that_cannot_be_executed_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "text").write_text("etcd")
    for path in (tmp_path / "text", tmp_path / "nothing", tmp_path):
        with pytest.raises(ExternalProgramError):
            find_program("etcd", str(path))
