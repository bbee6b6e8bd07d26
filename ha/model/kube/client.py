"""The client of the API server. Every request has a timeout; the caller decides about retries.

A request ends in one of three ways: with an object (success), with `ApiError` (an error response), or with
`ha.http.HttpError` (no response). Both errors have a ``definite`` flag. Only the caller knows whether a request may be
repeated. The connection pool reconnects automatically.

The hardest failure is a server that stops responding without closing its connections, because it is paused or behind a
load balancer that keeps them open. Plain requests end after `timeout_s`, and a watch after the timeout that it
requested. The first task that notices can call `reset`, which ends every watch of this client. The hardened kubelet
does so when its heartbeat fails.

With a `transport`, the client behaves as client-go does instead: all requests and watches share one HTTP/2 connection,
which survives their failures. See `ha.model.kube.http2`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from math import ceil
from typing import Any, Literal, NamedTuple, TypeAlias
from urllib.parse import urlencode

import orjson
import trio

from ha.http import Client, ConnectionLost, Response
from ha.model.kube.errors import ApiError
from ha.model.kube.http2.transport import Transport
from ha.model.kube.kinds import POD, SERVICE_ACCOUNT, TOKEN_REQUEST, Kind, Object
from ha.model.metrics import Histogram, Metrics
from ha.world import Address, Dialler

EventType: TypeAlias = Literal["ADDED", "MODIFIED", "DELETED", "BOOKMARK"]

_JSON = "application/json"
_MERGE_PATCH = "application/merge-patch+json"
_APPLY_PATCH = "application/apply-patch+yaml"
_DURATIONS_S = (0.005, 0.025, 0.1, 0.25, 0.5, 1, 2, 4, 8, 15, 30, 60)
"""Buckets, as upstream."""
_IDLE_MAX = 32
"""Enough connections for the workers of a busy controller-manager."""
_WATCH_SLACK_S = 5.0
"""How long after its timeout a watch may continue before the server counts as dead."""


@dataclass(frozen=True, slots=True)
class ObjectList:
    """One page of a collection, and the resource version of that snapshot. `remaining`: how many objects follow."""

    items: list[Object]
    resource_version: str
    continue_: str = ""
    remaining: int = 0


class WatchEvent(NamedTuple):
    """One change. A BOOKMARK contains only the current resource version."""

    type: EventType
    object: Object


class Watch:
    """The events of one watch, in order, until the server ends the watch. An ERROR event raises ApiError."""

    def __init__(self, response: AsyncIterator[bytes]) -> None:
        self._response = response
        self._buffer = bytearray()

    def __aiter__(self) -> Watch:
        return self

    async def __anext__(self) -> WatchEvent:
        while (end := self._buffer.find(b"\n")) < 0:
            self._buffer += await anext(self._response)
        line = bytes(self._buffer[:end])
        del self._buffer[: end + 1]
        event: dict[str, Any] = orjson.loads(line)
        if event["type"] == "ERROR":
            status: Object = event["object"]
            raise ApiError.from_status(int(status.get("code") or 500), status)
        return WatchEvent(event["type"], event["object"])


class FencedError(Exception):
    """A write was not sent, because this process may no longer hold its lease."""


class KubeClient:
    """A client of one API server, or of the load balancer in front of several. `timeout_s` limits each request.

    Every write first calls `may_write`, and raises FencedError if it returns false. So a leader that was paused past
    its lease cannot act on outdated state.
    """

    def __init__(
        self,
        net: Dialler,
        server: Address,
        *,
        user_agent: str,
        timeout_s: float,
        may_write: Callable[[], bool] = lambda: True,
        transport: Transport | None = None,
    ) -> None:
        self.server = server
        self._net = net
        self._timeout_s = timeout_s
        self._may_write = may_write
        self._transport = transport
        self._headers = {"user-agent": user_agent, "accept": _JSON}
        self._http = Client(net, server, headers=self._headers, max_idle=_IDLE_MAX)
        self._request_headers = self._headers if transport else {}  # a transport is shared, so it has no headers
        self._watches: set[trio.CancelScope] = set()
        self.responses: Counter[tuple[str, int]] = Counter()
        """By method and status."""
        self.durations_s: dict[str, Histogram] = {}
        """How long responses took, by method. A watch has no duration."""

    async def aclose(self) -> None:
        await self._http.aclose()

    async def reset(self) -> None:
        """Close idle connections, and end every watch with ConnectionLost. Later requests use new connections."""
        for scope in list(self._watches):
            scope.cancel()
        old, self._http = self._http, Client(self._net, self.server, headers=self._headers, max_idle=_IDLE_MAX)
        await old.aclose()

    async def get(
        self, kind: Kind, name: str, namespace: str | None = None, *, resource_version: str | None = None
    ) -> Object:
        """Read an object. With resource_version "0" the server may respond from its cache."""
        return await self._call("GET", kind.path(namespace, name), query={"resourceVersion": resource_version or ""})

    async def list(
        self,
        kind: Kind,
        namespace: str | None = None,
        *,
        label_selector: str = "",
        field_selector: str = "",
        resource_version: str = "",
        limit: int = 0,
        continue_: str = "",
    ) -> ObjectList:
        """List a collection, in all namespaces unless one is given."""
        query = {
            "labelSelector": label_selector,
            "fieldSelector": field_selector,
            "resourceVersion": resource_version,
            "limit": str(limit or ""),
            "continue": continue_,
        }
        body = await self._call("GET", kind.path(namespace), query=query)
        meta = body.get("metadata", {})
        return ObjectList(
            body.get("items") or [],
            str(meta.get("resourceVersion", "")),
            str(meta.get("continue", "")),
            meta.get("remainingItemCount", 0),
        )

    async def create(self, kind: Kind, obj: Object, namespace: str | None = None) -> Object:
        """Create an object in the given namespace, or in the one of its metadata."""
        namespace = namespace if namespace is not None else obj["metadata"].get("namespace")
        return await self._call("POST", kind.path(namespace), _typed(kind, obj))

    async def update(self, kind: Kind, obj: Object, *, subresource: str | None = None) -> Object:
        """Replace an object. Its resourceVersion, if set, is a precondition."""
        meta = obj["metadata"]
        path = kind.path(meta.get("namespace"), meta["name"], subresource)
        return await self._call("PUT", path, _typed(kind, obj))

    async def patch(
        self,
        kind: Kind,
        name: str,
        namespace: str | None,
        patch: Object,
        *,
        subresource: str | None = None,
    ) -> Object:
        """Apply a merge patch (RFC 7386)."""
        path = kind.path(namespace, name, subresource)
        return await self._call("PATCH", path, patch, content_type=_MERGE_PATCH)

    async def apply(self, kind: Kind, obj: Object, *, manager: str) -> Object:
        """Create or change an object by server-side apply. Takes over conflicting fields, and rejects unknown ones."""
        path = kind.path(obj["metadata"].get("namespace"), obj["metadata"]["name"])
        query = {"fieldManager": manager, "fieldValidation": "Strict", "force": "true"}
        return await self._call("PATCH", path, _typed(kind, obj), query=query, content_type=_APPLY_PATCH)

    async def discover(self, api_version: str) -> Sequence[Kind]:
        """Return the kinds that the server has in a version of a group, such as ``apps/v1``."""
        group, _, version = api_version.rpartition("/")
        resources = (await self._call("GET", f"/apis/{api_version}" if group else f"/api/{version}")).get("resources")
        return [
            Kind(group, version, one["kind"], one["name"], one["namespaced"])
            for one in resources or []
            if "/" not in one["name"]
        ]

    async def delete(
        self,
        kind: Kind,
        name: str,
        namespace: str | None = None,
        *,
        uid: str | None = None,
        resource_version: str | None = None,
        grace_period_s: int | None = None,
        propagation_policy: str | None = None,
    ) -> Object:
        """Delete an object, if its uid and its resource version are the given ones."""
        preconditions = {k: v for k, v in (("uid", uid), ("resourceVersion", resource_version)) if v is not None}
        options: Object = {
            "kind": "DeleteOptions",
            "apiVersion": "v1",
            "gracePeriodSeconds": grace_period_s,
            "propagationPolicy": propagation_policy,
            "preconditions": preconditions or None,
        }
        body = {k: v for k, v in options.items() if v is not None}
        return await self._call("DELETE", kind.path(namespace, name), body)

    async def delete_collection(self, kind: Kind, namespace: str) -> None:
        """Delete all objects of a kind in a namespace."""
        await self._call("DELETE", kind.path(namespace))

    async def evict(self, pod_name: str, namespace: str) -> None:
        """Delete a Pod if its disruption budget allows it. Raises ApiError (429) if not."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod_name}}
        await self._call("POST", POD.path(namespace, pod_name, "eviction"), eviction)

    async def bind(self, pod_name: str, namespace: str, node: str, *, uid: str | None = None) -> None:
        """Assign a Pod to a node. Raises a conflict if it is assigned already."""
        meta: Object = {"name": pod_name, "namespace": namespace}
        if uid is not None:
            meta["uid"] = uid
        target = {"apiVersion": "v1", "kind": "Node", "name": node}
        binding = {"apiVersion": "v1", "kind": "Binding", "metadata": meta, "target": target}
        await self._call("POST", POD.path(namespace, pod_name, "binding"), binding)

    async def create_token(self, account: str, namespace: str, spec: Object) -> str:
        """Return a new token of a ServiceAccount. `spec`: that of a TokenRequest."""
        path = SERVICE_ACCOUNT.path(namespace, account, "token")
        return str((await self._call("POST", path, _typed(TOKEN_REQUEST, {"spec": spec})))["status"]["token"])

    @asynccontextmanager
    async def watch(
        self,
        kind: Kind,
        namespace: str | None = None,
        *,
        resource_version: str,
        label_selector: str = "",
        field_selector: str = "",
        timeout_s: float,
    ) -> AsyncIterator[Watch]:
        """Watch changes after a resource version, for at most `timeout_s` (rounded up to whole seconds)."""
        seconds = max(1, ceil(timeout_s))
        deadline_s = trio.current_time() + seconds + self._timeout_s + _WATCH_SLACK_S
        query = {
            "watch": "true",
            "allowWatchBookmarks": "true",
            "resourceVersion": resource_version,
            "timeoutSeconds": str(seconds),
            "labelSelector": label_selector,
            "fieldSelector": field_selector,
        }
        target = _with_query(kind.path(namespace), query)
        http, headers = self._transport or self._http, self._request_headers
        with trio.move_on_at(deadline_s) as scope:
            self._watches.add(scope)
            try:
                async with http.stream("GET", target, headers=headers, connect_timeout_s=self._timeout_s) as response:
                    self.responses["GET", response.status] += 1
                    if response.status != 200:
                        raise _error(response.status, await response.read())
                    yield Watch(response)
            finally:
                self._watches.discard(scope)
        if scope.cancelled_caught:
            raise ConnectionLost(f"watch of {kind.plural} at {self.server}: silent beyond its timeout, or reset")

    async def _call(
        self,
        method: str,
        path: str,
        body: Object | None = None,
        *,
        query: Mapping[str, str] | None = None,
        content_type: str = _JSON,
    ) -> Object:
        if method != "GET" and not self._may_write():
            raise FencedError(f"{method} {path}: the lease that permits it was not renewed in time")
        begun_s = trio.current_time()
        response: Response = await (self._transport or self._http).request(
            method,
            _with_query(path, query) if query else path,
            body=b"" if body is None else orjson.dumps(body),
            headers=self._request_headers if body is None else {**self._request_headers, "content-type": content_type},
            timeout_s=self._timeout_s,
        )
        self.responses[method, response.status] += 1
        if method not in self.durations_s:
            self.durations_s[method] = Histogram(_DURATIONS_S)
        self.durations_s[method].observe(trio.current_time() - begun_s)
        if response.status >= 400:
            raise _error(response.status, response.body)
        decoded: Object = orjson.loads(response.body)
        return decoded


