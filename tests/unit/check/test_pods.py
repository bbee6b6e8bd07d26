from __future__ import annotations

import pytest
from msgspec.structs import replace

from ha.check.pods import Eviction, deployments_unknown, exceeded_budgets, violations
from ha.history import BudgetChange, DeploymentSample, Event, LeaseChange, NodeCondition, PodChange, PodRun, PodsRunning
from ha.history.result import FaultRecord, NodeRecord

EVICTION = Eviction(within_s=10.0, after_disturbance_s=20.0)
NODES = [
    NodeRecord(name=name, role=role, address="", components=[])
    for name, role in (("control-plane-1", "control-plane"), ("worker-1", "worker"), ("worker-2", "worker"))
]
OWNER = "ReplicaSet/web-5d"


def pod(name: str, node: str, at_s: float = 1.0, *, ready: bool = True, deleted: bool = False) -> PodChange:
    return PodChange(
        at_s=at_s,
        namespace="ns",
        name=name,
        uid=f"uid-{name}",
        node=node,
        phase="Running",
        ready=ready,
        owner=OWNER,
        deleted=deleted,
    )


def node(name: str, ready: str, at_s: float) -> NodeCondition:
    return NodeCondition(at_s=at_s, node=name, ready=ready)


def lost(name: str = "worker-1", fault: str = "kill", start_s: float = 5.0, end_s: float | None = 40.0) -> FaultRecord:
    return FaultRecord(
        index=0, fault=fault, target=name, nodes=[name], injected_s=start_s, undone_s=end_s, attested=True
    )


def found(events: list[Event], *faults: FaultRecord, nodes: list[NodeRecord] = NODES) -> list[str]:
    return [violation.reason for violation in violations(events, faults, nodes, EVICTION)]


def test_pod_bound_once_is_no_violation() -> None:
    assert found([pod("a", "", 1), pod("a", "worker-1", 2), pod("a", "", 3), pod("a", "worker-1", 4)]) == []


def test_pod_bound_to_two_nodes_is_a_violation() -> None:
    events: list[Event] = [pod("a", "worker-1", 2), pod("a", "worker-2", 4)]
    assert found(events) == ["Pod ns/a was bound to worker-1 and then to worker-2"]


def test_pod_that_runs_on_two_nodes_is_a_violation() -> None:
    running = [PodsRunning(at_s=9, node=name, pods=["uid-a"]) for name in ("worker-1", "worker-2")]
    assert found([pod("a", "worker-1"), *running]) == ["Pod ns/a runs on worker-1 and on worker-2"]
    assert found([pod("a", "worker-1"), running[0], PodsRunning(at_s=9, node="worker-2", pods=["uid-b"])]) == []


def test_pod_on_a_full_node_is_a_violation_unless_a_fault_may_have_hidden_a_binding() -> None:
    def large(name: str, on: str, at_s: float, *, deleted: bool = False) -> PodChange:
        return replace(pod(name, on, at_s, deleted=deleted), cpu_m=600)

    both: list[Event] = [replace(node("w", "True", 0), cpu_m=1000), large("a", "w", 7), large("b", "w", 9)]
    violation = ["Pod ns/b was bound to w, where it does not fit"]
    assert found([*both, large("b", "", 6)]) == violation
    assert found([*both, large("b", "", 6)], lost()) == []
    assert found([*both, large("b", "", 8)], lost()) == violation
    assert found([*both, large("a", "w", 8, deleted=True)]) == []


def test_incomplete_deployment_is_a_violation() -> None:
    short = DeploymentSample(at_s=9, name="web", replicas=4, ready=3)
    assert found([short]) == ["Deployment web stays at 3 of 4 replicas ready although every node is up"]
    whole = DeploymentSample(at_s=9, name="web", replicas=4, ready=5)
    silent = DeploymentSample(at_s=9, name="", replicas=0, ready=0, error="refused")
    assert found([whole, silent]) == []
    assert (deployments_unknown([whole]), deployments_unknown([silent])) == (False, True)


BEFORE: list[Event] = [
    *(node(n.name, "True", 1.0) for n in NODES),
    pod("a", "worker-1"),
    pod("b", "worker-2"),
]
AFTER: list[Event] = [
    node("worker-1", "Unknown", 10.0),
    pod("a", "worker-1", 10.0, ready=False),
    node("worker-1", "True", 41.0),
    DeploymentSample(at_s=50.0, name="web", replicas=2, ready=2),
]
NEVER = "1 Pods of ReplicaSet/web-5d were not replaced when worker-1 was lost"


def test_pods_of_a_lost_node_must_be_replaced() -> None:
    assert found([*BEFORE, *AFTER], lost()) == [NEVER]
    assert found([*BEFORE, *AFTER, pod("c", "worker-2", 19.9)], lost()) == []
    assert found([*BEFORE, *AFTER, pod("c", "worker-2", 20.1)], lost()) == [NEVER]
    assert found([*BEFORE, *AFTER, pod("c", "worker-2", 19.0, ready=False)], lost()) == [NEVER]


