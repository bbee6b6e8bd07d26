"""In CI, a test that could not do its job fails."""

import os
import re
import subprocess
from contextlib import nullcontext
from pathlib import Path

import pytest

from tests import machine, programs, selection
from tests.e2e.cli import ha

TESTS = Path(__file__).parents[1]
SKIPS = [
    "e2e/clients/test_kinds.py",  # a feature of the model, if the real programs were chosen
    "linux_only.py",  # the gate runs on Linux
    "programs.py",  # fails in CI
    "unit/cli/test_check.py",  # the public histories are not in the repository, and the gate reports their absence
]


def test_every_other_skip_goes_through_the_helper_that_fails_in_ci():
    skip = re.compile(r"\bpytest\.(skip\(|xfail\(|importorskip\(|mark\.(skip|xfail))")
    files = [file for file in sorted(TESTS.rglob("*.py")) for _ in skip.finditer(file.read_text(encoding="utf-8"))]
    assert [str(file.relative_to(TESTS)) for file in files] == SKIPS, "call tests.programs.unavailable"


@pytest.mark.parametrize(("in_ci", "outcome"), [(True, pytest.fail.Exception), (False, pytest.skip.Exception)])
def test_a_run_without_a_verdict_never_passes(in_ci, outcome, monkeypatch, tmp_path):
    monkeypatch.setattr(programs, "IN_CI", in_ci)
    monkeypatch.setattr(machine, "alone", nullcontext)
    monkeypatch.setattr(ha, "ha", lambda *words, **_: subprocess.CompletedProcess(words, 3, "too busy", ""))
    with pytest.raises((pytest.fail.Exception, pytest.skip.Exception)) as raised:
        ha.passing_run("stacked-3", tmp_path, seed=1)
    assert raised.type is outcome


@pytest.mark.parametrize(("in_ci", "outcome"), [(True, pytest.fail.Exception), (False, pytest.skip.Exception)])
def test_a_missing_program_never_passes(in_ci, outcome, monkeypatch):
    monkeypatch.setattr(programs, "IN_CI", in_ci)
    with pytest.raises((pytest.fail.Exception, pytest.skip.Exception)) as raised:
        programs.require("no-such-program")
    assert raised.type is outcome


@pytest.mark.parametrize(("policy", "locks"), [("SCHED_OTHER", 1), ("SCHED_IDLE", 0)])
def test_only_a_test_at_idle_priority_runs_beside_a_real_run(policy, locks, monkeypatch):
    taken = []
    monkeypatch.setattr(os, "sched_getscheduler", lambda _: getattr(os, policy))
    monkeypatch.setattr(machine, "_acquire", taken.append)
    with machine.shared():
        assert len(taken) == locks


def test_the_tables_name_only_tests_that_exist():
    """After a test is renamed, it would return to the gate unnoticed."""
    for entry in (*selection._RELEASE, *selection._BACKGROUND):
        file, _, test = entry.partition("[")[0].partition("::")
        assert f"def {test}" in (TESTS.parent / file).read_text(), entry
