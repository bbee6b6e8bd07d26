from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from ha.compare import short_rounds
from ha.spec.comparison import ComparedFailure
from ha.spec.load import load_benchmark

pytestmark = pytest.mark.e2e


async def test_cluster_recovers_between_the_failures_of_a_round(tmp_path: Path) -> None:
    """Otherwise the second failure would cost the quorum."""
    spec = msgspec.structs.replace(load_benchmark("stacked-or-external"), timings="upstream")
    scenario = spec.scenario(spec.shapes[0], ComparedFailure(title="Kill", experiment="kill-etcd-leader"))
    faults = [msgspec.structs.replace(fault, at_s=0.0) for fault in scenario.experiment.faults]  # no warm-up
    scenario = msgspec.structs.replace(scenario, experiment=msgspec.structs.replace(scenario.experiment, faults=faults))
    runs = await short_rounds.run_real([scenario, scenario], 0, tmp_path)
    assert [(run.verdict, run.outages["write"].recovered) for run in runs] == [("inconclusive", True)] * 2
