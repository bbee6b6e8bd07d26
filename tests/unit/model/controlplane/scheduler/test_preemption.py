from typing import Any

from ha.model.controlplane.scheduler.cache import Cache, NodeInfo, PodInfo, Resources
from ha.model.controlplane.scheduler.placement import Unschedulable, find_shortages
from ha.model.controlplane.scheduler.preemption import Budget, Preemption, find_victims


def info(name: str, *, priority: int, cpu: str = "1", created: str = "2026-01-01T00:00:00Z") -> PodInfo:
    return PodInfo.of(
        {
            "metadata": {"name": name, "uid": name, "creationTimestamp": created},
            "spec": {"priority": priority, "containers": [{"resources": {"requests": {"cpu": cpu}}}]},
        }
    )


def node(name: str, *pods: PodInfo, **settings: Any) -> NodeInfo:
    made = NodeInfo(name, Resources(4000, 2**30), 10, exists=True, **settings)
    for pod in pods:
        made.add_pod(pod)
    return made


def victims(pod: PodInfo, *nodes: NodeInfo) -> tuple[str, list[str]]:
    found = find_victims(pod, nodes)
    assert isinstance(found, Preemption), found
    return found.node, [victim.name for victim in found.victims]


def test_the_least_important_pods_are_deleted_and_no_more_than_necessary() -> None:
    full = node(
        "n",
        info("new", priority=1, created="2026-01-02T00:00:00Z"),
        info("old", priority=1),
        info("important", priority=5),
        info("equal", priority=9),
    )
    assert victims(info("p", priority=9), full) == ("n", ["new"])
    assert victims(info("p", priority=9, cpu="2"), full) == ("n", ["old", "new"])


def test_the_node_with_the_lowest_victims_is_chosen_then_the_one_with_the_fewest() -> None:
    high = node("a", info("high", priority=5, cpu="4"))
    many = node("b", *(info(f"low{i}", priority=1) for i in range(4)))
    one = node("c", info("low", priority=1, cpu="4"))
    pod = info("p", priority=9, cpu="2")
    assert victims(pod, high, many) == ("b", ["low2", "low3"])
    assert victims(pod, high, many, one) == ("c", ["low"])


def test_pods_with_a_disruption_budget_are_deleted_last() -> None:
    protected, other = info("protected", priority=1, cpu="2"), info("other", priority=2, cpu="2")
    budgets = [Budget(frozenset({"protected"}), allowed=0)]
    pod = info("p", priority=9, cpu="2")
    found = find_victims(pod, [node("a", protected, other)], budgets=budgets)
    assert isinstance(found, Preemption)
    assert (found.victims, found.violations) == ((other,), 0)
    full = [node("a", info("protected", priority=1, cpu="4")), node("b", info("important", priority=5, cpu="4"))]
    elsewhere = find_victims(pod, full, budgets=budgets)
    assert isinstance(elsewhere, Preemption)
    assert elsewhere.node == "b"
    forced = find_victims(pod, full[:1], budgets=budgets)
    assert isinstance(forced, Preemption)
    assert forced.violations == 1


def test_without_a_preemption_the_reasons_are_counted_as_upstream() -> None:
    tainted = node("a", info("low", priority=1), taints=({"key": "k", "effect": "NoSchedule"},))
    equal = node("b", info("equal", priority=9, cpu="4"))
    small = node("c", info("low2", priority=1))
    assert find_victims(info("p", priority=9, cpu="5"), [tainted, equal, small]) == Unschedulable(
        "0/3 nodes are available: 1 Insufficient cpu, 1 No preemption victims found for incoming pod, "
        "1 Preemption is not helpful for scheduling."
    )


def test_a_nominated_pod_keeps_its_room_from_pods_of_lower_priority() -> None:
    cache, nominated = Cache(), info("p", priority=9, cpu="4")
    status = {"conditions": [{"type": "Ready", "status": "True"}], "allocatable": {"cpu": "4", "pods": "9"}}
    cache.update_node("n", {"metadata": {"name": "n"}, "status": status})
    cache.nominate(nominated, "n")
    (present,) = cache.nodes
    assert find_shortages(info("low", priority=8), present) == ["Insufficient cpu"]
    assert find_shortages(info("high", priority=10), present) == []
    assert find_shortages(nominated, present) == []
    pending = {"metadata": {"name": "p", "uid": "p"}, "spec": {"containers": []}}
    assert cache.update_pod(None, pending), "the end of a nomination leaves room for others"
    assert find_shortages(info("low", priority=8), present) == []
