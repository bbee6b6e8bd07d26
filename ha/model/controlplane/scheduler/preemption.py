"""Finds Pods of lower priority whose deletion makes room for a Pod that fits on no node. Pure.

The choice is upstream's (pkg/scheduler/framework/preemption): the node on which the fewest victims violate a
PodDisruptionBudget, then the one on which the most important victim has the lowest priority, then the one with the
fewest victims.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from ha.model.controlplane.scheduler.cache import NodeInfo, PodInfo
from ha.model.controlplane.scheduler.placement import Unschedulable, find_shortages, suits, unschedulable
from ha.model.controlplane.scheduler.topology import Topology
from ha.model.controlplane.scheduler.volumes import NO_VOLUMES, PodVolumes


@dataclass(frozen=True, slots=True)
class Budget:
    """A PodDisruptionBudget: how many of its Pods may be deleted now."""

    pods: frozenset[str]
    """By uid."""
    allowed: int


@dataclass(frozen=True, slots=True)
class Preemption:
    node: str
    victims: tuple[PodInfo, ...]
    violations: int
    """How many victims a PodDisruptionBudget protects."""

    def cost(self) -> tuple[int, int, int, int]:
        priorities = [victim.priority for victim in self.victims]
        return self.violations, max(priorities), len(priorities), sum(priorities)


def find_victims(
    pod: PodInfo, nodes: Iterable[NodeInfo], volumes: PodVolumes = NO_VOLUMES, budgets: Sequence[Budget] = ()
) -> Preemption | Unschedulable:
    """Return the cheapest preemption, or why there is none."""
    candidates = sorted((node for node in nodes if node.exists), key=lambda node: node.name)
    found: list[Preemption] = []
    reasons: list[str] = []
    topology = Topology(pod, candidates)
    for node in candidates:
        helps = suits(pod, node) and not volumes.find_conflicts(node) and not topology.find_conflicts(node)
        victims = _select_victims(pod, node, budgets) if helps else ["Preemption is not helpful for scheduling"]
        if isinstance(victims, Preemption):
            found.append(victims)
        else:
            reasons += victims
    return min(found, key=Preemption.cost) if found else unschedulable(len(candidates), reasons)


def _select_victims(pod: PodInfo, node: NodeInfo, budgets: Sequence[Budget]) -> Preemption | list[str]:
    """Select victims on a node: all Pods of lower priority, except those that still fit with the new Pod.

    Pods that a budget protects are kept first.
    """
    lower = sorted(
        (other for other in node.pods.values() if other.priority < pod.priority),
        key=lambda other: (-other.priority, other.created, other.uid),
    )
    if not lower:
        return ["No preemption victims found for incoming pod"]
    node = node.copy()
    for other in lower:
        node.remove_pod(other.uid)
    if reasons := find_shortages(pod, node):
        return reasons
    victims, protected = [], _find_protected(lower, budgets)
    for other in sorted(lower, key=lambda other: other.uid not in protected):
        node.add_pod(other)
        if find_shortages(pod, node):
            node.remove_pod(other.uid)
            victims.append(other)
    return Preemption(node.name, tuple(victims), sum(victim.uid in protected for victim in victims))


def _find_protected(victims: Iterable[PodInfo], budgets: Sequence[Budget]) -> set[str]:
    """Return the victims whose deletion, in this order, would exceed a budget."""
    deleted: Counter[int] = Counter()
    protected = set()
    for victim in victims:
        for i, budget in enumerate(budgets):
            if victim.uid in budget.pods:
                deleted[i] += 1
                if deleted[i] > budget.allowed:
                    protected.add(victim.uid)
    return protected
