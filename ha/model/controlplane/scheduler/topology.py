"""Placement relative to other Pods: affinity, anti-affinity and spread constraints. Pure.

A *domain* is the set of nodes with the same value of a label, such as a host name or a zone. Each rule counts the Pods
that it selects by domain, once per decision. So a Pod without rules costs almost nothing.

A `namespaceSelector` sees only the label with the name of a namespace.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence

from ha.model.controlplane.scheduler.cache import NodeInfo, PodInfo
from ha.model.kube.kinds import Object
from ha.model.kube.node_affinity import PREFERRED, REQUIRED, accepts_node, affinity_terms
from ha.model.kube.selectors import SelectorError, from_label_selector

_UNEVEN = "node(s) didn't match pod topology spread constraints"


class Topology:
    """The rules that apply to one Pod."""

    def __init__(self, pod: PodInfo, nodes: Sequence[NodeInfo]) -> None:
        self._required: list[tuple[str, set[str], str]] = []
        """A label, its allowed values, and the reason to exclude the other nodes."""
        self._forbidden: dict[tuple[str, str], str] = {}
        """The excluded domains, each with the reason."""
        self._weights: Counter[tuple[str, str]] = Counter()
        self._add_spread(pod, nodes)
        self._add_affinity(pod, nodes)
        for node in nodes:
            for other in node.anti_affine.values():
                for term in affinity_terms(other.spec, "podAntiAffinity", REQUIRED):
                    if (key := _key(term)) in node.labels and _selector(term, other)(pod):
                        reason = "node(s) didn't satisfy existing pods anti-affinity rules"
                        self._forbidden.setdefault((key, node.labels[key]), reason)

    def find_conflicts(self, node: NodeInfo) -> list[str]:
        """Return the first reason to exclude a node, if there is one."""
        for key, values, reason in self._required:
            if node.labels.get(key) not in values:
                return [reason]
        if not self._forbidden:
            return []
        return [self._forbidden[domain] for domain in node.labels.items() if domain in self._forbidden][:1]

    def weight(self, node: NodeInfo) -> int:
        """Return how much the Pod prefers a node. May be negative."""
        return sum(self._weights[domain] for domain in node.labels.items()) if self._weights else 0

    def _add_spread(self, pod: PodInfo, nodes: Sequence[NodeInfo]) -> None:
        for rule in pod.spec.get("topologySpreadConstraints") or ():
            counts = _count(rule, pod, [node for node in nodes if accepts_node(pod.spec, node.name, node.labels)])
            if rule.get("whenUnsatisfiable") == "ScheduleAnyway":
                self._weights.subtract({(_key(rule), value): 100 * count for value, count in counts.items()})
                continue
            least = min(counts.values(), default=0) if len(counts) >= rule.get("minDomains", 1) else 0
            most = least + rule.get("maxSkew", 1) - _selector(rule, pod)(pod)
            self._required.append((_key(rule), {value for value, count in counts.items() if count <= most}, _UNEVEN))

    def _add_affinity(self, pod: PodInfo, nodes: Sequence[NodeInfo]) -> None:
        for term in affinity_terms(pod.spec, "podAffinity", REQUIRED):
            counts = _count(term, pod, nodes)
            is_first = not counts.total() and _selector(term, pod)(pod)  # of Pods that require each other
            values = set(counts if is_first else +counts)
            self._required.append((_key(term), values, "node(s) didn't match pod affinity rules"))
        for term in affinity_terms(pod.spec, "podAntiAffinity", REQUIRED):
            for value in +_count(term, pod, nodes):
                self._forbidden[_key(term), value] = "node(s) didn't match pod anti-affinity rules"
        for field, sign in (("podAffinity", 1), ("podAntiAffinity", -1)):
            for preference in affinity_terms(pod.spec, field, PREFERRED):
                term = preference.get("podAffinityTerm") or {}
                for value, count in _count(term, pod, nodes).items():
                    self._weights[_key(term), value] += sign * preference.get("weight", 0) * count


def depends_on_others(pod_spec: Object) -> bool:
    """Report whether the arrival of another Pod can make this one schedulable."""
    return bool(pod_spec.get("topologySpreadConstraints") or affinity_terms(pod_spec, "podAffinity", REQUIRED))


def _key(rule: Object) -> str:
    return str(rule.get("topologyKey", ""))


def _count(rule: Object, pod: PodInfo, nodes: Sequence[NodeInfo]) -> Counter[str]:
    """Count the Pods that a rule of `pod` selects. The result has an entry for every domain."""
    key, selects, counts = _key(rule), _selector(rule, pod), Counter[str]()
    for node in nodes:
        if key in node.labels:
            counts[node.labels[key]] += sum(map(selects, node.pods.values()))
    return counts


def _selector(rule: Object, pod: PodInfo) -> Callable[[PodInfo], bool]:
    """Return the test for the Pods that a rule of `pod` selects. A missing or invalid selector selects none."""
    try:
        labels = from_label_selector(rule["labelSelector"])
        by_name = from_label_selector(rule["namespaceSelector"]) if "namespaceSelector" in rule else None
    except (KeyError, SelectorError):
        return lambda _other: False
    namespaces = rule.get("namespaces") or ([pod.namespace] if by_name is None else [])
    shared = {key: pod.labels[key] for key in rule.get("matchLabelKeys") or () if key in pod.labels}

    def selects(other: PodInfo) -> bool:
        is_visible = other.namespace in namespaces or (
            by_name is not None and by_name.matches({"kubernetes.io/metadata.name": other.namespace})
        )
        return is_visible and labels.matches(other.labels) and shared.items() <= other.labels.items()

    return selects
