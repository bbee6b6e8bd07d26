"""Taints and tolerations (k8s.io/api/core/v1, ``Toleration.ToleratesTaint``)."""

from __future__ import annotations

from collections.abc import Iterable

from ha.model.kube.kinds import Object

NOT_READY = "node.kubernetes.io/not-ready"
UNINITIALIZED = "node.cloudprovider.kubernetes.io/uninitialized"
UNREACHABLE = "node.kubernetes.io/unreachable"
UNSCHEDULABLE = "node.kubernetes.io/unschedulable"


def has_taint(node: Object, key: str) -> bool:
    """Report whether a Node has a taint with this key, regardless of its effect."""
    return any(taint.get("key") == key for taint in (node.get("spec") or {}).get("taints") or [])


def tolerates(toleration: Object, taint: Object) -> bool:
    """Report whether a toleration matches a taint. An empty effect or key matches all."""
    if toleration.get("effect") and toleration["effect"] != taint.get("effect"):
        return False
    if toleration.get("key") and toleration["key"] != taint.get("key"):
        return False
    operator = toleration.get("operator") or "Equal"
    if operator == "Exists":
        return True
    return bool(toleration.get("key")) and (toleration.get("value") or "") == (taint.get("value") or "")


def find_untolerated_taint(tolerations: Iterable[Object], taints: Iterable[Object], *effects: str) -> Object | None:
    """Return the first taint with one of these effects that no toleration matches."""
    tolerations = list(tolerations)
    for taint in taints:
        if taint.get("effect") in effects and not any(tolerates(t, taint) for t in tolerations):
            return taint
    return None
