"""Every message of etcd's API survives protobuf, so every field is in the table."""

from __future__ import annotations

import types
from contextlib import suppress
from functools import cache
from typing import Any, Literal, Union, get_args, get_origin, get_type_hints

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ha.model.etcd.api import RequestOp, TxnRequest
from ha.model.etcd.messages import MESSAGES
from ha.model.protobuf import MalformedError

KINDS = sorted(MESSAGES._fields, key=lambda kind: kind.__name__)


def values_of(hint: Any) -> st.SearchStrategy[Any]:
    """Draw values of a type. Numbers are positive, so that they are valid for signed and unsigned fields."""
    if get_origin(hint) in (Union, types.UnionType):
        return st.one_of([st.none() if one is type(None) else values_of(one) for one in get_args(hint)])
    if get_origin(hint) is list:
        return st.lists(values_of(get_args(hint)[0]), max_size=2)
    if get_origin(hint) is Literal:
        return st.sampled_from(get_args(hint))
    if issubclass(hint, msgspec.Struct):
        return st.deferred(lambda: messages_of(hint))
    return {int: st.integers(0, 2**63 - 1), bool: st.booleans(), bytes: st.binary(), str: st.text()}[hint]


@cache
def messages_of(kind: type[msgspec.Struct]) -> st.SearchStrategy[msgspec.Struct]:
    return st.builds(kind, **{name: values_of(hint) for name, hint in get_type_hints(kind).items()})


@pytest.mark.parametrize("kind", KINDS)
def test_message_round_trips(kind: type[msgspec.Struct]) -> None:
    @given(messages_of(kind))
    @settings(max_examples=20, deadline=None)
    def check(message: msgspec.Struct) -> None:
        assert MESSAGES.decode(kind, MESSAGES.encode(message)) == message

    check()


@given(st.sampled_from(KINDS), st.data(), st.binary(max_size=6), st.integers(0, 10_000))
@settings(max_examples=100, deadline=None)
def test_damaged_message_raises_nothing_else(
    kind: type[msgspec.Struct], data: st.DataObject, damage: bytes, place: int
) -> None:
    encoded = MESSAGES.encode(data.draw(messages_of(kind)))
    at = place % (len(encoded) + 1)
    with suppress(MalformedError):
        MESSAGES.decode(kind, encoded[:at] + damage + encoded[at + 1 :])


def test_depth_of_transactions_is_limited() -> None:
    txn = TxnRequest()
    for _ in range(50):
        txn = TxnRequest(success=[RequestOp(request_txn=txn)])
    encoded = MESSAGES.encode(txn)
    assert MESSAGES.decode(TxnRequest, encoded) == txn
    deeper = b""
    for _ in range(10_000):
        deeper = b"\x12" + _length(4 + len(deeper)) + b"\x22" + _length(len(deeper)) + deeper
    with pytest.raises(MalformedError):
        MESSAGES.decode(TxnRequest, deeper)


def _length(size: int) -> bytes:
    """Encode a length in three bytes."""
    return bytes([size & 0x7F | 0x80, size >> 7 & 0x7F | 0x80, size >> 14])
