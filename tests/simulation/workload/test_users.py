"""What users of a cluster notice during a failure: Services, new Deployments and lost Pods."""

from __future__ import annotations

import pytest

from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.history import DeploymentSample
from ha.history.result import Run
from ha.spec import Experiment, Fault, Scenario, Target, Workload
from ha.spec.load import load_topology

WRITES = Workload(type="register", clients=1, rate_per_s=5.0, keys=2)


def run(name: str, fault: Fault, *workloads: Workload, duration_s: float = 8.0) -> Run:
    experiment = Experiment(
        name="e",
        claim="It works.",
        topologies=[name],
        duration_s=duration_s,
        workloads=[WRITES, *workloads],
        faults=[fault],
    )
    done, _ = run_scenario(KUBERNETES, Scenario(name="s", topology=load_topology(name), experiment=experiment), seed=3)
    assert done.result.verdict == "pass", done.result.reason
    return done


@pytest.fixture(scope="module")
def without_control_plane() -> Run:
    fault = Fault(fault="kill", target=Target(select="control-plane"), at_s=2.0, for_s=3.0)
    pods = [Workload(type="rollout", replicas=2), Workload(type="replacement", replicas=3)]
    return run("one-control-plane", fault, Workload(type="cached-read"), Workload(type="service"), *pods)


def test_a_service_goes_on_without_the_control_plane(without_control_plane: Run) -> None:
    result = without_control_plane.result
    assert result.operations["service"].ok > 790
    assert result.unavailability["service"].windows == []
    assert result.unavailability["cached-read"].longest_s > 3


@pytest.mark.parametrize("group", ["rollout", "replacement"])
def test_new_pods_wait_for_the_control_plane(without_control_plane: Run, group: str) -> None:
    result = without_control_plane.result
    assert (result.operations[group].fail, result.operations[group].info) == (0, 0)
    assert result.operations[group].p50_ms < 500
    (outage,) = result.unavailability[group].windows
    (fault,) = result.faults
    assert fault.injected_s - 1 < outage.start_s < fault.injected_s + 1
    assert fault.undone_s < outage.end_s < fault.undone_s + 5


def test_only_lasting_deployments_are_left(without_control_plane: Run) -> None:
    left = {e.name: e.ready for e in without_control_plane.events if isinstance(e, DeploymentSample)}
    assert left == {"replacement": 3, "service": 4}


@pytest.mark.parametrize(("frozen_s", "outages"), [(0.05, 0), (0.2, 1)])
def test_a_service_shows_outages_from_100_ms(frozen_s: float, outages: int) -> None:
    frozen = Fault(fault="pause", target=Target(select="worker"), at_s=2.0, for_s=frozen_s)
    found = run("one-control-plane", frozen, Workload(type="service"), duration_s=4.0).result.unavailability["service"]
    assert len(found.windows) == outages
    assert all(window.end_s - window.start_s == pytest.approx(frozen_s, abs=0.02) for window in found.windows)


def test_rollouts_avoid_a_dead_node_once_it_is_known() -> None:
    """Without that, all clients would soon wait for the eviction of Pods, which takes 30 seconds more."""
    dead = Fault(fault="kill", target=Target(select="worker-1"), at_s=2.0, for_s=9.0)
    result = run("one-control-plane", dead, Workload(type="rollout", replicas=2), duration_s=12.0).result
    (recovery,) = result.recoveries
    assert recovery.phases_s["node_not_ready"] == pytest.approx(result.unavailability["rollout"].longest_s, abs=1.5)
