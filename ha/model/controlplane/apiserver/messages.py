"""The protobuf messages of the served kinds: number, name and type of every field, in ``messages.txt``.

They are the wire contract that upstream publishes in the files generated.proto of k8s.io/api and k8s.io/apimachinery,
here that of v1.32 or later. The meaning of a number never changes. A type is written as follows:

    string  int  float  bool     scalars as in JSON
    bytes                        base64 text in JSON
    Probe                        another message
    string*  {string}            a list, and a map whose keys are strings
    string!                      JSON has the field even if it is zero or empty

Where the name is a dot, JSON has the fields of the message itself in place of one field with the message.
"""

from __future__ import annotations

import re
from functools import cache
from pathlib import Path

import msgspec

from ha.model.kube.kinds import Object

_MESSAGES = Path(__file__).with_suffix(".txt").read_text(encoding="utf-8")

_ENTRY = re.compile(r"^(\S+): (.+(?:\n +.+)*)", re.MULTILINE)
_FIELD = re.compile(r"(\d+)\s+(\S+)\s+([{]?)([\w.]+)([}*!]?)")
_BY_NAME = {entry[1]: entry[2] for entry in _ENTRY.finditer(_MESSAGES)}


class Field(msgspec.Struct, frozen=True):
    name: str
    type: str
    is_list: bool = False
    is_map: bool = False
    keeps_zero: bool = False


@cache
def fields_of(message: str) -> dict[int, Field]:
    """Return the fields of a message by number. Raises KeyError for a message that no served kind contains."""
    return {
        int(number): Field(name, type_, is_list=mark == "*", is_map=bracket == "{", keeps_zero=mark == "!")
        for number, name, bracket, type_, mark in _FIELD.findall(_BY_NAME[message])
    }


@cache
def _json_fields(message: str) -> dict[str, Field]:
    fields: dict[str, Field] = {}
    for field in fields_of(message).values():
        fields |= _json_fields(field.type) if field.name == "." else {field.name: field}
    return fields


def omit_empty(message: str, obj: Object) -> None:
    """Remove the empty fields that Go omits. Otherwise an object that a Go client writes back would look changed."""
    fields = _json_fields(message)
    for name in obj.keys() & fields.keys():
        field, value = fields[name], obj[name]
        is_message = field.type in _BY_NAME and not field.is_map
        if not value and not field.keeps_zero and (field.is_list or not is_message):
            del obj[name]
        elif is_message:
            for item in value if field.is_list else (value,):
                if isinstance(item, dict):  # a quantity, for example, is a string in JSON
                    omit_empty(field.type, item)
