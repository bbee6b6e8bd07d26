"""Checks the types of an object's fields, as the decoder of a real server does.

A real server decodes JSON into a Go struct. So a field of the wrong type is an error, null is the same as a missing
field, and an unknown field is dropped. Components and Go clients rely on it: one object with a malformed quantity or
time makes ``kubectl describe node`` fail. A quantity becomes a string in canonical form.

Go also gives a missing field its zero value. No strategy validates a status, so there a missing required field becomes
0, false or an empty string. Components and typed clients may then rely on ``type`` in every condition, for example.

Nearly all objects pass a compiled validator and are used as they are, which takes a few microseconds. Only when it
rejects an object, `decode` removes nulls and unknown fields, and finds the words for an error. The validator of a kind
is compiled when it is first used.
"""

from __future__ import annotations

import base64
import binascii
import re
from collections.abc import Sequence
from functools import cache
from typing import Any

import jsonschema_rs
from jsonschema_rs import RegexOptions, ValidationErrorKind

from ha.model.controlplane.apiserver import structural
from ha.model.controlplane.apiserver.validation import prune
from ha.model.kube.custom_kinds import CustomKind
from ha.model.kube.kinds import Kind, Object
from ha.model.kube.quantity import canonical_quantity
from ha.model.kube.schemas import (
    MICRO_TIME,
    OBJECT_META,
    QUANTITY,
    REFERENCE,
    TIME,
    Schema,
    definition_of,
    definitions,
    reference_of,
    resolve,
)

_YEAR = "([1-9][0-9]{3}|0[1-9][0-9]{2}|00[1-9][0-9]|000[1-9])"
_TIME_PATTERN = f"^{_YEAR}-[0-9]{{2}}-[0-9]{{2}}T[0-9]{{2}}:[0-9]{{2}}:[0-5][0-9]%s(Z|[+-][0-9]{{2}}:[0-9]{{2}})$"
_SCALARS: dict[str, Schema] = {
    QUANTITY: {"anyOf": [{"type": "string", "format": "quantity"}]},  # the only anyOf, so its errors are recognizable
    TIME: {"type": "string", "format": "date-time", "pattern": _TIME_PATTERN % r"(\.[0-9]+)?"},
    MICRO_TIME: {"type": "string", "format": "date-time", "pattern": _TIME_PATTERN % r"\.[0-9]{6}"},
}
"""What upstream's decoders of these types accept. Its schemas call all of them strings."""
_WITH_DATA = ("io.k8s.api.core.v1.ConfigMap", "io.k8s.api.core.v1.Secret")
_INT32 = {"minimum": -(2**31), "maximum": 2**31 - 1}
_FORMATS: dict[str, Schema] = {
    "int32": {"type": "integer", **_INT32},
    "int64": {"type": "integer", "minimum": -(2**63), "maximum": 2**63 - 1},
    "int-or-string": {"type": ["integer", "string"], **_INT32},
    "byte": {"type": "string", "format": "byte"},
}
_QUANTITY_RULE = "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
_JSON_TYPES = {bool: "bool", str: "string", int: "number", float: "number", dict: "object", list: "array"}
_GO_TYPES = {"boolean": "bool", "number": "float64", "object": "map[string]interface {}"}
_ZEROS = {"boolean": False, "integer": 0, "string": ""}
_IN_STATUS = "-in-status"
"""Marks the copy of a definition that has required fields."""
_BASE64 = re.compile(r"[A-Za-z0-9+/\r\n]*")


class DecodingError(Exception):
    """A field has the wrong type. The message is that of Go's decoder."""


def decode(kind: Kind, value: Object, *, is_partial: bool = False) -> tuple[Object, list[str]]:
    """Return the object without null fields and unknown fields, and the paths of the unknown ones.

    The object may be the given one. `is_partial`: add no missing fields. Raises DecodingError.
    """
    if isinstance(kind, CustomKind):
        return _decode_custom(kind, value)
    return _decode(definition_of(kind), value, is_partial=is_partial)


def _decode_custom(kind: CustomKind, value: Object) -> tuple[Object, list[str]]:
    """Only the metadata of a custom resource has a Go type. `structural.validate` checks the rest."""
    metadata, unknown = _decode(OBJECT_META, value.get("metadata") or {})
    unknown = [f"metadata.{path}" for path in unknown]
    obj = {**value, "metadata": metadata}
    return obj, unknown + structural.prune(kind, obj)


def _decode(definition: str, value: Object, *, is_partial: bool = False) -> tuple[Object, list[str]]:
    validator = _validator(definition)
    if validator.is_valid(value):
        return value, []
    obj = _remove_nulls(definition, value)
    unknown: list[str] = []
    for error in sorted(validator.iter_errors(obj), key=_order):
        path = error.instance_path
        if isinstance(error.kind, ValidationErrorKind.Required):
            if not is_partial:
                name = error.kind.property
                _descend(obj, path)[name] = _ZEROS[_find_field(definition, [*path, name])[0]["type"]]
            continue
        if isinstance(error.kind, ValidationErrorKind.AnyOf) and (quantity := canonical_quantity(str(error.instance))):
            _descend(obj, path[:-1])[path[-1]] = quantity
            continue
        if not isinstance(error.kind, ValidationErrorKind.AdditionalProperties):
            raise DecodingError(_explain(definition, path, error.instance))
        for name in sorted(error.kind.unexpected):
            del _descend(obj, path)[name]
            unknown.append(_join([*path, name]))
    return obj, unknown


