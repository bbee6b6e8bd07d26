"""The scheduler's view of the cluster: nodes, the Pods on them, and Pods whose binding is under way. Pure.

Between the request to bind a Pod and the watch event that shows it bound, the Pod is *assumed* to be on its node, so
that the next decision counts it. An assumption ends when the watch shows the Pod bound to any node, when the Pod is
gone, or when the binding may have failed (`Cache.forget`).

A pending Pod may be *nominated* for a node from which the scheduler removes Pods of lower priority. Until it is bound,
the node has no room for other Pods of lower priority.

CPU is in millicores and memory in bytes. Requests round up and allocatable amounts round down.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from fractions import Fraction
from math import ceil

from ha.model.kube.conditions import condition_status
from ha.model.kube.kinds import Object
from ha.model.kube.meta import controller_of, is_terminal, labels_of
from ha.model.kube.node_affinity import REQUIRED, affinity_terms
from ha.model.kube.quantity import parse_quantity
from ha.model.kube.taints import NOT_READY, UNREACHABLE, UNSCHEDULABLE

_ANY_IP = "0.0.0.0"  # noqa: S104  (only compared)
_DEFAULT_CPU_M = 100
_DEFAULT_MEMORY_BYTES = 200 * 1024 * 1024
"""The requests that scoring assumes for a container without requests. Upstream: GetNonzeroRequests."""


@dataclass(frozen=True, slots=True)
class Resources:
    cpu_m: int = 0
    memory_bytes: int = 0

    def __add__(self, other: Resources) -> Resources:
        return Resources(self.cpu_m + other.cpu_m, self.memory_bytes + other.memory_bytes)

    def __sub__(self, other: Resources) -> Resources:
        return Resources(self.cpu_m - other.cpu_m, self.memory_bytes - other.memory_bytes)


@dataclass(frozen=True, slots=True)
class PodInfo:
    """The properties of a Pod that decide its placement."""

    uid: str
    namespace: str
    name: str
    owner: str
    labels: Mapping[str, str]
    extended: Counter[str]
    """Requests for ``ephemeral-storage``, and for resources such as ``nvidia.com/gpu``."""
    host_ports: tuple[tuple[str, int, str], ...]
    """Protocol, number and IP address. An empty address means all addresses of the node."""
    requests: Resources
    """Decide whether the Pod fits."""
    nonzero_requests: Resources
    """Decide how full a node is. Containers without requests count a default."""
    tolerations: tuple[Object, ...]
    priority: int
    created: str
    spec: Object
    """For the selection of nodes by name and labels."""

    @classmethod
    def of(cls, pod: Object) -> PodInfo:
        meta, spec = pod["metadata"], pod.get("spec") or {}
        requests = nonzero_requests = Resources()
        extended = Counter[str]()
        for container in spec.get("containers") or []:
            requested = (container.get("resources") or {}).get("requests") or {}
            cpu_m, memory_bytes = ceil(_quantity(requested, "cpu") * 1000), ceil(_quantity(requested, "memory"))
            extended += _extended(requested)
            requests += Resources(cpu_m, memory_bytes)
            nonzero_requests += Resources(cpu_m or _DEFAULT_CPU_M, memory_bytes or _DEFAULT_MEMORY_BYTES)
        return cls(
            uid=meta["uid"],
            namespace=meta.get("namespace", ""),
            name=meta["name"],
            owner=(controller_of(pod) or {}).get("uid", ""),
            labels=labels_of(pod),
            extended=extended,
            host_ports=_host_ports(spec),
            requests=requests,
            nonzero_requests=nonzero_requests,
            tolerations=tuple(spec.get("tolerations") or ()),
            priority=spec.get("priority", 0),
            created=meta.get("creationTimestamp", ""),
            spec=spec,
        )


@dataclass(slots=True)
class NodeInfo:
    """A node and the Pods on it."""

    name: str
    allocatable: Resources = Resources()
    max_pods: int = 0
    labels: dict[str, str] = field(default_factory=dict)
    taints: tuple[Object, ...] = ()
    exists: bool = False
    """False for a name that Pods are bound to and that has no Node object."""
    pods: dict[str, PodInfo] = field(default_factory=dict)
    anti_affine: dict[str, PodInfo] = field(default_factory=dict)
    """The Pods that keep others away."""
    extended: Counter[str] = field(default_factory=Counter)
    nominated: dict[str, PodInfo] = field(default_factory=dict)
    requested: Resources = Resources()
    nonzero_requested: Resources = Resources()

    def set_node(self, node: Object | None) -> None:
        """Update the properties. None: the Node is gone."""
        self.exists = node is not None
        if node is None:
            return
        allocatable = (node.get("status") or {}).get("allocatable") or {}
        self.allocatable = Resources(int(_quantity(allocatable, "cpu") * 1000), int(_quantity(allocatable, "memory")))
        self.extended = _extended(allocatable)
        self.max_pods = int(_quantity(allocatable, "pods"))
        self.labels = node["metadata"].get("labels") or {}
        self.taints = tuple(_taints(node))

    def properties(self) -> tuple[object, ...]:
        """Return everything but Pods that decides whether a Pod fits. Heartbeats do not change it."""
        return self.exists, self.allocatable, self.extended, self.max_pods, self.labels, self.taints

    def add_pod(self, pod: PodInfo) -> None:
        assert pod.uid not in self.pods, "a Pod is added once"
        self.pods[pod.uid] = pod
        if affinity_terms(pod.spec, "podAntiAffinity", REQUIRED):
            self.anti_affine[pod.uid] = pod
        self.requested += pod.requests
        self.nonzero_requested += pod.nonzero_requests

    def remove_pod(self, uid: str) -> None:
        pod = self.pods.pop(uid)
        self.anti_affine.pop(uid, None)
        self.requested -= pod.requests
        self.nonzero_requested -= pod.nonzero_requests

    def copy(self) -> NodeInfo:
        """Return a copy to which Pods can be added."""
        return replace(self, pods=dict(self.pods), anti_affine=dict(self.anti_affine))

    def with_nominated(self, pod: PodInfo) -> NodeInfo:
        """Return the node with its nominated Pods of equal or higher priority."""
        first = [
            other
            for uid, other in self.nominated.items()
            if uid != pod.uid and uid not in self.pods and other.priority >= pod.priority
        ]
        if not first:
            return self
        node = self.copy()
        for other in first:
            node.add_pod(other)
        return node


class Cache:
    def __init__(self) -> None:
        self._nodes: dict[str, NodeInfo] = {}
        self._node_of: dict[str, str] = {}  # by pod uid; the node's `pods` has the same entries
        self._nominations: dict[str, str] = {}  # by pod uid; the node's `nominated` has the same entries
        self._assumed: set[str] = set()  # pod uids

    @property
    def nodes(self) -> list[NodeInfo]:
        return list(self._nodes.values())

    def is_assumed(self, uid: str) -> bool:
        return uid in self._assumed

    def update_node(self, name: str, node: Object | None) -> bool:
        """Add, update or remove (None) a Node. Return whether its properties changed."""
        info = self._nodes.setdefault(name, NodeInfo(name))
        before = info.properties()
        info.set_node(node)
        self._drop_if_unused(info)
        return info.properties() != before

    def update_pod(self, old: Object | None, new: Object | None) -> bool:
        """Apply a change of a Pod. Return whether it frees room on a node."""
        pod = new if new is not None else old
        assert pod is not None, "a change has an old or a new side"
        uid = pod["metadata"]["uid"]
        node = (pod.get("spec") or {}).get("nodeName")
        if new is None or is_terminal(new):
            was_nominated = self._end_nomination(uid)
            return self._remove(uid) or was_nominated
        nominated = "" if node else (new.get("status") or {}).get("nominatedNodeName", "")
        was_nominated = nominated != self._nominations.get(uid) and self._end_nomination(uid)
        if nominated and uid not in self._nominations:
            self.nominate(PodInfo.of(new), nominated)
        if node and (self._node_of.get(uid) != node or self._nodes[node].pods[uid].labels != labels_of(new)):
            self._remove(uid)
            self._add(PodInfo.of(new), node)
        if node:
            self._assumed.discard(uid)
        return was_nominated

    def assume(self, pod: PodInfo, node: str) -> None:
        """Count a Pod on a node before the API shows it there."""
        self._add(pod, node)
        self._assumed.add(pod.uid)

    def forget(self, uid: str) -> None:
        """End an assumption. No effect once the API has shown the Pod bound."""
        if uid in self._assumed:
            self._remove(uid)

    def nominate(self, pod: PodInfo, node: str) -> None:
        """Reserve room on a node for a pending Pod."""
        self._end_nomination(pod.uid)
        self._nominations[pod.uid] = node
        self._nodes.setdefault(node, NodeInfo(node)).nominated[pod.uid] = pod

    def _end_nomination(self, uid: str) -> bool:
        """Return whether there was a nomination."""
        node = self._nominations.pop(uid, None)
        if node is None:
            return False
        del self._nodes[node].nominated[uid]
        self._drop_if_unused(self._nodes[node])
        return True

    def _add(self, pod: PodInfo, node: str) -> None:
        self._nodes.setdefault(node, NodeInfo(node)).add_pod(pod)
        self._node_of[pod.uid] = node

    def _remove(self, uid: str) -> bool:
        self._assumed.discard(uid)
        node = self._node_of.pop(uid, None)
        if node is None:
            return False
        info = self._nodes[node]
        info.remove_pod(uid)
        self._drop_if_unused(info)
        return True

    def _drop_if_unused(self, info: NodeInfo) -> None:
        if not info.exists and not info.pods and not info.nominated:
            del self._nodes[info.name]


def _quantity(resources: Object, name: str) -> Fraction:
    """Return an amount, or 0 if it is missing."""
    return parse_quantity(resources.get(name, 0))


def _host_ports(spec: Object) -> tuple[tuple[str, int, str], ...]:
    return tuple(
        (
            port.get("protocol", "TCP"),
            port["hostPort"],
            "" if port.get("hostIP", _ANY_IP) == _ANY_IP else port["hostIP"],
        )
        for container in spec.get("containers") or ()
        for port in container.get("ports") or ()
        if port.get("hostPort")
    )


def _extended(resources: Object) -> Counter[str]:
    names = [name for name in resources if "/" in name or name == "ephemeral-storage"]
    return Counter({name: int(_quantity(resources, name)) for name in names})


def _taints(node: Object) -> list[Object]:
    """Return the taints of a Node, and those that the node lifecycle controller will add for its present state."""
    spec = node.get("spec") or {}
    taints: list[Object] = list(spec.get("taints") or [])
    ready = condition_status(node, "Ready")
    implied = []
    if ready != "True":
        implied.append(UNREACHABLE if ready == "Unknown" else NOT_READY)
    if spec.get("unschedulable"):
        implied.append(UNSCHEDULABLE)
    for key in implied:
        if not any(t.get("key") == key and t.get("effect") == "NoSchedule" for t in taints):
            taints.append({"key": key, "effect": "NoSchedule"})
    return taints
