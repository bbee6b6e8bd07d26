"""The fronts without a machine of their own. The catalogue covers several load balancers."""

from __future__ import annotations

from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.history import NodeCondition, VirtualIpChange
from ha.history.result import Run
from ha.spec import Experiment, Fault, NodeGroup, Scenario, Target, Topology, Workload
from ha.spec.kubernetes.engine_fields import Etcd, LoadBalancer
from ha.spec.timings import FAST
from ha.spec.vocabulary import Placement


def _run(placement: Placement, target: str, for_s: float) -> Run:
    topology = Topology(
        name="t",
        nodes=[NodeGroup(role="control-plane", count=2), NodeGroup(role="etcd"), NodeGroup(role="worker")],
        etcd=Etcd(topology="external"),
        load_balancer=LoadBalancer(placement=placement),
        timings=FAST,
    )
    experiment = Experiment(
        name="e",
        claim="It survives.",
        topologies=["t"],
        duration_s=for_s + 1,
        observe_s=0.2,
        workloads=[Workload(type="create", clients=2, rate_per_s=5.0)],
        faults=[Fault(fault="kill", target=Target(select=target), at_s=0.5, for_s=for_s)],
        internals=["monitors"],
    )
    run, _ = run_scenario(KUBERNETES, Scenario(name="s", topology=topology, experiment=experiment, world="sim"), seed=1)
    assert run.result.verdict == "pass", run.result.reason
    return run


def test_lease_moves_the_address_to_another_control_plane() -> None:
    run = _run("control-planes", "virtual-ip-holder", 4.0)
    first, second = (one.holders for one in run.events if isinstance(one, VirtualIpChange) and one.holders)
    assert first == run.result.faults[0].nodes != second
    assert 1.2 < run.result.unavailability["write"].longest_s < 3


def test_workers_survive_the_control_plane_that_outside_clients_depend_on() -> None:
    run = _run("each-node", "control-plane-1", 9.0)
    unready = {one.node for one in run.events if isinstance(one, NodeCondition) and one.ready == "Unknown"}
    assert unready == {"control-plane-1"}
    assert run.result.unavailability["write"].longest_s > 8.5
