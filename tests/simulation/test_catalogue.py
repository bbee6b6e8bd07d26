"""The claim of every experiment of the catalogue holds in the simulated world.

Each experiment runs on one of its topologies, in turn on the first and the last, which usually means stacked and
external etcd. With ``HA_TOPOLOGIES=all`` it runs on all of them. The gate runs only `IN_GATE`.
"""

from __future__ import annotations

import os
import re

import pytest
from msgspec.structs import replace

from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.spec import Experiment, Scenario, Workload
from ha.spec.catalogue import catalogue
from ha.spec.load import load, scenario
from ha.spec.override import override

pytestmark = pytest.mark.catalogue

EACH = os.environ.get("HA_TOPOLOGIES") == "all"
RATES_PER_S_MAX = 24.0
FULL_LOAD = {"move-virtual-ip", "silence-follower"}
"""With fewer requests their limits cannot be measured, or a client notices its dead connection seconds later."""
WITHOUT_PODS = {"register", "create", "lock", "store", "watch"}
EXPERIMENTS = [
    (name, spec)
    for name, path in catalogue().items()
    if path.parent.name == "chaos"
    for spec in [load(path)]
    if isinstance(spec, Experiment)
]
IN_GATE = {
    "add-before-remove",
    "certificates-expire",
    "crash-while-behind",
    "drain-through-failover",
    "kill-etcd-leader",
    "leases-through-hung-disk",
    "move-to-external-etcd",
    "move-virtual-ip",
    "quota-exceeded",
    "reads-without-quorum",
    "recover-from-one-survivor",
    "restore-from-snapshot",
    "service-without-control-plane",
    "stateful-set-through-partition",
    "store-pause-new-leader",
    "stretched-cluster",
    "upgrade-etcd",
    "watch-through-failover",
}
"""Together they have each step and each workload of the catalogue. `test_faults` injects each fault."""
PAIRS = [
    pytest.param(name, topology, marks=[] if name in IN_GATE else [pytest.mark.release])
    for index, (name, spec) in enumerate(EXPERIMENTS)
    for topology in (spec.topologies if EACH else [spec.topologies[-(index % 2)]])
]


def _with_light_load(spec: Scenario) -> Scenario:
    """The scenario with fewer requests and polls, which take most of the time of a simulation, and no idle workers."""
    experiment, topology = spec.experiment, spec.topology
    if experiment.expect.conviction is not None or experiment.steps or experiment.name in FULL_LOAD:
        return spec  # a bug or a loss needs the full load
    paced = [one for one in experiment.workloads if one.rate_per_s is not None and one.type != "deployment"]
    workloads = [
        replace(one, rate_per_s=min(one.rate_per_s / 3, RATES_PER_S_MAX / len(paced))) if one in paced else one
        for one in experiment.workloads
    ]
    if {one.type for one in workloads} <= WITHOUT_PODS and not re.search("worker|'all'", repr(experiment.faults)):
        topology = replace(topology, nodes=[group for group in topology.nodes if group.role != "worker"])
    experiment = replace(experiment, workloads=workloads, observe_s=max(experiment.observe_s, 0.15))
    return replace(spec, topology=topology, experiment=experiment)


@pytest.mark.parametrize(("name", "topology"), PAIRS)
def test_claim_holds(name: str, topology: str) -> None:
    run, _ = run_scenario(KUBERNETES, _with_light_load(scenario(topology, name)), seed=1)
    assert (run.result.verdict, run.result.reason) == ("pass", run.result.reason)


def test_the_gate_has_each_step_and_each_workload() -> None:
    kinds = {
        name: {step.step for step in spec.steps} | {workload.type for workload in spec.workloads}
        for name, spec in EXPERIMENTS
    }
    assert set().union(*(kinds[name] for name in IN_GATE)) == set().union(*kinds.values())


@pytest.mark.release
def test_the_default_experiment_holds_with_upstream_timings() -> None:
    spec = override(scenario("stacked-3", "kill-etcd-leader"), timings="upstream")
    light = [Workload(type="register", clients=2, rate_per_s=10), Workload(type="deployment")]
    run, _ = run_scenario(KUBERNETES, replace(spec, experiment=replace(spec.experiment, workloads=light)), seed=1)
    assert (run.result.verdict, run.result.reason) == ("pass", run.result.reason)
    assert [recovery.not_reached for recovery in run.result.recoveries] == [[]]


def test_the_schedule_that_breaks_the_stock_engine_does_not_break_ours() -> None:
    exhibit = scenario("stock-pysyncobj-loses-writes")
    stock, _ = run_scenario(KUBERNETES, exhibit, seed=2)
    assert "durability" in stock.result.convicted_by
    assert stock.result.checks.lost_writes >= 4
    ours, _ = run_scenario(KUBERNETES, override(exhibit, engine="pysyncobj"), seed=2)
    assert (ours.result.verdict, ours.result.convicted_by, ours.result.checks.lost_writes) == ("pass", [], 0)
