"""A client of etcd's v3 API over HTTP/JSON, for our members and for the gateways of the real etcd.

The testbed's instruments use it, and the API server with ``behaviour: hardened``. `ha.model.etcd.round_robin` is
upstream's.

**Timeout.** No call takes longer than `timeout_s`. If a member refuses, has no leader or does not respond, the client
tries the next one. With several members an attempt gets only its share of the time. A paused member accepts connections
but never responds; it costs a fraction of the timeout, not all of it.

**Slow clusters.** If attempts time out on every member, the leader or the machine is slow. Short attempts would never
succeed, and each one discards a TLS handshake. So for a while each attempt gets the whole timeout.

**Retries.** A request that certainly had no effect is retried on the next member, and after a short pause on all of
them again, until the timeout. So an election causes no error. If the outcome is unknown, only reads and lease renewals
are retried. A write with an unknown outcome fails with ``definite=False``.

**Choice of the member.** The client prefers the member that responded last. Failed members come last, the latest
failure at the very end. Before a write goes to a member that has been quiet for longer than one attempt, a cheap probe
checks that it is alive. So writes with an unknown outcome are rare. When a member stops responding to one request, the
other requests that wait for it are cut to the time of one attempt. Without this, requests pile up behind a dead
connection (upstream: 40 s).

Reads and watches detect a dead member themselves. A write cannot be abandoned to find out, and a second task per write
would double its cost. Clients that only write can run `EtcdClient.run`, which probes in the background.

**Watches** detect a dead member, too. Our members send progress notifications periodically, and a stream that is silent
for three periods ends. If the stream of a real etcd is silent, the client probes the member. A member that has lost its
leader ends the stream (``hasleader``).
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from typing import NoReturn, TypeAlias, TypeVar

import msgspec
import trio

from ha.http import HttpError, RequestTimeout, Response
from ha.model.etcd.api import (
    Alarm,
    AlarmRequest,
    CompactionRequest,
    Compare,
    DeleteRangeRequest,
    DeleteResult,
    Filter,
    HashResult,
    LeaseGrantRequest,
    LeaseGrantResult,
    LeaseInfo,
    LeaseRevokeRequest,
    Member,
    MemberAddRequest,
    MemberRequest,
    MemberUpdateRequest,
    MoveLeaderRequest,
    Op,
    PutRequest,
    RangeRequest,
    RangeResult,
    TxnRequest,
    TxnResult,
    WatchCreateRequest,
    request_ops,
)
from ha.model.etcd.client_watch import WatchReader, open_watch
from ha.model.etcd.endpoints import Endpoint, Endpoints, UnresponsiveError
from ha.model.etcd.errors import (
    DEADLINE_EXCEEDED,
    LEASE_NOT_FOUND,
    UNAVAILABLE,
    EtcdTimeoutError,
    EtcdUnavailableError,
    error_of,
)
from ha.model.etcd.responses import (
    AlarmResponse,
    DeleteResponse,
    HashResponse,
    HeaderResponse,
    KeepAliveLine,
    LeaseGrantResponse,
    LeasesResponse,
    MemberAddResponse,
    MembersResponse,
    PutResponse,
    RangeResponse,
    SnapshotLine,
    StatusResponse,
    TxnResponse,
    decode_error,
    decode_response,
)
from ha.world import Address, Dialler

T = TypeVar("T")
_Attempt: TypeAlias = Callable[[Endpoint, float], Awaitable[T]]

_PAUSE_FIRST_S = 0.005
_PAUSE_MAX_S = 0.05
_encode = msgspec.json.Encoder().encode


class EtcdClient:
    """A client that tasks can share. `endpoints` are client addresses; the first one is tried first."""

    def __init__(self, net: Dialler, endpoints: Sequence[Address], *, timeout_s: float) -> None:
        self._endpoints = Endpoints(net, endpoints, timeout_s=timeout_s)
        self._timeout_s = timeout_s

    async def run(self) -> NoReturn:
        """Probe members that keep requests waiting, until cancelled. Optional: see the module's head."""
        await self._endpoints.probe_slow_members()

    async def aclose(self) -> None:
        await self._endpoints.aclose()

    # Keys

    async def range(
        self,
        key: bytes,
        range_end: bytes = b"",
        *,
        revision: int = 0,
        limit: int = 0,
        serializable: bool = False,
        keys_only: bool = False,
        count_only: bool = False,
    ) -> RangeResult:
        """Read a key, ``[key, range_end)``, or all keys from `key` on (`range_end` is a zero byte)."""
        return await self.read(
            RangeRequest(
                key=key,
                range_end=range_end,
                revision=revision,
                limit=limit,
                serializable=serializable,
                keys_only=keys_only,
                count_only=count_only,
            )
        )

    async def read(self, request: RangeRequest) -> RangeResult:
        """Execute any range request, with sorting and filters by revision."""
        response = await self._call(RangeResponse, "/v3/kv/range", request, idempotent=True)
        return response.result()

    async def put(self, key: bytes, value: bytes, *, lease: int = 0) -> int:
        """Set a key and return the new revision."""
        response = await self._call(PutResponse, "/v3/kv/put", PutRequest(key, value, lease))
        return response.header.revision

    async def delete_range(self, key: bytes, range_end: bytes = b"", *, prev_kv: bool = False) -> DeleteResult:
        response = await self._call(DeleteResponse, "/v3/kv/deleterange", DeleteRangeRequest(key, range_end, prev_kv))
        return response.result()

    async def txn(self, compare: Sequence[Compare], success: Sequence[Op], failure: Sequence[Op] = ()) -> TxnResult:
        """Execute `success` if every comparison holds, else `failure`, in one revision."""
        request = TxnRequest(list(compare), request_ops(success), request_ops(failure))
        idempotent = all(isinstance(op, RangeRequest) for op in (*success, *failure))
        response = await self._call(TxnResponse, "/v3/kv/txn", request, idempotent=idempotent)
        return response.result()

    async def compact(self, revision: int, *, physical: bool = False) -> None:
        """Discard the history before a revision. Raises CompactedError if it is compacted already.

        `physical`: wait until the member has freed the pages. The real etcd does that in the background.
        """
        await self._call(HeaderResponse, "/v3/kv/compaction", CompactionRequest(revision, physical))

    # Leases

    async def lease_grant(self, ttl_s: int, *, lease: int = 0) -> LeaseGrantResult:
        """Grant a lease. With id 0 the member chooses one."""
        response = await self._call(LeaseGrantResponse, "/v3/lease/grant", LeaseGrantRequest(ttl_s, lease))
        return response.result()

    async def lease_keepalive(self, lease: int) -> int:
        """Renew a lease and return its TTL in seconds. Raises EtcdError (not found) if it does not exist."""
        response = await self._call(KeepAliveLine, "/v3/lease/keepalive", {"ID": lease}, idempotent=True)
        ttl_s = response.result.ttl
        if ttl_s <= 0:
            raise error_of(LEASE_NOT_FOUND)
        return ttl_s

    async def lease_revoke(self, lease: int) -> int:
        """Revoke a lease, delete its keys, and return the new revision."""
        response = await self._call(HeaderResponse, "/v3/lease/revoke", LeaseRevokeRequest(lease))
        return response.header.revision

    async def lease_time_to_live(self, lease: int, *, keys: bool = False) -> LeaseInfo:
        return await self._call(LeaseInfo, "/v3/lease/timetolive", {"ID": lease, "keys": keys}, idempotent=True)

    async def leases(self) -> list[int]:
        """Return the ids of all leases."""
        response = await self._call(LeasesResponse, "/v3/lease/leases", {}, idempotent=True)
        return [lease.id for lease in response.leases]

    # Cluster

    async def status(self, endpoint: Address) -> StatusResponse:
        """Return the status of one member. `endpoint` must be an address of this client."""
        return await self._request_one(endpoint, StatusResponse, "/v3/maintenance/status", {})

    async def hash_kv(self, endpoint: Address, revision: int = 0) -> HashResult:
        """Return the hash of one member's keys at a revision (0: the current one).

        Members of the real etcd ignore the revision and hash their current keys. Compare their hashes only if their
        responses contain the same revision.
        """
        response = await self._request_one(endpoint, HashResponse, "/v3/maintenance/hash", {"revision": revision})
        return response.result()

    async def member_list(self) -> list[Member]:
        return (await self._call(MembersResponse, "/v3/cluster/member/list", {}, idempotent=True)).members

    async def member_add(self, peer_url: str, *, is_learner: bool = False) -> MemberAddResponse:
        """Add a member. Return it with its new id, and all members. Start it afterwards."""
        return await self._call(MemberAddResponse, "/v3/cluster/member/add", MemberAddRequest([peer_url], is_learner))

    async def member_remove(self, member_id: int) -> list[Member]:
        """Remove a member, and return the others."""
        return (await self._call(MembersResponse, "/v3/cluster/member/remove", MemberRequest(member_id))).members

    async def member_promote(self, member_id: int) -> list[Member]:
        """Make a learner a voter, and return all members. Raises EtcdError if it has not caught up."""
        return (await self._call(MembersResponse, "/v3/cluster/member/promote", MemberRequest(member_id))).members

    async def member_update(self, member_id: int, peer_url: str) -> list[Member]:
        """Change the peer URL of a member, and return all members."""
        request = MemberUpdateRequest(member_id, [peer_url])
        return (await self._call(MembersResponse, "/v3/cluster/member/update", request)).members

    async def move_leader(self, leader: Address, member_id: int) -> None:
        """Pass the leadership to a voter. `leader` is the leader's endpoint, and must be an address of this client."""
        path = "/v3/maintenance/transfer-leadership"
        await self._request_one(leader, HeaderResponse, path, MoveLeaderRequest(member_id))

    # Maintenance

    async def snapshot(self, endpoint: Address) -> bytes:
        """Return what ``etcdctl snapshot save`` writes for one member. `ha.model.etcd.backup` reads and verifies it."""
        response = await self._post_one(endpoint, "/v3/maintenance/snapshot", {})
        if response.status != 200:
            raise decode_error(response.status, response.body)
        lines = [decode_response(SnapshotLine, line) for line in response.body.splitlines()]
        if lines and lines[-1].error is not None:
            raise lines[-1].error.exception()
        return b"".join(line.result.blob for line in lines)

    async def defragment(self, endpoint: Address) -> None:
        """Return the free pages of one member's database to its disk."""
        await self._request_one(endpoint, HeaderResponse, "/v3/maintenance/defragment", {})

    async def alarms(self) -> list[Alarm]:
        return (await self._call(AlarmResponse, "/v3/maintenance/alarm", AlarmRequest(), idempotent=True)).alarms

    async def disarm(self, alarm: Alarm) -> None:
        request = AlarmRequest("DEACTIVATE", alarm.member_id, alarm.alarm)
        await self._call(AlarmResponse, "/v3/maintenance/alarm", request, idempotent=True)

    # Watches

    def watch(
        self,
        key: bytes,
        range_end: bytes = b"",
        *,
        start_revision: int = 0,
        prev_kv: bool = False,
        progress_notify: bool = False,
        filters: Sequence[Filter] = (),
    ) -> AbstractAsyncContextManager[WatchReader]:
        """Watch a key or a range from a revision on (0: the next one): an async iterator of `WatchBatch`.

        Iteration ends with CompactedError, or with EtcdUnavailableError if the member or the connection is lost. Then
        resume from the revision after the last batch. Only with `progress_notify` there are batches without events.
        Entering the context takes at most the timeout and raises the same errors.
        """
        request = WatchCreateRequest(
            key=key,
            range_end=range_end,
            start_revision=start_revision,
            prev_kv=prev_kv,
            progress_notify=True,
            filters=list(filters),
        )
        return self._watch(request, progress_notify=progress_notify)

    @asynccontextmanager
    async def _watch(self, request: WatchCreateRequest, *, progress_notify: bool) -> AsyncIterator[WatchReader]:
        async with AsyncExitStack() as stack:

            async def attempt(endpoint: Endpoint, timeout_s: float) -> WatchReader:
                return await open_watch(stack, endpoint, request, timeout_s=timeout_s, progress_notify=progress_notify)

            yield await self._with_failover(attempt, idempotent=True)

    # Failover

    async def _call(self, kind: type[T], path: str, request: object, *, idempotent: bool = False) -> T:
        """Send a request with failover, and decode the response."""
        body = _encode(request)

        async def attempt(endpoint: Endpoint, timeout_s: float) -> T:
            return decode_http(kind, await endpoint.request("POST", path, body, timeout_s=timeout_s))

        return await self._with_failover(attempt, idempotent=idempotent)

    async def _with_failover(self, attempt: _Attempt[T], *, idempotent: bool) -> T:
        """Try one member after the other, repeatedly, while a retry is safe and time remains."""
        deadline_s = trio.current_time() + self._timeout_s
        last_start_s = deadline_s - min(_PAUSE_MAX_S, self._timeout_s / 10)
        pause_s = _PAUSE_FIRST_S
        while True:
            for endpoint in self._endpoints.by_preference():
                try:
                    return await self._try(endpoint, attempt, deadline_s, idempotent=idempotent)
                except (EtcdUnavailableError, EtcdTimeoutError) as error:
                    if trio.current_time() >= last_start_s or not (error.definite or idempotent):
                        raise
                    failure = error
            if trio.current_time() + pause_s >= last_start_s:
                raise failure
            await trio.sleep(pause_s)  # polls for a new leader; there is nothing to wait for
            pause_s = min(2 * pause_s, _PAUSE_MAX_S)

    async def _try(self, endpoint: Endpoint, attempt: _Attempt[T], deadline_s: float, *, idempotent: bool) -> T:
        """Make one attempt with one member. Raises EtcdError."""
        single = len(self._endpoints) == 1
        if not (single or idempotent or endpoint.responded_recently or await _is_alive(endpoint, deadline_s)):
            raise EtcdUnavailableError(UNAVAILABLE, f"{endpoint.address} does not respond", definite=True)
        timeout_s, probe_s = max(deadline_s - trio.current_time(), 0.0), self._endpoints.attempt_s / 2
        can_probe = not single and timeout_s > 2 * probe_s
        if can_probe:  # reserve time to probe a member that does not respond
            timeout_s -= probe_s
        if idempotent and not single:
            timeout_s = min(timeout_s, self._endpoints.attempt_s)
        try:
            return await attempt(endpoint, timeout_s)
        except RequestTimeout as error:
            endpoint.record_timeout()
            if can_probe:
                await endpoint.is_alive()  # if it is dead, this releases the other requests that wait for it
            raise EtcdTimeoutError(DEADLINE_EXCEEDED, f"{endpoint.address}: {error}", definite=False) from error
        except HttpError as error:
            endpoint.record_failure()
            raise EtcdUnavailableError(UNAVAILABLE, f"{endpoint.address}: {error}", definite=error.definite) from error
        except UnresponsiveError as error:
            raise EtcdUnavailableError(UNAVAILABLE, str(error), definite=False) from error
        except (EtcdUnavailableError, EtcdTimeoutError):
            endpoint.record_failure()
            raise

    async def _request_one(self, address: Address, kind: type[T], path: str, request: object) -> T:
        """Send a request to one member, without retries."""
        return decode_http(kind, await self._post_one(address, path, request))

    async def _post_one(self, address: Address, path: str, request: object) -> Response:
        http = self._endpoints.find(address).http
        try:
            return await http.request("POST", path, body=_encode(request), timeout_s=self._timeout_s)
        except HttpError as error:
            raise EtcdUnavailableError(UNAVAILABLE, f"{address}: {error}", definite=error.definite) from error


def decode_http(kind: type[T], response: Response) -> T:
    """Raises EtcdError for an error response."""
    if response.status != 200:
        raise decode_error(response.status, response.body)
    return decode_response(kind, response.body)


async def _is_alive(endpoint: Endpoint, deadline_s: float) -> bool:
    with trio.move_on_at(deadline_s):
        return await endpoint.is_alive()
    return False