def add_client_metrics(metrics: Metrics, *clients: KubeClient) -> None:
    """Add the request metrics of clients that use the same server."""
    server = str(clients[0].server)
    responses = sum((client.responses for client in clients), Counter[tuple[str, int]]())
    for (method, code), count in sorted(responses.items()):
        metrics.counter("rest_client_requests_total", count, code=str(code), host=server, method=method)
    for method in sorted({method for client in clients for method in client.durations_s}):
        durations_s = Histogram(_DURATIONS_S)
        for client in clients:
            if method in client.durations_s:
                durations_s.add(client.durations_s[method])
        metrics.histogram("rest_client_request_duration_seconds", durations_s, host=server, verb=method)


def _with_query(path: str, query: Mapping[str, str]) -> str:
    """Add the query parameters that are not empty."""
    text = urlencode({name: value for name, value in query.items() if value})
    return f"{path}?{text}" if text else path


def _typed(kind: Kind, obj: Object) -> Object:
    """Add apiVersion and kind: items of lists lack them, and subresources have their own."""
    return {"apiVersion": kind.api_version, "kind": kind.kind, **obj}


def _error(status: int, body: bytes) -> ApiError:
    try:
        decoded: object = orjson.loads(body)
    except orjson.JSONDecodeError:
        decoded = body.decode(errors="replace")
    return ApiError.from_status(status, decoded)
