"""JSON of the API. `tests.e2e.model.etcd.test_differential` compares it with that of the real etcd."""

import orjson
import pytest

from ha.model.etcd.api import (
    Compare,
    DeleteResult,
    KeyValue,
    PutRequest,
    PutResult,
    RangeRequest,
    RangeResult,
    RequestOp,
    TxnRequest,
    TxnResult,
    WatchResult,
    prefix_end,
)
from ha.model.etcd.errors import CompactedError, EtcdError, EtcdTimeoutError, EtcdUnavailableError, FutureRevisionError
from ha.model.etcd.responses import PutResponse, RangeResponse, TxnResponse, WatchLine, decode_error, decode_response
from ha.model.etcd.wire import Encoder, MalformedError, decode, encode_error, encode_stream_error, split_values

ENCODER = Encoder(11, 2**64 - 1)
KV = KeyValue(b"\0k", b"\xff" * 5, 2, 2**62, 3, -7)


def test_field_names_may_be_snake_case_or_camel_case() -> None:
    snake = b'{"compare":[{"key":"YQ==","target":"MOD","mod_revision":"5"}],"success":[{"request_put":{"key":"YQ=="}}]}'
    camel = b'{"compare":[{"key":"YQ==","target":"MOD","modRevision":"5"}],"success":[{"requestPut":{"key":"YQ=="}}]}'
    expected = TxnRequest([Compare(b"a", "MOD", mod_revision=5)], [RequestOp(request_put=PutRequest(b"a"))])
    assert decode(TxnRequest, snake) == decode(TxnRequest, camel) == expected


def test_enumerations_may_be_numbers_and_nulls_are_ignored() -> None:
    body = b'{"key":"YQ==","sort_order":2,"sort_target":3,"limit":null,"range_end":null}'
    assert decode(RangeRequest, body) == RangeRequest(b"a", sort_order="DESCEND", sort_target="MOD")


def test_value_may_look_like_a_field_name() -> None:
    assert decode(PutRequest, b'{"key":"abCd","value":"abCd"}') == PutRequest(b"i\xb0\x9d", b"i\xb0\x9d")


def test_unknown_fields_are_ignored() -> None:
    assert decode(RangeRequest, b'{"key":"YQ==","new_in_etcd_4":[1]}') == RangeRequest(b"a")


@pytest.mark.parametrize("body", [b"[]", b"{", b'{"key":5}', b'{"key":"YQ"}', b'{"sort_order":9}', b'{"revision":"x"}'])
def test_malformed_request_is_rejected(body: bytes) -> None:
    with pytest.raises(MalformedError):
        decode(RangeRequest, body)


def test_consecutive_json_values_are_split() -> None:
    assert split_values(b' {"a":"}{"}{"b":[1]}\n {} ') == [b'{"a":"}{"}', b'{"b":[1]}', b"{}"]
    assert split_values(b"") == []
    with pytest.raises(MalformedError):
        split_values(b'{"a":1}{')


def test_response_round_trips() -> None:
    for kind, result in (
        (RangeResponse, RangeResult([KV], more=True, count=9, revision=2**62)),
        (PutResponse, PutResult(5, KV)),
        (PutResponse, PutResult(5)),
    ):
        assert decode_response(kind, ENCODER.operation(result, 3)).result() == result


def test_transaction_response_round_trips() -> None:
    result = TxnResult(
        succeeded=True,
        revision=7,
        responses=[
            RangeResult([KV], more=False, count=1, revision=6),
            PutResult(7, KV),
            DeleteResult(7, 1, [KV]),
            TxnResult(succeeded=False, revision=0, responses=[PutResult(7)]),
        ],
    )
    assert decode_response(TxnResponse, ENCODER.operation(result, 3)).result() == result


def test_zero_fields_are_omitted() -> None:
    answer = orjson.loads(ENCODER.operation(RangeResult([], more=False, count=0, revision=1), 0))
    assert answer == {"header": {"cluster_id": "11", "member_id": str(2**64 - 1), "revision": "1"}}


def test_tombstone_has_only_key_and_revision() -> None:
    answer = orjson.loads(ENCODER.operation(PutResult(1, KeyValue(b"a", mod_revision=4)), 0))
    assert answer["prev_kv"] == {"key": "YQ==", "mod_revision": "4"}


def test_cancel_reason_is_escaped() -> None:
    line = orjson.loads(ENCODER.watch(WatchResult(5, -1, canceled=True, cancel_reason='say "no"'), 1))
    assert line["result"]["cancel_reason"] == 'say "no"'


def test_errors_have_code_message_and_status() -> None:
    status, body = encode_error(5, 'no "lease"')
    assert (status, orjson.loads(body)) == (404, {"error": 'no "lease"', "code": 5, "message": 'no "lease"'})
    line = orjson.loads(encode_stream_error(14, "etcdserver: no leader"))
    assert line["error"] == {
        "grpc_code": 14,
        "http_code": 503,
        "message": "etcdserver: no leader",
        "http_status": "Service Unavailable",
    }


@pytest.mark.parametrize(
    ("code", "message", "kind", "definite"),
    [
        (11, "etcdserver: mvcc: required revision has been compacted", CompactedError, True),
        (11, "etcdserver: mvcc: required revision is a future revision", FutureRevisionError, True),
        (14, "etcdserver: no leader", EtcdUnavailableError, True),
        (14, "etcdserver: leader changed", EtcdUnavailableError, False),
        (14, "etcdserver: request timed out", EtcdTimeoutError, False),
        (14, "etcdserver: request timed out, possibly due to connection lost", EtcdTimeoutError, False),
        (8, "etcdserver: too many requests", EtcdError, True),
        (3, "etcdserver: key is not provided", EtcdError, True),
        (2, "raft: stopped", EtcdError, False),
    ],
)
def test_error_response_determines_type_and_definiteness(
    code: int, message: str, kind: type[EtcdError], *, definite: bool
) -> None:
    error = decode_error(*encode_error(code, message))
    assert type(error) is kind
    assert (error.code, error.message, error.definite) == (code, message, definite)


def test_error_response_may_be_plain_text() -> None:
    error = decode_error(404, b"Not Found\n")
    assert error.definite
    assert "404: Not Found" in error.message
    assert not decode_error(502, b"<html>").definite


def test_malformed_response_raises() -> None:
    with pytest.raises(EtcdError, match="malformed response"):
        decode_response(RangeResponse, b'{"kvs":')


@pytest.mark.parametrize(
    ("prefix", "end"), [(b"a", b"b"), (b"/x/", b"/x0"), (b"a\xff", b"b"), (b"\xff\xff", b"\0"), (b"", b"\0")]
)
def test_prefix_end_is_the_next_string_without_the_prefix(prefix: bytes, end: bytes) -> None:
    assert prefix_end(prefix) == end


@pytest.mark.parametrize(
    "body",
    [
        b'{"error":{"grpc_code":14,"http_code":503,"message":"etcdserver: no leader","http_status":"Unavailable"}}',
        b'{"error":{"code":14,"message":"etcdserver: no leader"}}',
    ],
    ids=["etcd 3.5", "etcd 3.6"],
)
def test_nested_error_of_a_stream_is_decoded(body: bytes) -> None:
    """As a refusal or as the last line. The client tries another member only after an EtcdUnavailableError."""
    for error in (decode_error(503, body), decode_response(WatchLine, body).error.exception()):
        assert isinstance(error, EtcdUnavailableError)
        assert (error.message, error.definite) == ("etcdserver: no leader", True)
