"""Schedules that fuzzing found, each for a bug that was fixed. The head of each file describes the bug."""

from __future__ import annotations

from pathlib import Path

import pytest

from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.spec import Scenario
from ha.spec.load import load

_FILES = sorted((Path(__file__).parent / "regressions").glob("*.yaml"))


@pytest.mark.parametrize("file", _FILES, ids=lambda file: file.stem)
def test_a_fixed_bug_stays_fixed(file: Path) -> None:
    scenario = load(file)
    assert isinstance(scenario, Scenario)
    assert scenario.seed is not None
    assert file.read_text().startswith("# "), "it describes the bug"
    run, _ = run_scenario(KUBERNETES, scenario, seed=scenario.seed)
    assert run.result.verdict == "pass", run.result.reason
