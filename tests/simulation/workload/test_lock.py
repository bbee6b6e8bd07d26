from __future__ import annotations

from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.history.store import Txn
from ha.spec import Experiment, Fault, Scenario, Target, Workload
from ha.spec.load import load_topology


def test_no_lock_has_two_holders_on_a_store_that_loses_its_leader() -> None:
    experiment = Experiment(
        name="e",
        claim="It works.",
        topologies=["etcd-3"],
        duration_s=9.0,
        workloads=[Workload(type="lock", clients=6, rate_per_s=60.0, keys=2)],
        faults=[Fault(fault="kill", target=Target(select="etcd-leader"), at_s=3.0, for_s=2.0)],
    )
    run, _ = run_scenario(
        KUBERNETES, Scenario(name="s", topology=load_topology("etcd-3"), experiment=experiment), seed=3
    )
    assert run.result.verdict == "pass", run.result.reason
    assert [claim.held for claim in run.result.claims if claim.checker == "locks"] == [True]
    taken = [
        o
        for o in run.operations
        if o.store and isinstance(o.store.request, Txn) and o.store.request.compare[0].operand == 0
    ]
    assert sum(bool(o.store and o.store.answer and o.store.answer.succeeded) for o in taken) > 4
