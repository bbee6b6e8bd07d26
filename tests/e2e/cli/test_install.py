"""``ha install``, against a conda channel, an apt repository and releases that the tests build."""

from __future__ import annotations

import hashlib
import io
import json
import os
import platform
import signal
import subprocess
import sys
import tarfile
import threading
import tomllib
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from ha.cli.main import main
from ha.spec.kubernetes.engines import PROGRAMS
from tests.e2e.cli.ha import COMMAND
from tests.programs import require

SUBDIR = "linux-64" if platform.machine() == "x86_64" else f"linux-{platform.machine()}"
PREFIX = "/opt/placeholder"
ETCD = ("etcd", "etcdctl", "etcdutl")
FRONT = {"haproxy": "HAProxy version 2.6.12", "keepalived": "Keepalived v2.2.7"}


def write_programs(directory: Path, outputs: dict[str, str]) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    for file, output in outputs.items():
        (directory / file).write_text(f"#!/bin/sh\necho {output}\n")
        (directory / file).chmod(0o755)


class Channel(ThreadingHTTPServer):
    """A conda channel on loopback. While `is_open` is clear, the download of a package stops halfway."""

    def __init__(self, directory: Path) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.directory, self.url = directory, f"http://127.0.0.1:{self.server_port}/channel"
        self.requests: list[str] = []
        self.is_open, self.is_downloading = threading.Event(), threading.Event()
        self.is_open.set()
        self._records: dict[str, Any] = {}
        for subdir in (SUBDIR, "noarch"):
            (directory / subdir).mkdir(parents=True)
            (directory / subdir / "repodata.json").write_text('{"packages": {}}')

    def add(self, name: str, version: str, outputs: dict[str, str]) -> Path:
        """Add a package of programs that print their output, and then the prefix that was written into them."""
        index = {"name": name, "version": version, "build": "0", "build_number": 0, "depends": [], "subdir": SUBDIR}
        files = {f"bin/{file}": f"#!/bin/sh\necho '{output}'\necho {PREFIX}\n" for file, output in outputs.items()}
        paths = [
            {"_path": f, "path_type": "hardlink", "prefix_placeholder": PREFIX, "file_mode": "text"} for f in files
        ]
        files["info/index.json"] = json.dumps(index)
        files["info/paths.json"] = json.dumps({"paths": paths, "paths_version": 1})
        path = self.directory / SUBDIR / f"{name}-{version}-0.tar.bz2"
        with tarfile.open(path, "w:bz2") as archive:
            for file, text in files.items():
                member = tarfile.TarInfo(file)
                member.size, member.mode = len(text), 0o755
                archive.addfile(member, io.BytesIO(text.encode()))
        data = path.read_bytes()
        self._records[path.name] = index | {"sha256": hashlib.sha256(data).hexdigest(), "size": len(data)}
        path.with_name("repodata.json").write_text(json.dumps({"packages": self._records}))
        return path

    def add_helm(self, version: str) -> Path:
        return self.add("kubernetes-helm", version, {"helm": f"v{version}"})

    def release_etcd(self, version: str, files: tuple[str, ...] = ETCD) -> Path:
        """Publish a release for arm64, and return its archive."""
        content = self.directory / f"etcd/v{version}/etcd-v{version}-linux-arm64"
        write_programs(content, dict.fromkeys(files, f"etcd Version: {version}"))
        with tarfile.open(path := Path(f"{content}.tar.gz"), "w:gz") as archive:
            archive.add(content, content.name)
        sums = f"{'0' * 64}  another.zip\n{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}\n"
        path.with_name("SHA256SUMS").write_text(sums)
        index = [{"tag_name": one.name} for one in self.directory.glob("etcd/v*")]
        (self.directory / "etcd/releases.json").write_text(json.dumps(index))
        return path

    def release_kubernetes(self, version: str) -> Path:
        """Publish a release for arm64, and return its scheduler."""
        directory = self.directory / f"kubernetes/v{version}/bin/linux/arm64"
        write_programs(directory, dict.fromkeys((*PROGRAMS["kubernetes"].files, "kubectl"), f"Kubernetes v{version}"))
        for file in list(directory.iterdir()):
            file.with_suffix(".sha256").write_text(hashlib.sha256(file.read_bytes()).hexdigest())
        for marker in ("stable", f"stable-{version.rpartition('.')[0]}"):
            (self.directory / f"kubernetes/{marker}.txt").write_text(f"v{version}")
        return directory / "kube-scheduler"


