"""Sets of fields, and the merge of server-side apply.

A field is identified by its path, whose elements are written as in ``metadata.managedFields``:

    f:replicas                                  a member of an object
    k:{"containerPort":80,"protocol":"TCP"}     an item of a list, by its keys
    v:"example.com/finalizer"                   an item of a list of scalars

The schema states how far paths go. An *atomic* list or object is one field, and so is every list without a list type.

A set contains the path of every scalar and atomic value. It also contains the paths of list items and of members of
maps, such as one label, because a manager can own an item without its content. It contains the path of a member that
the schema names, such as ``spec``, only if that is empty. This follows sigs.k8s.io/structured-merge-diff.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, TypeAlias

import orjson

from ha.model.kube.kinds import Object
from ha.model.kube.patch import PatchSyntaxError
from ha.model.kube.schemas import Schema, resolve

Path: TypeAlias = tuple[str, ...]
FieldSet: TypeAlias = frozenset[Path]

_KEY_DEFAULTS = {"protocol": "TCP"}
"""Keys of lists that an item may omit. Upstream's internal schema has these values, the published one does not."""
_UNKNOWN_ITEM = "k:{}"
"""The path element of an item without keys. Only a configuration must have them."""


@dataclass(frozen=True, slots=True)
class Difference:
    """The fields in which two values differ. No field is in two of the sets."""

    added: set[Path] = field(default_factory=set)
    modified: set[Path] = field(default_factory=set)
    removed: set[Path] = field(default_factory=set)

    def __bool__(self) -> bool:
        return bool(self.added or self.modified or self.removed)


def fields_of(value: Object, schema: Schema) -> FieldSet:
    """Return the fields that a configuration sets. Raises PatchSyntaxError for an item without keys or a duplicate."""
    return frozenset(_fields(value, schema, ()))


def _fields(value: object, schema: Schema, path: Path) -> Iterator[Path]:
    children = _children(value, schema)
    if children is None:
        yield path
        return
    names = {element for element, _, _ in children}
    if _UNKNOWN_ITEM in names:
        key = schema["x-kubernetes-list-map-keys"][0]
        raise PatchSyntaxError(f'{format_path(path)}: associative list has an element that omits key field "{key}"')
    if len(names) != len(children):
        raise PatchSyntaxError(f"{format_path(path)}: duplicate entries")
    for element, child, child_schema in children:
        if child == {} or not _is_named(schema, element):
            yield (*path, element)
        yield from _fields(child, child_schema, (*path, element))


def compare(old: Object, new: Object, schema: Schema) -> Difference:
    """Return the fields that differ."""
    difference = Difference()
    _compare(old, new, schema, (), difference)
    return difference


def _compare(old: object, new: object, schema: Schema, path: Path, difference: Difference) -> None:
    if old == new:
        return
    before, after = _members(old, schema), _members(new, schema)
    absent = (None, schema)
    for element in {**(before or {}), **(after or {})}:
        left, child_schema = (before or {}).get(element, absent)
        right, child_schema = (after or {}).get(element, (None, child_schema))
        _compare(left, right, child_schema, (*path, element), difference)
    if old is None:
        difference.added.add(path)
    elif new is None:
        difference.removed.add(path)
    elif not before and not after:
        difference.modified.add(path)


def merge(live: Any, config: Any, schema: Schema) -> Any:  # noqa: ANN401  (any JSON value)
    """Return the live value with the fields of a configuration. Leaves both unchanged."""
    before, after = _members(live, schema), _members(config, schema)
    if not before or after is None:
        return config
    if not after:
        return live
    merged = {
        element: merge(before[element][0], child, child_schema) if element in before else child
        for element, (child, child_schema) in after.items()
    }
    if isinstance(live, dict):
        return {**live, **{element.removeprefix("f:"): child for element, child in merged.items()}}
    others: dict[str, list[Any]] = {}  # may have duplicates, because other writes accept them
    for element, child, _ in _children(live, schema) or ():
        others.setdefault(element, []).append(child)
    order = _order(before, after)
    return [child for element in order for child in ([merged[element]] if element in merged else others[element])]


def _order(live: Iterable[str], config: Iterable[str]) -> list[str]:
    """Return the items of both lists. Those of `config` keep its order.

    An item that only `live` has stays in front of the item that follows it there.
    """
    wanted, order = list(config), []
    remaining = iter(wanted)
    for element in live:
        if element not in wanted:
            order.append(element)
        while element in wanted and element not in order:
            order.append(next(remaining))
    return order + list(remaining)


def remove(value: Any, removed: FieldSet, schema: Schema) -> Any:  # noqa: ANN401  (any JSON value)
    """Return the value without these fields, and without objects and lists that become empty."""
    return _remove(value, removed, schema, ()) if removed else value


