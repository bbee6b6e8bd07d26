"""Structural schemas of custom resources: pruning, defaults and validation.

A CustomResourceDefinition has an OpenAPI schema for each version. As upstream, unknown fields are dropped, missing
fields get their defaults, and then the object must match the schema. The messages are upstream's.

Rules in the Common Expression Language (``x-kubernetes-validations``) are not evaluated. The server warns about them
when a definition is created.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from copy import deepcopy
from functools import lru_cache

import jsonschema_rs
import orjson
from jsonschema_rs import RegexOptions

from ha.model.kube.custom_kinds import CustomKind
from ha.model.kube.errors import Cause
from ha.model.kube.kinds import Object
from ha.model.kube.schemas import Schema, schema_of

PRESERVE = "x-kubernetes-preserve-unknown-fields"
_EMBEDDED = "x-kubernetes-embedded-resource"
_INT_OR_STRING = "x-kubernetes-int-or-string"
_HEAD = ("apiVersion", "kind", "metadata")
"""Members of every object. `ha.model.controlplane.apiserver.typecheck` checks them."""
_SUBSCHEMAS = ("allOf", "anyOf", "oneOf")
_LIMITS = (
    "exclusiveMaximum",
    "exclusiveMinimum",
    "maximum",
    "maxItems",
    "maxLength",
    "maxProperties",
    "minimum",
    "minItems",
    "minLength",
    "minProperties",
    "multipleOf",
    "pattern",
    "required",
    "uniqueItems",
)
_FORMATS = frozenset({"date-time", "date", "email", "hostname", "ipv4", "ipv6", "uri"})
_RULES = {
    "maximum": "should be less than or equal to {}",
    "exclusiveMaximum": "should be less than {}",
    "minimum": "should be greater than or equal to {}",
    "exclusiveMinimum": "should be greater than {}",
    "multipleOf": "should be a multiple of {}",
    "maxLength": "should be at most {} chars long",
    "minLength": "should be at least {} chars long",
    "maxItems": "should have at most {} items",
    "minItems": "should have at least {} items",
    "maxProperties": "should have at most {} properties",
    "minProperties": "should have at least {} properties",
    "pattern": "should match '{}'",
    "format": "must be of type {}",
    "uniqueItems": "shouldn't contain duplicates",
    "anyOf": "must validate at least one schema (anyOf)",
    "oneOf": "must validate one and only one schema (oneOf)",
    "not": "must not validate the schema (not)",
}
_TYPES = {bool: "boolean", str: "string", int: "integer", float: "number", dict: "object", list: "array"}


def prune(kind: CustomKind, obj: Object) -> list[str]:
    """Remove unknown fields from an object. Return their paths."""
    return [*_prune(obj, _root(kind), "", _HEAD)]


def _root(kind: CustomKind) -> Schema:
    schema = schema_of(kind)
    return {**schema, "properties": {k: v for k, v in schema["properties"].items() if k not in _HEAD}}


def _prune(value: object, schema: Schema, path: str, keep: Sequence[str] = ()) -> Iterator[str]:
    if isinstance(value, list):
        for i, item in enumerate(value):
            yield from _prune(item, schema.get("items") or {}, f"{path}[{i}]")
    if not isinstance(value, dict):
        return
    properties, others = schema.get("properties") or {}, schema.get("additionalProperties")
    known = {*keep, *(_HEAD if schema.get(_EMBEDDED) else ())}
    for name in list(value):
        child = f"{path}.{name}" if path else name
        if name in properties or isinstance(others, dict):
            yield from _prune(value[name], properties.get(name) or others or {}, child)
        elif name not in known and not others and not schema.get(PRESERVE):
            del value[name]
            yield child


def set_defaults(kind: CustomKind, obj: Object) -> None:
    """Fill in missing fields. Null counts as missing, unless the schema allows it."""
    _set_defaults(obj, _root(kind))


def _set_defaults(value: object, schema: Schema) -> None:
    if isinstance(value, list):
        for item in value:
            _set_defaults(item, schema.get("items") or {})
    if not isinstance(value, dict):
        return
    properties, others = schema.get("properties") or {}, schema.get("additionalProperties")
    for name, member in properties.items():
        if value.get(name) is None and not (name in value and member.get("nullable")):
            value.pop(name, None)
            if "default" in member:
                value[name] = deepcopy(member["default"])
    for name, child in value.items():
        if name in properties or isinstance(others, dict):
            _set_defaults(child, properties.get(name) or others or {})


def validate(kind: CustomKind, obj: Object) -> list[Cause]:
    """Return a cause for every field that does not match the schema."""
    content = {name: value for name, value in obj.items() if name not in _HEAD}
    causes = [_explain(error) for error in _validator(kind).iter_errors(content)]
    return [*causes, *_find_duplicates(content, _root(kind), "")]


@lru_cache(maxsize=128)
def _validator(kind: CustomKind) -> jsonschema_rs.Draft4Validator:
    return compile_schema(_root(kind))


def compile_schema(schema: Schema) -> jsonschema_rs.Draft4Validator:
    """Compile the validator of a structural schema. Raises ValueError for an invalid one."""
    return jsonschema_rs.Draft4Validator(_to_json_schema(schema), validate_formats=True, pattern_options=RegexOptions())


def _to_json_schema(schema: Schema) -> Schema:
    """Return a schema of OpenAPI as JSON Schema, which has neither ``nullable`` nor Kubernetes' extensions."""
    converted: Schema = {name: schema[name] for name in _LIMITS if name in schema}
    if schema.get("format") in _FORMATS:
        converted["format"] = schema["format"]
    types = ["integer", "string"] if schema.get(_INT_OR_STRING) else [schema["type"]] if schema.get("type") else []
    nullable = ["null"] if schema.get("nullable") else []
    if types:
        converted["type"] = types + nullable
    if "enum" in schema:
        converted["enum"] = schema["enum"] + ([None] if nullable else [])
    for name in ("items", "not", "additionalProperties"):
        if isinstance(schema.get(name), dict):
            converted[name] = _to_json_schema(schema[name])
    for name in _SUBSCHEMAS:
        if schema.get(name):
            converted[name] = [_to_json_schema(member) for member in schema[name]]
    if properties := schema.get("properties"):
        converted["properties"] = {name: _to_json_schema(member) for name, member in properties.items()}
    return converted


