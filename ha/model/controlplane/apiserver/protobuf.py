r"""Decodes request bodies in protobuf to the object that the same client would send as JSON.

kubectl since 1.32, helm 4 and controllers in Go send them, and do not fall back to JSON. A body is the magic number
``k8s\0`` and the message ``Unknown``, which contains the kind and the encoded object.

Protobuf has zero and empty values that JSON leaves out. `ha.model.controlplane.apiserver.messages` lists the fields for
which JSON has them too.

Fields with an unknown number are skipped, as upstream, because a newer client may send them. The number of fields is
limited, because two bytes of a body can become a dictionary.
"""

from __future__ import annotations

import base64
import struct
from collections.abc import Callable, Mapping
from typing import Any

import orjson

from ha.model.controlplane.apiserver.messages import Field, fields_of
from ha.model.controlplane.apiserver.subresources import EVICTION, SCALE
from ha.model.kube.kinds import KINDS, TOKEN_REQUEST, Object
from ha.model.kube.meta import parse_time, timestamp
from ha.model.protobuf import Wire, read_fields, read_packed, to_signed

MEDIA_TYPE = "application/vnd.kubernetes.protobuf"
_MAGIC = b"k8s\0"
_KINDS = frozenset({kind.kind for kind in (*KINDS, SCALE, EVICTION, TOKEN_REQUEST)} | {"DeleteOptions"})
_VERSIONED_MESSAGES = {
    ("autoscaling/v1", "HorizontalPodAutoscaler"): "autoscalingv1.HorizontalPodAutoscaler",
    ("events.k8s.io/v1", "Event"): "events.Event",
}
"""Messages of kinds whose versions differ."""
_FIELDS_MAX = 250_000
"""How many fields a body may contain."""


def decode_protobuf(body: bytes, kind: str) -> Object:
    """Return the object in a request body. `kind` applies if the body does not name one. Raises ValueError."""
    if not body.startswith(_MAGIC):
        raise ValueError(f"provided data does not appear to be a protobuf message, expected prefix {list(_MAGIC)}")
    envelope = _Decoder(body).decode("Unknown", slice(len(_MAGIC), len(body)))
    names, raw = envelope.get("typeMeta", {}), envelope.get("raw", b"")
    kind = names.get("kind", kind)
    if kind not in _KINDS:
        raise ValueError(f'no kind "{kind}" is registered for version "{names.get("apiVersion", "")}"')
    return {**names, **_Decoder(raw).decode(message_of(names.get("apiVersion", ""), kind), slice(0, len(raw)))}


def message_of(api_version: str, kind: str) -> str:
    """Return the name of a kind's message."""
    return _VERSIONED_MESSAGES.get((api_version, kind), kind)


class _Decoder:
    def __init__(self, data: bytes) -> None:
        self._data = data
        self._fields_total = 0

    def decode(self, message: str, at: slice) -> Any:  # noqa: ANN401  (any JSON value)
        """Return the JSON value of a message."""
        obj = self._decode_fields(fields_of(message), at)
        convert = _CONVERSIONS.get(message)
        return convert(obj) if convert else obj

    def _decode_fields(self, fields: Mapping[int, Field], at: slice) -> Object:
        obj: Object = {}
        for number, wire in read_fields(self._data, at):
            self._fields_total += 1
            if self._fields_total > _FIELDS_MAX:
                raise ValueError("too many fields")
            if field := fields.get(number):
                self._add(obj, field, wire)
        return obj

    def _add(self, obj: Object, field: Field, wire: Wire) -> None:
        """Add a value to the JSON object that contains it."""
        if field.is_map:
            entry = self._decode_fields({1: _KEY, 2: Field("value", field.type)}, _bytes_of(wire))
            obj.setdefault(field.name, {})[entry.get("key", "")] = entry.get("value", "")
        elif field.is_list:
            obj.setdefault(field.name, []).extend(self._decode_elements(field.type, wire))
        else:
            value = self._decode_value(field.type, wire)
            if field.name == ".":  # JSON has the fields of the message instead
                obj.update(value)
            elif value or field.keeps_zero or (field.type not in _SCALARS and value is not None):
                obj[field.name] = value

    def _decode_elements(self, type_: str, wire: Wire) -> list[Any]:
        """Return one element of a list, or several numbers that are packed into one field."""
        if type_ not in _NUMBERS or isinstance(wire, int):
            return [self._decode_value(type_, wire)]
        return [self._decode_value(type_, number) for number in read_packed(self._data, wire)]

    def _decode_value(self, type_: str, wire: Wire) -> Any:  # noqa: ANN401  (any JSON value)
        if type_ in _NUMBERS:
            if not isinstance(wire, int):
                raise ValueError(f"wrong wire type for a field of type {type_}")
            return bool(wire) if type_ == "bool" else to_signed(wire)
        at = _bytes_of(wire)
        if type_ == "string":
            return self._data[at].decode()
        if type_ == "bytes":
            return base64.b64encode(self._data[at]).decode()
        if type_ == "float":
            return _float(self._data[at])
        return self._data[at] if type_ == "raw" else self.decode(type_, at)


def _bytes_of(wire: Wire) -> slice:
    if isinstance(wire, int):
        raise ValueError("wrong wire type for a field with a length")  # noqa: TRY004  (of the message)
    return wire


def _float(data: bytes) -> float:
    """Return a number of 64 bits, without a fraction if it has none."""
    if len(data) != 8:
        raise ValueError("wrong wire type for a field of type float")
    (value,) = struct.unpack("<d", data)
    return int(value) if value.is_integer() else float(value)


def _time(message: Object) -> str | None:
    """Return a time as text, or None for the zero time, which is an empty message."""
    seconds = message.get("seconds", 0)
    if not _FIRST_S <= seconds <= _LAST_S:
        raise ValueError(f"time out of range: {seconds} s")
    return timestamp(seconds) if message else None


def _micro_time(message: Object) -> str | None:
    time = _time(message)
    return f"{time[:-1]}.{message.get('nanos', 0) // 1000 % 10**6:06d}Z" if time else None


_FIRST_S, _LAST_S = parse_time("0001-01-01T00:00:00Z"), parse_time("9999-12-31T23:59:59Z")
_KEY = Field("key", "string")
_NUMBERS = frozenset({"int", "bool"})
_SCALARS = _NUMBERS | {"bytes", "float", "string"}
_CONVERSIONS: Mapping[str, Callable[[Object], Any]] = {
    "JSON": lambda message: orjson.loads(message.get("raw") or b"null"),
    "JSONSchemaPropsOrArray": lambda message: message.get("jSONSchemas") or message.get("schema", {}),
    "JSONSchemaPropsOrBool": lambda message: message.get("schema", message.get("allows", False)),
    "JSONSchemaPropsOrStringArray": lambda message: message.get("property") or message.get("schema", {}),
    "FieldsV1": lambda message: orjson.loads(message.get("Raw") or b"null"),
    "IntOrString": lambda message: message.get("strVal", "") if message.get("type") else message.get("intVal", 0),
    "MicroTime": _micro_time,
    "Quantity": lambda message: message.get("string", "0"),
    "RawExtension": lambda message: orjson.loads(message.get("raw") or b"null"),
    "Time": _time,
}
"""Messages that are no objects in JSON."""
