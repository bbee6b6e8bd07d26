"""``ha fuzz``: a failure is written to a file that fails again in another process."""

from __future__ import annotations

import json
import re
import signal
import subprocess
import time
from pathlib import Path

import pytest

from tests.e2e.cli.ha import COMMAND, ha
from tests.process_tree import descendants, is_running

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(300)]

_FOUND = ("fuzz", "etcd-3", "--mutant", "lost-compare", "--jobs", "1")


def test_repro_fails_again_in_another_process(tmp_path: Path) -> None:
    done = ha(*_FOUND, "--seed", "1", "--seeds", "100", "--json", cwd=tmp_path, timeout_s=250)
    assert done.returncode == 1, done.stderr
    found = json.loads(done.stdout)
    [failure] = found["failures"]
    assert found["seeds"] == failure["seed"]
    assert found["cases"] >= len(failure["family"]) > 0
    assert failure["repeats"]
    assert failure["faults"] <= 4
    assert re.search(rf"seed {failure['seed']} failed", done.stderr)
    again = ha("run", failure["repro"], "--json", cwd=tmp_path, timeout_s=250)
    assert again.returncode == 1, again.stderr
    result = json.loads(again.stdout)
    assert (result["convicted_by"], result["trace_digest"]) == (failure["kinds"], failure["digest"])
    violated_s = min(claim["at_s"] for claim in result["claims"] if claim["held"] is False)
    assert failure["until_s"] == pytest.approx(violated_s, abs=0.001)
    text = (tmp_path / failure["repro"]).read_text()
    assert "mutant: lost-compare" in text
    assert f"# Digest of the trace: {failure['digest']}" in text
    page = (tmp_path / failure["replay"]).read_text()
    assert "Violation. " in page
    assert f"+{failure['family'][-1]['at_s']:.3f} s" in page.partition('class="family"')[2]


def test_search_without_a_failure_exits_with_zero(tmp_path: Path) -> None:
    done = ha("fuzz", "etcd-3", "--seed", "0", "--seeds", "1", "--jobs", "1", cwd=tmp_path)
    assert done.returncode == 0, done.stdout
    assert "Nothing found on etcd-3" in done.stdout
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("sent", [signal.SIGINT, signal.SIGKILL])
def test_interrupted_or_killed_search_leaves_no_process(sent: signal.Signals, tmp_path: Path) -> None:
    command = [*COMMAND, "fuzz", "etcd-3", "--seed", "0", "--budget", "200s", "--jobs", "1", "--json"]
    running = subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    while len(forks := descendants(running.pid)) < 6:
        assert running.poll() is None
        time.sleep(0.05)
    running.send_signal(sent)
    stdout, stderr = running.communicate(timeout=30)
    if sent == signal.SIGINT:
        assert running.returncode == 130, stderr
        found = json.loads(stdout)
        assert (found["interrupted"], found["failures"]) == (True, [])
    deadline = time.monotonic() + 5  # Python's resource tracker ends after the workers
    while left := list(filter(is_running, forks)):
        assert time.monotonic() < deadline, left
        time.sleep(0.05)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("kill-etcd-leader",), "is an Experiment; allowed: a Topology or a Scenario"),
        (
            ("stacked-3", "--engine", "etcd"),
            "etcd.engine: the real etcd of 'stacked-3' cannot run",
        ),
        (("stacked-3", "--mutant", "vote-twic"), "did you mean 'vote-twice'?"),
        (("stacked-3", "--seeds", "0"), "not a positive integer"),
        (("stacked-3", "--budget", "60"), "a duration such as"),
        (("etcd-3", "--mutant", "unready-endpoints"), "has no kube-controller-manager"),
        (("etcd-3", "--mutant", "vote-twice", "--engine", "pysyncobj-stock"), "needs --engine pysyncobj"),
        (("stacked-33",), "stacked-33"),
        (("etcd-3", "--out", "found"), "must end in .yaml: found"),
        (("etcd-3", "--out", "/dev/null/new/found.yaml"), "Not a directory"),
        (("etcd-3", "--cluster", "tcp://127.0.0.1:9", "--jobs", "2"), "not allowed with"),
    ],
)
def test_bad_input_is_an_error(arguments: tuple[str, ...], message: str, tmp_path: Path) -> None:
    done = ha("fuzz", *arguments, cwd=tmp_path)
    assert done.returncode == 2
    assert message in done.stderr
