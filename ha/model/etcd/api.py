"""Types of etcd's v3 API: keys, requests, results and watch events.

One definition serves three uses. The JSON gateway decodes requests into these types, so field names are the API's own.
The replicated log carries the same requests in msgpack. The client returns the same results to its callers. Nothing is
converted on the hot path. As in protobuf, fields with default values are omitted.

etcd's ``api_reference_v3`` (KV, Watch, Lease) defines the meaning of every field. The docstrings here add only what the
names do not show.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal, TypeAlias

import msgspec

Target: TypeAlias = Literal["VERSION", "CREATE", "MOD", "VALUE", "LEASE"]
Comparison: TypeAlias = Literal["EQUAL", "GREATER", "LESS", "NOT_EQUAL"]
SortOrder: TypeAlias = Literal["NONE", "ASCEND", "DESCEND"]
SortTarget: TypeAlias = Literal["KEY", "VERSION", "CREATE", "MOD", "VALUE"]
Filter: TypeAlias = Literal["NOPUT", "NODELETE"]
EventType: TypeAlias = Literal["PUT", "DELETE"]
AlarmAction: TypeAlias = Literal["GET", "ACTIVATE", "DEACTIVATE"]
AlarmType: TypeAlias = Literal["NONE", "NOSPACE", "CORRUPT"]


class KeyValue(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """One version of a key. `version` 0 is a tombstone: the key was deleted at `mod_revision`."""

    key: bytes = b""
    value: bytes = b""
    create_revision: int = 0
    mod_revision: int = 0
    version: int = 0
    lease: int = 0


class RangeRequest(msgspec.Struct, frozen=True, omit_defaults=True):
    r"""Keys selected by `range_end`: empty: `key` alone; b"\0": all keys from `key` on; else ``[key, range_end)``."""

    key: bytes = b""
    range_end: bytes = b""
    limit: int = 0
    revision: int = 0
    sort_order: SortOrder = "NONE"
    sort_target: SortTarget = "KEY"
    serializable: bool = False
    keys_only: bool = False
    count_only: bool = False
    min_mod_revision: int = 0
    max_mod_revision: int = 0
    min_create_revision: int = 0
    max_create_revision: int = 0


class PutRequest(msgspec.Struct, frozen=True, omit_defaults=True):
    key: bytes = b""
    value: bytes = b""
    lease: int = 0
    prev_kv: bool = False
    ignore_value: bool = False
    ignore_lease: bool = False


class DeleteRangeRequest(msgspec.Struct, frozen=True, omit_defaults=True):
    """Deletes a key or a range, selected as in `RangeRequest`."""

    key: bytes = b""
    range_end: bytes = b""
    prev_kv: bool = False


class Compare(msgspec.Struct, frozen=True, omit_defaults=True):
    """One condition of a transaction: compares the field named by `target` with that of each key in the range.

    A missing key has version, create_revision, mod_revision and lease 0. It has no value, so a comparison of its value
    is always false.
    """

    key: bytes = b""
    target: Target = "VERSION"
    result: Comparison = "EQUAL"
    version: int = 0
    create_revision: int = 0
    mod_revision: int = 0
    value: bytes = b""
    lease: int = 0
    range_end: bytes = b""


class RequestOp(msgspec.Struct, frozen=True, omit_defaults=True):
    """One operation of a transaction. Exactly one field is set."""

    request_range: RangeRequest | None = None
    request_put: PutRequest | None = None
    request_delete_range: DeleteRangeRequest | None = None
    request_txn: TxnRequest | None = None


class TxnRequest(msgspec.Struct, frozen=True, omit_defaults=True):
    """Executes `success` if every comparison holds, else `failure`. All changes share one revision."""

    compare: list[Compare] = []
    success: list[RequestOp] = []
    failure: list[RequestOp] = []


class CompactionRequest(msgspec.Struct, frozen=True, omit_defaults=True):
    """Discards versions that were superseded at or before `revision`."""

    revision: int = 0
    physical: bool = False


class LeaseGrantRequest(msgspec.Struct, frozen=True, omit_defaults=True, rename={"ttl": "TTL", "id": "ID"}):
    """With `id` 0 the member chooses an id."""

    ttl: int = 0
    id: int = 0


class LeaseRevokeRequest(msgspec.Struct, frozen=True, omit_defaults=True, rename={"id": "ID"}):
    """Revokes a lease and deletes its keys."""

    id: int = 0


class LeaseKeepAliveRequest(msgspec.Struct, frozen=True, rename={"id": "ID"}):
    id: int = 0


class LeaseTimeToLiveRequest(msgspec.Struct, frozen=True, rename={"id": "ID"}):
    """`keys`: return the keys of the lease, too."""

    id: int = 0
    keys: bool = False


class HashRequest(msgspec.Struct, frozen=True):
    revision: int = 0


class Alarm(msgspec.Struct, frozen=True, order=True, rename={"member_id": "memberID"}):
    """An alarm and the member that raised it. It applies to all members."""

    member_id: int = 0
    alarm: AlarmType = "NONE"


class AlarmRequest(msgspec.Struct, frozen=True, rename={"member_id": "memberID"}):
    """GET returns the alarms of all members, and with NONE those of all types."""

    action: AlarmAction = "GET"
    member_id: int = 0
    alarm: AlarmType = "NONE"


class EmptyRequest(msgspec.Struct, frozen=True):
    """A request without fields."""


Op: TypeAlias = RangeRequest | PutRequest | DeleteRangeRequest | TxnRequest


class RangeResult(msgspec.Struct, frozen=True):
    """`count` is the number of keys in the range, regardless of the limit. `more`: the limit cut off some of them."""

    kvs: list[KeyValue]
    more: bool
    count: int
    revision: int


class PutResult(msgspec.Struct, frozen=True):
    """`revision` is the revision of the put."""

    revision: int
    prev_kv: KeyValue | None = None


class DeleteResult(msgspec.Struct, frozen=True):
    """`deleted` counts the deleted keys. If it is 0, the revision does not change."""

    revision: int
    deleted: int
    prev_kvs: list[KeyValue] = []


class TxnResult(msgspec.Struct, frozen=True):
    """`responses` are the results of the executed branch, in order."""

    succeeded: bool
    revision: int
    responses: list[OpResult]


class Done(msgspec.Struct, frozen=True):
    """The result of a request that returns only the store's revision."""

    revision: int