class _Handler(BaseHTTPRequestHandler):
    server: Channel

    def do_HEAD(self) -> bytes:
        self.server.requests.append(self.path)
        path = self.server.directory / self.path.removeprefix("/channel/")
        data = path.read_bytes() if path.is_file() else b""
        self.send_response(200 if data else 404)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        return data

    def do_GET(self) -> None:
        data = self.do_HEAD()
        self.wfile.write(data[: len(data) // 2])
        if self.path.endswith(".tar.bz2"):
            self.server.is_downloading.set()
            self.server.is_open.wait()
        self.wfile.write(data[len(data) // 2 :])

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def channel(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Channel]:
    """The only source of a machine with an empty cache and without apt."""
    with Channel(tmp_path / "channel") as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
        monkeypatch.setenv("HA_CONDA_CHANNEL", server.url)
        monkeypatch.setenv("HA_RELEASES", server.url)
        monkeypatch.delenv("HA_DEBIAN_MIRROR", raising=False)
        monkeypatch.setenv("PATH", str(tmp_path))
        yield server
        server.is_open.set()
        server.shutdown()
        thread.join()


def start(*arguments: str) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [*COMMAND, "install", *arguments], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    )


def finish(process: subprocess.Popen[str], expect: int = 0) -> str:
    """Return the output, or the errors of a command that is expected to fail."""
    output, errors = process.communicate(timeout=60)
    assert process.returncode == expect, errors
    assert "Traceback" not in errors
    return errors if expect else output


def install(*arguments: str) -> dict[str, dict[str, Any]]:
    return {one["name"]: one for one in json.loads(finish(start(*arguments, "--json")))["programs"]}


def contents(tmp_path: Path) -> list[str]:
    return sorted(path.name for path in (tmp_path / "ha/programs").iterdir() if path.name != ".lock")


def test_kubernetes_is_installed_once_with_kubectl_and_its_final_prefix(channel: Channel, tmp_path: Path) -> None:
    for version in ("1.34.9", "1.34.10", "1.35.0"):
        channel.add("kubernetes-server", version, dict.fromkeys(PROGRAMS["kubernetes"].files, f"Kubernetes v{version}"))
        channel.add("kubernetes-client", version, {"kubectl": f"Client Version: v{version}"})
    write_programs(tmp_path, dict.fromkeys(ETCD, "etcd Version: 3.5.16") | FRONT)
    found = install("kubernetes=1.34")
    assert {name: (one["version"], one["source"] is None) for name, one in found.items()} == {
        "kubernetes": ("1.34.10", False),
        "etcd": ("3.5.16", True),
        "haproxy": ("2.6.12", True),
        "keepalived": ("2.2.7", True),
    }
    prefix = tmp_path / "ha/programs/kubernetes/1.34.10"
    assert subprocess.check_output([found["kubernetes"]["path"]], text=True).endswith(f"\n{prefix}\n")
    channel.requests.clear()
    assert install("kubernetes", "kubectl")["kubectl"]["path"] == str(prefix / "bin/kubectl")
    assert (channel.requests, contents(tmp_path)) == ([], ["kubernetes"])


@pytest.mark.parametrize("scheme", ["http", "file"])
def test_a_package_with_another_checksum_is_rejected(channel: Channel, tmp_path: Path, scheme: str) -> None:
    """The package is a valid archive with a working program, so only the checksum reveals it."""
    other = channel.add("kubernetes-helm", "4.0.0", {"helm": "v4.0.0+other"}).read_bytes()
    channel.add_helm("4.0.0").write_bytes(other)
    url = channel.url if scheme == "http" else channel.directory.as_uri()
    assert hashlib.sha256(other).hexdigest() in finish(start("helm", "--channel", url), 3)
    assert contents(tmp_path) == []


@pytest.mark.parametrize(("stop", "code", "left"), [(signal.SIGINT, 130, []), (signal.SIGKILL, -9, [".staging"])])
def test_an_interrupted_installation_leaves_no_program(
    channel: Channel, tmp_path: Path, stop: int, code: int, left: list[str]
) -> None:
    channel.add_helm("4.0.0")
    channel.is_open.clear()
    process = start("helm")
    assert channel.is_downloading.wait(60)
    process.send_signal(stop)
    finish(process, code)
    assert contents(tmp_path) == left
    channel.is_open.set()
    assert install("helm")["helm"]["source"] is not None
    assert contents(tmp_path) == ["helm"]


def test_a_second_installer_waits_and_downloads_nothing(channel: Channel) -> None:
    channel.add_helm("4.0.0")
    channel.is_open.clear()
    first = start("helm")
    assert channel.is_downloading.wait(60)
    second = start("helm")
    assert "waiting" in second.stderr.readline()
    channel.is_open.set()
    assert finish(first).splitlines()[1] == finish(second).splitlines()[1]
    assert sum(path.endswith(".tar.bz2") for path in channel.requests) == 1


def test_errors_name_what_is_available_or_what_to_do(channel: Channel) -> None:
    for version in ("2.17.0", "3.9.0", "3.19.0"):
        channel.add_helm(version)
    assert "available: 3.9.0, 3.19.0\n" in finish(start("helm=3.1"), 2)
    assert "kubernetes, etcd, haproxy" in finish(start("nginx"), 2)
    assert "system's package haproxy" in finish(start("haproxy"), 2)
    assert "cannot read the index" in finish(start("helm", "--channel", f"{channel.url}/missing"), 3)


@pytest.fixture
def arm(channel: Channel, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Channel:
    """The sources of an arm64 machine. Its packages have only etcd 3.4."""
    monkeypatch.setattr(platform, "machine", lambda: "aarch64")
    channel.add("etcd", "3.4.16", {"etcd": "etcd Version: 3.4.16"})
    write_programs(tmp_path, FRONT)
    return channel


@pytest.mark.parametrize("cached", ["3.4.23", "3.5.21"])
def test_releases_replace_an_etcd_that_is_old_or_has_no_tools(arm: Channel, tmp_path: Path, cached: str) -> None:
    cache = tmp_path / "ha/programs"
    write_programs(cache / f"etcd/{cached}/bin", {"etcd": f"etcd Version: {cached}"})
    arm.release_kubernetes("1.35.1")
    for version in ("3.5.9", "3.5.21", "3.6.5"):
        arm.release_etcd(version)
    assert main(["install", "kubernetes"]) == 0
    assert {path.name for path in cache.glob("etcd/*")} == {cached, "3.5.21"}
    assert {path.name for path in cache.glob("etcd/3.5.21/bin/*")} == set(ETCD)
    assert os.access(cache / "kubernetes/1.35.1/bin/kubectl", os.X_OK)
    arm.requests.clear()
    assert (main(["install", "kubernetes"]), arm.requests) == (0, [])


def test_a_release_is_taken_only_where_no_package_fits(arm: Channel, tmp_path: Path) -> None:
    for version in ("3.4.37", "3.6.5"):
        arm.release_etcd(version)
    for refused in (["etcd=3.6", "--releases=none"], ["etcd=3.6.99"], ["kubernetes=1.99"], ["etcd", "--releases=a"]):
        assert main(["install", *refused]) == 2
    assert main(["install", "etcd=3.4", "etcd=3.6"]) == 0
    assert {path.name for path in tmp_path.glob("ha/programs/etcd/*")} == {"3.4.16", "3.6.5"}


def test_a_release_that_is_changed_unlisted_or_incomplete_is_rejected(arm: Channel, tmp_path: Path) -> None:
    for path in (arm.release_kubernetes("1.35.1"), arm.release_etcd("3.6.1")):
        path.write_bytes(path.read_bytes() + b"\0")
    arm.release_etcd("3.6.2").with_name("SHA256SUMS").write_text("<html>")
    arm.release_etcd("3.6.3", ETCD[:2])
    for request in ("kubernetes=1.35", "etcd=3.6.1", "etcd=3.6.2", "etcd=3.6.3"):
        assert (main(["install", request]), contents(tmp_path)) == (3, [])


@pytest.mark.parametrize(("module", "name"), [("rattler", "kubernetes"), ("pysequoia", "etcd-locks")])
def test_without_the_extra_the_error_has_the_command_that_adds_it(
    channel: Channel, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], module: str, name: str
) -> None:
    project = tomllib.loads((Path(__file__).parents[3] / "pyproject.toml").read_text())["project"]
    [requirement] = [item for item in project["optional-dependencies"]["install"] if module in item]
    monkeypatch.setitem(sys.modules, module, None)
    monkeypatch.setenv("HA_DEBIAN_MIRROR", channel.url)
    assert main(["install", name]) == 2
    errors = capsys.readouterr().err
    assert sys.executable in errors
    assert errors.endswith(f" {requirement}\n")


def use_repository(packages: dict[str, tuple[str, str]], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Give apt one local repository, no list of packages, and no installed package. Each package has one file."""
    require("apt-get")
    repository, index = tmp_path / "repository", ""
    repository.mkdir()
    for name, (file, text) in packages.items():
        control = f"Package: {name}\nVersion: 2.8.1-1\nArchitecture: all\nMaintainer: a\nDescription: a\n"
        control += "Depends: libfake1\n" if name == "haproxy" else ""
        for path, content in {tmp_path / name / file: text, tmp_path / name / "DEBIAN/control": control}.items():
            path.parent.mkdir(0o755, parents=True)
            path.write_text(content)
            path.chmod(0o755)
        package = repository / f"{name}.deb"
        subprocess.run(["dpkg-deb", "--build", tmp_path / name, package], check=True, capture_output=True)
        data = package.read_bytes()
        index += (
            f"{control}Filename: ./{package.name}\nSize: {len(data)}\nSHA256: {hashlib.sha256(data).hexdigest()}\n\n"
        )
    (repository / "Packages").write_text(index)
    root = tmp_path / "root"
    for directory in ("etc/apt/apt.conf.d", "var/lib/apt/lists/partial"):
        (root / directory).mkdir(parents=True)
    (root / "etc/apt/sources.list").write_text(f"deb [trusted=yes] copy:{repository} ./\n")
    (root / "apt.conf").write_text(f'Dir "{root}";\nDir::State::status "{os.devnull}";\n')
    monkeypatch.delenv("HA_DEBIAN_MIRROR", raising=False)
    monkeypatch.setenv("APT_CONFIG", str(root / "apt.conf"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))


@pytest.mark.program
def test_apt_supplies_a_program_with_the_libraries_that_the_machine_lacks(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    script = '#!/bin/sh\nread -r version <"$LD_LIBRARY_PATH/libfake.so.1"\necho "HAProxy version $version"\n'
    packages = {"haproxy": ("usr/sbin/haproxy", script), "libfake1": ("usr/lib/libfake.so.1", "2.8.1-1\n")}
    use_repository(packages, tmp_path, monkeypatch)
    found = install("haproxy")["haproxy"]
    assert (found["source"], contents(tmp_path)) == ("apt", ["haproxy"])
    assert subprocess.check_output([found["path"]], text=True) == "HAProxy version 2.8.1-1\n"