def _remove(value: Any, removed: FieldSet, schema: Schema, path: Path) -> Any:  # noqa: ANN401  (any JSON value)
    children = _children(value, schema)
    if not children:
        return value
    kept = []
    for element, child, child_schema in children:
        if (*path, element) not in removed:
            remaining = _remove(child, removed, child_schema, (*path, element))
            if remaining or remaining == child:
                kept.append((element, remaining))
    if isinstance(value, dict):
        return {element.removeprefix("f:"): child for element, child in kept}
    return [child for _, child in kept]


def add_parents(fields: FieldSet, schema: Schema) -> FieldSet:
    """Return the fields and the named members that contain them, such as ``spec``."""
    found = set(fields)
    for path in fields:
        parent = schema
        for length, element in enumerate(path, start=1):
            if _is_named(parent, element):
                found.add(path[:length])
            parent = _child_schema(parent, element)
    return frozenset(found)


def _members(value: object, schema: Schema) -> dict[str, tuple[Any, Schema]] | None:
    """Return the children by path element. Of duplicate items, the first counts."""
    children = _children(value, schema)
    if children is None:
        return None
    members: dict[str, tuple[Any, Schema]] = {}
    for element, child, child_schema in children:
        members.setdefault(element, (child, child_schema))
    return members


def _children(value: object, schema: Schema) -> list[tuple[str, Any, Schema]] | None:
    """Return the members of an object or the items of a list, with their schemas. None: the value is one field."""
    if isinstance(value, dict):
        struct = resolve(schema)
        atomic = "atomic" in {schema.get("x-kubernetes-map-type"), struct.get("x-kubernetes-map-type")}
        if atomic or not ("properties" in struct or "additionalProperties" in struct):
            return None
        return [(f"f:{name}", child, _child_schema(struct, f"f:{name}")) for name, child in value.items()]
    if isinstance(value, list) and schema.get("x-kubernetes-list-type", "atomic") != "atomic":
        return [(_item_element(item, schema), item, schema["items"]) for item in value]
    return None


def _item_element(item: object, schema: Schema) -> str:
    """Return the path element of an item."""
    if schema["x-kubernetes-list-type"] == "set":
        return f"v:{_json(item)}"
    values = {**_KEY_DEFAULTS, **item} if isinstance(item, dict) else {}
    return f"k:{_json({name: values[name] for name in schema['x-kubernetes-list-map-keys'] if name in values})}"


def _child_schema(schema: Schema, element: str) -> Schema:
    """Return the schema of a member or an item, or an empty one for an unknown field."""
    struct = resolve(schema)
    if not element.startswith("f:"):
        items: Schema = struct.get("items", {})
        return items
    child: Schema = struct.get("properties", {}).get(element[2:]) or struct.get("additionalProperties") or {}
    return child


def _is_named(schema: Schema, element: str) -> bool:
    """Whether an element is a member with a name in the schema, not a key of a map or an item of a list."""
    return element.startswith("f:") and element[2:] in resolve(schema).get("properties", {})


def _json(value: object) -> str:
    return orjson.dumps(value, option=orjson.OPT_SORT_KEYS).decode()


def encode_fields(fields: FieldSet) -> Object:
    """Return the set as ``FieldsV1``: a tree with a dot for a field that contains others of the set."""
    tree: Object = {}
    for path in sorted(fields):
        node = tree
        for element in path:
            node = node.setdefault(element, {})
        node["."] = {}
    return _without_single_dots(tree)


def _without_single_dots(tree: Object) -> Object:
    return {} if tree.keys() == {"."} else {element: _without_single_dots(child) for element, child in tree.items()}


def decode_fields(tree: object) -> FieldSet:
    """Return the set of a ``FieldsV1``. Raises ValueError."""
    return frozenset(_decode(tree, ())) - {()}


def _decode(tree: object, path: Path) -> Iterator[Path]:
    if not isinstance(tree, dict):
        raise ValueError(f"{path}: found {tree}, expected an object")  # noqa: TRY004  (bad input, not a bug)
    if not tree:
        yield path
    for element, child in tree.items():
        if element == ".":
            yield path
        elif _is_element(element):
            yield from _decode(child, (*path, element))
        else:
            raise ValueError(f"{path}: invalid path element {element}")


def _is_element(text: str) -> bool:
    """Whether a text is a path element. Raises ValueError for invalid JSON in it."""
    type_, content = text[:2], text[2:]
    if type_ == "k:":
        return isinstance(orjson.loads(content), dict)
    return type_ == "f:" or (type_ == "v:" and orjson.loads(content) is not None)


def format_path(path: Path) -> str:
    """Return a path for people: ``.spec.containers[name="web"].image``."""
    return "".join(_format_element(element[:2], element[2:]) for element in path)


def _format_element(type_: str, text: str) -> str:
    if type_ == "f:":
        return f".{text}"
    if type_ == "k:":
        return f"[{','.join(f'{name}={_json(value)}' for name, value in orjson.loads(text).items())}]"
    return f"[={text}]"
