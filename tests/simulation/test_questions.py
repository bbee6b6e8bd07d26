"""What ``docs/kubernetes/questions.md`` says beyond the limits of the experiments."""

from __future__ import annotations

import pytest

from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.history import NodeCondition, SitesMeasured
from ha.report.sites import write_medians_s
from ha.spec.load import scenario

pytestmark = pytest.mark.catalogue


@pytest.mark.parametrize("topology", ["stacked-3", "external-3"])
def test_healthy_nodes_stay_ready_while_a_control_plane_is_frozen(topology: str) -> None:
    run, _ = run_scenario(KUBERNETES, scenario(topology, "freeze-control-plane"), seed=1)
    lost = {event.node for event in run.events if isinstance(event, NodeCondition) and event.ready == "Unknown"}
    assert lost == set(run.result.faults[0].nodes)


def test_a_write_takes_two_long_round_trips_with_the_leader_in_the_far_site() -> None:
    run, _ = run_scenario(KUBERNETES, scenario("move-leader-to-far-site"), seed=1)
    (measured,) = (event for event in run.events if isinstance(event, SitesMeasured))
    medians_s = write_medians_s(run, measured.nodes)
    assert medians_s["main"] < 0.03
    assert 0.06 < medians_s["far"] < 0.09
