"""Chooses a node for a Pod: filters exclude nodes, scores rank the remaining ones. Pure.

The reasons of filters have upstream's wording, because people search for it.

In a large cluster the search starts at a random node and ends after `_SCORED_MAX` feasible ones. Upstream limits it too
(``percentageOfNodesToScore``).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from operator import attrgetter
from typing import TypeAlias

from ha.model.controlplane.scheduler.cache import NodeInfo, PodInfo
from ha.model.controlplane.scheduler.topology import Topology
from ha.model.controlplane.scheduler.volumes import NO_VOLUMES, PodVolumes
from ha.model.kube.node_affinity import accepts_node, node_weight
from ha.model.kube.taints import UNSCHEDULABLE, find_untolerated_taint, tolerates
from ha.world import Random


@dataclass(frozen=True, slots=True)
class Unschedulable:
    """No node can run the Pod. `message` counts the reasons, as upstream."""

    message: str


_SCORED_MAX = 50
NO_NODES = Unschedulable("no nodes available to schedule pods")


def _node_selector(pod: PodInfo, node: NodeInfo) -> str | None:
    if accepts_node(pod.spec, node.name, node.labels):
        return None
    return "node(s) didn't match Pod's node affinity/selector"


def _taint_toleration(pod: PodInfo, node: NodeInfo) -> str | None:
    taint = find_untolerated_taint(pod.tolerations, node.taints, "NoSchedule", "NoExecute")
    if taint is None:
        return None
    if taint["key"] == UNSCHEDULABLE:
        return "node(s) were unschedulable"
    return f"node(s) had untolerated taint {{{taint['key']}: {taint.get('value') or ''}}}"


def _pod_count(_pod: PodInfo, node: NodeInfo) -> str | None:
    return None if len(node.pods) < node.max_pods else "Too many pods"


def _cpu(pod: PodInfo, node: NodeInfo) -> str | None:
    cpu_m = pod.requests.cpu_m
    return "Insufficient cpu" if cpu_m and node.requested.cpu_m + cpu_m > node.allocatable.cpu_m else None


def _memory(pod: PodInfo, node: NodeInfo) -> str | None:
    memory_bytes, limit = pod.requests.memory_bytes, node.allocatable.memory_bytes
    return "Insufficient memory" if memory_bytes and node.requested.memory_bytes + memory_bytes > limit else None


def _extended_resources(pod: PodInfo, node: NodeInfo) -> str | None:
    for name, amount in pod.extended.items():
        if amount + sum(other.extended[name] for other in node.pods.values()) > node.extended[name]:
            return f"Insufficient {name}"
    return None


def _has_port_conflict(pod: PodInfo, node: NodeInfo) -> bool:
    return any(
        port == used_port and (ip == used_ip or not ip or not used_ip)
        for *port, ip in pod.host_ports
        for other in node.pods.values()
        for *used_port, used_ip in other.host_ports
    )


_Filter: TypeAlias = Callable[[PodInfo, NodeInfo], str | None]
"""Returns the reason to exclude a node, or None."""
_FIXED_FILTERS: tuple[_Filter, ...] = (_taint_toleration, _node_selector)
_ROOM_FILTERS: tuple[_Filter, ...] = (_pod_count, _cpu, _memory, _extended_resources)


def _find_reasons(pod: PodInfo, node: NodeInfo, volumes: PodVolumes) -> list[str]:
    """Return why the first failing filter excludes a node. Only a node without enough room has several reasons."""
    for fixed in _FIXED_FILTERS:
        if (reason := fixed(pod, node)) is not None:
            return [reason]
    return find_shortages(pod, node) or volumes.find_conflicts(node)


def suits(pod: PodInfo, node: NodeInfo) -> bool:
    """Whether a Pod may run on a node, regardless of free room."""
    return all(f(pod, node) is None for f in _FIXED_FILTERS)


def find_shortages(pod: PodInfo, node: NodeInfo) -> list[str]:
    """Return the reasons why a node has no room for a Pod."""
    node = node.with_nominated(pod)
    if pod.host_ports and _has_port_conflict(pod, node):
        return ["node(s) didn't have free ports for the requested pod ports"]
    return [reason for f in _ROOM_FILTERS if (reason := f(pod, node)) is not None]


def _least_allocated(pod: PodInfo, node: NodeInfo) -> float:
    """100 for an empty node, 0 for a full one. CPU and memory have the same weight."""
    used, added = node.nonzero_requested, pod.nonzero_requests
    cpu = _free_share(used.cpu_m + added.cpu_m, node.allocatable.cpu_m)
    memory = _free_share(used.memory_bytes + added.memory_bytes, node.allocatable.memory_bytes)
    return (cpu + memory) * 50


def _free_share(used: int, total: int) -> float:
    return max(total - used, 0) / total if total > 0 else 0.0


def _tolerated_preferences(pod: PodInfo, node: NodeInfo) -> float:
    """100 if the Pod tolerates all PreferNoSchedule taints, less for each that it does not tolerate."""
    if not node.taints:
        return 100
    taints = [t for t in node.taints if t.get("effect") == "PreferNoSchedule"]
    return 100 / (1 + sum(not any(tolerates(t, taint) for t in pod.tolerations) for taint in taints))


def _spread(pod: PodInfo, nodes: Iterable[NodeInfo]) -> list[float]:
    """For each node: 100 without Pods of the same owner, 0 for the node with the most of them."""
    siblings = [[p.owner for p in n.pods.values()].count(pod.owner) if pod.owner else 0 for n in nodes]
    most = max(siblings) or 1
    return [100 * (most - count) / most for count in siblings]


def _preferences(pod: PodInfo, nodes: Iterable[NodeInfo], topology: Topology) -> list[float]:
    """For each node: 100 for the one that the Pod prefers most, 0 for the one that it prefers least."""
    weights = [node_weight(pod.spec, n.name, n.labels) + topology.weight(n) for n in nodes]
    least, most = min(weights), max(weights)
    return [100 * (weight - least) / (most - least or 1) for weight in weights]


def place(
    pod: PodInfo, nodes: Iterable[NodeInfo], random: Random, volumes: PodVolumes = NO_VOLUMES
) -> str | Unschedulable:
    """Return the name of the node with the highest score. `random` chooses among equals."""
    candidates = sorted([n for n in nodes if n.exists], key=attrgetter("name"))
    if volumes.problem and candidates:
        return Unschedulable(f"0/{len(candidates)} nodes are available: {volumes.problem}.")
    topology, feasible, reasons = Topology(pod, candidates), list[NodeInfo](), list[str]()
    first = random.randrange(len(candidates)) if len(candidates) > _SCORED_MAX else 0
    for node in candidates[first:] + candidates[:first]:
        if len(feasible) == _SCORED_MAX:
            break
        if found := _find_reasons(pod, node, volumes) or topology.find_conflicts(node):
            reasons += found
        else:
            feasible.append(node)
    if not feasible:
        return unschedulable(len(candidates), reasons)
    scores = {
        n.name: _least_allocated(pod, n) + 2 * spread + 3 * (preference + _tolerated_preferences(pod, n))
        for n, spread, preference in zip(
            feasible, _spread(pod, feasible), _preferences(pod, feasible, topology), strict=True
        )
    }
    best = max(scores.values())
    return random.choice([name for name, score in scores.items() if score == best])


def unschedulable(total: int, reasons: Iterable[str]) -> Unschedulable:
    """Count the reasons for which `total` nodes were excluded."""
    if total == 0:
        return NO_NODES
    listed = ", ".join(sorted(f"{count} {reason}" for reason, count in Counter(reasons).items()))
    return Unschedulable(f"0/{total} nodes are available: {listed}.")
