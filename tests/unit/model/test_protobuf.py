"""The wire format, with examples from its documentation."""

from __future__ import annotations

import msgspec
import pytest

from ha.model.protobuf import MalformedError, Messages


class Inner(msgspec.Struct, frozen=True):
    a: int = 0


class Outer(msgspec.Struct, frozen=True):
    number: int = 0
    id: int = 0
    flag: bool = False
    text: str = ""
    data: bytes = b""
    inner: Inner | None = None
    colour: str = "RED"
    inners: list[Inner] = []
    numbers: list[int] = []
    colours: list[str] = []


MESSAGES = Messages(
    {
        Inner: "1 a int",
        Outer: "1 number int, 2 text string, 3 inner Inner, 4 id uint, 5 flag bool, 6 data bytes, 7 colour Colour, "
        "8 inners Inner*, 9 numbers int*, 200 colours Colour*",
    },
    {"Colour": ("RED", "GREEN")},
)


@pytest.mark.parametrize(
    ("data", "message"),
    [
        ("", Outer()),
        ("08 96 01", Outer(number=150)),
        ("12 07 74 65 73 74 69 6e 67", Outer(text="testing")),
        ("1a 03 08 96 01", Outer(inner=Inner(150))),
        ("1a 00", Outer(inner=Inner())),
        ("08 ff ff ff ff ff ff ff ff ff 01", Outer(number=-1)),
        ("20 ff ff ff ff ff ff ff ff ff 01", Outer(id=2**64 - 1)),
        ("28 01 32 01 00", Outer(flag=True, data=b"\0")),
        ("38 01", Outer(colour="GREEN")),
        ("42 02 08 01 42 00", Outer(inners=[Inner(1), Inner()])),
        ("48 03 48 8e 02", Outer(numbers=[3, 270])),
        ("c0 0c 00 c0 0c 01", Outer(colours=["RED", "GREEN"])),
    ],
)
def test_message(data: str, message: Outer) -> None:
    assert MESSAGES.decode(Outer, bytes.fromhex(data)) == message
    assert MESSAGES.decode(Outer, MESSAGES.encode(message)) == message
    if message.colour == "RED" and "c0" not in data:
        assert MESSAGES.encode(msgspec.structs.replace(message, colour="")) == bytes.fromhex(data)


def test_list_of_numbers_may_be_packed() -> None:
    assert MESSAGES.decode(Outer, bytes.fromhex("4a 06 03 8e 02 9e a7 05")).numbers == [3, 270, 86942]


def test_unknown_fields_are_skipped() -> None:
    data = "78 0579 01020304050607087d 010203047a 03 61626308 01"
    assert MESSAGES.decode(Outer, bytes.fromhex(data)) == Outer(number=1)


def test_last_value_counts() -> None:
    assert MESSAGES.decode(Outer, bytes.fromhex("08 01 08 02")) == Outer(number=2)


@pytest.mark.parametrize(
    "data",
    [
        pytest.param("08", id="no value"),
        pytest.param("88", id="half a tag"),
        pytest.param("08 ff ff ff ff ff ff ff ff ff ff 01", id="number too long"),
        pytest.param("12 07 74", id="text too short"),
        pytest.param("1a 02 08 96 01", id="number longer than its message"),
        pytest.param("1a 04 12 05 61 62 12 00", id="text longer than its message"),
        pytest.param("0b", id="group"),
        pytest.param("0a 01 01", id="text in place of a number"),
        pytest.param("10 01", id="number in place of a text"),
        pytest.param("12 01 ff", id="not UTF-8"),
        pytest.param("38 02", id="unknown colour"),
    ],
)
def test_malformed_message_is_an_error(data: str) -> None:
    with pytest.raises(MalformedError):
        MESSAGES.decode(Outer, bytes.fromhex(data))
