"""A scheduler binds a Pod only where it fits, and leaves it pending only if it fits nowhere.

Informers lag, so the monitor uses the scheduler's view: its informers and the bindings that it has sent.
It supports only the constraints that the workloads use, and shares no code with the scheduler.
"""
# ruff: noqa: SLF001  (monitors read private state)

from __future__ import annotations

from collections import defaultdict
from fractions import Fraction

from ha.http import HttpError
from ha.model.controlplane.scheduler.scheduler import Scheduler
from ha.model.kube.client import KubeClient
from ha.model.kube.conditions import condition_status
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import Object
from ha.model.kube.meta import labels_of, name_of, uid_of
from ha.model.kube.quantity import parse_quantity
from ha.selftest.monitors.base import Call, Monitor, Patch, after, around, before
from ha.selftest.monitors.ledger import Ledger
from ha.system import Findings


class SchedulerMonitor(Monitor):
    def __init__(self, findings: Findings, ledger: Ledger) -> None:
        super().__init__(findings, ledger)
        self._sent: defaultdict[KubeClient, dict[str, str]] = defaultdict(dict)
        """The target node of each binding that has not failed, by scheduler and Pod uid."""

    def patches(self) -> list[Patch]:
        return [
            around(KubeClient, "bind", self._note_binding),
            around(Scheduler, "_schedule", self._check_counted),
            before(Scheduler, "_bind", self._check_binding),
            before(Scheduler, "_preempt", self._check_unschedulable),
            after(Scheduler, "_update_pod", self._check_requeued),
        ]

    async def _note_binding(
        self, call: Call[None], client: KubeClient, _name: str, _namespace: str, node: str, *, uid: str
    ) -> None:
        self._sent[client][uid] = node
        try:
            await call()
        except (ApiError, HttpError):
            self._sent[client].pop(uid, None)
            raise

    async def _check_counted(self, call: Call[None], scheduler: Scheduler, _key: object) -> None:
        """A scheduler counts every Pod on its node, also between the binding and its watch event."""
        await call()
        counted = {uid: node.name for node in scheduler._cache.nodes for uid in node.pods}
        for pod in scheduler._pods.objects.values():
            node = pod["spec"].get("nodeName") or self._sent[scheduler._client].get(uid_of(pod))
            if node and _needs_room(pod) and counted.get(uid_of(pod)) != node:
                self._report(f"the scheduler does not count Pod {name_of(pod)} on {node}")

    def _check_binding(
        self, _node: str, scheduler: Scheduler, pod: Object, _info: object, target: str, _begun_s: float
    ) -> None:
        node = scheduler._nodes.get(None, target)
        if obstacle := self._find_obstacle(scheduler, pod, node) if node else "no such node":
            self._report(f"Pod {name_of(pod)} is being bound to {target}, where it does not fit: {obstacle}")

    def _check_unschedulable(self, _node: str, scheduler: Scheduler, pod: Object, *_: object) -> None:
        if "nodeAffinity" in pod["spec"].get("affinity", {}):
            return
        for node in scheduler._nodes.objects.values():
            if not self._find_obstacle(scheduler, pod, node):
                self._report(f"Pod {name_of(pod)} stays pending, although it fits on {name_of(node)}")

    def _check_requeued(self, node: str, scheduler: Scheduler, old: Object | None, new: Object | None) -> None:
        """When a Pod leaves its node, the scheduler retries the pending Pods that now fit."""
        if old is not None and old["spec"].get("nodeName") and _needs_room(old) and not _needs_room(new):
            for key in scheduler._unschedulable:
                if pod := scheduler._pods.get(*key):
                    self._check_unschedulable(node, scheduler, pod)

    def _find_obstacle(self, scheduler: Scheduler, pod: Object, node: Object) -> str | None:
        spec, sent = pod["spec"], self._sent[scheduler._client]
        if not spec.get("nodeSelector", {}).items() <= labels_of(node).items():
            return "node selector"
        for taint in _taints(node):
            if taint["effect"] != "PreferNoSchedule" and not any(
                _tolerates(one, taint) for one in spec.get("tolerations", ())
            ):
                return f"taint {taint['key']}"
        others = [
            other
            for other in scheduler._pods.objects.values()
            if (other["spec"].get("nodeName") or sent.get(uid_of(other))) == name_of(node) and _needs_room(other)
        ]
        if any(_repels(pod, other) or _repels(other, pod) for other in others):
            return "anti-affinity"
        requests = [_requests(one) for one in (pod, *others)]
        for resource in requests[0]:
            if sum(one[resource] for one in requests) > parse_quantity(node["status"]["allocatable"].get(resource, 0)):
                return f"insufficient {resource}"
        return None


def _needs_room(pod: Object | None) -> bool:
    return pod is not None and pod.get("status", {}).get("phase") not in ("Succeeded", "Failed")


def _taints(node: Object) -> list[Object]:
    """Return the taints of a node, and those that its state implies."""
    spec, ready = node.get("spec", {}), condition_status(node, "Ready")
    implied = {
        "unschedulable": spec.get("unschedulable"),
        "unreachable" if ready == "Unknown" else "not-ready": ready != "True",
    }
    keys = [f"node.kubernetes.io/{name}" for name, applies in implied.items() if applies]
    return [*(spec.get("taints") or ()), *({"key": key, "effect": "NoSchedule"} for key in keys)]


def _tolerates(toleration: Object, taint: Object) -> bool:
    return all(toleration.get(field) in (None, "", taint.get(field)) for field in ("key", "value", "effect"))


def _repels(pod: Object, other: Object) -> bool:
    anti_affinity = pod["spec"].get("affinity", {}).get("podAntiAffinity", {})
    terms = anti_affinity.get("requiredDuringSchedulingIgnoredDuringExecution", ())
    return any(term["labelSelector"]["matchLabels"].items() <= labels_of(other).items() for term in terms)


def _requests(pod: Object) -> defaultdict[str, Fraction]:
    total = defaultdict(Fraction, pods=Fraction(1))
    for container in pod["spec"]["containers"]:
        for resource, amount in container.get("resources", {}).get("requests", {}).items():
            total[resource] += parse_quantity(amount)
    return total
