"""Calculates how many Pods of each PodDisruptionBudget may be evicted. Upstream: pkg/controller/disruption.

The API server evicts a Pod only if the budget allows it. It decrements the budget and lists the Pod in `disruptedPods`.
Until this controller sees that the Pod is being deleted, it does not count the Pod as healthy.
"""

from __future__ import annotations

from collections.abc import Iterable

from ha.model.controlplane.controller_manager.replica_set import wanted_replicas
from ha.model.controlplane.controller_manager.rollout import resolve
from ha.model.controlplane.manager import Controller, Key
from ha.model.kube.conditions import condition, condition_status, with_condition
from ha.model.kube.kinds import (
    DEPLOYMENT,
    POD,
    POD_DISRUPTION_BUDGET,
    REPLICA_SET,
    REPLICATION_CONTROLLER,
    STATEFUL_SET,
    Kind,
    Object,
)
from ha.model.kube.meta import controller_of, is_deleting, is_terminal, labels_of, object_key, parse_time, uid_of
from ha.model.kube.selectors import budget_selector

_SCALABLE = {kind.kind: kind for kind in (DEPLOYMENT, REPLICA_SET, REPLICATION_CONTROLLER, STATEFUL_SET)}
_DELETION_TIMEOUT_S = 120.0
"""How long an evicted Pod may take to be marked as deleted. Then it counts as healthy again."""


class DisruptionController(Controller):
    kinds = (POD_DISRUPTION_BUDGET, POD, *_SCALABLE.values())
    workers = 2

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:
        """Return a budget, or those that select a Pod or may depend on the replicas of a workload."""
        obj = new if new is not None else old
        assert obj is not None, "a change has an old or a new side"
        if kind is POD_DISRUPTION_BUDGET:
            return [object_key(obj)]
        budgets = [b for b in self._informers[POD_DISRUPTION_BUDGET].list() if _shares_namespace(b, obj)]
        if kind is POD:
            if _health(old) == _health(new):
                return []
            labels = [labels_of(pod) for pod in (old, new) if pod is not None]
            return [object_key(b) for b in budgets if any(map(budget_selector(b).matches, labels))]
        is_scaled = old is None or new is None or wanted_replicas(old) != wanted_replicas(new)
        return [object_key(b) for b in budgets] if is_scaled else []

    async def reconcile(self, key: Key) -> float | None:
        budget = self._informers[POD_DISRUPTION_BUDGET].get(*key)
        if budget is None:
            return None
        selector = budget_selector(budget)
        pods = [
            p
            for p in self._informers[POD].list()
            if _shares_namespace(budget, p) and selector.matches(labels_of(p)) and not is_terminal(p)
        ]
        now_s, shown = self._host.wall_clock(), budget.get("status") or {}
        present = {p["metadata"]["name"] for p in pods if not is_deleting(p)}
        disrupted = {
            name: evicted
            for name, evicted in (shown.get("disruptedPods") or {}).items()
            if name in present and parse_time(evicted) + _DELETION_TIMEOUT_S > now_s
        }
        healthy = sum(
            condition_status(p, "Ready") == "True" and not is_deleting(p) and p["metadata"]["name"] not in disrupted
            for p in pods
        )
        expected, desired = self._desired(budget, pods)
        allowed = max(0, healthy - desired) if expected else 0
        status = {
            "currentHealthy": healthy,
            "desiredHealthy": desired,
            "expectedPods": expected,
            "disruptionsAllowed": allowed,
            "disruptedPods": disrupted,
            "observedGeneration": budget["metadata"].get("generation", 0),
            "conditions": self._conditions(budget, allowed),
        }
        status = {field: value for field, value in status.items() if value != {}}
        if status != shown:
            await self._client.update(POD_DISRUPTION_BUDGET, {**budget, "status": status}, subresource="status")
        return _DELETION_TIMEOUT_S if disrupted else None

    def _conditions(self, budget: Object, allowed: int) -> list[Object]:
        text = {"status": "True", "reason": "SufficientPods"} if allowed else _INSUFFICIENT
        generation = budget["metadata"].get("generation", 0)
        new = {"type": "DisruptionAllowed", **text, "message": "", "observedGeneration": generation}
        shown: list[Object] = (budget.get("status") or {}).get("conditions") or []
        present = condition(budget, "DisruptionAllowed")
        if present is not None and all(present.get(k) == v for k, v in new.items()):
            return shown
        return with_condition(shown, new, self._now())

    def _desired(self, budget: Object, pods: list[Object]) -> tuple[int, int]:
        """Return how many Pods are expected, and how many of them must stay healthy.

        A number in `minAvailable` refers to the Pods that exist. Everything else refers to the wanted replicas.
        """
        spec = budget["spec"]
        if "maxUnavailable" in spec:
            expected = self._wanted(pods)
            return expected, max(0, expected - resolve(expected, spec["maxUnavailable"], round_up=True))
        minimum = spec.get("minAvailable", 1)
        if isinstance(minimum, int):
            return len(pods), minimum
        expected = self._wanted(pods)
        return expected, resolve(expected, minimum, round_up=True)

    def _wanted(self, pods: list[Object]) -> int:
        """Return the wanted replicas of all workloads that own the Pods. Other Pods count themselves."""
        replicas: dict[str, int] = {}
        for pod in pods:
            owner = pod
            while (parent := self._scalable_owner(owner)) is not None:
                owner = parent
            replicas[uid_of(owner)] = wanted_replicas(owner) if owner is not pod else 1
        return sum(replicas.values())

    def _scalable_owner(self, obj: Object) -> Object | None:
        reference = controller_of(obj)
        kind = _SCALABLE.get(reference["kind"]) if reference is not None else None
        if reference is None or kind is None:
            return None
        found = self._informers[kind].get(obj["metadata"]["namespace"], reference["name"])
        return found if found is not None and uid_of(found) == reference["uid"] else None


_INSUFFICIENT = {"status": "False", "reason": "InsufficientPods"}


def _health(pod: Object | None) -> tuple[object, ...]:
    """Return what decides how a Pod counts."""
    if pod is None:
        return ()
    return labels_of(pod), is_deleting(pod), condition_status(pod, "Ready"), (pod.get("status") or {}).get("phase")


def _shares_namespace(budget: Object, obj: Object) -> bool:
    return bool(budget["metadata"]["namespace"] == obj["metadata"]["namespace"])
