"""The subresource ``eviction``: deletes a Pod if its PodDisruptionBudget allows it. ``kubectl drain`` uses it.

The budget is decremented in the same transaction that checks it, so concurrent evictions never exceed it. Upstream:
pkg/registry/core/pod/storage/eviction.go.
"""

from __future__ import annotations

from ha.model.controlplane.apiserver.deletion import DeleteOptions, Deletion
from ha.model.controlplane.apiserver.list_options import ListOptions
from ha.model.controlplane.apiserver.reading import Reader
from ha.model.controlplane.apiserver.registry import Registry
from ha.model.kube import errors
from ha.model.kube.conditions import condition_status, with_condition
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import POD, POD_DISRUPTION_BUDGET, Object
from ha.model.kube.meta import is_deleting, labels_of, timestamp
from ha.model.kube.selectors import budget_selector

_TARGET = {
    "type": "DisruptionTarget",
    "status": "True",
    "reason": "EvictionByEvictionAPI",
    "message": "Eviction API: evicting",
}
_VIOLATION = "Cannot evict pod as it would violate the pod's disruption budget."


class Eviction:
    def __init__(self, registry: Registry, reader: Reader, deletion: Deletion) -> None:
        self._registry = registry
        self._reader = reader
        self._deletion = deletion

    async def evict(self, namespace: str, name: str, options: DeleteOptions) -> None:
        """Raises ApiError: 429 if the budget does not allow it now."""
        pods = self._registry.strategies[POD]
        pod = await self._reader.read(POD, namespace, name)
        budget = await self._find_budget(namespace, pod) if _needs_budget(pod) else None
        if budget is not None and not _may_ignore(budget, pod):
            await self._decrement(namespace, budget["metadata"]["name"], name, dry_run=bool(options.dry_run))
        if _needs_budget(pod) and not options.dry_run:
            await self._registry.update(pods, namespace, name, self._mark_target, part="status")
        await self._deletion.delete(pods, namespace, name, options)

    def _mark_target(self, pod: Object) -> Object:
        status = pod.setdefault("status", {})
        status["conditions"] = with_condition(status.get("conditions"), _TARGET, timestamp(self._registry.wall_clock()))
        return pod

    async def _find_budget(self, namespace: str, pod: Object) -> Object | None:
        strategy = self._registry.strategies[POD_DISRUPTION_BUDGET]
        listed = await self._reader.list(strategy, namespace, ListOptions())
        budgets = [strategy.codec.decode(entry.raw, entry.revision) for entry in listed.entries]
        found = [b for b in budgets if budget_selector(b).matches(labels_of(pod))]
        if len(found) > 1:
            text = "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support."
            raise errors.internal_error(text)
        return found[0] if found else None

    async def _decrement(self, namespace: str, budget: str, pod: str, *, dry_run: bool) -> None:
        """Take one disruption from the budget."""

        def transform(obj: Object) -> Object:
            status = obj.get("status") or {}
            if status.get("observedGeneration", 0) < obj["metadata"]["generation"]:
                raise _violation(f"The disruption budget {budget} is still being processed by the server.")
            if status.get("disruptionsAllowed", 0) <= 0:
                needed, healthy = status.get("desiredHealthy", 0), status.get("currentHealthy", 0)
                text = f"The disruption budget {budget} needs {needed} healthy pods and has {healthy} currently"
                raise _violation(text)
            evicted = {**(status.get("disruptedPods") or {}), pod: timestamp(self._registry.wall_clock())}
            obj["status"] = {
                **status,
                "disruptionsAllowed": status["disruptionsAllowed"] - 1,
                "disruptedPods": evicted,
            }
            return obj

        strategy = self._registry.strategies[POD_DISRUPTION_BUDGET]
        await self._registry.update(strategy, namespace, budget, transform, part="status", dry_run=dry_run)


def _needs_budget(pod: Object) -> bool:
    """A Pod that does not run or is being deleted already is not disrupted."""
    return (pod.get("status") or {}).get("phase") not in {"Failed", "Pending", "Succeeded"} and not is_deleting(pod)


def _may_ignore(budget: Object, pod: Object) -> bool:
    """Whether an unready Pod may go. By default only if enough other Pods are healthy."""
    if condition_status(pod, "Ready") == "True":
        return False
    status = budget.get("status") or {}
    is_healthy = bool(status.get("currentHealthy", 0) >= status.get("desiredHealthy", 0) > 0)
    return budget["spec"].get("unhealthyPodEvictionPolicy") == "AlwaysAllow" or is_healthy


def _violation(why: str) -> ApiError:
    return ApiError(429, "TooManyRequests", _VIOLATION, {"causes": [{"reason": "DisruptionBudget", "message": why}]})
