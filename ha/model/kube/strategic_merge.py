"""Strategic merge patch, which ``kubectl apply``, ``edit``, ``set``, ``taint`` and ``cordon`` send.

It extends JSON Merge Patch for lists. The schema of a list states whether a patch replaces or merges it, and by which
key: ``containers`` by ``name``, ``ports`` by ``containerPort``. Directives in the patch change what happens:

    $patch: replace | delete               on an object, or on an item of a merged list
    $retainKeys: [a, b]                    remove the other members of the object
    $deleteFromPrimitiveList/args: [x]     remove these items from the list `args`
    $setElementOrder/args: [x, y]          the order of the list `args` after the merge

Items that the patch names come in its order. The other items keep their order, and their place relative to those. This
follows k8s.io/apimachinery/pkg/util/strategicpatch with two deviations. An invalid patch is always the client's error
(400); upstream responds to some with 500. Directives inside a value that the object does not have yet are removed;
upstream stores some of them.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any

from ha.model.kube.kinds import Object
from ha.model.kube.patch import PatchSyntaxError
from ha.model.kube.schemas import Schema, resolve

_PATCH, _RETAIN = "$patch", "$retainKeys"
_DELETE, _ORDER = "$deleteFromPrimitiveList/", "$setElementOrder/"


def strategic_merge(target: Object, patch: Object, schema: Schema) -> Object:
    """Apply a patch to an object with this schema. Leaves both unchanged. Raises PatchSyntaxError."""
    if _PATCH in patch:
        if patch[_PATCH] not in {"replace", "delete"}:
            raise PatchSyntaxError(f"unknown patch type: {patch[_PATCH]}")
        return _plain_members(patch) if patch[_PATCH] == "replace" else {}
    merged = _retain(target, patch)
    orders = {key.removeprefix(_ORDER): _list(key, value) for key, value in patch.items() if key.startswith(_ORDER)}
    for key, value in patch.items():
        if value is None or (key not in merged and _is_directive(value) and value[_PATCH] == "delete"):
            merged.pop(key, None)
        elif key.startswith(_DELETE):
            name, deleted = key.removeprefix(_DELETE), _list(key, value)
            if name in merged:
                merged[name] = [item for item in _list(name, merged[name]) if item not in deleted]
        elif not key.startswith("$"):
            merged[key] = _merge_field(merged.get(key), value, _field(schema, key), orders.pop(key, None))
    for key, order in orders.items():
        if key in merged:
            merged[key] = _sort(merged[key], order, merged[key], _merge_key(_field(schema, key)))
    return merged


def _retain(target: Object, patch: Object) -> Object:
    """Return a copy of the target with the members that ``$retainKeys`` lists, or all."""
    if _RETAIN not in patch:
        return dict(target)
    kept = _list(_RETAIN, patch[_RETAIN])
    if any(value is not None and key not in kept for key, value in patch.items() if not key.startswith("$")):
        raise PatchSyntaxError("invalid patch format of retainKeys")
    return {key: value for key, value in target.items() if key in kept}


def _field(schema: Schema, name: str) -> Schema:
    """Return the schema of a member. Nothing is known about an unknown field, so a patch replaces its lists."""
    struct = resolve(schema)
    found: Schema = struct.get("properties", {}).get(name) or struct.get("additionalProperties") or {}
    return found


def _merge_key(field: Schema) -> str:
    """Return the key that identifies an item of a list, or an empty string for a list of scalars."""
    return str(field.get("x-kubernetes-patch-merge-key", ""))


def _merge_field(old: object, new: object, field: Schema, order: list[Any] | None) -> object:
    strategies = field.get("x-kubernetes-patch-strategy", "").split(",")
    if isinstance(old, dict) and isinstance(new, dict) and "replace" not in strategies:
        return strategic_merge(old, new, field)
    if not isinstance(new, list):
        return _plain(new)
    key = _merge_key(field)
    changes = [item for item in new if not _is_directive(item)]
    if order is not None:
        _check_order(changes, order, key)
    if isinstance(old, list) and "merge" in strategies:
        return _sort(_merge_items(old, new, field), changes if order is None else order, old, key)
    return _plain_items(new) if order is None else _sort(_plain_items(new), order, [], key)


def _merge_items(old: list[Any], patch: list[Any], field: Schema) -> list[Any]:
    """Return the items of both lists, in any order.

    A Service may have two ports of one number, which is their merge key. Then a patch changes the first, as upstream.
    """
    key = _merge_key(field)
    if any(_is_directive(item) and item[_PATCH] == "replace" for item in patch):
        return _plain_items(patch)
    merged = list(old)
    for item in patch:
        names = [_identity(other, key) for other in merged]
        name = _identity(item, key)
        if _is_directive(item):
            if item[_PATCH] != "delete":
                raise PatchSyntaxError(f"unknown patch type in a list: {item[_PATCH]}")
            merged = [other for other, found in zip(merged, names, strict=True) if found != name]
        elif name not in names:
            merged.append(_plain(item))
        elif key:
            place = names.index(name)
            merged[place] = strategic_merge(merged[place], item, field["items"])
    return merged


def _check_order(items: list[Any], order: list[Any], key: str) -> None:
    """Require that the order contains the items, in their order."""
    remaining = iter([_identity(item, key) for item in order])
    if not all(_identity(item, key) in remaining for item in items):
        raise PatchSyntaxError(f"The order in patch list:\n{items}\n doesn't match $setElementOrder list:\n{order}\n")


def _sort(items: list[Any], order: list[Any], old: list[Any], key: str) -> list[Any]:
    """Sort items as `order` does. An item that is not in `order` stays before those that it preceded in `old`."""
    rank = {_identity(item, key): i for i, item in enumerate(order)}
    place = {_identity(item, key): i for i, item in enumerate(old)}
    others = [item for item in items if _identity(item, key) not in rank]
    result: list[Any] = []
    for item in sorted((i for i in items if _identity(i, key) in rank), key=lambda i: rank[_identity(i, key)]):
        while others and place.get(_identity(others[0], key), len(old)) < place.get(_identity(item, key), -1):
            result.append(others.pop(0))
        result.append(item)
    return result + others


def _identity(item: object, key: str) -> Hashable:
    """Return what identifies an item of a merged list: the value of its key, or the item itself."""
    if not key:
        return _scalar(item)
    if key not in _object(item):
        raise PatchSyntaxError(f"map: {item} does not contain declared merge key: {key}")
    return _scalar(_object(item)[key])


def _scalar(value: object) -> Hashable:
    if not isinstance(value, Hashable):
        raise PatchSyntaxError(f"found {value}, expected a string or a number")
    return value


def _object(item: object) -> Object:
    if not isinstance(item, dict):
        raise PatchSyntaxError(f"found {item}, expected an object")
    return item


def _list(name: str, value: object) -> list[Any]:
    if not isinstance(value, list):
        raise PatchSyntaxError(f"{name}: found {value}, expected a list")
    return value


def _plain(value: object) -> object:
    """Return a new value as it is stored: without nulls and directives."""
    if isinstance(value, dict):
        return _plain_members(value)
    return _plain_items(value) if isinstance(value, list) else value


def _plain_members(patch: Object) -> Object:
    return {key: _plain(value) for key, value in patch.items() if value is not None and not key.startswith("$")}


def _plain_items(items: list[Any]) -> list[Any]:
    return [_plain(item) for item in items if not _is_directive(item)]


def _is_directive(item: object) -> bool:
    """Whether an item of a list only says what happens to the list or to another item."""
    return isinstance(item, dict) and _PATCH in item
