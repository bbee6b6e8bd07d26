"""On macOS, simulations work, and all else is refused. `tests/fakes/macos` imitates it in every process."""

from __future__ import annotations

import json
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.e2e.cli.ha import COMMAND, ha

IMITATION = Path(__file__).parents[1] / "fakes/macos"
SHORT = """\
apiVersion: ha/v1
kind: Experiment
name: short
claim: Writes succeed.
topologies: [etcd-3]
duration: 2s
workloads: [{type: store, clients: 2, rate: 20}]
faults: []
"""
COMPARISON = """\
apiVersion: ha/v1
kind: Benchmark
name: small
question: What does a power cut cost?
measure: comparison
of: [single-node]
world: sim
rounds: 1
hold: until-settled
failures: [{title: Power cut, experiment: cold-restart}]
workloads: [{type: register, clients: 2, rate: 20}]
"""
IMPORT_ALL = """
import importlib, pkgutil, ha, trio
assert hasattr(trio.lowlevel, "current_kqueue")
for module in pkgutil.walk_packages(ha.__path__, "ha."):
    if not module.name.endswith("__main__") and not module.name.startswith("ha.custom.clients."):
        importlib.import_module(module.name)
"""
USER_TEST = """
import ha, pytest

def test_simulation():
    assert ha.run("short.yaml", world="sim", seed=1, out="macos").verdict == "pass"

def test_cluster():
    with pytest.raises(ha.BadInputError, match="needs Linux"), ha.up("etcd-3"):
        pass
"""
ORPHAN = """
import os, signal, time
from ha.world.real.lifeline import die_with_parent

parent = os.getpid()
if os.fork() == 0:
    die_with_parent(parent)
    os.kill(parent, signal.SIGKILL)
    time.sleep(30)
    print("survived")
else:
    os.wait()
"""


@pytest.fixture(autouse=True)
def macos(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHONPATH", str(IMITATION))
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    Path("short.yaml").write_text(SHORT)


def python(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, *arguments], capture_output=True, text=True, check=False)


def test_every_module_can_be_imported() -> None:
    done = python("-c", IMPORT_ALL)
    assert done.returncode == 0, done.stderr


def test_a_test_of_a_user_gets_the_same_simulation_as_on_linux(monkeypatch: pytest.MonkeyPatch) -> None:
    Path("test_user.py").write_text(USER_TEST)
    done = python("-m", "pytest", "--disable-plugin-autoload", "-p", "ha.pytest_plugin")
    assert done.returncode == 0, done.stdout + done.stderr
    reported = json.loads(ha("report", "macos", "--json").stdout)
    monkeypatch.delenv("PYTHONPATH")
    on_linux = json.loads(ha("run", "short.yaml", "--world", "sim", "--seed", "1", "--json").stdout)
    assert reported["trace_digest"] == on_linux["trace_digest"] is not None


def test_simulations_are_compared() -> None:
    Path("small.yaml").write_text(COMPARISON)
    done = ha("bench", "small.yaml", "--jobs=1", "--json")
    assert done.returncode == 0, done.stdout + done.stderr
    assert {run["verdict"] for run in json.loads(done.stdout)["runs"]} == {"pass"}


def test_the_search_finds_a_planted_bug() -> None:
    done = ha("fuzz", "etcd-3", "--mutant", "lost-compare", "--seed=0", "--seeds=8", "--shrink=0", "--jobs=1", "--json")
    assert done.returncode == 1, done.stdout + done.stderr
    assert json.loads(done.stdout)["failures"][0]["verdict"] == "fail"


def test_a_replay_tries_a_fault_and_continues() -> None:
    command = [*COMMAND, "replay", "short.yaml", "--seed=1", "--until=2s"]
    done = subprocess.run(command, input="what-if kill etcd-1\ncontinue\n", capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert len(re.findall(r"(Passed|Failed|Inconclusive):", done.stdout)) == 2, done.stdout


def test_a_process_ends_with_its_parent() -> None:
    done = python("-c", ORPHAN)
    assert (done.returncode, done.stdout, done.stderr) == (-signal.SIGKILL, "", "")


@pytest.mark.parametrize(
    ("command", "can_simulate"),
    [
        ("run etcd-3", True),
        ("compare stacked-3 external-3", True),
        ("bench checker", True),
        ("install kubernetes", True),
        ("run redis-sentinel", False),
        ("fuzz redis-sentinel", False),
    ],
)
def test_other_jobs_are_refused_with_a_way_forward(command, can_simulate) -> None:
    done = ha(*command.split())
    assert done.returncode == 2, done.stderr
    assert "needs Linux" in done.stderr
    assert ("--world sim" in done.stderr) == can_simulate
    assert list(Path().iterdir()) == [Path("short.yaml")]


def test_the_doctor_names_the_jobs_that_work() -> None:
    jobs = json.loads(ha("doctor", "--json").stdout)["jobs"]
    assert [job["name"] for job in jobs if job["works"]] == ["simulations"]
