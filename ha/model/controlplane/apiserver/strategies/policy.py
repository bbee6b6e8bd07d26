"""PodDisruptionBudgets: how many Pods must stay available, or may be unavailable."""

from __future__ import annotations

from ha.model.controlplane.apiserver.strategies.workload import check_int_or_percent
from ha.model.controlplane.apiserver.strategy import Strategy
from ha.model.controlplane.apiserver.validation import check_labels
from ha.model.kube.errors import Cause
from ha.model.kube.kinds import POD_DISRUPTION_BUDGET, Object
from ha.model.kube.selectors import SelectorError, from_label_selector

_POLICIES = ("AlwaysAllow", "IfHealthyBudget")


def pod_disruption_budgets() -> Strategy:
    return Strategy(
        kind=POD_DISRUPTION_BUDGET,
        prepare_for_create=_reset_status,
        default=_default,
        validate=_validate,
        generation=True,
    )


def _reset_status(budget: Object) -> None:
    fields = ("currentHealthy", "desiredHealthy", "disruptionsAllowed", "expectedPods")
    budget["status"] = dict.fromkeys(fields, 0)


def _default(budget: Object) -> None:
    budget.setdefault("spec", {})


def _validate(budget: Object) -> list[Cause]:
    spec = budget["spec"]
    if {"minAvailable", "maxUnavailable"} <= spec.keys():
        text = "minAvailable and maxUnavailable cannot be both set"
        return [Cause.invalid_text("spec", "{}", text)]
    causes = [
        cause
        for field in ("minAvailable", "maxUnavailable")
        if field in spec
        for cause in check_int_or_percent(f"spec.{field}", spec[field])
    ]
    causes += [
        Cause.invalid(f"spec.{field}", value, "must not be greater than 100%")
        for field in ("minAvailable", "maxUnavailable")
        if not causes and isinstance(value := spec.get(field), str) and int(value.removesuffix("%")) > 100
    ]
    if (policy := spec.get("unhealthyPodEvictionPolicy", _POLICIES[0])) not in _POLICIES:
        causes.append(Cause.unsupported("spec.unhealthyPodEvictionPolicy", policy, _POLICIES))
    selector = spec.get("selector") or {}
    try:
        from_label_selector(selector)
    except SelectorError as error:
        causes.append(Cause.invalid("spec.selector", "", str(error)))
    return causes + check_labels("spec.selector.matchLabels", selector.get("matchLabels") or {})
