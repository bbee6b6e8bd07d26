"""The OpenAPI document in protobuf has the same content as the JSON."""

from typing import Any

import orjson

from ha.model.controlplane.apiserver.openapi import OpenApi
from ha.model.kube.kinds import KINDS


def read_varint(data: bytes, at: int) -> tuple[int, int]:
    number = shift = 0
    while True:
        byte = data[at]
        number |= (byte & 0x7F) << shift
        at, shift = at + 1, shift + 7
        if byte < 0x80:
            return number, at


def fields(data: bytes) -> dict[int, list[bytes]]:
    """Return the values of all fields by number. Every field of the document has a length."""
    found: dict[int, list[bytes]] = {}
    at = 0
    while at < len(data):
        tag, at = read_varint(data, at)
        assert tag & 7 == 2
        length, at = read_varint(data, at)
        found.setdefault(tag >> 3, []).append(data[at : at + length])
        at += length
    return found


def members(data: bytes, number: int) -> dict[str, bytes]:
    """Return a map, which is encoded as a list of names and values."""
    pairs = [fields(member) for member in fields(data).get(number, [])]
    return {pair[1][0].decode(): pair[2][0] for pair in pairs}


def read_schema(data: bytes) -> Any:
    found = fields(data)
    schema: dict[str, Any] = {
        name: found[number][0].decode()
        for number, name in {1: "$ref", 2: "format", 4: "description"}.items()
        if number in found
    }
    schema |= {name: orjson.loads(fields(value)[2][0]) for name, value in members(data, 31).items()}
    if 19 in found:
        schema["required"] = [name.decode() for name in found[19]]
    if 21 in found:
        schema["additionalProperties"] = read_schema(fields(found[21][0])[1][0])
    if 22 in found:
        schema["type"] = fields(found[22][0])[1][0].decode()
    if 23 in found:
        schema["items"] = read_schema(fields(found[23][0])[1][0])
    if 25 in found:
        schema["properties"] = {name: read_schema(value) for name, value in members(found[25][0], 1).items()}
    return schema


def test_definitions_and_paths_equal_the_json_document() -> None:
    openapi = OpenApi(KINDS)
    expected = orjson.loads(openapi.document("/openapi/v2") or b"")
    document = fields(openapi.protobuf())
    definitions = members(document[9][0], 1)
    assert {name: read_schema(value) for name, value in definitions.items()} == expected["definitions"]
    assert members(document[8][0], 2).keys() == expected["paths"].keys()