class LeaseGrantResult(msgspec.Struct, frozen=True):
    """`ttl` may be longer than the requested one."""

    revision: int
    id: int
    ttl: int


class AlarmResult(msgspec.Struct, frozen=True):
    """The alarms that were listed, raised or disarmed."""

    revision: int
    alarms: list[Alarm]


class GrpcStatus(msgspec.Struct, frozen=True):
    """An error as the state machine returns it: a gRPC code and etcd's message."""

    code: int
    message: str


OpResult: TypeAlias = RangeResult | PutResult | DeleteResult | TxnResult
CommandResult: TypeAlias = OpResult | Done | LeaseGrantResult | AlarmResult | GrpcStatus


class WatchCreateRequest(msgspec.Struct, frozen=True, omit_defaults=True):
    """`start_revision` 0 or less: start at the next revision."""

    key: bytes = b""
    range_end: bytes = b""
    start_revision: int = 0
    progress_notify: bool = False
    filters: list[Filter] = []
    prev_kv: bool = False
    watch_id: int = 0
    fragment: bool = False


class WatchCancelRequest(msgspec.Struct, frozen=True):
    watch_id: int = 0


class WatchRequest(msgspec.Struct, frozen=True):
    """One message of a client on a watch stream. Exactly one field is set."""

    create_request: WatchCreateRequest | None = None
    cancel_request: WatchCancelRequest | None = None
    progress_request: EmptyRequest | None = None


class WatchEvent(msgspec.Struct, frozen=True):
    """One change of one key. `prev_kv` is None if it was not requested, is compacted, or the key did not exist."""

    type: EventType = "PUT"
    kv: KeyValue = KeyValue()
    prev_kv: KeyValue | None = None


class WatchBatch(msgspec.Struct, frozen=True):
    """Events in order of revision. A revision is never split over batches. Without events it is a progress
    notification.

    Everything up to `revision` has been delivered, so a watch resumes from ``revision + 1``.
    """

    revision: int
    events: list[WatchEvent]
    compact_revision: int = 0


class WatchResult(msgspec.Struct, frozen=True):
    """One message of the server on a watch stream: `created`, events, `canceled`, or progress (none of them).

    `watch_id` -1 stands for all watches of the stream, and for one that was rejected. `fragment`: more events of the
    same batch follow.
    """

    revision: int
    watch_id: int
    created: bool = False
    canceled: bool = False
    compact_revision: int = 0
    cancel_reason: str = ""
    fragment: bool = False
    events: list[WatchEvent] = []


class LeaseInfo(msgspec.Struct, frozen=True, rename={"id": "ID", "ttl": "TTL", "granted_ttl": "grantedTTL"}):
    """`ttl` is the remaining time in seconds, or -1 if the lease does not exist."""

    id: int = 0
    ttl: int = 0
    granted_ttl: int = 0
    keys: list[bytes] = []


class HashResult(msgspec.Struct, frozen=True):
    """The hash of a member's keys. `revision` is the member's current one, whichever revision was hashed."""

    hash: int
    revision: int
    compact_revision: int


_MEMBER_NAMES = {"id": "ID", "peer_urls": "peerURLs", "client_urls": "clientURLs", "is_learner": "isLearner"}


class Member(msgspec.Struct, frozen=True, omit_defaults=True, rename=_MEMBER_NAMES):
    """An entry of the member list. A member that was added and has not started has no name and no client URLs."""

    id: int = 0
    name: str = ""
    peer_urls: list[str] = []
    client_urls: list[str] = []
    is_learner: bool = False


class MemberAddRequest(msgspec.Struct, frozen=True, rename=_MEMBER_NAMES):
    peer_urls: list[str] = []
    is_learner: bool = False


class MemberRequest(msgspec.Struct, frozen=True, rename=_MEMBER_NAMES):
    """Removes or promotes a member."""

    id: int = 0


class MemberUpdateRequest(msgspec.Struct, frozen=True, rename=_MEMBER_NAMES):
    id: int = 0
    peer_urls: list[str] = []


class MoveLeaderRequest(msgspec.Struct, frozen=True, rename={"target_id": "targetID"}):
    target_id: int = 0


def request_ops(ops: Sequence[Op]) -> list[RequestOp]:
    return [_request_op(op) for op in ops]


def _request_op(op: Op) -> RequestOp:
    match op:
        case RangeRequest():
            return RequestOp(request_range=op)
        case PutRequest():
            return RequestOp(request_put=op)
        case DeleteRangeRequest():
            return RequestOp(request_delete_range=op)
        case TxnRequest():
            return RequestOp(request_txn=op)


def prefix_end(prefix: bytes) -> bytes:
    """Return the `range_end` that selects all keys with a prefix."""
    stripped = prefix.rstrip(b"\xff")
    if not stripped:
        return b"\0"
    return stripped[:-1] + bytes([stripped[-1] + 1])
