"""The published findings install and reproduce on a machine without apt.

HA_FINDINGS_CACHE keeps the packages between runs of these tests. HA_DEBIAN_MIRROR replaces the mirror on loopback.
"""

from __future__ import annotations

import os
import re
import shlex
import subprocess
from contextlib import nullcontext
from pathlib import Path

import pytest

from ha.bench.verdicts import figures_of
from ha.history.result import Run
from ha.report.directory import load
from ha.spec.catalogue import resolve
from ha.spec.load import load_document
from ha.spec.verdict_benchmark import VerdictCase
from ha.world.real.folders import remove_tree
from ha.world.real.system_programs import missing_bundles
from tests.e2e.cli.ha import COMMAND
from tests.release.apt_mirror import apt_mirror

pytestmark = [pytest.mark.slow, pytest.mark.program, pytest.mark.timeout(1800)]

FINDINGS = load_document(resolve("findings")).spec
BY_CHANCE = {"galera-crash"}
"""Published as found in 4 of 5 runs. At that rate, five runs all miss it once in 3,000 times."""
each_finding = pytest.mark.parametrize("case", FINDINGS.cases, ids=lambda case: case.name)


def ha_without_apt(cache: Path, *arguments: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
    command = [Path(__file__).with_name("without-apt"), *COMMAND, *arguments]
    environment = os.environ | {"XDG_CACHE_HOME": str(cache), **variables}
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)


def run_file(reference: str, cache: Path, directory: Path) -> Run:
    """Return a run that has passed or failed."""
    done = ha_without_apt(cache, "run", *shlex.split(reference), "--out", directory)
    assert done.returncode in (0, 1), done.stdout + done.stderr
    run = load(directory)
    assert run.result.verdict == ("fail" if done.returncode else "pass")
    remove_tree(directory / "disks")  # etcd alone allocates 400 MB
    return run


@pytest.fixture(scope="module")
def cache(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = Path(os.environ.get("HA_FINDINGS_CACHE") or tmp_path_factory.mktemp("cache")).absolute()
    mirror = os.environ.get("HA_DEBIAN_MIRROR")
    with nullcontext(mirror) if mirror else apt_mirror(tmp_path_factory.mktemp("mirror")) as url:
        done = ha_without_apt(directory, "install", "findings", HA_DEBIAN_MIRROR=url)
    assert done.returncode == 0, done.stderr
    return directory


def test_all_twelve_install(cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(cache))
    assert len(FINDINGS.cases) == 12
    assert [name for name, topology in FINDINGS.topologies.items() if missing_bundles(topology.system)] == []


@pytest.mark.parametrize("program", ["etcd", "nats-server", "redis-server", "mariadbd", "rsync", "beam.smp"])
def test_a_program_of_debian_loads_no_library_of_the_machine(cache: Path, program: str) -> None:
    executable = next(cache.glob(f"ha/programs/debian/*/usr/**/*bin/{program}"))
    listing = subprocess.check_output([executable], env={"LD_TRACE_LOADED_OBJECTS": "1"}, text=True)
    libraries = re.findall(r"(/\S+) \(0x", listing)
    assert any(library.endswith("/libc.so.6") for library in libraries)
    assert [library for library in libraries if not Path(library).is_relative_to(cache)] == []
    assert "not found" not in listing


@pytest.mark.alone
@each_finding
def test_a_finding_fails_for_its_published_reason(case: VerdictCase, cache: Path, tmp_path: Path) -> None:
    """The first run must fail. Only a finding in `BY_CHANCE` may pass before; `ha bench findings` measures rates."""
    for i in range(FINDINGS.rounds if case.name in BY_CHANCE else 1):
        run = run_file(case.file, cache, tmp_path / f"run-{i}")
        if run.result.verdict == "fail":
            break
    assert figures_of(run, "", case.finding, 0).shows_defect, run.result.reason


@pytest.mark.alone
@each_finding
def test_its_control_passes(case: VerdictCase, cache: Path, tmp_path: Path) -> None:
    result = run_file(case.control, cache, tmp_path / "run").result
    assert result.verdict == "pass", result.reason
