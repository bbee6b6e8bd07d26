"""Priorities of Pods. Upstream: the Priority admission plugin.

A new Pod gets its priority from the PriorityClass that it names, or from the default class. Clients cannot choose it.
Later changes of the class do not affect the Pod.
"""

from __future__ import annotations

from collections.abc import Iterable

from ha.model.kube import errors
from ha.model.kube.kinds import POD, PRIORITY_CLASS, Object

_POLICY = "PreemptLowerPriority"
_NO_CLASS: Object = {"value": 0, "preemptionPolicy": _POLICY}
SYSTEM_CLASSES: dict[str, Object] = {
    name: {
        "metadata": {"name": name},
        "value": value,
        "description": f"Used for system critical pods that must {rule}.",
        "preemptionPolicy": _POLICY,
    }
    for name, value, rule in (
        (
            "system-cluster-critical",
            2_000_000_000,
            "run in the cluster, but can be moved to another node if necessary",
        ),
        ("system-node-critical", 2_000_001_000, "not be moved from their current node"),
    )
}
"""The classes of the cluster's components. Static pods may refer to them before they are stored."""


def set_priority(pod: Object, classes: Iterable[Object]) -> None:
    """Set the priority of a new Pod. Raises ApiError (403).

    If the Pod names a class, `classes` may contain only that one.
    """
    spec, pod_name = pod.setdefault("spec", {}), pod["metadata"].get("name", "")
    if name := spec.get("priorityClassName"):
        chosen = next((c for c in classes if c["metadata"]["name"] == name), None)
        if chosen is None:
            raise errors.forbidden(POD, pod_name, f"no PriorityClass with name {name} was found")
    elif (chosen := _default_class(classes)) is not None:
        spec["priorityClassName"] = chosen["metadata"]["name"]
    else:
        chosen = _NO_CLASS
    rule = "must not be provided in pod spec; priority admission controller computed"
    for field, source, subject in (
        ("priority", "value", "integer value of priority"),
        ("preemptionPolicy", "preemptionPolicy", "string value of PreemptionPolicy"),
    ):
        given, computed = spec.get(field), chosen[source]
        if given is not None and given != computed:
            text = f"the {subject} ({given}) {rule} {computed} from the given PriorityClass name"
            raise errors.forbidden(POD, pod_name, text)
        spec[field] = computed


def check_default_class(new: Object, classes: Iterable[Object]) -> None:
    """Reject a second default class. Raises ApiError (403)."""
    name, present = new["metadata"]["name"], _default_class(classes)
    if new.get("globalDefault") and present is not None and present["metadata"]["name"] != name:
        text = f"PriorityClass {present['metadata']['name']} is already marked as default. Only one default can exist"
        raise errors.forbidden(PRIORITY_CLASS, name, text)


def _default_class(classes: Iterable[Object]) -> Object | None:
    """Return the default class. Concurrent writes may create several: the one with the lowest value applies."""
    return min((c for c in classes if c.get("globalDefault")), key=lambda c: int(c["value"]), default=None)
