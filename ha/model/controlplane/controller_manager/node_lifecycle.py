"""Detects silent nodes: sets their conditions to Unknown, taints them and marks their Pods unready.

A node is silent when neither its Lease nor the heartbeat in its status has changed for `monitor_grace_s`. The time is
measured on this process's monotonic clock, from watch event to watch event. The times that the node writes are only
compared for equality. An instance that becomes active gives every node a full grace period, because nodes may have been
unable to write while no instance was active.

Taints follow the Ready condition. NoSchedule is set at once. NoExecute evicts Pods, so it is set for one node at a time
(`eviction_rate_per_s`) and only while most nodes are ready: if most of the cluster is silent, the network is the
likelier cause, and moving all Pods makes it worse.

Upstream: pkg/controller/nodelifecycle, with one zone and its rules for clusters of up to 50 nodes.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Literal, TypeAlias

import trio

from ha.model.controlplane.manager import Context, Controller, Key
from ha.model.kube.conditions import condition, condition_status, with_condition
from ha.model.kube.errors import Tolerating
from ha.model.kube.kinds import LEASE, NODE, POD, Kind, Object
from ha.model.kube.taints import NOT_READY, UNREACHABLE, UNSCHEDULABLE

_LEASES = "kube-node-lease"
_CONDITIONS = ("Ready", "MemoryPressure", "DiskPressure", "PIDPressure")
_NOT_READY_TAINTS = (NOT_READY, UNREACHABLE)
_SLACK_S = 0.001
_UNHEALTHY_SHARE = 0.55

ZoneState: TypeAlias = Literal["normal", "partial", "full"]


@dataclass(frozen=True, slots=True)
class _Heartbeat:
    """The times last written by a node, and when this process first saw them."""

    written: tuple[object, object]
    seen_s: float


class NodeLifecycleController(Controller):
    kinds = (NODE, LEASE, POD)
    workers = 5

    def __init__(
        self, context: Context, *, monitor_period_s: float, monitor_grace_s: float, eviction_rate_per_s: float
    ) -> None:
        super().__init__(context)
        self._monitor_period_s = monitor_period_s
        self._monitor_grace_s = monitor_grace_s
        self._eviction_period_s = 1 / eviction_rate_per_s
        self._heartbeats: dict[str, _Heartbeat] = {}
        self._next_eviction_s = -float("inf")
        self._evicted: set[str] = set()  # nodes that may have the NoExecute taint until they are ready again
        self._active_since_s: float | None = None

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:
        """Return a node that changed, unless only its heartbeat did. `reconcile` polls for silence."""
        if kind is POD:
            return []
        obj = new if new is not None else old
        assert obj is not None, "a change has an old or a new side"
        name = obj["metadata"]["name"]
        if kind is LEASE and obj["metadata"]["namespace"] != _LEASES:
            return []  # the Lease of a leader election
        self._observe_heartbeat(name)
        if kind is LEASE:
            return []
        if old is not None and new is not None and _relevant(old) == _relevant(new):
            return []
        return [("", name)]

    async def reconcile(self, key: Key) -> float | None:
        name = key[1]
        node = self._informers[NODE].get(None, name)
        if node is None:
            self._heartbeats.pop(name, None)
            self._evicted.discard(name)
            return None
        silent_s = self._silence_s(name)
        if silent_s >= self._monitor_grace_s:
            node = await self._mark_unknown(node)
        if condition_status(node, "Ready") != "True":
            await self._mark_pods_unready(name)
        await self._update_taints(node)
        left_s = self._monitor_grace_s - silent_s
        return min(self._monitor_period_s, left_s + _SLACK_S) if left_s > 0 else self._monitor_period_s

    def _silence_s(self, name: str) -> float:
        """Return how long the node has been silent while this instance was active."""
        now = trio.current_time()
        if self._active_since_s is None:
            self._active_since_s = now
        return now - max(self._observe_heartbeat(name).seen_s, self._active_since_s)

    def _observe_heartbeat(self, name: str) -> _Heartbeat:
        lease = self._informers[LEASE].get(_LEASES, name)
        node = self._informers[NODE].get(None, name)
        renewed = ((lease or {}).get("spec") or {}).get("renewTime")
        written = (renewed, (condition(node, "Ready") or {}).get("lastHeartbeatTime"))
        heartbeat = self._heartbeats.get(name)
        if heartbeat is None or heartbeat.written != written:
            heartbeat = self._heartbeats[name] = _Heartbeat(written, trio.current_time())
        return heartbeat

    async def _mark_unknown(self, node: Object) -> Object:
        conditions: list[Object] = list((node.get("status") or {}).get("conditions") or [])
        if all(condition_status(node, type_) == "Unknown" for type_ in _CONDITIONS):
            return node
        now = self._now()
        for type_ in _CONDITIONS:
            before = condition(node, type_)
            if before is None:
                new = {"reason": "NodeStatusNeverUpdated", "message": "Kubelet never posted node status."}
            else:
                text = "Kubelet stopped posting node status."
                new = {**before, "reason": "NodeStatusUnknown", "message": text}
            conditions = with_condition(conditions, {**new, "type": type_, "status": "Unknown"}, now)
        changed = {**node, "status": {**(node.get("status") or {}), "conditions": conditions}}
        node = await self._client.update(NODE, changed, subresource="status")
        name = node["metadata"]["name"]
        self._host.log("node is silent", node=name, grace_s=self._monitor_grace_s)
        self._events.record(NODE, node, "NodeNotReady", f"Node {name} status is now: NodeNotReady")
        return node

    async def _mark_pods_unready(self, node: str) -> None:
        for pod in self._informers[POD].list():
            if (pod.get("spec") or {}).get("nodeName") == node and condition_status(pod, "Ready") == "True":
                await self._mark_pod_unready(pod)

    async def _mark_pod_unready(self, pod: Object) -> None:
        status, meta = pod["status"], pod["metadata"]
        ready = {**(condition(pod, "Ready") or {}), "type": "Ready", "status": "False"}
        conditions = with_condition(status.get("conditions"), ready, self._now())
        with Tolerating(404, 409):  # gone or changed: the next period handles it
            await self._client.update(
                POD, {**pod, "status": {**status, "conditions": conditions}}, subresource="status"
            )
            self._events.record(POD, pod, "NodeNotReady", "Node is not ready", type="Warning")
            self._host.log("marked pod unready", pod=f"{meta['namespace']}/{meta['name']}")

    async def _update_taints(self, node: Object) -> None:
        ready = condition_status(node, "Ready")
        key = None if ready == "True" else UNREACHABLE if ready == "Unknown" else NOT_READY
        spec = node.get("spec") or {}
        taints: list[Object] = list(spec.get("taints") or [])
        wanted = [t for t in taints if t.get("key") not in (*_NOT_READY_TAINTS, UNSCHEDULABLE)]
        if spec.get("unschedulable"):
            wanted.append(_find(taints, UNSCHEDULABLE, "NoSchedule") or self._taint(UNSCHEDULABLE, "NoSchedule"))
        if key is None:
            self._evicted.discard(node["metadata"]["name"])
        else:
            wanted.append(_find(taints, key, "NoSchedule") or self._taint(key, "NoSchedule"))
            no_execute = _find(taints, key, "NoExecute") or self._permit_eviction(node["metadata"]["name"], key, taints)
            if no_execute is not None and self._zone_state() != "full":
                wanted.append(no_execute)
        if {_identity(t) for t in wanted} != {_identity(t) for t in taints}:
            await self._client.update(NODE, {**node, "spec": {**spec, "taints": wanted}})

    def _permit_eviction(self, name: str, key: str, taints: list[Object]) -> Object | None:
        """Return the NoExecute taint if the node may lose its Pods now. The permit lasts until the node is ready."""
        tainted = any(t.get("key") in _NOT_READY_TAINTS and t.get("effect") == "NoExecute" for t in taints)
        if not tainted and name not in self._evicted:
            now = trio.current_time()
            if self._zone_state() != "normal" or now < self._next_eviction_s:
                return None
            self._next_eviction_s = now + self._eviction_period_s
        self._evicted.add(name)
        return self._taint(key, "NoExecute")

    def _zone_state(self) -> ZoneState:
        ready = [condition_status(n, "Ready") == "True" for n in self._informers[NODE].list()]
        return zone_state(sum(ready), len(ready) - sum(ready))

    def _taint(self, key: str, effect: str) -> Object:
        return {"key": key, "effect": effect, "timeAdded": self._now()}


def zone_state(ready: int, not_ready: int) -> ZoneState:
    """Return "full" if no node is ready, "partial" if more than two and at least 55 % are not, else "normal"."""
    if ready == 0 and not_ready > 0:
        return "full"
    if not_ready > 2 and not_ready / (not_ready + ready) >= _UNHEALTHY_SHARE:
        return "partial"
    return "normal"


def _find(taints: list[Object], key: str, effect: str) -> Object | None:
    return next((t for t in taints if t.get("key") == key and t.get("effect") == effect), None)


def _identity(taint: Object) -> tuple[object, object, object]:
    return taint.get("key"), taint.get("value") or "", taint.get("effect")


def _relevant(node: Object) -> tuple[object, ...]:
    spec = node.get("spec") or {}
    return condition_status(node, "Ready"), spec.get("unschedulable"), spec.get("taints")
