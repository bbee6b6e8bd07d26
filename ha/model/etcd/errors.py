"""Errors of etcd's API, with its gRPC codes and messages.

Clients match on both: client-go looks for codes.OutOfRange and for the exact sentence about compaction. So the texts
are part of the protocol. The state machine returns errors as `GrpcStatus` values. The service and the client raise them
as `EtcdError`.

`definite` is true if the request certainly had no effect. A request that failed a check had none. One that timed out or
lost its connection may still take effect, now or later.
"""

from __future__ import annotations

from ha.model.etcd.api import GrpcStatus
from ha.model.grpc import StatusError

UNKNOWN = 2
INVALID_ARGUMENT = 3
DEADLINE_EXCEEDED = 4
NOT_FOUND = 5
RESOURCE_EXHAUSTED = 8
FAILED_PRECONDITION = 9
OUT_OF_RANGE = 11
UNIMPLEMENTED = 12
INTERNAL = 13
UNAVAILABLE = 14

HTTP_STATUS = {
    1: 408, 2: 500, 3: 400, 4: 504, 5: 404, 6: 409, 7: 403, 8: 429,
    9: 400, 10: 409, 11: 400, 12: 501, 13: 500, 14: 503, 15: 500, 16: 401,
}  # fmt: skip
"""gRPC code → HTTP status, as version 1 of gRPC-gateway maps them."""

EMPTY_KEY = GrpcStatus(INVALID_ARGUMENT, "etcdserver: key is not provided")
KEY_NOT_FOUND = GrpcStatus(INVALID_ARGUMENT, "etcdserver: key not found")
VALUE_PROVIDED = GrpcStatus(INVALID_ARGUMENT, "etcdserver: value is provided")
LEASE_PROVIDED = GrpcStatus(INVALID_ARGUMENT, "etcdserver: lease is provided")
TOO_MANY_OPS = GrpcStatus(INVALID_ARGUMENT, "etcdserver: too many operations in txn request")
DUPLICATE_KEY = GrpcStatus(INVALID_ARGUMENT, "etcdserver: duplicate key given in txn request")
TOO_LARGE = GrpcStatus(INVALID_ARGUMENT, "etcdserver: request is too large")
COMPACTED = GrpcStatus(OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted")
FUTURE_REVISION = GrpcStatus(OUT_OF_RANGE, "etcdserver: mvcc: required revision is a future revision")
LEASE_NOT_FOUND = GrpcStatus(NOT_FOUND, "etcdserver: requested lease not found")
LEASE_EXISTS = GrpcStatus(FAILED_PRECONDITION, "etcdserver: lease already exists")
LEASE_TTL_TOO_LARGE = GrpcStatus(OUT_OF_RANGE, "etcdserver: too large lease TTL")
TOO_MANY_REQUESTS = GrpcStatus(RESOURCE_EXHAUSTED, "etcdserver: too many requests")
NO_SPACE = GrpcStatus(RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded")
NO_LEADER = GrpcStatus(UNAVAILABLE, "etcdserver: no leader")
TIMEOUT = GrpcStatus(UNAVAILABLE, "etcdserver: request timed out")
MEMBER_EXISTS = GrpcStatus(FAILED_PRECONDITION, "etcdserver: member ID already exist")
PEER_URL_EXISTS = GrpcStatus(FAILED_PRECONDITION, "etcdserver: Peer URLs already exists")
NOT_ENOUGH_STARTED = GrpcStatus(
    FAILED_PRECONDITION, "etcdserver: re-configuration failed due to not enough started members"
)
BAD_MEMBER_URLS = GrpcStatus(INVALID_ARGUMENT, "etcdserver: given member URLs are invalid")
MEMBER_NOT_FOUND = GrpcStatus(NOT_FOUND, "etcdserver: member not found")
NOT_A_LEARNER = GrpcStatus(FAILED_PRECONDITION, "etcdserver: can only promote a learner member")
LEARNER_NOT_READY = GrpcStatus(
    FAILED_PRECONDITION, "etcdserver: can only promote a learner member which is in sync with leader"
)
TOO_MANY_LEARNERS = GrpcStatus(FAILED_PRECONDITION, "etcdserver: too many learner members in cluster")
UNHEALTHY = GrpcStatus(UNAVAILABLE, "etcdserver: unhealthy cluster")
NOT_FOR_LEARNER = GrpcStatus(UNAVAILABLE, "etcdserver: rpc not supported for learner")
NOT_LEADER = GrpcStatus(FAILED_PRECONDITION, "etcdserver: not leader")
BAD_TRANSFEREE = GrpcStatus(FAILED_PRECONDITION, "etcdserver: bad leader transferee")
TRANSFER_TIMEOUT = GrpcStatus(UNKNOWN, "etcdserver: request timed out, leader transfer took too long")
STALE_LESSOR = GrpcStatus(FAILED_PRECONDITION, "ha: a later leader expires the leases")
UNKNOWN_COMMAND = GrpcStatus(INTERNAL, "ha: unknown command")

_INDEFINITE = frozenset({1, UNKNOWN, DEADLINE_EXCEEDED, INTERNAL, UNAVAILABLE, 15})


class EtcdError(StatusError):
    """An error returned by a member."""

    def __init__(self, code: int, message: str, *, definite: bool) -> None:
        super().__init__(code, message)
        self.definite = definite


class EtcdUnavailableError(EtcdError):
    """No member could serve the request: connection refused or lost, no leader, or a silent watch."""


class EtcdTimeoutError(EtcdError):
    """No response before the deadline."""


class CompactedError(EtcdError):
    """The requested revision is compacted. `compact_revision` is 0 if the response did not contain it."""

    def __init__(self, code: int, message: str, *, definite: bool, compact_revision: int = 0) -> None:
        super().__init__(code, message, definite=definite)
        self.compact_revision = compact_revision


class FutureRevisionError(EtcdError):
    """The requested revision does not exist yet."""


def error_of(status: GrpcStatus) -> EtcdError:
    return make_error(status.code, status.message)


def make_error(code: int, message: str) -> EtcdError:
    """Return the exception for an error response."""
    if message == UNHEALTHY.message:
        return EtcdError(code, message, definite=True)  # a refusal: the client must not try the other members
    definite = code not in _INDEFINITE or message in (NO_LEADER.message, NOT_FOR_LEARNER.message)  # not proposed
    if message == NO_SPACE.message:
        definite = False  # etcd applies the write that exceeds its quota, and then returns this error
    kind = EtcdUnavailableError if code == UNAVAILABLE else EtcdError
    if message == COMPACTED.message:
        kind = CompactedError
    elif message == FUTURE_REVISION.message:
        kind = FutureRevisionError
    elif message.startswith(TIMEOUT.message) or code == DEADLINE_EXCEEDED:
        kind = EtcdTimeoutError
    return kind(code, message, definite=definite)
