"""Encodes objects in protobuf as Go clients do: with the zero and empty values of fields that are no pointers."""

from __future__ import annotations

import base64
from typing import Any

import orjson

from ha.model.controlplane.apiserver.messages import Field, fields_of
from ha.model.controlplane.apiserver.protobuf import message_of
from ha.model.kube.meta import parse_time

EMPTY = {"string": "", "bytes": "", "int": 0, "bool": False}


def encode_protobuf(obj: dict[str, Any]) -> bytes:
    """Return the request body with an object."""
    names = {"apiVersion": obj["apiVersion"], "kind": obj["kind"]}
    return b"k8s\0" + _message(
        "Unknown", {"typeMeta": names, "raw": _message(message_of(obj["apiVersion"], obj["kind"]), obj)}
    )


def varint(value: int) -> bytes:
    value &= 2**64 - 1
    groups = []
    while value >= 0x80:
        groups.append(value & 0x7F | 0x80)
        value >>= 7
    return bytes([*groups, value])


def field(number: int, content: bytes) -> bytes:
    """Encode a field with a length."""
    return varint(number << 3 | 2) + varint(len(content)) + content


def _message(name: str, value: Any) -> bytes:
    match name:
        case "Quantity":
            value = {"string": value}
        case "IntOrString":
            value = {"type": 1, "strVal": value} if isinstance(value, str) else {"intVal": value}
        case "FieldsV1":
            value = {"Raw": orjson.dumps(value)}
        case "Time" | "MicroTime":
            seconds, fraction = divmod(round(parse_time(value) * 10**6), 10**6)
            value = {"seconds": seconds, "nanos": fraction * 1000}
    return b"".join(_field(number, f, value) for number, f in sorted(fields_of(name).items()))


def _field(number: int, f: Field, parent: dict[str, Any]) -> bytes:
    value = parent if f.name == "." else parent.get(f.name)
    if value is None:
        if f.keeps_zero or f.is_list or f.is_map or f.type not in EMPTY:
            return b""
        value = EMPTY[f.type]
    if f.is_map:
        key = Field("key", "string")
        entries = ({"key": k, "value": v} for k, v in value.items())
        return b"".join(field(number, _field(1, key, e) + _field(2, Field("value", f.type), e)) for e in entries)
    return b"".join(_value(number, f.type, element) for element in (value if f.is_list else [value]))


def _value(number: int, type_: str, value: Any) -> bytes:
    match type_:
        case "int" | "bool":
            return varint(number << 3) + varint(int(value))
        case "string":
            return field(number, value.encode())
        case "bytes":
            return field(number, base64.b64decode(value))
        case "raw":
            return field(number, value)
    return field(number, _message(type_, value))
