"""The load balancer removes a frozen API server after three checks, with and without TLS."""

from __future__ import annotations

import pytest

from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.spec import Experiment, Fault, Scenario, Target, Workload
from ha.spec.load import load_topology
from ha.spec.override import override_topology


@pytest.mark.parametrize("insecure", [False, True])
def test_each_check_fails_after_one_interval(*, insecure: bool) -> None:
    experiment = Experiment(
        name="e",
        claim="It is removed.",
        topologies=["stacked-3"],
        duration_s=16.0,
        observe_s=0.5,
        workloads=[Workload(type="create", clients=4, rate_per_s=2.0)],
        faults=[Fault(fault="pause", target=Target(select="control-plane-1"), at_s=1.0, for_s=14.0)],
    )
    topology = override_topology(load_topology("stacked-3"), timings="upstream", insecure=insecure)
    run, _ = run_scenario(KUBERNETES, Scenario(name="s", topology=topology, experiment=experiment), seed=1)
    assert 10 <= run.result.recovery["load_balancer_detection"] <= 12.5  # 3 timeouts, 2 or 3 intervals, one poll
