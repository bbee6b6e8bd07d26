"""Accessors for object metadata: names, resource versions, owners, times.

Plain functions on decoded objects. The caller passes times as seconds since the epoch, from ``host.wall_clock()``.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, datetime
from functools import lru_cache
from typing import Any

from ha.model.kube.kinds import PASSIVE_KINDS, Kind, Object

_PASSIVE = frozenset(kind.kind for kind in PASSIVE_KINDS)
FOREGROUND, ORPHAN = "foregroundDeletion", "orphan"
"""Finalizers that hold an owner until its dependents are gone, or no longer refer to it."""
OWNERSHIP_FIELD = "metadata.hasOwnership"
"""A selectable field of ConfigMaps, Secrets and ServiceAccounts: whether the garbage collector must watch an object.
Upstream does not have it."""


def metadata(obj: Object) -> Object:
    """Return the object's ``metadata``. Adds it if it is missing."""
    meta = obj.get("metadata")
    if not isinstance(meta, dict):
        meta = obj["metadata"] = {}
    return meta


def name_of(obj: Object) -> str:
    return str(metadata(obj).get("name") or "")


def namespace_of(obj: Object) -> str:
    """Return ``metadata.namespace``, or an empty string for a cluster-scoped object."""
    return str(metadata(obj).get("namespace") or "")


def object_key(obj: Object) -> tuple[str, str]:
    """Return namespace and name, which identify an object among those of its kind."""
    meta = metadata(obj)
    return str(meta.get("namespace") or ""), str(meta.get("name") or "")


def uid_of(obj: Object) -> str:
    return str(metadata(obj).get("uid") or "")


def labels_of(obj: Object) -> dict[str, str]:
    """Return the labels. Do not modify them."""
    return metadata(obj).get("labels") or {}


def annotations_of(obj: Object) -> dict[str, str]:
    """Return the annotations. Do not modify them."""
    return metadata(obj).get("annotations") or {}


def resource_version(obj: Object) -> int:
    """Return the revision of the object's last write, or 0 if it has none."""
    return int(metadata(obj).get("resourceVersion") or 0)


def is_deleting(obj: Object) -> bool:
    """Report whether the object is being deleted: ``deletionTimestamp`` is set."""
    return bool(metadata(obj).get("deletionTimestamp"))


def controller_of(obj: Object) -> Object | None:
    """Return the owner reference of the managing controller, if any."""
    owners: Iterable[Any] = metadata(obj).get("ownerReferences") or ()
    for owner in owners:
        if isinstance(owner, dict) and owner.get("controller"):
            return owner
    return None


def is_controlled_by(obj: Object, owner: Object) -> bool:
    """Report whether `owner` is the managing controller of an object."""
    reference = controller_of(obj)
    return reference is not None and reference.get("uid") == uid_of(owner)


def has_passive_ownership(obj: Object) -> bool:
    """Report whether garbage collection of an object involves one of `PASSIVE_KINDS`."""
    meta = obj["metadata"]
    if obj["kind"] in _PASSIVE:
        return bool(meta.get("ownerReferences") or {FOREGROUND, ORPHAN} & {*meta.get("finalizers", ())})
    return "ownerReferences" in meta and any(owner["kind"] in _PASSIVE for owner in meta["ownerReferences"])


def propagation_of(obj: Object) -> str | None:
    """Return the propagation policy that the finalizers of an object request, if any."""
    finalizers = metadata(obj).get("finalizers") or ()
    return "Orphan" if ORPHAN in finalizers else "Foreground" if FOREGROUND in finalizers else None


def owner_reference(owner: Object, kind: Kind) -> Object:
    """Return the reference with which a dependent object names its controller."""
    return {
        "apiVersion": kind.api_version,
        "kind": kind.kind,
        "name": name_of(owner),
        "uid": uid_of(owner),
        "controller": True,
        "blockOwnerDeletion": True,
    }


def timestamp(seconds: float) -> str:
    """Format a time as ``metav1.Time``: RFC 3339 in UTC, whole seconds, such as ``2026-11-23T03:49:12Z``."""
    return _format_second(int(seconds))


@lru_cache(maxsize=16)
def _format_second(second: int) -> str:
    return datetime.fromtimestamp(second, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def micro_time(seconds: float) -> str:
    """Format a time as ``metav1.MicroTime``: RFC 3339 in UTC with microseconds (times of a Lease)."""
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def parse_time(text: str) -> float:
    """Parse an RFC 3339 time to seconds since the epoch. Raises ValueError."""
    moment = datetime.fromisoformat(text)
    if moment.tzinfo is None:
        raise ValueError(f"time without a time zone: {text!r}")
    return moment.timestamp()


def is_terminal(pod: Object) -> bool:
    """Report whether a Pod has succeeded or failed."""
    return (pod.get("status") or {}).get("phase") in ("Succeeded", "Failed")
