"""Each rig passes with the real component, and reports a broken one."""

from __future__ import annotations

import pytest
import trio

from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.model.balancer.backends import Pool
from ha.model.controlplane.apiserver.watching import Watcher
from ha.model.controlplane.controller_manager.node_lifecycle import NodeLifecycleController
from ha.model.kube import election
from ha.model.kube.client import Watch
from ha.selftest import rigs
from ha.spec import Experiment, Scenario, Workload
from ha.spec.load import load_topology

_BUGS = {
    "load balancer": (Pool, "ejected", lambda _: [], "connection"),
    "leader election": (election, "_JITTER", 1.7, "does not send GET"),
    "API server": (Watcher, "_next_bookmark_s", lambda _: float("inf"), "bookmarks"),
    "controllers": (NodeLifecycleController, "_permit_eviction", lambda *_: None, "nodes stops"),
}


def test_the_components_pass():
    assert rigs.run_rigs(1) == []


@pytest.mark.parametrize("name", rigs.RIGS)
def test_a_rig_reports_a_bug(name, monkeypatch):
    *bug, text = _BUGS[name]
    monkeypatch.setattr(*bug)
    monkeypatch.setattr(rigs, "RIGS", {name: rigs.RIGS[name]})
    (violation,) = rigs.run_rigs(1)
    assert name in violation.reason
    assert text in violation.reason


def test_a_violation_in_a_rig_fails_the_run(monkeypatch):
    monkeypatch.setattr(*_BUGS["load balancer"][:3])
    topology, workloads = load_topology("etcd-3"), [Workload(type="put", rate_per_s=5.0)]
    experiment = Experiment(
        name="e",
        claim="c",
        topologies=[topology.name],
        duration_s=0.5,
        workloads=workloads,
        faults=[],
        internals=["monitors", "rigs"],
    )
    scenario = Scenario(name="s", topology=topology, experiment=experiment, world="sim")
    assert run_scenario(KUBERNETES, scenario, seed=1)[0].result.convicted_by == ["monitors"]


def test_the_garbage_collector_keeps_an_orphan_that_its_informer_shows_late(monkeypatch):
    receive = Watch.__anext__

    async def delay_replica_sets(watch):
        event = await receive(watch)
        if event.object["kind"] == "ReplicaSet" and not event.object["metadata"].get("ownerReferences"):
            await trio.sleep(0.1)
        return event

    monkeypatch.setattr(Watch, "__anext__", delay_replica_sets)
    monkeypatch.setattr(rigs, "RIGS", {"controllers": rigs.RIGS["controllers"]})
    assert rigs.run_rigs(1) == []


def test_the_seed_of_a_run_draws_its_rigs(monkeypatch: pytest.MonkeyPatch) -> None:
    seeds = []
    monkeypatch.setattr("ha.selftest.instruments.run_rigs", lambda seed: seeds.append(seed) or [])
    experiment = Experiment(
        name="e",
        claim="c",
        topologies=["etcd-3"],
        duration_s=0.5,
        workloads=[Workload(type="put", clients=1, rate_per_s=10)],
        faults=[],
        internals=["monitors", "rigs"],
    )
    run_scenario(KUBERNETES, Scenario(name="s", topology=load_topology("etcd-3"), experiment=experiment), seed=7)
    assert seeds == [7]
