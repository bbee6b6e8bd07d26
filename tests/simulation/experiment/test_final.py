"""The inspection of a simulated cluster after recovery."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.history import CacheSample, DeploymentSample, MemberHash, PodsRunning
from ha.history.result import Run
from ha.model.controlplane.apiserver.cache import Entry, ResourceCache
from ha.model.etcd.mvcc import Store
from ha.spec import Experiment, Scenario, Workload
from ha.spec.load import load_topology


def run(topology: str = "one-control-plane") -> Run:
    """Four seconds without faults."""
    shape = load_topology(topology)
    experiment = Experiment(
        name="e",
        claim="It works.",
        topologies=[topology],
        duration_s=4.0,
        workloads=[
            Workload(type="register", clients=2, rate_per_s=10.0, keys=2),
            Workload(type="deployment", replicas=2),
        ],
        faults=[],
    )
    return run_scenario(KUBERNETES, Scenario(name="s", topology=shape, experiment=experiment), seed=3)[0]


def test_a_healthy_cluster_agrees() -> None:
    done = run()
    assert (done.result.verdict, done.result.convicted_by) == ("pass", [])
    (member,) = [event for event in done.events if isinstance(event, MemberHash)]
    assert (member.member, member.hash is not None, member.error) == ("control-plane-1", True, None)
    (cache,) = [event for event in done.events if isinstance(event, CacheSample)]
    assert (cache.objects, cache.behind, cache.error) == (2, {}, None)
    (web,) = [event for event in done.events if isinstance(event, DeploymentSample)]
    assert (web.name, web.replicas, web.ready) == ("web", 2, 2)
    running = {event.node: len(event.pods) for event in done.events if isinstance(event, PodsRunning)}
    assert running == {"control-plane-1": 0, "worker-1": 1, "worker-2": 1}


def test_a_cache_that_misses_a_change_fails_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    put: Callable[[ResourceCache, Entry], None] = ResourceCache.put

    def forget(self: ResourceCache, new: Entry) -> None:
        if not new.path.endswith("register-1") or self.get(new.path) is None:
            put(self, new)

    monkeypatch.setattr(ResourceCache, "put", forget)
    result = run().result
    assert result.convicted_by == ["watch-cache"]


def test_members_with_different_data_fail_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    hash_ = Store.hash
    monkeypatch.setattr(Store, "hash", lambda self, revision=0: hash_(self, revision) ^ id(self))
    shape = load_topology("etcd-3")
    workloads = [Workload(type="store", clients=3, rate_per_s=10.0, keys=2)]
    experiment = Experiment(name="e", claim="c", topologies=["etcd-3"], duration_s=2.0, workloads=workloads, faults=[])
    result = run_scenario(KUBERNETES, Scenario(name="s", topology=shape, experiment=experiment), seed=3)[0].result
    assert result.convicted_by == ["convergence"]
