"""Server-side apply: who owns which fields of an object, and what an apply changes.

``metadata.managedFields`` has an entry for each manager. An *applier* owns the fields of its last configuration. An
*updater* owns the fields that it has changed in other ways.

* An apply that changes a field of another manager is a conflict. With force, it takes the field over.
* An apply that sets a field to its current value shares the field.
* An apply removes the fields that it set last time and omits now, unless another manager owns them.

Ownership is tracked from the first write of a client that names itself as field manager, as kubectl and helm do. So the
objects of controllers cost nothing. The manager ``before-first-apply`` then owns the fields that existed.
Upstream has the same rule for objects that are older than this feature, and tracks all others from their creation. The
fields of client-side applies belong to ``kubectl-client-side-apply``, as if they had been tracked.

The functions are pure. Upstream: k8s.io/apimachinery/pkg/util/managedfields.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal, TypeAlias

import msgspec
import orjson

from ha.model.kube import errors
from ha.model.kube.kinds import Kind, Object
from ha.model.kube.meta import annotations_of
from ha.model.kube.patch import PatchSyntaxError
from ha.model.kube.schemas import schema_of
from ha.model.kube.structured_merge import (
    FieldSet,
    Path,
    add_parents,
    compare,
    decode_fields,
    encode_fields,
    fields_of,
    format_path,
    merge,
    remove,
)

LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
_LAST_APPLIED_PATH = ("f:metadata", "f:annotations", f"f:{LAST_APPLIED}")
_METADATA = ("name", "namespace", "creationTimestamp", "selfLink", "uid", "generation", "resourceVersion")
_UNOWNED = frozenset(
    {(), ("f:apiVersion",), ("f:kind",), ("f:metadata",), *(("f:metadata", f"f:{name}") for name in _METADATA)}
)
"""Fields that identify an object or that the server sets."""
_POD: Object = {"metadata": {}, "spec": {"containers": []}}
_EMPTY: Object = {**_POD, "spec": {"containers": [], "strategy": {}, "template": _POD}}
"""Members that every object of some kind has, even if they are empty. So no manager owns them."""
_UPDATERS_MAX = 10
_OLD_UPDATERS = "ancient-changes"


class Manager(msgspec.Struct, frozen=True, rename={"name": "manager"}):
    """Who changes an object, how, and through which subresource."""

    name: str
    operation: Literal["Apply", "Update"] = "Update"
    subresource: str = ""


class _Owned(msgspec.Struct, frozen=True):
    fields: FieldSet
    time: str


_Owners: TypeAlias = Mapping[Manager, _Owned]


def apply(live: Object, config: Object, kind: Kind, manager: Manager, *, force: bool, now: str) -> Object:
    """Return the object after an apply. `live` is empty if the object does not exist.

    Raises ApiError (409) for a conflict, and PatchSyntaxError for an invalid configuration.
    """
    schema, current = schema_of(kind), _without_owners(live)
    owners = _read_owners(live) or _describe_untracked(current, kind, now)
    last = owners.get(manager, _Owned(frozenset(), now))
    others = {other: owned for other, owned in owners.items() if other != manager}
    applied = fields_of(config, schema)
    still_owned = add_parents(applied.union(*(owned.fields for owned in others.values())), schema)
    omitted = add_parents(last.fields, schema) - still_owned
    new = remove(merge(current, config, schema), omitted, schema)
    difference = compare(current, new, schema)
    changed = difference.added | difference.modified
    conflicts = [(other, path) for other, owned in others.items() for path in sorted(owned.fields) if path in changed]
    if conflicts and not force:
        allowed = _fields_of_client_side_apply(current, kind) if manager.name == "kubectl" else frozenset()
        if remaining := [(other, path) for other, path in conflicts if path not in allowed]:
            raise _conflict(remaining, kind)
    owned = _Owned(applied - _UNOWNED, now)
    if not difference:  # the order of items alone is no change, as upstream
        new = current
        owned = last if owned.fields == last.fields else owned
    if manager.name == "kubectl" and LAST_APPLIED in annotations_of(new):
        new = _with_last_applied(new, config)
    return _with_owners(new, {**_release(others, changed | difference.removed), manager: owned}, kind)


def track_creation(new: Object, kind: Kind, manager: Manager, now: str) -> Object:
    """Return a new object with its creator as the owner of its fields."""
    return _with_owners(new, {manager: _Owned(_desired_fields(new, kind), now)}, kind)


def track_update(new: Object, old: Object, kind: Kind, manager: Manager, now: str) -> Object:
    """Return the new object with the owners of its fields after an update.

    The client may have changed the owners themselves, but not through a subresource.
    """
    owners = _read_owners(old) if manager.subresource else _requested_owners(new, old)
    updated = _without_owners(new)
    difference = compare(_without_owners(old), updated, schema_of(kind))
    changed, removed = (difference.added | difference.modified) - _UNOWNED, difference.removed - _UNOWNED
    clears_owners = new["metadata"].get("managedFields") == [{}]
    if not clears_owners and (changed or removed):
        owners = owners or _describe_untracked(_without_owners(old), kind, now)
        before = owners[manager].fields if manager in owners else frozenset()
        others = {other: owned for other, owned in owners.items() if other != manager}
        owned = _Owned((before - removed) | changed, now)
        owners = _limit({**_release(others, changed | removed), manager: owned})
    return _with_owners(updated, owners, kind)


def restore_times(new: Object, old: Object) -> None:
    """Restore the times of the entries if nothing else has changed, so that nothing is written."""
    if "managedFields" in old["metadata"] and _without_times(new) == _without_times(old):
        new["metadata"]["managedFields"] = old["metadata"]["managedFields"]


def _without_times(obj: Object) -> tuple[Object, list[Object]]:
    entries = obj["metadata"].get("managedFields", ())
    return _without_owners(obj), [{**entry, "time": ""} for entry in entries]


def _release(owners: _Owners, paths: set[Path]) -> _Owners:
    """Return the owners without these fields."""
    return {manager: _Owned(owned.fields - paths, owned.time) for manager, owned in owners.items()}


def _limit(owners: _Owners) -> _Owners:
    """Merge the oldest updaters if there are too many."""
    updaters = sorted((m for m in owners if m.operation == "Update"), key=lambda m: owners[m].time)
    if len(updaters) <= _UPDATERS_MAX:
        return owners
    oldest = updaters[: len(updaters) - _UPDATERS_MAX + 1]
    merged = _Owned(frozenset().union(*(owners[m].fields for m in oldest)), owners[oldest[-1]].time)
    return {**{m: owned for m, owned in owners.items() if m not in oldest}, Manager(_OLD_UPDATERS): merged}


def _describe_untracked(live: Object, kind: Kind, now: str) -> _Owners:
    """Return the owners when tracking begins. The status has its own subresource, so it has no owner yet."""
    if not live:
        return {}
    existing = _desired_fields(live, kind)
    applied = _fields_of_client_side_apply(live, kind)
    owners = {"kubectl-client-side-apply": applied, "before-first-apply": existing - applied}
    return {Manager(name): _Owned(fields, now) for name, fields in owners.items() if fields}


def _desired_fields(obj: Object, kind: Kind) -> FieldSet:
    """Return the fields of an object that can have an owner, without its status."""
    difference = compare(_EMPTY, {name: value for name, value in obj.items() if name != "status"}, schema_of(kind))
    return frozenset(difference.added | difference.modified) - _UNOWNED


def _fields_of_client_side_apply(live: Object, kind: Kind) -> FieldSet:
    """Return the fields that ``kubectl apply`` has set and that still have their value."""
    text = annotations_of(live).get(LAST_APPLIED)
    if not text:
        return frozenset()
    try:
        config = orjson.loads(text)
        applied = fields_of(config, schema_of(kind))
    except (ValueError, PatchSyntaxError):
        return frozenset()
    difference = compare(config, live, schema_of(kind))
    return (applied - difference.modified - difference.removed - _UNOWNED) | {_LAST_APPLIED_PATH}


def _with_last_applied(obj: Object, config: Object) -> Object:
    """Update the annotation of client-side apply, so that users can return to it."""
    text = orjson.dumps(config, option=orjson.OPT_SORT_KEYS | orjson.OPT_APPEND_NEWLINE).decode()
    metadata = obj["metadata"]
    return {**obj, "metadata": {**metadata, "annotations": {**metadata["annotations"], LAST_APPLIED: text}}}


def _conflict(conflicts: list[tuple[Manager, Path]], kind: Kind) -> errors.ApiError:
    """Return the error with upstream's message, which kubectl prints."""
    names = [(_describe(manager, kind), format_path(path)) for manager, path in conflicts]
    if len(names) == 1:
        ((name, path),) = names
        message = f"Apply failed with 1 conflict: conflict with {name}: {path}"
    else:
        groups = [
            "\n".join([f"conflicts with {name}:", *(f"- {path}" for other, path in names if other == name)])
            for name in sorted({name for name, _ in names})
        ]
        message = f"Apply failed with {len(names)} conflicts: " + "\n".join(groups)
    return errors.apply_conflict(message, names)


