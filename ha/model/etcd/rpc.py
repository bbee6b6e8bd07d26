"""The gRPC API of one member: the services of etcd, for etcdctl and clients in Go.

Requests for keys and watches go directly to the service. The others are rare, so they are translated to requests of the
JSON gateway. It forwards requests for the remaining time of a lease to the leader.

Not supported: authentication, and downgrades.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import TypeAlias, TypeVar

import msgspec
import trio

from ha.http import Request, Response
from ha.model import grpc
from ha.model.etcd.api import (
    AlarmRequest,
    CompactionRequest,
    DeleteRangeRequest,
    DeleteResult,
    Done,
    EmptyRequest,
    HashRequest,
    LeaseGrantRequest,
    LeaseKeepAliveRequest,
    LeaseRevokeRequest,
    LeaseTimeToLiveRequest,
    MemberAddRequest,
    MemberRequest,
    MemberUpdateRequest,
    MoveLeaderRequest,
    OpResult,
    PutRequest,
    PutResult,
    RangeRequest,
    RangeResult,
    TxnRequest,
    TxnResult,
    WatchRequest,
    WatchResult,
)
from ha.model.etcd.errors import INTERNAL, UNIMPLEMENTED, EtcdError
from ha.model.etcd.gateway import Gateway
from ha.model.etcd.maintenance import snapshot_parts
from ha.model.etcd.messages import MESSAGES
from ha.model.etcd.responses import (
    AlarmResponse,
    AuthStatusResponse,
    DeleteResponse,
    HashResponse,
    HeaderResponse,
    KeepAliveLine,
    LeaseGrantResponse,
    LeasesResponse,
    LeaseTimeToLiveResponse,
    MemberAddResponse,
    MembersResponse,
    PutResponse,
    RangeResponse,
    ResponseHeader,
    ResponseOp,
    SnapshotResponse,
    StatusResponse,
    TxnResponse,
    WatchResponse,
    decode_error,
    decode_response,
)
from ha.model.etcd.service import EtcdService
from ha.model.protobuf import MalformedError

_RequestT = TypeVar("_RequestT", bound=msgspec.Struct)
_ResponseT = TypeVar("_ResponseT", bound=msgspec.Struct)
_Translation: TypeAlias = tuple[str, type[msgspec.Struct], type[HeaderResponse]]

_TRANSLATED: Mapping[str, _Translation] = {
    "Lease/LeaseGrant": ("/v3/lease/grant", LeaseGrantRequest, LeaseGrantResponse),
    "Lease/LeaseRevoke": ("/v3/lease/revoke", LeaseRevokeRequest, HeaderResponse),
    "Lease/LeaseTimeToLive": ("/v3/lease/timetolive", LeaseTimeToLiveRequest, LeaseTimeToLiveResponse),
    "Lease/LeaseLeases": ("/v3/lease/leases", EmptyRequest, LeasesResponse),
    "Cluster/MemberList": ("/v3/cluster/member/list", EmptyRequest, MembersResponse),
    "Cluster/MemberAdd": ("/v3/cluster/member/add", MemberAddRequest, MemberAddResponse),
    "Cluster/MemberRemove": ("/v3/cluster/member/remove", MemberRequest, MembersResponse),
    "Cluster/MemberPromote": ("/v3/cluster/member/promote", MemberRequest, MembersResponse),
    "Cluster/MemberUpdate": ("/v3/cluster/member/update", MemberUpdateRequest, MembersResponse),
    "Maintenance/MoveLeader": ("/v3/maintenance/transfer-leadership", MoveLeaderRequest, HeaderResponse),
    "Maintenance/Status": ("/v3/maintenance/status", EmptyRequest, StatusResponse),
    "Maintenance/Alarm": ("/v3/maintenance/alarm", AlarmRequest, AlarmResponse),
    "Maintenance/Defragment": ("/v3/maintenance/defragment", EmptyRequest, HeaderResponse),
    "Maintenance/HashKV": ("/v3/maintenance/hash", HashRequest, HashResponse),
}
"""Path, request and response of the JSON gateway."""
_UNSUPPORTED = {
    "Maintenance/Downgrade": "the version cannot be changed",
}
_AUTH = """AuthEnable AuthDisable Authenticate UserAdd UserGet UserDelete UserChangePassword UserGrantRole
    UserRevokeRole RoleAdd RoleGet RoleDelete RoleGrantPermission RoleRevokePermission"""


class Rpc:
    """The gRPC API and a JSON gateway on one port. `methods` are the methods of `ha.model.grpc.server`."""

    def __init__(self, service: EtcdService, gateway: Gateway) -> None:
        self._service, self._gateway = service, gateway
        methods = {
            "KV/Range": grpc.BatchMethod(self._range),
            "KV/Put": grpc.BatchMethod(self._put),
            "KV/DeleteRange": self._unary(DeleteRangeRequest, self._operation(service.delete_range)),
            "KV/Txn": self._unary(TxnRequest, self._operation(service.txn)),
            "KV/Compact": self._unary(CompactionRequest, self._operation(service.compact)),
            "Watch/Watch": self._watch,
            "Lease/LeaseKeepAlive": self._lease_keep_alive,
            "Maintenance/Snapshot": self._snapshot,
            "Auth/AuthStatus": self._unary(EmptyRequest, self._auth_status),
            "Auth/RoleList": self._unary(EmptyRequest, self._list_nothing),
            "Auth/UserList": self._unary(EmptyRequest, self._list_nothing),
            **{name: self._translated(*translation) for name, translation in _TRANSLATED.items()},
            **{name: _unsupported(message) for name, message in _UNSUPPORTED.items()},
            **{f"Auth/{name}": _unsupported("authentication is not supported") for name in _AUTH.split()},
        }
        self.methods = {f"/etcdserverpb.{name}": method for name, method in methods.items()}

    def _header(self, revision: int) -> ResponseHeader:
        encoder = self._gateway.encoder
        return ResponseHeader(encoder.cluster_id, encoder.member_id, revision, self._service.term)

    def _unary(self, kind: type[_RequestT], handle: Callable[[_RequestT], Awaitable[HeaderResponse]]) -> grpc.Method:
        async def method(call: grpc.Call) -> None:
            request = self._request(kind, call, await call.receive())
            call.respond(MESSAGES.encode(await handle(request)))

        return method

    def _request(self, kind: type[_RequestT], call: grpc.Call, message: bytes | None) -> _RequestT:
        if message is None:
            raise grpc.StatusError(INTERNAL, "grpc: request without a message")
        if _requires_leader(call):
            self._service.require_leader()
        request = _decode(kind, message)
        if kind is not EmptyRequest:  # the gateway decides on those
            self._gateway.cluster.reject_on_learner(request)
        return request

    def _requests(self, kind: type[_RequestT], calls: list[grpc.Call]) -> dict[grpc.Call, _RequestT]:
        """Decode the requests of a batch. End the calls whose requests are rejected."""
        requests = {}
        for call in calls:
            try:
                requests[call] = self._request(kind, call, call.receive_nowait())
            except grpc.StatusError as error:
                call.end(error.code, error.message)
        return requests

    async def _range(self, calls: list[grpc.Call]) -> None:
        """Serve a batch of reads. The linearizable ones share one barrier, and the others do not wait for it."""
        requests = self._requests(RangeRequest, calls)
        linearizable = {call: request for call, request in requests.items() if not request.serializable and request.key}
        if len(linearizable) < len(calls):
            self._read({call: request for call, request in requests.items() if call not in linearizable})
            calls[0].flush()
        if linearizable:
            await self._service.barrier()
            self._read(linearizable)

    def _read(self, requests: Mapping[grpc.Call, RangeRequest]) -> None:
        header = self._header(self._service.revision)
        for call, request in requests.items():
            try:
                result = self._service.local_range(request)
            except EtcdError as error:
                call.end(error.code, error.message)
            else:
                call.respond(MESSAGES.encode(RangeResponse(header, result.kvs, result.more, result.count)))

    async def _put(self, calls: list[grpc.Call]) -> None:
        requests = self._requests(PutRequest, calls)
        if len(requests) < len(calls):
            calls[0].flush()
        for call, result in zip(requests, await self._service.put_all(list(requests.values())), strict=True):
            if isinstance(result, PutResult):
                call.respond(MESSAGES.encode(PutResponse(self._header(result.revision), result.prev_kv)))
            else:
                call.end(result.code, result.message)

    def _operation(
        self, execute: Callable[[_RequestT], Awaitable[OpResult | Done]]
    ) -> Callable[[_RequestT], Awaitable[HeaderResponse]]:
        async def handle(request: _RequestT) -> HeaderResponse:
            result = await execute(request)
            return _response(result, self._header(result.revision))

        return handle

    def _translated(self, path: str, kind: type[msgspec.Struct], response_kind: type[HeaderResponse]) -> grpc.Method:
        return self._unary(kind, lambda request: self._ask_gateway(path, request, response_kind))

    async def _ask_gateway(self, path: str, request: msgspec.Struct, kind: type[_ResponseT]) -> _ResponseT:
        response = await self._gateway.handle(Request("POST", path, body=msgspec.json.encode(request)))
        assert isinstance(response, Response)
        if response.status != 200:
            raise decode_error(response.status, response.body)
        return decode_response(kind, response.body)

    async def _watch(self, call: grpc.Call) -> None:
        self._gateway.cluster.reject_on_learner()
        stream = self._gateway.watch_stream([], more_requests=True, require_leader=_requires_leader(call))

        async def receive() -> None:
            while (message := await call.receive()) is not None:
                stream.add(_decode(WatchRequest, message))

        async def send(result: WatchResult) -> None:
            fields = {name: getattr(result, name) for name in WatchResult.__struct_fields__ if name != "revision"}
            await call.send(MESSAGES.encode(WatchResponse(self._header(result.revision), **fields)))

        async with trio.open_nursery() as nursery:
            nursery.start_soon(receive)
            await stream.run(send)

    async def _lease_keep_alive(self, call: grpc.Call) -> None:
        while (message := await call.receive()) is not None:
            request = self._request(LeaseKeepAliveRequest, call, message)
            line = await self._ask_gateway("/v3/lease/keepalive", request, KeepAliveLine)
            await call.send(MESSAGES.encode(line.result))

    async def _snapshot(self, call: grpc.Call) -> None:
        header = self._header(self._service.revision)
        for remaining_bytes, blob in await snapshot_parts(self._service.machine):
            await call.send(MESSAGES.encode(SnapshotResponse(header, remaining_bytes, blob)))

    async def _list_nothing(self, _request: EmptyRequest) -> HeaderResponse:
        """Return an empty list: there are no users and no roles."""
        return HeaderResponse(self._header(self._service.revision))

    async def _auth_status(self, _request: EmptyRequest) -> HeaderResponse:
        return AuthStatusResponse(self._header(self._service.revision), enabled=False, auth_revision=1)


def _unsupported(message: str) -> grpc.Method:
    async def method(_call: grpc.Call) -> None:
        raise grpc.StatusError(UNIMPLEMENTED, message)

    return method


def _requires_leader(call: grpc.Call) -> bool:
    return call.metadata.get("hasleader") == "true"


def _decode(kind: type[_RequestT], message: bytes) -> _RequestT:
    try:
        return MESSAGES.decode(kind, message)
    except MalformedError as error:
        raise grpc.StatusError(INTERNAL, f"grpc: error unmarshalling request: {error}") from error


def _response(result: OpResult | Done, header: ResponseHeader) -> HeaderResponse:
    match result:
        case RangeResult():
            return RangeResponse(header, result.kvs, result.more, result.count)
        case PutResult():
            return PutResponse(header, result.prev_kv)
        case DeleteResult():
            return DeleteResponse(header, result.deleted, result.prev_kvs)
        case TxnResult():
            return TxnResponse(header, result.succeeded, [_response_op(one) for one in result.responses])
        case Done():
            return HeaderResponse(header)


def _response_op(result: OpResult) -> ResponseOp:
    revision = 0 if isinstance(result, TxnResult) else result.revision
    response = _response(result, ResponseHeader(revision=revision))
    match response:
        case RangeResponse():
            return ResponseOp(response_range=response)
        case PutResponse():
            return ResponseOp(response_put=response)
        case DeleteResponse():
            return ResponseOp(response_delete_range=response)
        case _:
            assert isinstance(response, TxnResponse)
            return ResponseOp(response_txn=response)
