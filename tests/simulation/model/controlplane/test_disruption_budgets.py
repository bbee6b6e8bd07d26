"""Evictions respect PodDisruptionBudgets."""

from __future__ import annotations

import pytest
import trio

from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.model.controlplane.apiserver import eviction
from ha.model.kube.kinds import POD, POD_DISRUPTION_BUDGET, Object
from ha.spec import Experiment, Scenario, Workload
from ha.spec.load import load_topology
from tests.simulation.model.controlplane.cluster import Cluster


async def evict(cluster: Cluster, name: str) -> int:
    """Request an eviction. Return the status of the response."""
    body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name, "namespace": "default"}}
    return (await cluster.api.request("POST", POD.path("default", name, "eviction"), body)).status


@pytest.mark.parametrize("rule", [{"maxUnavailable": 1}, {"minAvailable": 3}, {"minAvailable": "75%"}])
async def test_concurrent_evictions_never_exceed_the_budget(cluster: Cluster, rule: Object) -> None:
    """All Pods are evicted at once, again and again. Only one of four may be missing at any time."""
    await cluster.boot("n1", "n2")
    await cluster.start_scheduler()
    await cluster.start_controllers()
    await cluster.deploy(4)
    spec = {"selector": {"matchLabels": {"app": "web"}}, **rule}
    await cluster.client.create(
        POD_DISRUPTION_BUDGET, {"metadata": {"name": "web", "namespace": "default"}, "spec": spec}
    )
    await trio.sleep(1)
    first = set(await cluster.nodes_of_pods())
    with trio.fail_after(120):
        while first & set(await cluster.nodes_of_pods()):
            results: list[int] = []

            async def request(name: str, results: list[int] = results) -> None:
                results.append(await evict(cluster, name))

            async with trio.open_nursery() as nursery:
                for name in sorted(first & set(await cluster.nodes_of_pods())):
                    nursery.start_soon(request, name)
            assert set(results) <= {201, 429}
            assert results.count(201) <= 1
            assert len([p for p in await cluster.pods() if p["status"]["phase"] == "Running"]) >= 3
            await trio.sleep(0.5)
    found = await cluster.find(POD_DISRUPTION_BUDGET, "web")
    assert found is not None
    assert found["status"]["expectedPods"] == 4


def test_a_run_fails_if_the_server_ignores_the_budget(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(eviction, "_may_ignore", lambda _budget, _pod: True)
    workloads = [Workload(type="create", clients=1, rate_per_s=5), Workload(type="eviction", replicas=2)]
    experiment = Experiment(name="a", claim="", topologies=[], duration_s=1, workloads=workloads, faults=[])
    scenario = Scenario(name="a", topology=load_topology("single-node"), experiment=experiment, world="sim")
    run, _ = run_scenario(KUBERNETES, scenario, seed=1)
    assert [claim.checker for claim in run.result.claims if claim.held is False] == ["pods"]
