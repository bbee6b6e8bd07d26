"""LimitRanges: default and allowed resources of new Pods and claims. Upstream: the LimitRanger admission plugin."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from fractions import Fraction

from ha.model.controlplane.apiserver.strategies.pod import qos_class
from ha.model.kube.kinds import PERSISTENT_VOLUME_CLAIM, POD, Kind, Object
from ha.model.kube.quantity import parse_quantity

LIMITED = frozenset({POD, PERSISTENT_VOLUME_CLAIM})
_FIELDS = (("default", "limits"), ("defaultRequest", "requests"))


def apply_limits(kind: Kind, obj: Object, limit_ranges: Iterable[Object]) -> list[str]:
    """Complete the resources of a new object. Return what is not allowed."""
    items = [item for limit_range in limit_ranges for item in limit_range["spec"].get("limits") or ()]
    if kind == PERSISTENT_VOLUME_CLAIM:
        return [text for item in items for text in _check(item, kind.kind, [obj["spec"].get("resources") or {}])]
    containers = [*(obj["spec"].get("initContainers") or ()), *obj["spec"]["containers"]]
    for item in items:
        if item["type"] == "Container":
            for container in containers:
                _complete(container, item)
            obj["status"]["qosClass"] = qos_class(obj["spec"])
    resources = [container.get("resources") or {} for container in containers]
    running = [container.get("resources") or {} for container in obj["spec"]["containers"]]
    found = [text for item in items for one in resources for text in _check(item, "Container", [one])]
    return found + [text for item in items for text in _check(item, "Pod", running)]


def _complete(container: Object, item: Object) -> None:
    for default, field in _FIELDS:
        if values := item.get(default):
            resources = container.setdefault("resources", {})
            resources[field] = {**values, **(resources.get(field) or {})}


def _check(item: Object, type_: str, resources: list[Object]) -> Iterator[str]:
    """Yield what the resources of one object, or their sums, violate."""
    if item["type"] != type_:
        return
    requests, limits = _sum(resources, "requests"), _sum(resources, "limits")
    for name, least in sorted((item.get("min") or {}).items()):
        if name not in requests:
            yield f"minimum {name} usage per {type_} is {least}.  No request is specified"
        elif requests[name] < parse_quantity(least):
            yield f"minimum {name} usage per {type_} is {least}, but request is less"
    bounded, word = (requests, "request") if type_ == PERSISTENT_VOLUME_CLAIM.kind else (limits, "limit")
    for name, most in sorted((item.get("max") or {}).items()):
        if name not in bounded:
            yield f"maximum {name} usage per {type_} is {most}.  No {word} is specified"
        elif bounded[name] > parse_quantity(most):
            yield f"maximum {name} usage per {type_} is {most}, but {word} is more"
    for name, ratio in sorted((item.get("maxLimitRequestRatio") or {}).items()):
        if not requests.get(name) or limits.get(name, Fraction()) / requests[name] > parse_quantity(ratio):
            yield f"{name} max limit to request ratio per {type_} is {ratio}, but it is exceeded or not specified"


def _sum(resources: list[Object], field: str) -> Mapping[str, Fraction]:
    """Return the totals of the resources that every part states."""
    stated = [part.get(field) or {} for part in resources]
    names = set.intersection(*map(set, stated)) if stated else set()
    return {name: sum((parse_quantity(part[name]) for part in stated), Fraction()) for name in names}
