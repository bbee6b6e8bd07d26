"""Keeps the number of Pods of each ReplicaSet and ReplicationController at the number wanted.

Only active Pods count: those that neither finished nor are being deleted. So a Pod that is evicted from a silent node
is replaced at once, although it stays Terminating until the kubelet confirms that it stopped.

Upstream: pkg/controller/replicaset, pkg/controller/replication.
"""

from __future__ import annotations

from collections import Counter

from ha.model.controlplane.controller_manager.pod_owner import (
    BURST,
    PodOwnerController,
    available_in_s,
    is_active,
    names_of,
)
from ha.model.kube.conditions import condition, condition_status, with_condition
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import POD, REPLICA_SET, REPLICATION_CONTROLLER, Object
from ha.model.kube.meta import is_deleting, labels_of, uid_of

REPLICA_FAILURE = "ReplicaFailure"
"""The condition of a workload whose Pods cannot be created."""


class ReplicaSetController(PodOwnerController):
    owner_kind = REPLICA_SET
    kinds = (REPLICA_SET, POD)

    async def reconcile_owner(self, owner: Object, pods: list[Object]) -> float | None:
        active, failure = [p for p in pods if is_active(p)], None
        if not is_deleting(owner):
            try:
                await self._scale(owner, active, names_of(pods))
            except ApiError as error:  # such as an exceeded quota; a rollout needs the status anyway
                failure = error
        again_s = await self._update_status(owner, active, failure)
        if failure is not None:
            raise failure
        return again_s

    async def _scale(self, owner: Object, active: list[Object], shown: list[str]) -> None:
        wanted, uid = wanted_replicas(owner), uid_of(owner)
        deleted = self._expectations.deleting(uid)
        remaining = [p for p in active if uid_of(p) not in deleted]
        difference = wanted - len(remaining) - self._expectations.missing(uid, shown)
        if difference > 0:
            template = owner["spec"].get("template") or {}
            await self._create_pods(owner, [self._new_pod(owner, template) for _ in range(min(difference, BURST))])
        elif difference < 0 and len(remaining) > wanted:
            on_node = Counter((p["spec"].get("nodeName") or "") for p in remaining)
            ranked = sorted(remaining, key=lambda p: _deletion_rank(p, on_node[p["spec"].get("nodeName") or ""]))
            await self._delete_pods(owner, ranked[: min(-difference, BURST)])

    async def _update_status(self, owner: Object, active: list[Object], failure: ApiError | None) -> float | None:
        """Write the status if it changed. Return the seconds until the next Pod becomes available."""
        spec = owner["spec"]
        min_ready_s = float(spec.get("minReadySeconds") or 0)
        template_labels = ((spec.get("template") or {}).get("metadata") or {}).get("labels") or {}
        waits = [available_in_s(p, min_ready_s, self._host.wall_clock()) for p in active]
        status = {
            "replicas": len(active),
            "fullyLabeledReplicas": sum(template_labels.items() <= labels_of(p).items() for p in active),
            "readyReplicas": sum(condition_status(p, "Ready") == "True" for p in active),
            "availableReplicas": sum(wait == 0 for wait in waits),
            "observedGeneration": owner["metadata"].get("generation", 0),
            "conditions": self._conditions(owner, failure),
        }
        await self._write_status(owner, status)
        return min((w for w in waits if w), default=None)

    def _conditions(self, owner: Object, failure: ApiError | None) -> list[Object]:
        shown: list[Object] = (owner.get("status") or {}).get("conditions") or []
        if failure is None:
            return [c for c in shown if c.get("type") != REPLICA_FAILURE]
        if condition(owner, REPLICA_FAILURE) is not None:
            return shown  # keep the first message: a new one would change the status, and trigger a retry at once
        failed = {"type": REPLICA_FAILURE, "status": "True", "reason": "FailedCreate", "message": failure.message}
        return with_condition(shown, failed, self._now())


class ReplicationControllerController(ReplicaSetController):
    owner_kind = REPLICATION_CONTROLLER
    kinds = (REPLICATION_CONTROLLER, POD)


def wanted_replicas(workload: Object) -> int:
    return int(workload["spec"].get("replicas", 1))


def _deletion_rank(pod: Object, pods_on_node: int) -> tuple[object, ...]:
    """A sort key that puts the Pod to delete first. Upstream: ActivePodsWithRanks.

    The order is: unassigned before assigned; Pending, then Unknown, then Running; unready before ready; on the node
    with more Pods; ready for a shorter time; restarted more often; younger.
    """
    status = pod.get("status") or {}
    phase = {"Pending": 0, "Unknown": 1}.get(status.get("phase", "Pending"), 2)
    ready = condition(pod, "Ready") or {}
    restarts = max((c.get("restartCount", 0) for c in status.get("containerStatuses") or []), default=0)
    return (
        bool((pod.get("spec") or {}).get("nodeName")),
        phase,
        ready.get("status") == "True",
        -pods_on_node,
        _latest_first(ready.get("lastTransitionTime") or ""),
        -restarts,
        _latest_first(pod["metadata"].get("creationTimestamp") or ""),
        pod["metadata"]["name"],
    )


def _latest_first(time: str) -> tuple[int, ...]:
    return tuple(-ord(c) for c in time)