def _remove_nulls(definition: str, value: Object) -> Object:
    obj: Object = prune(value)
    if definition in _WITH_DATA:  # in a map of strings, null is an empty string
        for name in ("data", "stringData"):
            if isinstance(value.get(name), dict):
                obj[name] = {key: "" if text is None else text for key, text in value[name].items()}
    return obj


def _descend(value: Any, path: Sequence[str | int]) -> Any:  # noqa: ANN401  (any JSON)
    for step in path:
        value = value[step]
    return value


def _order(error: jsonschema_rs.ValidationError) -> tuple[bool, str]:
    """Sort errors by path, and unknown fields last: a field of the wrong type is reported alone."""
    return isinstance(error.kind, ValidationErrorKind.AdditionalProperties), _join(error.instance_path)


def _join(path: Sequence[str | int]) -> str:
    """Return a path such as ``spec.containers[0].image``."""
    return "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in path).removeprefix(".")


@cache
def _validator(name: str) -> jsonschema_rs.Draft4Validator:
    """Compile the validator of a definition. Since draft 6, JSON Schema takes 1.0 for an integer."""
    found: dict[str, Schema] = {}
    todo = [name]
    while todo:
        current = todo.pop()
        if current not in found:
            plain = current.removesuffix(_IN_STATUS)
            found[current] = _SCALARS.get(plain) or _strict(definitions()[plain], todo, in_status=plain != current)
    schema = {"$ref": REFERENCE + name, "definitions": found}
    return jsonschema_rs.Draft4Validator(
        schema,
        formats={"byte": is_base64, "quantity": lambda text: canonical_quantity(text) == text},
        validate_formats=True,
        pattern_options=RegexOptions(),
    )


def _strict(schema: Schema, references: list[str], *, in_status: bool) -> Schema:
    """Return a schema that allows neither null nor unknown fields. Add the definitions that it refers to."""
    match schema:
        case {"$ref": str(reference)}:
            reference += _IN_STATUS if in_status else ""
            references.append(reference.removeprefix(REFERENCE))
            return {"$ref": reference}
        case {"properties": dict(members)}:
            is_root = "x-kubernetes-group-version-kind" in schema
            properties = {
                name: _strict(member, references, in_status=in_status or (is_root and name == "status"))
                for name, member in members.items()
            }
            required = [name for name in schema.get("required", ()) if members[name].get("type") in _ZEROS]
            strict = {"type": "object", "properties": properties, "additionalProperties": False}
            return {**strict, "required": required} if in_status and required else strict
        case {"additionalProperties": dict(values)}:
            return {"type": "object", "additionalProperties": _strict(values, references, in_status=in_status)}
        case {"items": dict(items)}:
            return {"type": "array", "items": _strict(items, references, in_status=in_status)}
    return _FORMATS.get(schema.get("format", "")) or {name: schema[name] for name in ("type",) if name in schema}


def is_base64(text: str) -> bool:
    """Report whether a text is base64. As in Go, it may have several lines."""
    try:
        base64.b64decode(re.sub(r"[\r\n]", "", text), validate=True)
    except (binascii.Error, ValueError):
        return False
    return True


def _find_field(definition: str, path: Sequence[str | int]) -> tuple[Schema, str]:
    """Return the schema of a field, and its name in the messages of Go's decoder."""
    struct, fields = "", []
    schema: Schema = {"$ref": REFERENCE + definition}
    for step in path:
        holder = resolve(schema)
        if isinstance(step, int):
            schema = holder["items"]
        elif "properties" in holder:
            struct = reference_of(schema).rpartition(".")[2]
            fields.append(step)
            schema = holder["properties"][step]
        else:
            schema = holder["additionalProperties"]
    return schema, f"{struct}.{'.'.join(fields)}"


def _explain(definition: str, path: Sequence[str | int], value: object) -> str:
    """Return the message of Go's decoder for a value that does not match its schema."""
    schema, field = _find_field(definition, path)
    target, found = reference_of(schema), _json_type(value)
    if target == QUANTITY:
        return _QUANTITY_RULE
    if target in _SCALARS and isinstance(value, str):
        layout = "2006-01-02T15:04:05.000000Z07:00" if target == MICRO_TIME else "2006-01-02T15:04:05Z07:00"
        return f'parsing time "{value}" as "{layout}": cannot parse'
    if schema.get("format") == "byte" and isinstance(value, str):
        legal = _BASE64.match(value)
        assert legal is not None, "the pattern matches an empty text"
        return f"illegal base64 data at input byte {legal.end()}"
    type_ = _go_type(schema)
    if found == "number" and type_.startswith("int"):
        found = f"number {value}"
    return f"json: cannot unmarshal {found} into Go struct field {field} of type {type_}"


def _json_type(value: object) -> str:
    return "null" if value is None else _JSON_TYPES[type(value)]


def _go_type(schema: Schema) -> str:
    """Return the Go type of a field, without the names that Go gives to some strings and maps."""
    match schema:
        case {"$ref": str(reference)}:
            return ".".join(reference.rsplit(".", 2)[1:])
        case {"items": dict(items)}:
            return f"[]{_go_type(items)}"
        case {"additionalProperties": dict(values)}:
            return f"map[string]{_go_type(values)}"
        case {"type": "integer"}:
            return str(schema.get("format", "int64"))
    type_: str = schema["type"]
    return _GO_TYPES.get(type_, type_)
