"""Conditions in an object's status: a list by type, with the time at which each ``status`` last changed."""

from __future__ import annotations

from ha.model.kube.kinds import Object


def condition(obj: Object | None, type_: str) -> Object | None:
    """Return the condition of a type, or None."""
    if obj is None:
        return None
    conditions: list[Object] = (obj.get("status") or {}).get("conditions") or []
    for one in conditions:
        if one.get("type") == type_:
            return one
    return None


def condition_status(obj: Object | None, type_: str) -> str:
    """Return ``True``, ``False`` or ``Unknown``, or an empty string if the condition is missing."""
    found = condition(obj, type_)
    return str(found.get("status", "")) if found else ""


def with_condition(conditions: list[Object] | None, new: Object, now: str) -> list[Object]:
    """Return the conditions with one added or replaced. Its transition time changes only with its status."""
    result = list(conditions or [])
    for i, old in enumerate(result):
        if old.get("type") == new["type"]:
            same = old.get("status") == new["status"]
            result[i] = {**new, "lastTransitionTime": old.get("lastTransitionTime", now) if same else now}
            return result
    result.append({**new, "lastTransitionTime": now})
    return result
