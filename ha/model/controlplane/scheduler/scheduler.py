"""The scheduling loop: takes pending Pods from a queue and binds them to nodes.

A decision does not block, so no two decisions see the same state. Only bindings wait for the network, several at a
time. After a failed binding, the informer shows what happened to the Pod. A conflict means that another scheduler bound
it. A request without a response may have bound it; a second attempt is harmless, because the API server binds a Pod
only once.

A Pod that fits on no node is *unschedulable*. Its condition and an Event contain the reason. It returns to the queue
when a node changes or a Pod leaves a node, but not before its back-off of 1 s to 10 s (upstream's) is over. Pods of
higher priority are scheduled first, and Pods of equal priority in order of arrival.

An unschedulable Pod may preempt Pods of lower priority: the scheduler nominates it for a node and then deletes Pods
there. The nomination is in the Pod's status, so it keeps the room for the Pod even if another scheduler takes over.

A Pod whose claim has no volume yet is assumed on a node until the claim is bound. Then it is scheduled again, and only
the node of the volume is feasible.
"""

from __future__ import annotations

import trio

from ha.http import HttpError
from ha.model.controlplane.scheduler.cache import Cache, PodInfo
from ha.model.controlplane.scheduler.placement import NO_NODES, Unschedulable, place, suits
from ha.model.controlplane.scheduler.preemption import Budget, Preemption, find_victims
from ha.model.controlplane.scheduler.topology import depends_on_others
from ha.model.controlplane.scheduler.volumes import PodVolumes, VolumeBinder
from ha.model.kube.client import KubeClient
from ha.model.kube.conditions import condition, with_condition
from ha.model.kube.errors import ApiError, Tolerating
from ha.model.kube.events import EventRecorder
from ha.model.kube.informer import Informer
from ha.model.kube.kinds import NODE, POD, POD_DISRUPTION_BUDGET, Object
from ha.model.kube.meta import is_deleting, is_terminal, labels_of, object_key, timestamp
from ha.model.kube.selectors import from_label_selector
from ha.model.kube.volumes import claim_names
from ha.model.kube.workqueue import Key, WorkQueue, run_worker
from ha.model.metrics import Histogram, Metrics, exponential_buckets
from ha.world import Host

_NAME = "default-scheduler"
_BINDERS = 8
_BACKOFF_MIN_S = 1.0
_BACKOFF_MAX_S = 10.0
_ATTEMPTS_S = exponential_buckets(0.001, 2, 15)
"""Buckets, as upstream."""


