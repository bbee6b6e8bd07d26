"""Our gRPC API compared with that of a real etcd: equal requests get equal responses, field by field.

The requests are those of `test_differential`, in protobuf. Fields that may differ are the same, too.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

import msgspec
import orjson
import pytest
import trio

from ha.model.etcd import api, responses
from ha.model.etcd.messages import MESSAGES
from ha.model.etcd.wire import MalformedError, decode
from ha.model.grpc import StatusError
from tests.e2e.model.etcd.real_etcd import LOOPBACK, our_member, real_etcd
from tests.e2e.model.etcd.test_differential import (
    ALIVE,
    COMPACT,
    DELETE,
    GRANT,
    LEASES,
    PUT,
    RANGE,
    REQUESTS,
    REVOKE,
    TTL,
    TXN,
    WATCHES,
    comparable,
)
from tests.fakes.grpc_client import GrpcClient, open_client

pytestmark = pytest.mark.e2e

METHODS: Mapping[str, tuple[str, type[msgspec.Struct], type[msgspec.Struct]]] = {
    RANGE: ("KV/Range", api.RangeRequest, responses.RangeResponse),
    PUT: ("KV/Put", api.PutRequest, responses.PutResponse),
    DELETE: ("KV/DeleteRange", api.DeleteRangeRequest, responses.DeleteResponse),
    TXN: ("KV/Txn", api.TxnRequest, responses.TxnResponse),
    COMPACT: ("KV/Compact", api.CompactionRequest, responses.HeaderResponse),
    GRANT: ("Lease/LeaseGrant", api.LeaseGrantRequest, responses.LeaseGrantResponse),
    REVOKE: ("Lease/LeaseRevoke", api.LeaseRevokeRequest, responses.HeaderResponse),
    ALIVE: ("Lease/LeaseKeepAlive", api.LeaseKeepAliveRequest, responses.LeaseKeepAliveResponse),
    TTL: ("Lease/LeaseTimeToLive", api.LeaseTimeToLiveRequest, responses.LeaseTimeToLiveResponse),
    LEASES: ("Lease/LeaseLeases", api.EmptyRequest, responses.LeasesResponse),
    "/v3/cluster/member/list": ("Cluster/MemberList", api.EmptyRequest, responses.MembersResponse),
    "/v3/maintenance/status": ("Maintenance/Status", api.EmptyRequest, responses.StatusResponse),
    "alarms": ("Maintenance/Alarm", api.AlarmRequest, responses.HeaderResponse),
    "defragment": ("Maintenance/Defragment", api.EmptyRequest, responses.HeaderResponse),
    "auth": ("Auth/AuthStatus", api.EmptyRequest, responses.AuthStatusResponse),
}


@pytest.fixture
async def both(tmp_path: Path) -> AsyncIterator[tuple[GrpcClient, GrpcClient]]:
    """Clients of our member and a real etcd, both new."""
    async with AsyncExitStack() as stack:
        theirs = await stack.enter_async_context(real_etcd(tmp_path))
        fast = our_member(tmp_path, heartbeat_s=0.02, election_s=0.2, progress_s=0.2)
        ours = await stack.enter_async_context(fast)
        yield (
            await stack.enter_async_context(open_client(await LOOPBACK.dial(ours))),
            await stack.enter_async_context(open_client(await LOOPBACK.dial(theirs))),
        )


def fields_of(message: msgspec.Struct) -> Any:
    """Return the fields of a response that must be equal."""
    fields = comparable(orjson.loads(msgspec.json.encode(message)))
    for name in ("dbSize", "dbSizeInUse", "leader", "raftIndex", "raftTerm", "raftAppliedIndex", "version"):
        fields.pop(name, None)
    return fields


async def call(client: GrpcClient, path: str, request: msgspec.Struct) -> Any:
    """Return the fields of the response, or code and message of the error."""
    method, _, kind = METHODS[path]
    try:
        response = await client.request(f"/etcdserverpb.{method}", MESSAGES.encode(request))
    except StatusError as error:
        return error.code, error.message
    return fields_of(MESSAGES.decode(kind, response))


async def test_responses_equal_those_of_real_etcd(both: tuple[GrpcClient, GrpcClient]) -> None:
    differences, compared = [], 0
    more = [(path, {}) for path in ("/v3/maintenance/status", "alarms", "defragment", "auth")]
    for path, body in [*REQUESTS, *more]:
        if path not in METHODS:
            continue
        try:
            request = decode(METHODS[path][1], body if isinstance(body, bytes) else orjson.dumps(body))
        except MalformedError:
            continue
        ours, theirs = [await call(client, path, request) for client in both]
        compared += 1
        if ours != theirs:
            differences.append(f"{path} {body!r}\n ours {ours}\n real {theirs}")
    assert not differences, "\n".join(differences)
    assert compared > 150


async def test_watches_receive_the_same_events(both: tuple[GrpcClient, GrpcClient]) -> None:
    """All watches share one stream, on which they are created while others receive events."""
    received: list[dict[int, list[Any]]] = []
    for client in both:
        for key, value in ((b"a", b"1"), (b"b", b"1"), (b"a", b"2"), (b"c", b"1")):
            await call(client, PUT, api.PutRequest(key, value))
        await call(client, DELETE, api.DeleteRangeRequest(b"a"))
        both_keys = [api.RequestOp(request_put=api.PutRequest(key, b"3")) for key in (b"a", b"b")]
        await call(client, TXN, api.TxnRequest(success=both_keys))
        stream = await client.call("/etcdserverpb.Watch/Watch")
        for i, (body, _) in enumerate(WATCHES, 1):
            create = msgspec.structs.replace(decode(api.WatchCreateRequest, orjson.dumps(body)), watch_id=i)
            await stream.send(MESSAGES.encode(api.WatchRequest(create_request=create)))
        await stream.send(
            MESSAGES.encode(api.WatchRequest(cancel_request=api.WatchCancelRequest(8)))
        )  # it has no events
        lines: dict[int, list[Any]] = {}
        with trio.move_on_after(1):
            while True:
                response = MESSAGES.decode(responses.WatchResponse, await stream.receive())
                lines.setdefault(response.watch_id, []).append(fields_of(response))
        received.append(lines)
    assert received[0] == received[1]
    assert sum(len(line["events"]) for lines in received[0].values() for line in lines) > 20


async def test_errors_of_unsupported_requests_name_the_reason(both: tuple[GrpcClient, GrpcClient]) -> None:
    with pytest.raises(StatusError, match="the version cannot be changed") as error:
        await both[0].request("/etcdserverpb.Maintenance/Downgrade", b"")
    assert error.value.code == 12
