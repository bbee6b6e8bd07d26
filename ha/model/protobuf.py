"""Protocol Buffers: the wire format, and messages that are msgspec structs.

`read_fields` splits any message into its fields. `Messages` decodes and encodes structs from a table of field numbers,
which are the contract between client and server. As the format demands, unknown fields are skipped, and fields that are
zero or empty need not be sent.

Pure, and safe for untrusted input: a malformed message raises MalformedError.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Any, NamedTuple, TypeAlias, TypeVar, cast

import msgspec

Wire: TypeAlias = "int | slice"
"""The value of a field: a number, or the position of its bytes in the message."""

_FIXED_BYTES = {1: 8, 5: 4}
_DEPTH_MAX = 100
"""Limit of nested messages, as in other implementations. Decoding is recursive."""
_64_BITS = (1 << 64) - 1

_T = TypeVar("_T", bound=msgspec.Struct)


class MalformedError(ValueError):
    """The bytes are not a message of the expected type."""


def read_fields(data: bytes, at: slice) -> Iterator[tuple[int, Wire]]:
    """Yield number and value of each field of the message at a position. Raises MalformedError."""
    position, end = at.start, at.stop
    while position < end:
        tag = data[position]
        if tag < 0x80:  # most tags have one byte
            position += 1
        else:
            tag, position = _read_varint(data, position, end)
        wire_type = tag & 7
        if wire_type == 0:
            value, position = _read_varint(data, position, end)
            yield tag >> 3, value
            continue
        if wire_type == 2:
            length, position = _read_varint(data, position, end)
        elif wire_type in _FIXED_BYTES:
            length = _FIXED_BYTES[wire_type]
        else:
            raise MalformedError(f"illegal wire type {wire_type}")
        if length > end - position:
            raise MalformedError("unexpected EOF")
        yield tag >> 3, slice(position, position + length)
        position += length


def read_packed(data: bytes, at: slice) -> Iterator[int]:
    """Yield the numbers of a list that is packed into one field. Raises MalformedError."""
    position = at.start
    while position < at.stop:
        value, position = _read_varint(data, position, at.stop)
        yield value


def to_signed(value: int) -> int:
    """Return the signed number that was sent as an unsigned one of 64 bits."""
    return value - (value >> 63 << 64)


def _read_varint(data: bytes, at: int, end: int) -> tuple[int, int]:
    """Return a number, and the position after it."""
    if at < end and data[at] < 0x80:
        return data[at], at + 1
    value = shift = 0
    for position in range(at, min(at + 10, end)):
        byte = data[position]
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value & _64_BITS, position + 1
        shift += 7
    raise MalformedError("unexpected EOF" if end < at + 10 else "integer overflow")


@lru_cache(maxsize=1024)  # responses repeat their ids, revisions and lengths
def encode_varint(value: int) -> bytes:
    """Encode a number of up to 64 bits. A negative one takes ten bytes."""
    if 0 <= value < 0x80:
        return _BYTES[value]
    value &= _64_BITS
    encoded = b""
    while value >= 0x80:
        encoded += _BYTES[value & 0x7F | 0x80]
        value >>= 7
    return encoded + _BYTES[value]


def encode_field(number: int, value: bytes) -> bytes:
    """Encode a field with a length: bytes, text or a message."""
    return encode_varint(number << 3 | 2) + _with_length(value)


_BYTES = [bytes([value]) for value in range(0x100)]


class _Type(NamedTuple):
    """How the values of one type are read and written. `encode` includes the length."""

    is_number: bool
    decode: Callable[[bytes, Any, int], Any]
    """Takes the message, the `Wire` value in it, and the depth of the message."""
    encode: Callable[[Any], bytes]


class _Field(NamedTuple):
    name: str
    type: _Type
    is_list: bool
    tag: bytes


class Messages:
    """Decodes and encodes the struct types of a table.

    The table has one text per struct, with number, name and type of each field: ``"1 key bytes, 2 filters Filter*"``.
    A star marks a list. The types are ``int`` (signed), ``uint``, ``bool``, ``bytes``, ``string``, the names of structs
    in the table, and those of enumerations. An enumeration lists its values, which count from 0.
    """

    def __init__(self, table: Mapping[type[msgspec.Struct], str], enumerations: Mapping[str, Sequence[str]]) -> None:
        self._types = {**_SCALARS, **{name: _enumeration(values) for name, values in enumerations.items()}}
        self._types |= {kind.__name__: self._message(kind) for kind in table}
        self._fields = {kind: dict(map(self._field, text.split(","))) if text else {} for kind, text in table.items()}
        self._encoders = {kind: _compile_encoder(list(fields.values())) for kind, fields in self._fields.items()}

    def decode(self, kind: type[_T], data: bytes) -> _T:
        """Decode a message. Raises MalformedError."""
        return self._decode(kind, data, slice(0, len(data)), 0)

    def encode(self, message: msgspec.Struct) -> bytes:
        return self._encoders[type(message)](message)

    def _decode(self, kind: type[_T], data: bytes, at: slice, depth: int) -> _T:
        if depth > _DEPTH_MAX:
            raise MalformedError(f"more than {_DEPTH_MAX} nested messages")
        fields = self._fields[kind]
        values: dict[str, Any] = {}
        for number, wire in read_fields(data, at):
            if number not in fields:
                continue
            name, (is_number, decode, _), is_list, _ = fields[number]
            if is_number == (type(wire) is int):
                if is_list:
                    values.setdefault(name, []).append(decode(data, wire, depth))
                else:
                    values[name] = decode(data, wire, depth)
            elif is_list and isinstance(wire, slice):  # a list of numbers may be packed into one field
                values.setdefault(name, []).extend(decode(data, number, depth) for number in read_packed(data, wire))
            else:
                raise MalformedError(f"wrong wire type for field {name}")
        return kind(**values)

    def _message(self, kind: type[msgspec.Struct]) -> _Type:
        def decode(data: bytes, at: slice, depth: int) -> msgspec.Struct:
            return self._decode(kind, data, at, depth + 1)

        def encode(message: msgspec.Struct) -> bytes:
            data = self._encoders[kind](message)
            return encode_varint(len(data)) + data

        return _Type(is_number=False, decode=decode, encode=encode)

    def _field(self, text: str) -> tuple[int, _Field]:
        number, name, type_name = text.split()
        type_ = self._types[type_name.removesuffix("*")]
        tag = encode_varint(int(number) << 3 | (0 if type_.is_number else 2))
        return int(number), _Field(name, type_, type_name.endswith("*"), tag)


def _compile_encoder(fields: Sequence[_Field]) -> Callable[[Any], bytes]:
    """Return a function that encodes these fields of a struct. It is generated, because a loop is slower."""
    lines = ["def encode(message):", " data = b''"]
    for i, (name, _, is_list, tag) in enumerate(fields):
        one = f"{tag!r} + encoders[{i}](value)"
        encoded = f"b''.join([{one} for value in value])" if is_list else one
        lines.append(f" if value := message.{name}: data += {encoded}")
    scope: dict[str, Any] = {"encoders": [field.type.encode for field in fields]}
    exec("\n".join([*lines, " return data"]), scope)  # noqa: S102  (only names from the table)
    return cast(Callable[[Any], bytes], scope["encode"])


def _with_length(data: bytes) -> bytes:
    return encode_varint(len(data)) + data


def _decode_text(data: bytes, at: slice, _depth: int) -> str:
    try:
        return data[at].decode()
    except UnicodeDecodeError as error:
        raise MalformedError(str(error)) from error


def _enumeration(values: Sequence[str]) -> _Type:
    def decode(_data: bytes, number: int, _depth: int) -> str:
        if number >= len(values):
            raise MalformedError(f"invalid enumeration value {number}: allowed are 0 to {len(values) - 1}")
        return values[number]

    return _Type(is_number=True, decode=decode, encode=lambda value: encode_varint(values.index(value)))


_SCALARS = {
    "int": _Type(True, lambda _data, number, _depth: to_signed(number), encode_varint),
    "uint": _Type(True, lambda _data, number, _depth: number, encode_varint),
    "bool": _Type(True, lambda _data, number, _depth: number > 0, encode_varint),
    "bytes": _Type(False, lambda data, at, _depth: data[at], _with_length),
    "string": _Type(False, _decode_text, lambda text: _with_length(text.encode())),
}
