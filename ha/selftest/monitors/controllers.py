"""Monitors of the controllers: they never act early, and are idle only when their work is done.

Informers lag, so the monitor uses the controller's view: its informers and its own writes.
"""
# ruff: noqa: SLF001  (monitors read private state)

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from math import inf
from typing import cast

import trio

from ha.model.controlplane.controller_manager import pod_owner
from ha.model.controlplane.controller_manager.node_lifecycle import NodeLifecycleController
from ha.model.controlplane.controller_manager.pod_owner import PodOwnerController
from ha.model.controlplane.controller_manager.replica_set import ReplicaSetController
from ha.model.controlplane.controller_manager.taint_eviction import TaintEvictionController
from ha.model.controlplane.manager import Controller, Manager
from ha.model.kube.client import KubeClient
from ha.model.kube.conditions import condition_status
from ha.model.kube.informer import Informer
from ha.model.kube.kinds import ENDPOINT_SLICE, ENDPOINTS, LEASE, NODE, POD, REPLICA_SET, SERVICE, Kind, Object
from ha.model.kube.meta import controller_of, is_deleting, labels_of, name_of, object_key, uid_of
from ha.selftest.monitors.base import Call, LedgerMonitor, Patch, T, around, before
from ha.selftest.monitors.ledger import Ledger, object_of
from ha.system import Findings


