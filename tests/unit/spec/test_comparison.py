from __future__ import annotations

import msgspec
import pytest

from ha.spec.comparison import Comparison, takeover_s
from ha.spec.load import load_benchmark


def test_faults_begin_soon_and_keep_their_distances() -> None:
    spec = load_benchmark("stacked-or-external")
    assert isinstance(spec, Comparison)
    failure = next(one for one in spec.failures if one.stacked == "rolling-restart")
    written = spec.experiments["rolling-restart"]
    compared = spec.scenario(spec.shapes[0], failure).experiment

    assert [fault.at_s for fault in compared.faults] == pytest.approx([1.3, 1.3 + 5 * spec.pace, 1.3 + 10 * spec.pace])
    after_s = written.duration_s - written.faults[-1].at_s
    assert compared.duration_s - compared.faults[-1].at_s == pytest.approx(after_s * spec.pace)


@pytest.mark.parametrize("timings", ["fast", "upstream"])
def test_pace_leaves_time_for_a_takeover_and_a_rollout(timings: str) -> None:
    spec = msgspec.structs.replace(load_benchmark("stacked-or-external"), timings=timings)
    assert isinstance(spec, Comparison)
    failure = next(one for one in spec.failures if one.experiment == "lose-two-control-planes")
    scenario = spec.scenario(spec.shapes[1], failure)
    (fault,) = scenario.experiment.faults
    assert fault.for_s is not None
    assert fault.for_s >= takeover_s(scenario.topology, "write")
    assert scenario.experiment.duration_s > fault.at_s + fault.for_s
