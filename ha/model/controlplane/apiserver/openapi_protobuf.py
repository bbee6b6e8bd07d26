"""Encodes the OpenAPI document of version 2 as protobuf, which kubectl before 1.27 requests.

The messages are those of google/gnostic, ``openapiv2/OpenAPIv2.proto``. Extensions, whose names begin with ``x-``, are
encoded as YAML. JSON is YAML.
"""

from __future__ import annotations

import orjson

from ha.model.kube.kinds import Object
from ha.model.kube.schemas import Schema
from ha.model.protobuf import encode_field

_METHODS = {"get": 2, "put": 3, "post": 4, "delete": 5, "patch": 8}
_TEXTS = {"$ref": 1, "format": 2, "description": 4}


def encode_openapi(document: Object) -> bytes:
    """Return the message ``Document``."""
    info = _text(1, document["info"]["title"]) + _text(2, document["info"]["version"])
    paths = b"".join(_named(2, path, _path_item(item)) for path, item in document["paths"].items())
    definitions = _named_schemas(document["definitions"])
    return _text(1, document["swagger"]) + encode_field(2, info) + encode_field(8, paths) + encode_field(9, definitions)


def _path_item(item: Object) -> bytes:
    return b"".join(encode_field(_METHODS[method], _operation(operation)) for method, operation in item.items())


def _operation(operation: Object) -> bytes:
    parameters = [
        _text(2, p["in"]) + _text(4, p["name"]) + _text(6, p["type"]) for p in operation.get("parameters", ())
    ]
    wrapped = [
        encode_field(8, encode_field(1, encode_field(2, encode_field(3, parameter)))) for parameter in parameters
    ]
    return b"".join(wrapped) + _extensions(13, operation)


def _named_schemas(schemas: dict[str, Schema]) -> bytes:
    return b"".join(_named(1, name, _schema(schema)) for name, schema in schemas.items())


def _schema(schema: Schema) -> bytes:
    parts = [_text(number, schema[key]) for key, number in _TEXTS.items() if key in schema]
    parts += [_text(19, name) for name in schema.get("required", ())]
    if "additionalProperties" in schema:
        parts.append(encode_field(21, encode_field(1, _schema(schema["additionalProperties"]))))
    if "type" in schema:
        parts.append(encode_field(22, _text(1, schema["type"])))
    if "items" in schema:
        parts.append(encode_field(23, encode_field(1, _schema(schema["items"]))))
    if "properties" in schema:
        parts.append(encode_field(25, _named_schemas(schema["properties"])))
    return b"".join(parts) + _extensions(31, schema)


def _extensions(number: int, holder: Object) -> bytes:
    extensions = ((name, value) for name, value in holder.items() if name.startswith("x-"))
    return b"".join(_named(number, name, encode_field(2, orjson.dumps(value))) for name, value in extensions)


def _named(number: int, name: str, value: bytes) -> bytes:
    """Encode one member of a map."""
    return encode_field(number, _text(1, name) + encode_field(2, value))


def _text(number: int, text: str) -> bytes:
    return encode_field(number, text.encode())
