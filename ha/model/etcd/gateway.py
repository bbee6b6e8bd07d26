"""The JSON gateway of etcd's v3 API over HTTP/1.1: routes, errors, version and metrics.

Paths, bodies, statuses and messages are those of etcd 3.5 (its gRPC-gateway), so one client serves both. There is one
extension: ``/v3/maintenance/hash`` is HashKV, which compares members at one revision, and also returns
``compact_revision``. Only the leader knows the remaining time of a lease, so lease requests that need it are forwarded
to the leader's client URL. A forwarded request is never forwarded again.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from math import inf
from typing import TypeAlias, TypeVar

import msgspec
import orjson
import trio

from ha.http import HttpError, Request, Response, Send, StreamingResponse
from ha.model.etcd.api import (
    CompactionRequest,
    DeleteRangeRequest,
    Done,
    EmptyRequest,
    HashRequest,
    LeaseGrantRequest,
    LeaseKeepAliveRequest,
    LeaseRevokeRequest,
    LeaseTimeToLiveRequest,
    OpResult,
    PutRequest,
    RangeRequest,
    TxnRequest,
    WatchRequest,
    WatchResult,
)
from ha.model.etcd.cluster_api import ClusterApi
from ha.model.etcd.errors import INVALID_ARGUMENT, NO_LEADER, TIMEOUT, EtcdError
from ha.model.etcd.health import health_routes
from ha.model.etcd.machine import EtcdMachine
from ha.model.etcd.maintenance import Maintenance
from ha.model.etcd.quota import used_bytes
from ha.model.etcd.service import EtcdService
from ha.model.etcd.watch import WatchHub
from ha.model.etcd.watch_stream import WatchStream
from ha.model.etcd.wire import (
    PROGRESS_HEADER,
    MalformedError,
    decode,
    encode_error,
    encode_stream_error,
    split_values,
)
from ha.model.metrics import Metrics
from ha.world import Host

ETCD_VERSION = "3.5.16"
"""The etcd version whose API this gateway implements. Before 3.5.13, an API server turns off its streaming lists."""
_FORWARDED = "ha-forwarded"
_FORWARD_RETRY_S = 0.05
"""Pause before a lease request is forwarded again, as in etcd's ``LeaseRenew``."""
_FOR_LEARNERS = ("/v3/maintenance/status", "/v3/maintenance/snapshot")
_READS = ("GET", "HEAD")
_TEXT = "text/plain; charset=utf-8"

_RequestT = TypeVar("_RequestT")
_Route: TypeAlias = Callable[[Request], Awaitable[Response | StreamingResponse]]


class Timing(msgspec.Struct, frozen=True, kw_only=True):
    """Periods and timeouts in seconds."""

    election_s: float
    progress_s: float
    request_timeout_s: float


