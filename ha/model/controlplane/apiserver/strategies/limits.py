"""Kinds that limit or rank other objects: quotas, limits, priorities, autoscalers and runtime classes.

RuntimeClasses have no effect, so every write of one returns a warning.
"""

from __future__ import annotations

from collections.abc import Iterator

from ha.model.controlplane.apiserver.conversion import DEFAULT_CPU_PERCENT
from ha.model.controlplane.apiserver.priority import SYSTEM_CLASSES
from ha.model.controlplane.apiserver.strategy import Strategy
from ha.model.kube.errors import Cause
from ha.model.kube.kinds import (
    HORIZONTAL_POD_AUTOSCALER,
    HORIZONTAL_POD_AUTOSCALER_V1,
    LIMIT_RANGE,
    PRIORITY_CLASS,
    RESOURCE_QUOTA,
    RUNTIME_CLASS,
    Object,
)
from ha.model.kube.quantity import parse_quantity
from ha.model.kube.quota import SCOPES, is_valid_resource, scope_selector, supports_scope
from ha.model.kube.selectors import SelectorError

_USER_PRIORITY_MAX = 1_000_000_000
_LIMIT_TYPES = ("Container", "PersistentVolumeClaim", "Pod")
_PREEMPTION_POLICIES = ("Never", "PreemptLowerPriority")


def resource_quotas() -> Strategy:
    """See `ha.model.controlplane.apiserver.quota` for their effect."""
    return Strategy(
        kind=RESOURCE_QUOTA,
        prepare_for_create=lambda quota: quota.update(status={}),
        default=lambda quota: quota.setdefault("spec", {}),
        returns_deleted=True,
        validate=_validate_quota,
        validate_update=lambda new, old: [
            Cause.invalid(f"spec.{field}", new["spec"].get(field), "field is immutable")
            for field in ("scopes", "scopeSelector")
            if new["spec"].get(field) != old["spec"].get(field)
        ],
    )


def _validate_quota(quota: Object) -> list[Cause]:
    spec = quota["spec"]
    causes = [
        Cause.invalid(f"spec.hard[{name}]", amount, "must be greater than or equal to 0")
        for name, amount in (spec.get("hard") or {}).items()
        if parse_quantity(amount) < 0
    ]
    causes += [
        Cause.invalid(f"spec.hard[{name}]", name, "must be a standard resource for quota")
        for name in spec.get("hard") or ()
        if not is_valid_resource(name)
    ]
    expressions = (spec.get("scopeSelector") or {}).get("matchExpressions") or ()
    named = [("spec.scopes", scope) for scope in spec.get("scopes") or ()]
    named += [("spec.scopeSelector.matchExpressions.scopeName", e.get("scopeName", "")) for e in expressions]
    causes += [Cause.invalid(field, scope, "unsupported scope") for field, scope in named if scope not in SCOPES]
    causes += [
        Cause.invalid(field, scope, f"unsupported scope applied to resource {name}")
        for field, scope in named
        for name in spec.get("hard") or ()
        if scope in SCOPES and not supports_scope(name, scope)
    ]
    try:
        scope_selector(quota)
    except SelectorError as error:
        causes.append(Cause.invalid_text("spec.scopeSelector.matchExpressions", "[]", str(error)))
    return causes


def limit_ranges() -> Strategy:
    """See `ha.model.controlplane.apiserver.limiting` for their effect."""
    return Strategy(kind=LIMIT_RANGE, default=_default_limits, validate=_validate_limits)


def _default_limits(limits: Object) -> None:
    """Complete the limits of containers: the default limit is the maximum, the default request is the limit."""
    for item in limits.setdefault("spec", {}).get("limits") or []:
        if item.get("type") == "Container":
            default = {**(item.get("max") or {}), **(item.get("default") or {})}
            request = {**(item.get("min") or {}), **default, **(item.get("defaultRequest") or {})}
            item.update({name: value for name, value in (("default", default), ("defaultRequest", request)) if value})


def _validate_limits(limits: Object) -> list[Cause]:
    causes: list[Cause] = []
    for i, item in enumerate(limits["spec"].get("limits") or []):
        field = f"spec.limits[{i}]"
        if item.get("type") not in _LIMIT_TYPES:
            causes.append(Cause.unsupported(f"{field}.type", item.get("type", ""), _LIMIT_TYPES))
        steps = [(name, item.get(name) or {}) for name in ("min", "defaultRequest", "default", "max")]
        for at, (low_name, low) in enumerate(steps):
            for high_name, high in steps[at + 1 :]:
                causes += [
                    Cause.invalid(
                        f"{field}.{low_name}[{resource}]",
                        low[resource],
                        f"{low_name} value {low[resource]} is greater than {high_name} value {high[resource]}",
                    )
                    for resource in sorted(low.keys() & high.keys())
                    if parse_quantity(low[resource]) > parse_quantity(high[resource])
                ]
    return causes