def _explain(error: jsonschema_rs.ValidationError) -> Cause:
    rule, limit = error.kind.name, error.kind.value
    path = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in error.instance_path).lstrip(".")
    if rule == "required":
        return Cause.required(f"{path}.{limit}".lstrip("."))
    if rule == "enum":
        return Cause.unsupported(path, error.instance, limit)
    if rule == "type":
        found = "null" if error.instance is None else _TYPES[type(error.instance)]
        wanted = next(type_ for type_ in sorted(limit) if type_ != "null")
        return Cause.invalid(path, found, f'{path} in body must be of type {wanted}: "{found}"')
    text = _RULES[rule].format(limit)
    return Cause.invalid(path, error.instance, f"{path} in body {text}")


def _find_duplicates(value: object, schema: Schema, path: str) -> Iterator[Cause]:
    """Yield the duplicate items of lists that are sets, or maps by some keys."""
    if isinstance(value, dict):
        properties, others = schema.get("properties") or {}, schema.get("additionalProperties")
        for name, child in value.items():
            member = properties.get(name) or others
            if isinstance(member, dict):
                yield from _find_duplicates(child, member, f"{path}.{name}".lstrip("."))
    if isinstance(value, list):
        seen: set[bytes] = set()
        for i, item in enumerate(value):
            identity = item
            if schema.get("x-kubernetes-list-type") == "map" and isinstance(item, dict):
                identity = {key: item.get(key) for key in schema["x-kubernetes-list-map-keys"]}
            if schema.get("x-kubernetes-list-type") in {"set", "map"}:
                encoded = orjson.dumps(identity, option=orjson.OPT_SORT_KEYS)
                if encoded in seen:
                    yield Cause.duplicate(f"{path}[{i}]", identity)
                seen.add(encoded)
            yield from _find_duplicates(item, schema.get("items") or {}, f"{path}[{i}]")
