"""A core that is healed alone must serve."""

from __future__ import annotations

from collections.abc import Collection

import msgspec
import pytest

from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.history.result import Result
from ha.model.balancer.backends import Backend, Pool
from ha.spec import Experiment, Fault, Liveness, Scenario, Target, Workload
from ha.spec.load import load_topology

CORE = ["control-plane-1", "control-plane-2", "load-balancer"]


def scenario(*faults: Fault, core: list[str] = CORE, topology: str = "stacked-3") -> Scenario:
    shape = load_topology(topology)
    kind = "store" if shape.store_alone else "register"
    experiment = Experiment(
        name="core",
        claim="The core serves.",
        topologies=[shape.name],
        duration_s=2.0,
        workloads=[Workload(type=kind, clients=3, rate_per_s=20.0, keys=2)],
        faults=list(faults),
        liveness=Liveness(core=core, within_s=20.0),
    )
    return Scenario(name="core", topology=shape, experiment=experiment, world="sim")


def fault(name: str, select: str) -> Fault:
    return msgspec.convert({"fault": name, "target": Target(select=select), "at": 0.5}, Fault)


def result(case: Scenario) -> Result:
    return run_scenario(KUBERNETES, case, seed=1)[0].result


@pytest.mark.parametrize("name", ["kill", "pause", "partition"])
def test_a_core_serves_while_the_rest_is_broken(name: str) -> None:
    found = result(scenario(fault(name, "control-plane-3"), fault("kill", "worker-1")))
    assert found.verdict == "pass", found.reason
    [claim] = [claim for claim in found.claims if claim.checker == "liveness"]
    assert (claim.held, claim.measured) == (True, "it does")
    by_fault = {record.fault: record for record in found.faults}
    assert by_fault[name].undone_s is not None
    assert by_fault[name].undone_s > by_fault[name].injected_s + 2.0, "undone after the core has served"


def test_a_store_alone_has_a_core_of_members() -> None:
    found = result(scenario(fault("pause", "etcd-1"), core=["etcd-2", "etcd-3"], topology="etcd-3"))
    assert found.verdict == "pass", found.reason


def test_a_load_balancer_that_keeps_a_dead_backend_fails_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    """The clients do not notice, since they keep connections that work."""
    choose = Pool.choose

    def ignore_health(self: Pool, tried: Collection[Backend] = ()) -> Backend | None:
        for backend in self.backends:
            backend.state = "up"
        return choose(self, tried)

    monkeypatch.setattr(Pool, "choose", ignore_health)
    monkeypatch.setattr(Pool, "ejected", lambda _: [])
    found = result(scenario(fault("pause", "control-plane-3")))
    assert "liveness" in found.convicted_by, found.reason
