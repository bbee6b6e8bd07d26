from __future__ import annotations

import pytest

from ha.spec.comparison import Comparison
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
