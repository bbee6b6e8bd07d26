"""The responses of etcd's API as messages. In the types of `etcd.api` every result has a revision; here it is in the
header.

The client decodes them from the JSON of a gateway, ours or that of the real etcd (the inverse of `ha.model.etcd.wire`).
msgspec decodes base64 and integers in strings itself, so keys and values are decoded once, directly into `KeyValue`.
`ha.model.etcd.rpc` sends them as protobuf.
"""

from __future__ import annotations

from typing import Any, TypeVar

import msgspec

from ha.model.etcd.api import (
    Alarm,
    DeleteResult,
    HashResult,
    KeyValue,
    LeaseGrantResult,
    Member,
    OpResult,
    PutResult,
    RangeResult,
    TxnResult,
    WatchEvent,
)
from ha.model.etcd.errors import INTERNAL, UNKNOWN, EtcdError, make_error

T = TypeVar("T")


class ResponseHeader(msgspec.Struct, frozen=True):
    cluster_id: int = 0
    member_id: int = 0
    revision: int = 0
    raft_term: int = 0


class HeaderResponse(msgspec.Struct, frozen=True):
    """A response with nothing but a header."""

    header: ResponseHeader = ResponseHeader()


class RangeResponse(HeaderResponse, frozen=True):
    kvs: list[KeyValue] = []
    more: bool = False
    count: int = 0

    def result(self) -> RangeResult:
        return RangeResult(self.kvs, self.more, self.count, self.header.revision)


class PutResponse(HeaderResponse, frozen=True):
    prev_kv: KeyValue | None = None

    def result(self) -> PutResult:
        return PutResult(self.header.revision, self.prev_kv)


class DeleteResponse(HeaderResponse, frozen=True):
    deleted: int = 0
    prev_kvs: list[KeyValue] = []

    def result(self) -> DeleteResult:
        return DeleteResult(self.header.revision, self.deleted, self.prev_kvs)


class ResponseOp(msgspec.Struct, frozen=True):
    response_range: RangeResponse | None = None
    response_put: PutResponse | None = None
    response_delete_range: DeleteResponse | None = None
    response_txn: TxnResponse | None = None

    def result(self) -> OpResult:
        for response in (self.response_range, self.response_put, self.response_delete_range, self.response_txn):
            if response is not None:
                return response.result()
        raise EtcdError(INTERNAL, "malformed response: empty operation in a transaction", definite=False)


class TxnResponse(HeaderResponse, frozen=True):
    """The response to a transaction. That of a nested transaction has revision 0."""

    succeeded: bool = False
    responses: list[ResponseOp] = []

    def result(self) -> TxnResult:
        return TxnResult(self.succeeded, self.header.revision, [op.result() for op in self.responses])


class HashResponse(HeaderResponse, frozen=True):
    hash: int = 0
    compact_revision: int = 0

    def result(self) -> HashResult:
        return HashResult(self.hash, self.header.revision, self.compact_revision)


class LeaseGrantResponse(HeaderResponse, frozen=True, rename={"id": "ID", "ttl": "TTL"}):
    id: int = 0
    ttl: int = 0

    def result(self) -> LeaseGrantResult:
        return LeaseGrantResult(self.header.revision, self.id, self.ttl)


class LeaseKeepAliveResponse(HeaderResponse, frozen=True, rename={"id": "ID", "ttl": "TTL"}):
    id: int = 0
    ttl: int = 0


class KeepAliveLine(msgspec.Struct, frozen=True):
    """One line of a keepalive stream."""

    result: LeaseKeepAliveResponse = LeaseKeepAliveResponse()


class LeaseTimeToLiveResponse(
    HeaderResponse, frozen=True, rename={"id": "ID", "ttl": "TTL", "granted_ttl": "grantedTTL"}
):
    id: int = 0
    ttl: int = 0
    granted_ttl: int = 0
    keys: list[bytes] = []


class LeaseStatus(msgspec.Struct, frozen=True, rename={"id": "ID"}):
    id: int = 0


class LeasesResponse(HeaderResponse, frozen=True):
    leases: list[LeaseStatus] = []


class StatusResponse(HeaderResponse, frozen=True, rename="camel"):
    version: str = ""
    db_size: int = 0
    leader: int = 0
    raft_index: int = 0
    raft_term: int = 0
    raft_applied_index: int = 0
    errors: list[str] = []
    db_size_in_use: int = 0
    is_learner: bool = False

    @property
    def member_id(self) -> int:
        return self.header.member_id

    @property
    def revision(self) -> int:
        return self.header.revision


class MembersResponse(HeaderResponse, frozen=True):
    members: list[Member] = []


class MemberAddResponse(HeaderResponse, frozen=True):
    member: Member = msgspec.field(default_factory=Member)
    members: list[Member] = []


class SnapshotResponse(HeaderResponse, frozen=True):
    """A part of a database. `remaining_bytes` follow."""

    remaining_bytes: int = 0
    blob: bytes = b""


class AlarmResponse(HeaderResponse, frozen=True):
    alarms: list[Alarm] = []


class AuthStatusResponse(HeaderResponse, frozen=True, rename="camel"):
    enabled: bool = False
    auth_revision: int = 0


class WatchResponse(HeaderResponse, frozen=True):
    watch_id: int = 0
    created: bool = False
    canceled: bool = False
    compact_revision: int = 0
    cancel_reason: str = ""
    fragment: bool = False
    events: list[WatchEvent] = []


class _StreamError(msgspec.Struct, frozen=True):
    """The error of a streaming call. etcd 3.4 and 3.5 name its code ``grpc_code``, later versions ``code``."""

    grpc_code: int | None = None
    code: int = UNKNOWN
    message: str = ""

    def exception(self) -> EtcdError:
        return make_error(self.code if self.grpc_code is None else self.grpc_code, self.message)


class WatchLine(msgspec.Struct, frozen=True):
    """One line of a watch stream: a result, or the error that ends the stream."""

    result: WatchResponse | None = None
    error: _StreamError | None = None


class SnapshotLine(msgspec.Struct, frozen=True):
    """One line of a snapshot stream: a part, or the error that ends the stream."""

    result: SnapshotResponse = SnapshotResponse()
    error: _StreamError | None = None


class _Error(msgspec.Struct, frozen=True):
    code: int = UNKNOWN
    message: str = ""
    error: _StreamError | str = ""
    """A streaming call nests its error here. Other calls repeat the message."""


_decoders: dict[type[Any], msgspec.json.Decoder[Any]] = {}


def decode_json(kind: type[T], body: bytes) -> T:
    decoder: msgspec.json.Decoder[T] | None = _decoders.get(kind)
    if decoder is None:
        decoder = _decoders[kind] = msgspec.json.Decoder(kind, strict=False)
    return decoder.decode(body)


def decode_response(kind: type[T], body: bytes) -> T:
    """Decode a response. Raises EtcdError if it is malformed."""
    try:
        return decode_json(kind, body)
    except msgspec.MsgspecError as error:
        raise EtcdError(INTERNAL, f"malformed response: {error}", definite=False) from error


def decode_error(status: int, body: bytes) -> EtcdError:
    """Return the error in a response whose status is not 200."""
    try:
        error = msgspec.json.decode(body, type=_Error, strict=False)
    except msgspec.MsgspecError:
        text = body[:200].decode(errors="replace").strip()
        return EtcdError(UNKNOWN, f"HTTP status {status}: {text}", definite=status in (404, 405))
    return make_error(error.code, error.message) if isinstance(error.error, str) else error.error.exception()
