"""What ``ha install`` of a release put into the cache is found, and is not downloaded again.

The records list the programs and libraries. Empty files stand in for them.
"""

import json
import platform
import shutil
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from ha.cli.main import main
from ha.spec.load import load_topology
from ha.world.real import bundles
from ha.world.real.external_programs import cached_programs
from tests.compatibility.test_stored_files import FOURTH, RELEASES, is_kept, name_of

SYSTEM = FOURTH / "packages-run/inputs/packaged.yaml"


def create_files(listing: Path, cache: Path) -> list[Path]:
    files = [cache / line for line in listing.read_text().splitlines()]
    for file in files:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch(0o755)
    return files


def missing_packages() -> list[str]:
    return [str(bundle) for bundle in bundles.needed_bundles(load_topology(SYSTEM).system) if not bundle.contents()]


@pytest.fixture
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The recorded packages. The names of their directories depend on the processor and the Python of the record."""
    cache = shutil.copytree(FOURTH / "cache", tmp_path / ".cache")
    create_files(FOURTH / "packages.txt", cache)
    monkeypatch.setenv("XDG_CACHE_HOME", str(cache))
    monkeypatch.setattr(platform, "machine", lambda: "x86_64")
    recorded_python = vars(sys) | {"implementation": SimpleNamespace(cache_tag="cpython-311")}
    monkeypatch.setattr(bundles, "sys", SimpleNamespace(**recorded_python))
    return cache


@pytest.mark.parametrize("listing", sorted(RELEASES.glob("*/cache.txt")), ids=name_of)
def test_installed_programs_are_found(listing: Path, cache: Path) -> None:
    for file in create_files(listing, cache):
        name, version = file.parts[-4:-2]
        assert Path(cached_programs(name, version)[version]).parent == file.parent


def test_installed_packages_keep_their_versions_and_paths(cache: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert missing_packages() == []
    assert main(["install", str(SYSTEM), "--json"]) == 0
    stored = json.loads((FOURTH / "install.json").read_text().replace("/home/user/.cache", str(cache)))
    already_there = [program | {"source": None} for program in stored["programs"]]
    assert is_kept({"programs": already_there}, json.loads(capsys.readouterr().out))


def test_a_package_that_lost_a_program_is_missing(cache: Path) -> None:
    next(cache.rglob("bin/jq")).unlink()
    assert missing_packages() == ["hello, jq=1"]


@pytest.mark.parametrize(
    ("variable", "file"),
    [
        ("PATH", "conda-forge/tree-ba074fc0c810/bin/tree"),
        ("PATH", "debian/hello-64818fb9a98b/usr/bin/jq"),
        ("PATH", "python/six-147877042a74/bin/python3"),
        ("LD_LIBRARY_PATH", "debian/hello-64818fb9a98b/usr/lib/x86_64-linux-gnu/libjq.so.1"),
        ("PYTHONPATH", "python/six-147877042a74/six.py"),
    ],
)
def test_nodes_find_the_files_of_installed_packages(variable: str, file: str, cache: Path) -> None:
    folders = bundles.search_paths(load_topology(SYSTEM).system.packages)[variable]
    assert (cache / "ha/programs" / file).parent in map(Path, folders)