def _describe(manager: Manager, kind: Kind) -> str:
    text = f'"{manager.name}"'
    if manager.subresource:
        text += f' with subresource "{manager.subresource}"'
    return f"{text} using {kind.api_version}" if manager.operation == "Update" else text


def _requested_owners(new: Object, old: Object) -> _Owners:
    """Return the owners that the client wants. One empty entry clears them. A client that sends none keeps them."""
    if new["metadata"].get("managedFields") == [{}]:
        return {}
    try:
        return _read_owners(new) or _read_owners(old)
    except (ValueError, msgspec.ValidationError):
        return _read_owners(old)


def _read_owners(obj: Object) -> _Owners:
    """Return the owners in ``metadata.managedFields``. Raises ValueError or ValidationError for an invalid entry."""
    return {
        msgspec.convert(entry, Manager): _Owned(decode_fields(entry.get("fieldsV1") or {}), entry.get("time", ""))
        for entry in (obj.get("metadata") or {}).get("managedFields") or ()
    }


def _without_owners(obj: Object) -> Object:
    if "managedFields" not in (obj.get("metadata") or {}):
        return obj
    return {**obj, "metadata": {k: v for k, v in obj["metadata"].items() if k != "managedFields"}}


def _with_owners(obj: Object, owners: _Owners, kind: Kind) -> Object:
    entries = [
        {
            **msgspec.to_builtins(manager),
            "apiVersion": kind.api_version,
            "time": owned.time,
            "fieldsType": "FieldsV1",
            "fieldsV1": encode_fields(owned.fields),
        }
        for manager, owned in sorted(owners.items(), key=_sort_key)
        if owned.fields
    ]
    entries = [{name: value for name, value in entry.items() if value} for entry in entries]
    return {**obj, "metadata": {**obj["metadata"], "managedFields": entries}} if entries else obj


def _sort_key(item: tuple[Manager, _Owned]) -> tuple[str, ...]:
    manager, owned = item
    return manager.operation, owned.time, manager.name, manager.subresource
