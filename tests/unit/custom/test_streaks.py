"""How many successes in a row a node needs after it has failed."""

import pytest

from ha.custom.stability import Stability
from ha.custom.workloads.service import _Streak
from ha.custom.workloads.sessions import Deployment
from ha.history import FaultEvent


@pytest.mark.parametrize(("action", "at_s", "is_enough"), [("inject", 0, True), ("undo", 2, True), ("undo", 0, False)])
def test_only_a_relapse_without_a_fault_needs_more_successes(action, at_s, is_enough):
    fields = {"index": 0, "fault": "pause", "target": "a", "nodes": ["a"], "attested": True, "evidence": {}}
    stability = Stability([FaultEvent(at_s=at_s, action=action, **fields)], float, [])
    streak = _Streak()
    for sent_s in (1, 3):
        streak.fail(sent_s, Deployment(None, None, None, calm_since_s=stability.calm_since_s))
        for _ in range(16):
            streak.succeed()
    assert streak.is_enough(0) == is_enough
