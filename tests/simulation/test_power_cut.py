"""A power cut of the model loses what was not synced, and nothing else."""

import pytest

from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.spec import Experiment, Fault, Scenario, Target, Workload
from ha.spec.load import load_topology


@pytest.mark.parametrize("mutant", [None, "skip-fsync"])
def test_only_a_store_that_does_not_sync_loses_writes(mutant):
    experiment = Experiment(
        name="cut",
        claim="Nothing is lost.",
        topologies=["etcd-3"],
        duration_s=2,
        observe_s=0.2,
        workloads=[Workload(type="put", clients=2, rate_per_s=20)],
        faults=[Fault(fault="power-cut", target=Target(select="all"), at_s=1, for_s=0.2)],
    )
    scenario = Scenario(name="cut", topology=load_topology("etcd-3"), experiment=experiment, world="sim", mutant=mutant)
    result = run_scenario(KUBERNETES, scenario, seed=1)[0].result
    (cut,) = result.faults
    assert cut.attested
    if mutant is None:
        assert (result.verdict, result.checks.lost_writes) == ("pass", 0)
    else:
        assert result.checks.lost_writes >= 15
        assert all(seen["bytes_lost"] for seen in cut.evidence.values())