class Scheduler:
    def __init__(self, client: KubeClient, events: EventRecorder, *, host: Host) -> None:
        self._client = client
        self._events = events
        self._host = host
        self._cache = Cache()
        self._queue: WorkQueue[Key] = WorkQueue(
            retry_base_s=_BACKOFF_MIN_S, retry_max_s=_BACKOFF_MAX_S, rank=self._rank
        )
        self._unschedulable: dict[Key, float] = {}  # the end of the back-off
        self._attempts: dict[Key, int] = {}
        self._attempts_s = {result: Histogram(_ATTEMPTS_S) for result in ("scheduled", "unschedulable", "error")}
        """How long attempts took, by result."""
        self._leading = False
        self._pods = Informer(client, POD, host=host, on_change=self._update_pod)
        self._nodes = Informer(client, NODE, host=host, on_change=self._update_node)
        self._volumes = VolumeBinder(client, host=host, on_change=self._volumes_changed)
        self._waits_for_volumes: set[Key] = set()  # Pods that are assumed on a node

    async def run(self) -> None:
        """Keep the informers up to date."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._nodes.run)
            nursery.start_soon(self._pods.run)
            nursery.start_soon(self._volumes.run)

    async def lead(self) -> None:
        """Schedule until cancelled."""
        await self._nodes.synced.wait()
        await self._pods.synced.wait()
        self._leading = True
        for pod in self._pods.list():
            if _is_pending(pod):
                self._queue.add(object_key(pod))
        async with trio.open_nursery() as nursery:
            for _ in range(_BINDERS):
                nursery.start_soon(self._work)

    def add_metrics(self, metrics: Metrics) -> None:
        metrics.gauge("scheduler_pending_pods", len(self._queue), queue="active")
        metrics.gauge("scheduler_pending_pods", len(self._unschedulable), queue="unschedulable")
        for result, attempts_s in self._attempts_s.items():
            labels = {"profile": _NAME, "result": result}
            metrics.counter("scheduler_schedule_attempts_total", sum(attempts_s.counts), **labels)
            metrics.histogram("scheduler_scheduling_attempt_duration_seconds", attempts_s, **labels)

    async def _work(self) -> None:
        await run_worker(self._queue, self._schedule, transient=(ApiError, HttpError), on_error=self._failed)

    def _rank(self, key: Key) -> int:
        pod = self._pods.get(*key)
        return -int(((pod or {}).get("spec") or {}).get("priority", 0))

    def _failed(self, key: Key, error: Exception, again_s: float) -> None:
        self._host.log("scheduling failed, retrying", pod="/".join(key), error=str(error), again_s=again_s)

    def _update_node(self, old: Object | None, new: Object | None) -> None:
        node = new if new is not None else old
        assert node is not None, "a change has an old or a new side"
        if self._cache.update_node(node["metadata"]["name"], new):
            self._requeue_unschedulable()

    def _update_pod(self, old: Object | None, new: Object | None) -> None:
        pod = new if new is not None else old
        assert pod is not None, "a change has an old or a new side"
        if self._cache.update_pod(old, new) or self._changes_topology(old, pod):
            self._requeue_unschedulable()
        key = object_key(pod)
        if new is None or not _is_pending(new):
            self._unschedulable.pop(key, None)
            self._attempts.pop(key, None)
            self._waits_for_volumes.discard(key)
        elif self._leading and (old is None or old.get("spec") != new.get("spec")):
            self._queue.add(key)

    def _changes_topology(self, old: Object | None, new: Object) -> bool:
        """Whether a Pod has new labels, or was bound while an unschedulable Pod depends on where others run."""
        if old is not None and labels_of(old) != labels_of(new):
            return True
        if not new["spec"].get("nodeName") or (old is not None and old["spec"].get("nodeName")):
            return False
        waiting = (self._pods.get(*key) for key in self._unschedulable)
        return any(pod is not None and depends_on_others(pod["spec"]) for pod in waiting)

    def _volumes_changed(self) -> None:
        for key in sorted(self._waits_for_volumes):
            self._queue.add(key)
        self._requeue_unschedulable()

    def _requeue_unschedulable(self) -> None:
        unschedulable, self._unschedulable = self._unschedulable, {}
        for key, retry_at_s in unschedulable.items():
            self._queue.add_after(key, retry_at_s - trio.current_time())

    async def _schedule(self, key: Key) -> None:
        pod = self._pods.get(*key)
        if pod is not None and claim_names(pod):
            await self._volumes.wait_synced()
            pod = self._pods.get(*key)
        if pod is None or not _is_pending(pod):
            return
        begun_s = trio.current_time()
        info = PodInfo.of(pod)
        if key in self._waits_for_volumes:
            self._waits_for_volumes.discard(key)
            self._cache.forget(info.uid)
        if self._cache.is_assumed(info.uid):
            return
        volumes = self._volumes.find(pod)
        decision = place(info, self._cache.nodes, self._host.random, volumes)
        if isinstance(decision, Unschedulable):
            self._back_off(key)
            self._record_attempt("unschedulable", begun_s)
            await self._preempt(pod, info, decision, volumes)
            return
        self._cache.assume(info, decision)
        if volumes.unbound:
            await self._bind_volumes(key, info, volumes, decision)
        else:
            await self._bind(pod, info, decision, begun_s)

    def _back_off(self, key: Key) -> None:
        attempts = self._attempts[key] = self._attempts.get(key, 0) + 1
        backoff_s = min(_BACKOFF_MIN_S * 2 ** min(attempts - 1, 8), _BACKOFF_MAX_S)
        self._unschedulable[key] = trio.current_time() + backoff_s

    def _record_attempt(self, result: str, begun_s: float) -> None:
        self._attempts_s[result].observe(trio.current_time() - begun_s)

    async def _bind_volumes(self, key: Key, info: PodInfo, volumes: PodVolumes, node: str) -> None:
        """Begin to bind the claims of a Pod. Their changes enqueue the Pod again."""
        self._waits_for_volumes.add(key)
        try:
            await self._volumes.bind(volumes, next(n for n in self._cache.nodes if n.name == node))
        except (ApiError, HttpError):
            self._waits_for_volumes.discard(key)
            self._cache.forget(info.uid)
            raise

    async def _bind(self, pod: Object, info: PodInfo, node: str, begun_s: float) -> None:
        try:
            await self._client.bind(info.name, info.namespace, node, uid=info.uid)
        except (ApiError, HttpError) as error:
            self._cache.forget(info.uid)
            self._record_attempt("error", begun_s)
            status = error.status if isinstance(error, ApiError) else None
            if status == 404 or (status == 409 and self._is_settled(pod)):
                return
            raise
        self._record_attempt("scheduled", begun_s)
        self._attempts.pop((info.namespace, info.name), None)
        message = f"Successfully assigned {info.namespace}/{info.name} to {node}"
        self._events.record(POD, pod, "Scheduled", message)

    def _is_settled(self, pod: Object) -> bool:
        """Whether the informer shows the Pod bound or gone."""
        current = self._pods.get(*object_key(pod))
        return current is None or not _is_pending(current)

    async def _preempt(self, pod: Object, info: PodInfo, decision: Unschedulable, volumes: PodVolumes) -> None:
        """Report why a Pod is unschedulable. Delete Pods of lower priority if that makes room for it."""
        nominated = (pod.get("status") or {}).get("nominatedNodeName", "")
        found: Preemption | Unschedulable
        if info.spec.get("preemptionPolicy") == "Never":
            found = Unschedulable("not eligible due to preemptionPolicy=Never.")
        elif self._waits_for_victims(info, nominated):
            found = Unschedulable("not eligible due to a terminating pod on the nominated node.")
        else:
            found = find_victims(info, self._cache.nodes, volumes)
            if isinstance(found, Preemption) and (budgets := await self._read_budgets()):
                found = find_victims(info, self._cache.nodes, volumes, budgets)
            nominated = found.node if isinstance(found, Preemption) else ""
        if isinstance(found, Preemption):
            self._cache.nominate(info, nominated)
            await self._report_unschedulable(pod, decision.message, nominated)
            for victim in found.victims:
                await self._delete_victim(victim, info, nominated)
        else:
            message = decision.message if decision is NO_NODES else f"{decision.message} preemption: {found.message}"
            await self._report_unschedulable(pod, message, nominated)

    async def _read_budgets(self) -> list[Budget]:
        """Return the PodDisruptionBudgets. They are read only for a preemption, which is rare."""
        budgets = []
        for obj in (await self._client.list(POD_DISRUPTION_BUDGET)).items:
            selector, namespace = from_label_selector(obj["spec"].get("selector") or {}), obj["metadata"]["namespace"]
            pods = [p for p in self._pods.list() if p["metadata"]["namespace"] == namespace]
            protected = frozenset(p["metadata"]["uid"] for p in pods if selector.matches(labels_of(p)))
            budgets.append(Budget(protected, (obj.get("status") or {}).get("disruptionsAllowed", 0)))
        return budgets

    def _waits_for_victims(self, pod: PodInfo, nominated: str) -> bool:
        """Whether Pods of lower priority are leaving the node for which a Pod is nominated."""
        node = next((node for node in self._cache.nodes if node.name == nominated), None)
        if node is None or not suits(pod, node):
            return False
        lower = [
            self._pods.get(other.namespace, other.name) for other in node.pods.values() if other.priority < pod.priority
        ]
        return any(other is not None and is_deleting(other) for other in lower)

    async def _delete_victim(self, victim: PodInfo, pod: PodInfo, node: str) -> None:
        with Tolerating(404, 409):  # gone, or replaced by another Pod of the same name
            await self._client.delete(POD, victim.name, victim.namespace, uid=victim.uid)
            meta = {"name": victim.name, "namespace": victim.namespace, "uid": victim.uid}
            self._events.record(POD, {"metadata": meta}, "Preempted", f"Preempted by pod {pod.uid} on node {node}")

    async def _report_unschedulable(self, pod: Object, message: str, nominated: str) -> None:
        status, shown = pod.get("status") or {}, condition(pod, "PodScheduled") or {}
        if (shown.get("message"), shown.get("status")) == (message, "False") and (
            status.get("nominatedNodeName", "") == nominated
        ):
            return
        self._events.record(POD, pod, "FailedScheduling", message, type="Warning")
        new = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
        conditions = with_condition(status.get("conditions"), new, timestamp(self._host.wall_clock()))
        meta = pod["metadata"]
        patch = {
            "metadata": {"resourceVersion": meta["resourceVersion"]},
            "status": {"conditions": conditions, "nominatedNodeName": nominated or None},
        }
        try:
            await self._client.patch(POD, meta["name"], meta["namespace"], patch, subresource="status")
        except ApiError as error:
            if nominated or error.status not in (404, 409):  # gone or changed: the next attempt reports it
                raise


def _is_pending(pod: Object) -> bool:
    spec = pod.get("spec") or {}
    return (
        not spec.get("nodeName")
        and not pod["metadata"].get("deletionTimestamp")
        and not spec.get("schedulingGates")
        and (spec.get("schedulerName") or _NAME) == _NAME
        and not is_terminal(pod)
    )
