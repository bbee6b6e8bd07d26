"""Commands of the replicated log: one request that changes the store, in versioned msgpack.

A command is a version byte and a map with one entry, named after the request as in etcd's InternalRaftRequest. Maps
with names cost about 20 bytes more than arrays, but a log written before a field was added stays readable. All members
reject an unknown version with the same error, and continue.

Two commands are our own. `LessorPromote` announces the leader that expires leases from now on. `LeaseExpire` carries
the term of the leader that proposed it, and is rejected once a later leader has taken over. A leader that was paused
may believe, when it wakes up, that every lease has expired. It cannot revoke a lease that its successor has renewed
(etcd issue 15247).
"""

from __future__ import annotations

from typing import TypeAlias

import msgspec

from ha.model.etcd.api import (
    AlarmRequest,
    CompactionRequest,
    DeleteRangeRequest,
    LeaseGrantRequest,
    LeaseRevokeRequest,
    PutRequest,
    TxnRequest,
)

_VERSION = b"\x01"


class LessorPromote(msgspec.Struct, frozen=True):
    """The leader of `term` expires leases from now on."""

    term: int


class LeaseExpire(msgspec.Struct, frozen=True):
    """Revoke an expired lease, unless a leader of a later term than `term` has taken over."""

    id: int
    term: int


class Command(msgspec.Struct, frozen=True, omit_defaults=True):
    """Exactly one field is set."""

    put: PutRequest | None = None
    delete_range: DeleteRangeRequest | None = None
    txn: TxnRequest | None = None
    compaction: CompactionRequest | None = None
    lease_grant: LeaseGrantRequest | None = None
    lease_revoke: LeaseRevokeRequest | None = None
    lease_expire: LeaseExpire | None = None
    lessor_promote: LessorPromote | None = None
    alarm: AlarmRequest | None = None


Request: TypeAlias = (
    PutRequest
    | DeleteRangeRequest
    | TxnRequest
    | CompactionRequest
    | LeaseGrantRequest
    | LeaseRevokeRequest
    | LeaseExpire
    | LessorPromote
    | AlarmRequest
)

_FIELDS: dict[type[Request], str] = {
    PutRequest: "put",
    DeleteRangeRequest: "delete_range",
    TxnRequest: "txn",
    CompactionRequest: "compaction",
    LeaseGrantRequest: "lease_grant",
    LeaseRevokeRequest: "lease_revoke",
    LeaseExpire: "lease_expire",
    LessorPromote: "lessor_promote",
    AlarmRequest: "alarm",
}
_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(Command)

EMPTY = _VERSION + _encoder.encode({})
"""A command that changes nothing and returns an error. Applying it shows that all earlier proposals are applied."""


def encode(request: Request) -> bytes:
    return _VERSION + _encoder.encode({_FIELDS[type(request)]: request})


def decode(command: bytes) -> Request | None:
    """Return the request in a command, or None if this version of the code cannot read it."""
    if command[:1] != _VERSION:
        return None
    try:
        decoded = _decoder.decode(memoryview(command)[1:])
    except msgspec.MsgspecError:
        return None
    for field in Command.__struct_fields__:
        request: Request | None = getattr(decoded, field)
        if request is not None:
            return request
    return None
