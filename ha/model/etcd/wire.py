"""The gateway's JSON: decodes requests and encodes responses as gRPC-gateway does.

Keys and values are base64, 64-bit integers are strings, and fields with value zero are omitted. Responses are assembled
as text. They consist of digits and base64, so nothing needs escaping and no intermediate dict is built.

msgspec decodes requests directly into the types of `ha.model.etcd.api`. Gateways also accept other forms: camelCase
field names (the protobuf JSON mapping), numbers for enumerations, and nulls. A request that msgspec rejects is
converted to the usual form and decoded again, so the usual form pays nothing for the others.
"""

from __future__ import annotations

import json
import re
from binascii import b2a_base64
from collections.abc import Iterable
from typing import TypeVar, get_args

import msgspec
import orjson

from ha.model.etcd.api import (
    AlarmAction,
    AlarmType,
    Comparison,
    DeleteResult,
    Done,
    Filter,
    KeyValue,
    LeaseGrantResult,
    LeaseInfo,
    OpResult,
    PutResult,
    RangeResult,
    SortOrder,
    SortTarget,
    Target,
    TxnResult,
    WatchEvent,
    WatchResult,
)
from ha.model.etcd.errors import HTTP_STATUS
from ha.model.etcd.responses import decode_json

T = TypeVar("T")

PROGRESS_HEADER = "ha-watch-progress-seconds"
"""Header with the period of progress notifications, from which our client detects a dead stream."""

_CAMEL_FIELD = re.compile(rb'"[a-z]++[A-Z][A-Za-z]*+"\s*:')
_HUMP = re.compile(r"(?<=[a-z])(?!ID$|URLs$)[A-Z]")
_ENUMERATIONS: dict[str, tuple[str, ...]] = {
    "result": get_args(Comparison),
    "target": get_args(Target),
    "sort_order": get_args(SortOrder),
    "sort_target": get_args(SortTarget),
    "filters": get_args(Filter),
    "action": get_args(AlarmAction),
    "alarm": get_args(AlarmType),
}
_STATUS_TEXT = {400: "Bad Request", 404: "Not Found", 500: "Internal Server Error", 503: "Service Unavailable"}


class MalformedError(Exception):
    """The body is not a valid request."""


# Requests


def decode(kind: type[T], body: bytes) -> T:
    """Decode a request. An empty body is an empty request. Raises MalformedError."""
    if not body:
        body = b"{}"
    try:
        if _CAMEL_FIELD.search(body) is None:
            return decode_json(kind, body)
    except msgspec.ValidationError:
        pass  # it may be in one of the other forms
    except msgspec.MsgspecError as error:
        raise MalformedError(str(error)) from error
    try:
        return decode_json(kind, orjson.dumps(_to_usual_form(orjson.loads(body), "")))
    except (msgspec.MsgspecError, orjson.JSONDecodeError) as error:
        raise MalformedError(str(error)) from error


def _to_usual_form(value: object, field: str) -> object:
    if isinstance(value, dict):
        names = {name: _HUMP.sub(lambda hump: "_" + hump[0].lower(), name) for name in value}
        return {names[k]: _to_usual_form(v, names[k]) for k, v in value.items() if v is not None}
    if isinstance(value, list):
        return [_to_usual_form(v, field) for v in value]
    if isinstance(value, int) and not isinstance(value, bool) and field in _ENUMERATIONS:
        values = _ENUMERATIONS[field]
        return values[value] if 0 <= value < len(values) else value
    return value


def split_values(body: bytes) -> list[bytes]:
    """Split a body into its consecutive JSON values: the messages of a stream. Raises MalformedError."""
    values, decoder = [], json.JSONDecoder()
    try:
        text = body.decode().strip()
        while text:
            _, end = decoder.raw_decode(text)
            values.append(text[:end].encode())
            text = text[end:].lstrip()
    except ValueError as error:
        raise MalformedError(str(error)) from error
    return values


# Errors


def encode_error(code: int, message: str) -> tuple[int, bytes]:
    """Return the HTTP status and the body of an error."""
    return HTTP_STATUS.get(code, 500), orjson.dumps({"error": message, "code": code, "message": message})


def encode_stream_error(code: int, message: str) -> bytes:
    """Return the line that ends a stream with an error."""
    status = HTTP_STATUS.get(code, 500)
    text = _STATUS_TEXT.get(status, "Error")
    error = {"grpc_code": code, "http_code": status, "message": message, "http_status": text}
    return orjson.dumps({"error": error}) + b"\n"


# Responses