@pytest.mark.parametrize(
    "fault",
    [
        lost(end_s=19.0),  # it was back before it was due
        lost(fault="delay"),  # not every fault takes a node away
        lost(start_s=11.0),  # it was not Ready before
    ],
)
def test_pods_need_no_replacement_if_the_node_was_not_lost_long_enough(fault: FaultRecord) -> None:
    assert found([*BEFORE, *AFTER], fault) == []


def test_pods_that_belong_to_a_lost_node_must_become_unready() -> None:
    daemon = replace(pod("d", "worker-1"), owner="DaemonSet/proxy")
    events = [*BEFORE, *AFTER, pod("c", "worker-2", 15.0), daemon]
    assert found(events, lost()) == ["Pod d is still ready although worker-1 is lost"]
    assert found([*events, replace(daemon, at_s=11.0, ready=False)], lost()) == []


def test_end_of_another_fault_restarts_the_time_limit() -> None:
    events = [*BEFORE, *AFTER]
    other = lost("control-plane-1", start_s=8.0, end_s=15.0)
    assert found(events, lost(), other) == [NEVER]  # due at 35 s
    assert found([*events, pod("c", "worker-2", 34.0)], lost(), other) == []
    assert found(events, lost(), lost("control-plane-1", start_s=8.0, end_s=25.0)) == []
    assert found(events, lost(), lost("control-plane-1", start_s=8.0, end_s=None)) == []
    assert found(events, lost(), lost("control-plane-1", start_s=30.0, end_s=31.0)) == []


def leads(at_s: float, name: str = "kube-controller-manager") -> LeaseChange:
    return LeaseChange(at_s=at_s, name=name, holder=f"control-plane-1_{at_s}", revision=7, renewed_revision=0)


def test_new_controller_manager_restarts_the_time_limit() -> None:
    """Happens without a fault on a busy machine, where controller-managers cannot renew their Lease."""
    events = [*BEFORE, *AFTER]
    assert found([*events, leads(15.0)], lost()) == [NEVER]  # due at 35 s
    assert found([*events, leads(15.0), pod("c", "worker-2", 34.0)], lost()) == []
    assert found([*events, leads(15.0), leads(30.0)], lost()) == []  # not due before it was back
    assert found([*events, leads(5.0), leads(21.0)], lost()) == [NEVER]  # before it was lost, and after it was due
    assert found([*events, leads(15.0, "kube-scheduler"), pod("c", "worker-2", 34.0)], lost()) == [NEVER]


def test_another_node_not_ready_excuses_missing_replacements() -> None:
    assert found([*BEFORE, *AFTER, node("worker-2", "Unknown", 15.0)], lost()) == []
    assert found([*BEFORE, *AFTER, node("worker-2", "False", 9.0), node("worker-2", "True", 9.5)], lost()) == [NEVER]


def test_replacement_needs_another_schedulable_node() -> None:
    alone = [n for n in NODES if n.name != "worker-2"]
    events = [event for event in [*BEFORE, *AFTER] if getattr(event, "node", "") != "worker-2"]
    assert found(events, lost(), nodes=alone) == []


def test_only_the_replicas_of_the_deployment_are_required() -> None:
    """A surplus Pod is not replaced, and an unknown number of replicas requires nothing."""
    events = [*BEFORE, *AFTER[:-1]]
    assert found([*events, DeploymentSample(at_s=50.0, name="web", replicas=1, ready=1)], lost()) == []
    assert found([*events, DeploymentSample(at_s=50.0, name="web", replicas=2, ready=2, generation=2)], lost()) == []
    assert found(events, lost()) == []


def run(uid: str, node: str, since_s: float, until_s: float, name: str = "db-0") -> PodRun:
    return PodRun(at_s=until_s, since_s=since_s, node=node, namespace="ns", name=name, uid=uid)


def test_an_identity_may_run_again_but_not_twice() -> None:
    first = run("a", "worker-1", 1, 9)
    assert found([first, run("b", "worker-2", 9.1, 12), run("c", "worker-1", 12.1, 13)]) == []
    assert found([first, run("b", "worker-2", 5, 12, name="db-1"), run("a", "worker-1", 8, 10)]) == []
    assert len(found([run("b", "worker-2", 8.9, 12), first])) == 1
    assert len(found([first, run("b", "worker-2", 2, 3), run("c", "worker-2", 4, 5)])) == 2


def test_every_observed_budget_limits_the_evictions_of_its_pods() -> None:
    def change(at_s: float, uid: str, owner: str = "StatefulSet/db") -> PodChange:
        state = {"phase": "Running", "ready": at_s == 0, "evicted": at_s > 0}
        return PodChange(at_s=at_s, namespace="ns", name=uid, uid=uid, node="n", owner=owner, **state)

    def violated_s(min_available: int, since_s: float = 0, namespace: str = "ns") -> list[float | None]:
        demand = {"min_available": min_available, "owners": ["StatefulSet/db"]}
        budget = BudgetChange(at_s=9, namespace=namespace, name="b", since_s=since_s, **demand)
        return [violation.at_s for violation in exceeded_budgets([*changes, budget])]

    changes = [*(change(0, uid) for uid in "abc"), change(0, "x", "Job/other"), change(1, "a"), change(2, "b")]
    assert violated_s(2) == [2]
    assert violated_s(1) == violated_s(2, since_s=3) == violated_s(2, namespace="other") == []