def priority_classes() -> Strategy:
    return Strategy(
        kind=PRIORITY_CLASS,
        default=_default_priority,
        validate=_validate_priority,
        validate_update=_validate_priority_update,
    )


def _default_priority(priority: Object) -> None:
    priority.setdefault("value", 0)
    priority.setdefault("preemptionPolicy", "PreemptLowerPriority")


def _validate_priority(priority: Object) -> list[Cause]:
    name, value, policy = priority["metadata"].get("name", ""), priority["value"], priority["preemptionPolicy"]
    causes = []
    if name.startswith("system-"):
        if why := _find_difference(priority):
            text = f"priority class names with 'system-' prefix are reserved for system use only. error: {why}"
            causes.append(Cause.forbidden("metadata.name", text))
    elif value > _USER_PRIORITY_MAX:
        text = f"maximum allowed value of a user defined priority is {_USER_PRIORITY_MAX}"
        causes.append(Cause.forbidden("value", text))
    if policy not in _PREEMPTION_POLICIES:
        causes.append(Cause.unsupported("preemptionPolicy", policy, _PREEMPTION_POLICIES))
    return causes


def _find_difference(priority: Object) -> str:
    """Return how a PriorityClass differs from the system class of its name, or an empty string."""
    name = priority["metadata"]["name"]
    known = SYSTEM_CLASSES.get(name)
    if known is None:
        return f"{name} is not a known system priority class"
    if priority["value"] != known["value"]:
        return f"value of {name} PriorityClass must be {known['value']}"
    return f"globalDefault of {name} PriorityClass must be false" if priority.get("globalDefault") else ""


def _validate_priority_update(new: Object, old: Object) -> list[Cause]:
    return [
        Cause.invalid(field, new[field], "field is immutable")
        for field in ("value", "preemptionPolicy")
        if new[field] != old.get(field)
    ]


def runtime_classes() -> Strategy:
    return Strategy(
        kind=RUNTIME_CLASS,
        warn=lambda _runtime: ["this cluster has one container runtime, whatever class a Pod names"],
        validate=lambda runtime: [] if runtime.get("handler") else [Cause.required("handler")],
        validate_update=lambda new, old: (
            []
            if new.get("handler") == old.get("handler")
            else [Cause.invalid("handler", new.get("handler", ""), "field is immutable")]
        ),
    )


def horizontal_pod_autoscalers() -> list[Strategy]:
    """Return the strategies of both versions. `conversion` converts between them."""
    return [
        Strategy(
            kind=kind,
            prepare_for_create=_reset_autoscaler_status,
            default=_default_autoscaler,
            validate=lambda autoscaler: [*_check_autoscaler(autoscaler["spec"])],
        )
        for kind in (HORIZONTAL_POD_AUTOSCALER, HORIZONTAL_POD_AUTOSCALER_V1)
    ]


def _reset_autoscaler_status(autoscaler: Object) -> None:
    autoscaler["status"] = {"currentReplicas": 0, "desiredReplicas": 0}


def _default_autoscaler(autoscaler: Object) -> None:
    spec = autoscaler.setdefault("spec", {})
    spec.setdefault("minReplicas", 1)
    if autoscaler["apiVersion"] == HORIZONTAL_POD_AUTOSCALER.api_version and not spec.get("metrics"):
        target = {"type": "Utilization", "averageUtilization": DEFAULT_CPU_PERCENT}
        spec["metrics"] = [{"type": "Resource", "resource": {"name": "cpu", "target": target}}]


def _check_autoscaler(spec: Object) -> Iterator[Cause]:
    low, high, target = spec["minReplicas"], spec.get("maxReplicas", 0), spec.get("scaleTargetRef") or {}
    if low < 1:
        yield Cause.invalid("spec.minReplicas", low, "must be greater than or equal to 1")
    if high < 1:
        yield Cause.invalid("spec.maxReplicas", high, "must be greater than 0")
    if high < low:
        yield Cause.invalid("spec.maxReplicas", high, "must be greater than or equal to `minReplicas`")
    for field in ("kind", "name"):
        if not target.get(field):
            yield Cause.required(f"spec.scaleTargetRef.{field}")