class Encoder:
    """Encodes the responses of one member. `term` is the current Raft term."""

    def __init__(self, cluster_id: int, member_id: int) -> None:
        self.cluster_id = cluster_id
        self.member_id = member_id
        self._ids = f'"cluster_id":"{cluster_id}","member_id":"{member_id}"'

    def header(self, revision: int, term: int) -> str:
        """Return the header as a field of a response."""
        return f'"header":{{{self._ids}{_int("revision", revision)}{_int("raft_term", term)}}}'

    def operation(self, result: OpResult | Done, term: int) -> bytes:
        """Encode the response to a range, put, delete range, transaction, compaction or revocation."""
        return f"{{{self.header(result.revision, term)}{_fields(result)}}}".encode()

    def lease_grant(self, result: LeaseGrantResult, term: int) -> bytes:
        return f"{{{self.header(result.revision, term)}{_int('ID', result.id)}{_int('TTL', result.ttl)}}}".encode()

    def lease_keep_alive(self, revision: int, term: int, lease: int, ttl_s: int) -> bytes:
        """Encode one line of a keepalive stream. TTL 0: the lease does not exist."""
        fields = f"{self.header(revision, term)}{_int('ID', lease)}{_int('TTL', ttl_s)}"
        return f'{{"result":{{{fields}}}}}\n'.encode()

    def lease_info(self, revision: int, term: int, info: LeaseInfo) -> bytes:
        keys = ",".join(f'"{_base64(key)}"' for key in info.keys)
        fields = f"{_int('ID', info.id)}{_int('TTL', info.ttl)}{_int('grantedTTL', info.granted_ttl)}"
        return f"{{{self.header(revision, term)}{fields}{_array('keys', keys)}}}".encode()

    def leases(self, revision: int, term: int, leases: Iterable[int]) -> bytes:
        items = ",".join(f'{{"ID":"{lease}"}}' for lease in leases)
        return f"{{{self.header(revision, term)}{_array('leases', items)}}}".encode()

    def watch(self, result: WatchResult, term: int) -> bytes:
        """Encode one line of a watch stream."""
        fields = f"{self.header(result.revision, term)}{_int('watch_id', result.watch_id)}"
        if not result.events:
            fields += f"{_flag('created', value=result.created)}{_flag('canceled', value=result.canceled)}"
            fields += _int("compact_revision", result.compact_revision)
        if result.cancel_reason:
            fields += f',"cancel_reason":{json.dumps(result.cancel_reason)}'
        fields += f"{_flag('fragment', value=result.fragment)}{_array('events', ','.join(map(_event, result.events)))}"
        return f'{{"result":{{{fields}}}}}\n'.encode()

    def other(self, revision: int, term: int, fields: dict[str, object]) -> bytes:
        """Encode any other response: the header, then `fields`."""
        return f"{{{self.header(revision, term)}".encode() + (b"," + orjson.dumps(fields)[1:] if fields else b"}")


def _fields(result: OpResult | Done) -> str:
    """Return the fields after the header, each with a leading comma."""
    match result:
        case RangeResult():
            kvs = ",".join(map(_key_value, result.kvs))
            return f"{_array('kvs', kvs)}{_flag('more', value=result.more)}{_int('count', result.count)}"
        case PutResult():
            return "" if result.prev_kv is None else f',"prev_kv":{_key_value(result.prev_kv)}'
        case DeleteResult():
            kvs = ",".join(map(_key_value, result.prev_kvs))
            return f"{_int('deleted', result.deleted)}{_array('prev_kvs', kvs)}"
        case TxnResult():
            responses = ",".join(map(_response_op, result.responses))
            return f"{_flag('succeeded', value=result.succeeded)}{_array('responses', responses)}"
        case Done():
            return ""


def _response_op(result: OpResult) -> str:
    revision = f'"revision":"{result.revision}"'
    match result:
        case RangeResult():
            return f'{{"response_range":{{"header":{{{revision}}}{_fields(result)}}}}}'
        case PutResult():
            return f'{{"response_put":{{"header":{{{revision}}}{_fields(result)}}}}}'
        case DeleteResult():
            return f'{{"response_delete_range":{{"header":{{{revision}}}{_fields(result)}}}}}'
        case TxnResult():
            return f'{{"response_txn":{{"header":{{}}{_fields(result)}}}}}'


def _event(event: WatchEvent) -> str:
    kind = '"type":"DELETE",' if event.type == "DELETE" else ""
    previous = "" if event.prev_kv is None else f',"prev_kv":{_key_value(event.prev_kv)}'
    return f'{{{kind}"kv":{_key_value(event.kv)}{previous}}}'


def _key_value(kv: KeyValue) -> str:
    if not kv.version:
        return f'{{"key":"{_base64(kv.key)}","mod_revision":"{kv.mod_revision}"}}'
    value = f',"value":"{_base64(kv.value)}"' if kv.value else ""
    return (
        f'{{"key":"{_base64(kv.key)}","create_revision":"{kv.create_revision}","mod_revision":"{kv.mod_revision}"'
        f',"version":"{kv.version}"{value}{_int("lease", kv.lease)}}}'
    )


def _base64(data: bytes) -> str:
    return b2a_base64(data, newline=False).decode()


def _int(name: str, value: int) -> str:
    return f',"{name}":"{value}"' if value else ""


def _flag(name: str, *, value: bool) -> str:
    return f',"{name}":true' if value else ""


def _array(name: str, items: str) -> str:
    return f',"{name}":[{items}]' if items else ""