class Gateway:
    """Handles the HTTP requests of one member."""

    def __init__(
        self,
        host: Host,
        service: EtcdService,
        hub: WatchHub,
        cluster: ClusterApi,
        timing: Timing,
    ) -> None:
        self.cluster = cluster
        self.encoder = encoder = cluster.encoder
        self._host = host
        self._service, self._hub = service, hub
        self._timing = timing
        self._posts: dict[str, _Route] = {
            "/v3/kv/range": self._operation(RangeRequest, service.range),
            "/v3/kv/put": self._operation(PutRequest, service.put),
            "/v3/kv/deleterange": self._operation(DeleteRangeRequest, service.delete_range),
            "/v3/kv/txn": self._operation(TxnRequest, service.txn),
            "/v3/kv/compaction": self._operation(CompactionRequest, service.compact),
            "/v3/watch": self._watch,
            "/v3/lease/keepalive": self._lease_keep_alive,
            "/v3/maintenance/status": self._maintenance_status,
            **Maintenance(host.disk, service, encoder).routes,
            "/v3/maintenance/hash": self._maintenance_hash,
            **cluster.routes,
        }
        leases = {
            "grant": self._lease_grant,
            "revoke": self._operation(LeaseRevokeRequest, service.lease_revoke),
            "timetolive": self._lease_time_to_live,
            "leases": self._lease_leases,
        }
        for prefix in ("/v3/lease", "/v3/kv/lease"):
            self._posts |= {f"{prefix}/{name}": route for name, route in leases.items()}
        self._gets: dict[str, _Route] = {
            **health_routes(service),
            "/version": self._version,
            "/metrics": self._metrics,
            "/debug/digests": self._digests,
        }

    async def handle(self, request: Request) -> Response | StreamingResponse:
        path, method = request.path, request.method
        route = self._posts.get(path) if method == "POST" else self._gets.get(path) if method in _READS else None
        if route is None:
            if path in self._posts or path in self._gets:
                return Response(405, b"Method Not Allowed\n", _TEXT)
            return Response(404, b"Not Found\n" if path.startswith("/v3/") else b"404 page not found\n", _TEXT)
        try:
            if method == "POST" and self.cluster.is_learner and path not in _FOR_LEARNERS:
                self.cluster.reject_on_learner(decode(RangeRequest, request.body) if path == "/v3/kv/range" else None)
            if method == "POST" and path != "/v3/watch" and _requires_leader(request):
                self._service.require_leader()
            return await route(request)
        except EtcdError as error:
            return Response(*encode_error(error.code, error.message))
        except MalformedError as error:
            return Response(*encode_error(INVALID_ARGUMENT, str(error)))

    @property
    def _term(self) -> int:
        return self._service.term

    def _operation(self, kind: type[_RequestT], execute: Callable[[_RequestT], Awaitable[OpResult | Done]]) -> _Route:
        """Return the route of a request whose response is an operation's result."""

        async def route(request: Request) -> Response:
            result = await execute(decode(kind, request.body))
            return Response(200, self.encoder.operation(result, self._term))

        return route

    async def _watch(self, request: Request) -> StreamingResponse:
        requests = [decode(WatchRequest, value) for value in split_values(request.body)]
        stream = self.watch_stream(requests, more_requests=False, require_leader=_requires_leader(request))

        async def source(send: Send) -> None:
            async def send_result(result: WatchResult) -> None:
                await send(self.encoder.watch(result, self._term))

            try:
                await stream.run(send_result)
            except EtcdError as error:
                await send(encode_stream_error(error.code, error.message))

        return StreamingResponse(200, source, headers={PROGRESS_HEADER: f"{self._timing.progress_s:g}"})

    def watch_stream(
        self, requests: Iterable[WatchRequest], *, more_requests: bool, require_leader: bool
    ) -> WatchStream:
        return WatchStream(
            self._service,
            self._hub,
            requests,
            more_requests=more_requests,
            progress_s=self._timing.progress_s,
            election_s=self._timing.election_s,
            require_leader=require_leader,
        )

    # Leases

    async def _lease_grant(self, request: Request) -> Response:
        result = await self._service.lease_grant(decode(LeaseGrantRequest, request.body))
        return Response(200, self.encoder.lease_grant(result, self._term))

    async def _lease_keep_alive(self, request: Request) -> Response:
        leader_response = await self._forward_to_leader(request)
        if leader_response is not None:
            return leader_response
        lines = []
        for value in split_values(request.body):
            lease = decode(LeaseKeepAliveRequest, value).id
            ttl_s = await self._service.lease_keep_alive(lease)
            lines.append(self.encoder.lease_keep_alive(self._service.revision, self._term, lease, ttl_s))
        return Response(200, b"".join(lines))

    async def _lease_time_to_live(self, request: Request) -> Response:
        leader_response = await self._forward_to_leader(request)
        if leader_response is not None:
            return leader_response
        query = decode(LeaseTimeToLiveRequest, request.body)
        info = await self._service.lease_time_to_live(query.id, keys=query.keys)
        return Response(200, self.encoder.lease_info(self._service.revision, self._term, info))

    async def _lease_leases(self, request: Request) -> Response:
        decode(EmptyRequest, request.body)
        leases = await self._service.leases()
        return Response(200, self.encoder.leases(self._service.revision, self._term, leases))

    async def _forward_to_leader(self, request: Request) -> Response | None:
        """Forward a request to the leader and return its response, or None if this member must handle it."""
        with trio.move_on_after(inf if self._service.is_hardened else self._timing.request_timeout_s):
            while True:
                try:
                    return await self._forward_once(request)
                except HttpError:
                    if self._service.is_hardened:
                        return Response(*encode_error(NO_LEADER.code, NO_LEADER.message))
                    await trio.sleep(_FORWARD_RETRY_S)
        return Response(*encode_error(TIMEOUT.code, TIMEOUT.message))

    async def _forward_once(self, request: Request) -> Response | None:
        if self._service.status.leader is None:
            await self._service.barrier()  # returns after the election
        client = self.cluster.client_of(self._service.status.leader or "")
        if client is None or _FORWARDED in request.headers:
            return None
        response = await client.request(
            "POST", request.path, body=request.body, headers={_FORWARDED: "1"}, timeout_s=self._timing.request_timeout_s
        )
        return Response(response.status, response.body, response.content_type)

    # Cluster and maintenance

    async def _maintenance_status(self, request: Request) -> Response:
        decode(EmptyRequest, request.body)
        status, machine, store = self._service.status, self._service.machine, self._service.machine.store
        fields: dict[str, object] = {"version": ETCD_VERSION, "dbSize": str(machine.space.size_bytes)}
        if status.leader is not None:
            fields["leader"] = str(self.cluster.id_of(status.leader))
        fields |= {"raftIndex": str(status.commit_index), "raftTerm": str(status.term)}
        fields |= {"raftAppliedIndex": str(status.applied_index), "dbSizeInUse": str(used_bytes(store))}
        if machine.alarms:
            fields["errors"] = [f"memberID:{one.member_id} alarm:{one.alarm} " for one in machine.alarms]
        if status.is_learner:
            fields["isLearner"] = True
        return Response(200, self.encoder.other(store.revision, status.term, fields))

    async def _maintenance_hash(self, request: Request) -> Response:
        revision = max(decode(HashRequest, request.body).revision, 0)
        fields: dict[str, object] = {"hash": self._service.hash_kv(revision)}
        compact_revision = self._service.machine.store.compact_revision
        if compact_revision:
            fields["compact_revision"] = str(compact_revision)
        return Response(200, self.encoder.other(self._service.revision, self._term, fields))

    async def _version(self, _request: Request) -> Response:
        return Response(200, orjson.dumps({"etcdserver": ETCD_VERSION, "etcdcluster": ETCD_VERSION}))

    async def _digests(self, _request: Request) -> Response:
        """Digests of the applied log, to compare members. etcd has no such endpoint."""
        return Response(200, orjson.dumps(self._service.digests))

    async def _metrics(self, _request: Request) -> Response:
        metrics = Metrics()
        metrics.process(self._host)
        _add_server_metrics(metrics, self._service)
        _add_store_metrics(metrics, self._service.machine, watchers=len(self._hub))
        if sum(self._service.syncs_s.counts):
            metrics.histogram("etcd_disk_wal_fsync_duration_seconds", self._service.syncs_s)
        for name, peer in self._service.peers.items():
            member = f"{self.cluster.id_of(name):x}"
            metrics.histogram("etcd_network_peer_round_trip_time_seconds", peer.round_trips_s, To=member)
            metrics.counter("etcd_network_peer_sent_bytes_total", peer.sent_bytes, To=member)
            metrics.counter("etcd_network_peer_received_bytes_total", peer.received_bytes, From=member)
        return metrics.response()


