"""Runs one Pod of each DaemonSet on every node that its template accepts. Upstream: pkg/controller/daemon.

Each Pod has an affinity to its node, and the scheduler binds it. A Pod that is being deleted still occupies its node.
So two Pods never run there, except while an update with `maxSurge` replaces one.

A rolling update deletes the old Pods of at most `maxUnavailable` nodes at a time, those that are unavailable anyway
first. With `maxSurge` it first creates new Pods beside old ones, and deletes an old Pod when the new one is available.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from ha.model.controlplane.controller_manager.pod_owner import available_in_s, names_of
from ha.model.controlplane.controller_manager.revisions import HASH, RevisionedController
from ha.model.controlplane.controller_manager.rollout import resolve
from ha.model.controlplane.manager import Key
from ha.model.kube.conditions import condition_status
from ha.model.kube.kinds import CONTROLLER_REVISION, DAEMON_SET, NODE, POD, Kind, Object
from ha.model.kube.meta import is_deleting, is_terminal, labels_of, name_of, object_key, uid_of
from ha.model.kube.node_affinity import accepts_node, require_node, required_node
from ha.model.kube.taints import NOT_READY, UNREACHABLE, UNSCHEDULABLE, find_untolerated_taint

_PRESSURE = tuple(f"node.kubernetes.io/{resource}-pressure" for resource in ("disk", "memory", "pid"))
_TOLERATIONS = (
    *({"key": key, "operator": "Exists", "effect": "NoExecute"} for key in (NOT_READY, UNREACHABLE)),
    *({"key": key, "operator": "Exists", "effect": "NoSchedule"} for key in (*_PRESSURE, UNSCHEDULABLE)),
)
_NETWORK_UNAVAILABLE = {"key": "node.kubernetes.io/network-unavailable", "operator": "Exists", "effect": "NoSchedule"}


@dataclass(frozen=True, slots=True)
class NodePods:
    """The Pods of a DaemonSet on one node. `runs`: the node accepts new ones. `stays`: it keeps those that it has."""

    runs: bool
    stays: bool
    pods: tuple[Object, ...]


class DaemonSetController(RevisionedController):
    owner_kind = DAEMON_SET
    kinds = (DAEMON_SET, POD, NODE, CONTROLLER_REVISION)

    def other_keys(self, kind: Kind, old: Object | None, new: Object | None) -> list[Key]:
        """Return all DaemonSets if a node may accept other Pods than before."""
        if kind is not NODE:
            return super().other_keys(kind, old, new)
        if _placement(old) == _placement(new):
            return []
        return [object_key(daemon_set) for daemon_set in self._informers[DAEMON_SET].list()]

    async def reconcile_owner(self, owner: Object, pods: list[Object]) -> float | None:
        if is_deleting(owner):
            return None
        deleted = self._expectations.deleting(uid_of(owner))
        settled = not deleted and not self._expectations.missing(uid_of(owner), names_of(pods))
        nodes = self._place(owner, pods)
        revision = await self._update_revision(owner)
        digest = name_of(revision).rpartition("-")[2]
        min_ready_s = float(owner["spec"].get("minReadySeconds") or 0)
        waits = {uid_of(p): available_in_s(p, min_ready_s, self._host.wall_clock()) for p in pods}
        available = {uid for uid, wait_s in waits.items() if wait_s == 0}
        await self._write_status(owner, _status(owner, nodes, digest, available))
        if settled:
            missing, surplus = next_pods(owner["spec"], nodes, digest, available)
            await self._delete_pods(owner, surplus)
            await self._create_pods(owner, [self._daemon_pod(owner, node, digest) for node in missing])
            hashes = {labels_of(p).get(HASH) for p in pods} | {digest}
            used = {r["metadata"]["name"] for r in self._revisions_of(owner) if labels_of(r).get(HASH) in hashes}
            await self._delete_history(owner, used)
        return min((wait_s for wait_s in waits.values() if wait_s), default=None)

    def _place(self, daemon_set: Object, pods: Iterable[Object]) -> dict[str, NodePods]:
        """Return every node with its Pods. A name without a node object accepts none."""
        by_node: dict[str, list[Object]] = {node["metadata"]["name"]: [] for node in self._informers[NODE].list()}
        for pod in pods:
            by_node.setdefault(required_node(pod), []).append(pod)
        spec = daemon_set["spec"]["template"]["spec"]
        tolerations = _tolerations(spec)
        found = {}
        for name, placed in by_node.items():
            node = self._informers[NODE].get(None, name)
            accepted = node is not None and accepts_node(spec, name, labels_of(node))
            taints = ((node or {}).get("spec") or {}).get("taints") or []
            found[name] = NodePods(
                runs=accepted and find_untolerated_taint(tolerations, taints, "NoSchedule", "NoExecute") is None,
                stays=accepted and find_untolerated_taint(tolerations, taints, "NoExecute") is None,
                pods=tuple(placed),
            )
        return found

    def _daemon_pod(self, daemon_set: Object, node: str, digest: str) -> Object:
        pod = self._new_pod(daemon_set, daemon_set["spec"]["template"])
        pod["metadata"]["labels"] = {**(pod["metadata"].get("labels") or {}), HASH: digest}
        pod["spec"] = {**require_node(pod["spec"], node), "tolerations": _tolerations(pod["spec"])}
        return pod


def next_pods(
    spec: Object, nodes: Mapping[str, NodePods], digest: str, available: set[str]
) -> tuple[list[str], list[Object]]:
    """Return the nodes on which to create a Pod, and the Pods to delete."""
    missing, surplus, old = [], [], {}
    for name, node in nodes.items():
        ended = [p for p in node.pods if is_terminal(p)]
        running = sorted((p for p in node.pods if p not in ended and not is_deleting(p)), key=_age)
        surplus += [p for p in ended if not is_deleting(p)]
        if not node.stays:
            surplus += running
            continue
        if node.runs and not node.pods:
            missing.append(name)
        for is_new in (False, True):  # at most one Pod of each version
            surplus += [p for p in running if (labels_of(p).get(HASH) == digest) == is_new][1:]
        present = {labels_of(p).get(HASH) == digest: p for p in reversed(running)}
        if False in present:
            old[name] = (present[False], present.get(True))
    strategy = spec.get("updateStrategy") or {}
    if strategy.get("type") == "OnDelete":
        return missing, surplus
    more, replaced = _update(strategy.get("rollingUpdate") or {}, nodes, old, available)
    return missing + more, surplus + replaced


def _update(
    rolling: Object, nodes: Mapping[str, NodePods], old: Mapping[str, tuple[Object, Object | None]], available: set[str]
) -> tuple[list[str], list[Object]]:
    """Return the next step of a rolling update. `old`: by node the old Pod and the new one, if there is one."""
    wanted = [name for name, node in nodes.items() if node.runs]
    surge = resolve(len(wanted), rolling.get("maxSurge", 0), round_up=True)
    replaced = [before for before, after in old.values() if after is not None and uid_of(after) in available]
    alone = {name: before for name, (before, after) in old.items() if after is None}
    unavailable = [name for name, pod in alone.items() if uid_of(pod) not in available]
    if surge:
        surging = sum(after is not None for _, after in old.values())
        others = [name for name in alone if name not in unavailable]
        chosen = [*unavailable, *others[: max(0, surge - surging)]]
        return [name for name in chosen if nodes[name].runs], replaced
    limit = max(1, resolve(len(wanted), rolling.get("maxUnavailable", 1), round_up=True))
    down = sum(not any(uid_of(p) in available and not is_deleting(p) for p in nodes[name].pods) for name in wanted)
    others = [name for name in alone if name not in unavailable]
    return [], replaced + [alone[name] for name in [*unavailable, *others[: max(0, limit - down)]]]


def _status(owner: Object, nodes: Mapping[str, NodePods], digest: str, available: set[str]) -> Object:
    wanted = [[p for p in node.pods if not is_deleting(p)] for node in nodes.values() if node.runs]
    ready = sum(any(uid_of(p) in available for p in pods) for pods in wanted)
    return {
        "desiredNumberScheduled": len(wanted),
        "currentNumberScheduled": sum(map(bool, wanted)),
        "numberMisscheduled": sum(bool(node.pods) and not node.runs for node in nodes.values()),
        "numberReady": sum(any(condition_status(p, "Ready") == "True" for p in pods) for pods in wanted),
        "updatedNumberScheduled": sum(any(labels_of(p).get(HASH) == digest for p in pods) for pods in wanted),
        "numberAvailable": ready,
        "numberUnavailable": len(wanted) - ready,
        "observedGeneration": owner["metadata"].get("generation", 0),
    }


def _tolerations(spec: Object) -> list[Object]:
    """Return the tolerations of a template and those of all daemons."""
    given = spec.get("tolerations") or []
    added = (*_TOLERATIONS, *([_NETWORK_UNAVAILABLE] if spec.get("hostNetwork") else []))
    return [*given, *(t for t in added if t not in given)]


def _placement(node: Object | None) -> Any:  # noqa: ANN401  (compared only)
    """Return what decides which Pods a node accepts."""
    return None if node is None else (labels_of(node), (node.get("spec") or {}).get("taints") or [])


def _age(pod: Object) -> tuple[bool, str, str]:
    """Sort Pods that are bound first, then by age."""
    return not pod["spec"].get("nodeName"), pod["metadata"].get("creationTimestamp") or "", pod["metadata"]["name"]
