from __future__ import annotations

import pytest

from ha.bench.outages import _lasts_until_repair
from ha.history.result import Window


@pytest.mark.parametrize(
    ("start_s", "end_s", "expected"),
    [
        (10.1, 14.3, True),  # from the fault until after the repair
        (10.1, 10.4, False),  # a failover
        (13.9, 14.2, False),  # a machine that returns disturbs the others
    ],
)
def test_outage_until_repair_covers_the_failure(start_s: float, end_s: float, expected: bool) -> None:  # noqa: FBT001
    assert _lasts_until_repair(Window(start_s, end_s), 10.0, 14.0) is expected