class ControllerMonitor(LedgerMonitor):
    def __init__(self, findings: Findings, ledger: Ledger) -> None:
        super().__init__(findings, ledger)
        self._managers: dict[KubeClient, Manager] = {}
        """The client identifies the process of an informer or a controller."""
        self._renewed_s: dict[tuple[KubeClient, str], float] = {}
        """When a process last saw a node renew its Lease."""
        self._tainted_s: dict[tuple[KubeClient, str], float] = {}
        """When a process first saw a NoExecute taint on a node."""
        self._created_s: defaultdict[KubeClient, dict[tuple[str, str], float]] = defaultdict(dict)
        """When a process decided to create each Pod."""

    def patches(self) -> list[Patch]:
        return [
            before(Manager, "_enqueue", self._note_change),
            before(Informer, "_apply", self._check_idle),
            before(ReplicaSetController, "_scale", self._note_rollout),
            before(PodOwnerController, "_create_pods", self._check_creation),
            before(NodeLifecycleController, "_mark_unknown", self._check_grace_period),
            around(NodeLifecycleController, "reconcile", self._check_lost_node),
            before(Controller, "_delete", self._check_eviction),
        ]

    def _note_change(self, _node: str, manager: Manager, kind: Kind, old: Object | None, new: Object | None) -> None:
        client, now_s = manager._client, trio.current_time()
        if "replicaset" in manager._controllers:
            self._managers[client] = manager
        if kind is LEASE and new and (not old or old["spec"].get("renewTime") != new["spec"].get("renewTime")):
            self._renewed_s[client, name_of(new)] = now_s
        elif kind is NODE and new and _has_evicting_taint(new):
            self._tainted_s.setdefault((client, name_of(new)), now_s)

    # ---- early or excess actions

    def _check_grace_period(self, _node: str, controller: NodeLifecycleController, node: Object) -> None:
        silent_s = trio.current_time() - self._renewed_s.get((controller._client, name_of(node)), -inf)
        if round(silent_s, 6) < controller._monitor_grace_s:
            self._report(f"{name_of(node)} is considered lost after only {silent_s:.3f} s of silence")

    def _check_eviction(self, _node: str, controller: Controller, _kind: Kind, pod: Object) -> None:
        if not isinstance(controller, TaintEvictionController):
            return
        name = pod["spec"]["nodeName"]
        limits_s = [one.get("tolerationSeconds", inf) for one in pod["spec"].get("tolerations", ())]
        tainted_s = trio.current_time() - self._tainted_s.get((controller._client, name), inf)
        is_due = round(tainted_s, 6) >= min([controller._default_toleration_s, *limits_s])
        if not is_due or not _has_evicting_taint(controller._informers[NODE].get(None, name) or {}):
            self._report(f"Pod {name_of(pod)} is evicted from {name}, although it may still run there")

    def _check_creation(self, _node: str, controller: PodOwnerController, owner: Object, new: Sequence[Object]) -> None:
        """A ReplicaSet counts the Pods that it has created, also before its informer shows them."""
        if controller.owner_kind is not REPLICA_SET:
            return
        created_s, now_s = self._created_s[controller._client], trio.current_time()
        known = {object_key(pod) for pod in controller._informers[POD].objects.values() if _is_replica(pod, owner)}
        known |= {key for key, at_s in created_s.items() if now_s - at_s < pod_owner._EXPECTATION_TIMEOUT_S}
        stored = [object_of(kv) for key in known if (kv := self._ledger.get(POD.key(*key).encode()))]
        deleted = controller._expectations._deletions.get(uid_of(owner), {})
        count = len(new) + sum(_is_replica(pod, owner) and uid_of(pod) not in deleted for pod in stored)
        if count > owner["spec"]["replicas"]:
            self._report(f"ReplicaSet {name_of(owner)} grows to {count} Pods, but wants {owner['spec']['replicas']}")
        created_s.update(dict.fromkeys(map(object_key, new), now_s))

    def _note_rollout(self, node: str, _controller: object, owner: Object, pods: list[Object], _names: object) -> None:
        if len(pods) != owner["spec"]["replicas"]:
            self._note("rollout under way", node)

    # ---- missing actions

    async def _check_lost_node(self, call: Call[T], controller: NodeLifecycleController, key: tuple[str, str]) -> T:
        """The Pods of a node that is not Ready become unready."""
        node, pods = controller._informers[NODE].get(*key), controller._informers[POD].objects.values()
        is_lost = node is not None and condition_status(node, "Ready") != "True"
        ready = [pod for pod in pods if pod["spec"].get("nodeName") == key[1] and _is_serving(pod)] if is_lost else []
        result = await call()
        for pod in ready:
            kv = self._ledger.get(POD.key(*object_key(pod)).encode())
            if kv is not None and str(kv.mod_revision) == pod["metadata"]["resourceVersion"]:
                self._report(f"Pod {name_of(pod)} stays ready although {key[1]} is lost")
        return result

    def _check_idle(self, _node: str, informer: Informer, _event: object) -> None:
        """Objects with no queued work are in their desired state. Checked before each Pod or Lease event."""
        manager = self._managers.get(informer._client)
        if informer.kind not in (POD, LEASE) or manager is None or not manager._leading:
            return
        pods = manager._informers[POD].objects.values()
        self._check_evictions_queued(manager)
        expected = cast(PodOwnerController, manager._controllers["replicaset"])._expectations
        for owner in manager._informers[REPLICA_SET].objects.values():
            count, wanted = sum(_is_replica(pod, owner) for pod in pods), owner["spec"]["replicas"]
            pending = expected._creations.get(uid_of(owner)) or expected._deletions.get(uid_of(owner))
            if count != wanted and not pending and self._is_idle(manager, "replicaset", owner, POD):
                self._report(f"ReplicaSet {name_of(owner)} stays at {count} Pods, but wants {wanted}")
        for service in manager._informers[SERVICE].objects.values():
            if selector := service["spec"].get("selector"):
                local = [pod for pod in pods if pod["metadata"]["namespace"] == service["metadata"]["namespace"]]
                selected = [pod for pod in local if selector.items() <= labels_of(pod).items()]
                self._check_endpoints(manager, service, {name_of(pod) for pod in selected if _is_serving(pod)})

    def _check_evictions_queued(self, manager: Manager) -> None:
        tainted = [name_of(node) for node in manager._informers[NODE].objects.values() if _has_evicting_taint(node)]
        for key, pod in manager._informers[POD].objects.items() if tainted else ():
            must_leave = pod["spec"].get("nodeName") in tainted and not _may_stay(pod)
            is_planned = key in manager._queues["taint-eviction"]._due
            if must_leave and not is_planned and self._is_idle(manager, "taint-eviction", pod, POD):
                self._report(f"Pod {name_of(pod)} is never evicted from {pod['spec']['nodeName']}")

    def _check_endpoints(self, manager: Manager, service: Object, ready: set[str]) -> None:
        if self._is_idle(manager, "endpoints", service, ENDPOINTS):
            subsets = (manager._informers[ENDPOINTS].get(*object_key(service)) or {}).get("subsets") or ()
            if ready != {one["targetRef"]["name"] for subset in subsets for one in subset.get("addresses", ())}:
                self._report(f"the Endpoints of Service {name_of(service)} do not match its ready Pods")
        if self._is_idle(manager, "endpointslice", service, ENDPOINT_SLICE):
            slices = [one for one in manager._informers[ENDPOINT_SLICE].objects.values() if _is_owned(one, service)]
            listed = [one for slice_ in slices for one in slice_.get("endpoints") or () if one["conditions"]["ready"]]
            if ready != {one["targetRef"]["name"] for one in listed}:
                self._report(f"the EndpointSlices of Service {name_of(service)} do not match its ready Pods")

    def _is_idle(self, manager: Manager, controller: str, obj: Object, written: Kind) -> bool:
        """Report whether a controller has no work for an object, and has seen all changes of the kind it writes."""
        queue, key, prefix = manager._queues[controller], object_key(obj), written.prefix.encode()
        will_retry = key in queue._failures and key in queue._due
        if is_deleting(obj) or key in queue._waiting or key in queue._working or will_retry:
            return False
        unseen = self._ledger.changes(int(manager._informers[written].resource_version or 0), self._ledger.revision)
        return not any(kv.key.startswith(prefix) for kv in unseen)


def _has_evicting_taint(node: Object) -> bool:
    return any(taint["effect"] == "NoExecute" for taint in node.get("spec", {}).get("taints") or ())


def _may_stay(pod: Object) -> bool:
    """Report whether a Pod tolerates some NoExecute taint without a time limit."""
    tolerations = pod["spec"].get("tolerations") or ()
    return any(one.get("effect") in (None, "", "NoExecute") and "tolerationSeconds" not in one for one in tolerations)


def _is_owned(obj: Object, owner: Object) -> bool:
    return (controller_of(obj) or {}).get("uid") == uid_of(owner)


def _is_active(pod: Object) -> bool:
    return not is_deleting(pod) and pod.get("status", {}).get("phase") not in ("Succeeded", "Failed")


def _is_replica(pod: Object, owner: Object) -> bool:
    return _is_owned(pod, owner) and _is_active(pod)


def _is_serving(pod: Object) -> bool:
    return _is_active(pod) and condition_status(pod, "Ready") == "True" and bool(pod["status"].get("podIP"))