def _requires_leader(request: Request) -> bool:
    return request.headers.get("grpc-metadata-hasleader") == "true"


def _add_server_metrics(metrics: Metrics, service: EtcdService) -> None:
    status = service.status
    metrics.gauge("etcd_server_has_leader", status.leader is not None)
    metrics.gauge("etcd_server_is_leader", status.role == "leader")
    metrics.gauge("etcd_server_is_learner", status.is_learner)
    metrics.counter("etcd_server_leader_changes_seen_total", service.leader_changes)
    metrics.gauge("etcd_server_proposals_committed_total", status.commit_index)
    metrics.gauge("etcd_server_proposals_applied_total", status.applied_index)
    metrics.gauge("etcd_server_proposals_pending", service.proposals_pending)
    metrics.counter("etcd_server_proposals_failed_total", service.proposals_failed)
    metrics.gauge("ha_raft_term", status.term)
    metrics.gauge("ha_raft_peers_connected", status.peers_connected)


def _add_store_metrics(metrics: Metrics, machine: EtcdMachine, *, watchers: int) -> None:
    store = machine.store
    metrics.gauge("etcd_mvcc_db_total_size_in_bytes", machine.space.size_bytes)
    metrics.gauge("etcd_mvcc_db_total_size_in_use_in_bytes", used_bytes(store))
    metrics.gauge("etcd_server_quota_backend_bytes", machine.space.quota_bytes)
    metrics.gauge("etcd_debugging_mvcc_keys_total", store.keys_total)
    metrics.gauge("etcd_debugging_mvcc_current_revision", store.revision)
    metrics.gauge("etcd_debugging_mvcc_compact_revision", store.compact_revision)
    metrics.gauge("etcd_debugging_mvcc_watcher_total", watchers)
    metrics.gauge("etcd_debugging_lease_total", len(machine.leases.ttls_s))
