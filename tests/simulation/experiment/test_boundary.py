"""The testbed runs, breaks and judges a system that is not Kubernetes."""

import pytest

from ha.experiment.simulation import run_scenario
from ha.spec import Experiment, Fault, Scenario, Target, Workload
from ha.spec.load import load_topology
from tests.simulation.experiment.small_system import SmallSystem


@pytest.mark.parametrize(("mode", "verdict"), [("durable", "pass"), ("volatile", "fail")])
def test_a_server_passes_a_power_cut_only_if_it_writes_to_its_disk(mode: str, verdict: str) -> None:
    kill = Fault(fault="kill", target=Target(select="all"), at_s=1, for_s=1)
    workloads = [Workload(type="create", rate_per_s=20)]
    experiment = Experiment(name="e", claim="c", topologies=[], duration_s=3, workloads=workloads, faults=[kill])
    scenario = Scenario(name="s", topology=load_topology("single-node"), experiment=experiment)
    result = run_scenario(SmallSystem(mode), scenario, seed=1)[0].result
    assert result.verdict == verdict, result.reason
    assert ("durability" in result.convicted_by) == (mode == "volatile")
    assert [(fault.attested, list(fault.evidence)) for fault in result.faults] == [(True, [result.nodes[0].name])]
    assert [claim.checker for claim in result.claims] == ["ready", "crash", "convergence"]
    assert 1 <= result.unavailability["write"].longest_s <= 2, "the power cut, and at most one timeout"
