"""The measure `release`, on a checkout whose ha only uses processor time and memory."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
from msgspec.structs import replace

from ha.bench import CannotMeasureError, release
from ha.bench.programs import with_programs
from ha.bench.runner import bench
from ha.history import FaultEvent
from ha.history.jsonl import encode_line
from ha.spec.load import load_benchmark
from ha.spec.problems import SpecError
from tests.unit.compare.test_measure import Listener

PROGRAM = """\
import os, sys, time

def spin(seconds):
    until = time.process_time() + seconds
    while time.process_time() < until:
        pass

def main(arguments):
    if arguments[1] != "stacked-3":
        sys.exit("no such topology")
    is_measured = arguments[-1] == "1" or "5" in arguments
    if arguments[0] == "run":
        spin({run_s} * is_measured)
    elif os.fork():
        os.wait()
        print('{{"healed": {healed}, "inconclusive": 2}}')
    else:
        data = b"x" * (64 << 20) * is_measured
        spin(0.3 * is_measured)
        os._exit(0)
    return 0

if __name__ == "__main__":
    main(sys.argv[1:])
"""


@pytest.fixture
def checkout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Its commit runs slowly and checks one case. Its files run faster and check ten."""
    root = tmp_path / "checkout"
    (root / "ha/cli").mkdir(parents=True)
    (root / "ha/__init__.py").touch()
    (root / "ha/cli/main.py").write_text(PROGRAM.format(run_s=0.6, healed=3))
    for words in ("init", "add .", "-c user.name=t -c user.email=t@example.com commit --no-gpg-sign -m old"):
        subprocess.run(["git", *words.split()], cwd=root, check=True, capture_output=True)
    (root / "ha/cli/main.py").write_text(PROGRAM.format(run_s=0.1, healed=12))
    monkeypatch.setattr(release, "_CHECKOUT", root)
    monkeypatch.setattr(release, "_MEMORY_EVERY_S", 0.02)
    return root


def test_both_versions_are_measured_with_their_forks(checkout: Path, tmp_path: Path) -> None:
    spec = with_programs(replace(load_benchmark("release"), revision="HEAD", rounds=1, cycles=1))
    result = bench(spec, jobs=1, listener=Listener(), directory=tmp_path, repeat="")
    run, _, search, memory = result.rows
    assert run.reference is not None
    assert search.reference is not None
    assert run.reference - run.ours == pytest.approx(0.5, abs=0.2)
    assert search.ours < 60 * 10 / 0.3, "the time of the fork counts"
    assert search.reference < 60 * 1 / 0.3, "inconclusive cases do not count"
    assert search.met
    assert memory.ours > 64
    assert result.tables[0].rows[0][0] == "ha.cli"
    status = subprocess.run(["git", "status", "--short"], cwd=checkout, check=True, capture_output=True, text=True)
    assert status.stdout == " M ha/cli/main.py\n"


def test_only_attested_faults_count_even_if_their_run_is_deleted(tmp_path: Path, monkeypatch) -> None:
    def call(_self, _arguments, *, poll):
        events = tmp_path / "runs/fuzz/1/events.jsonl"
        events.parent.mkdir(parents=True)
        events.touch()
        poll()
        fields = {"at_s": 0, "action": "inject", "fault": "reset", "target": "a", "nodes": ["a"], "evidence": {}}
        events.write_bytes(b"".join(encode_line(FaultEvent(index=i, attested=i > 0, **fields)) for i in range(3)))
        events.unlink()
        return release._Usage(0, 0), b""

    monkeypatch.setattr(release._Version, "call", call)
    monkeypatch.setattr(release, "monotonic", iter([0, 30]).__next__)
    assert release._Version("ours", tmp_path, tmp_path).search_system("etcd", 0, 20).faults_per_min == 4


@pytest.mark.usefixtures("checkout")
def test_a_command_that_does_not_pass_cannot_be_measured(tmp_path: Path) -> None:
    spec = replace(load_benchmark("release"), revision="HEAD", topology="other")
    with pytest.raises(CannotMeasureError, match="no such topology"):
        bench(spec, jobs=1, listener=Listener(), directory=tmp_path, repeat="")


@pytest.mark.usefixtures("checkout")
def test_a_revision_that_the_checkout_lacks_is_bad_input() -> None:
    with pytest.raises(SpecError, match="dd3a76e"):
        with_programs(load_benchmark("release"))


def test_an_unknown_topology_is_bad_input() -> None:
    with pytest.raises(SpecError, match="nosuch"):
        with_programs(replace(load_benchmark("release"), topology="nosuch"))
