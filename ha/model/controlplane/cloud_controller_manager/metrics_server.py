"""Serves the metrics API to a real API server, in place of metrics-server.

Every instance of the cloud-controller-manager serves it, also a standby, so it costs no further process. The API server
authorizes a request before it forwards it. So this server accepts only the certificate of the API server's front proxy.

Each response closes its connection. kube-proxy then chooses an instance for each request, and skips one that is down.
"""

from __future__ import annotations

from contextlib import aclosing

import msgspec
import trio

from ha import http
from ha.model.controlplane.apiserver.computed import computed_response
from ha.model.controlplane.apiserver.discovery import Discovery
from ha.model.controlplane.apiserver.list_options import ListOptions, parse_flag
from ha.model.controlplane.apiserver.negotiation import error_response, json_response
from ha.model.controlplane.apiserver.resource_metrics import ResourceMetrics
from ha.model.controlplane.apiserver.routing import Router
from ha.model.controlplane.candidate import CandidateConfig
from ha.model.kube import errors
from ha.model.kube.client import KubeClient
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import NODE, NODE_METRICS, POD_METRICS, Kind, Object
from ha.world import Address, Credentials, Host, Identity, with_tls

_KINDS = (NODE_METRICS, POD_METRICS)
_ROOT = f"/apis/{NODE_METRICS.api_version}"


class MetricsServerConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    port: int
    tls: Credentials
    """For its port. The authority is that of the front proxy."""
    front_proxy: Identity
    kubelet_tls: Credentials | None


class _RemoteObjects:
    """Implements `resource_metrics.Objects`."""

    def __init__(self, client: KubeClient) -> None:
        self._client = client

    async def read(self, kind: Kind, namespace: str | None, name: str) -> Object:
        return await self._client.get(kind, name, namespace)

    async def list(self, kind: Kind, namespace: str | None, options: ListOptions) -> list[Object]:
        labels, fields = options.label_selector, options.field_selector
        return (await self._client.list(kind, namespace, label_selector=labels, field_selector=fields)).items


class MetricsServer:
    def __init__(self, host: Host, client: KubeClient, config: MetricsServerConfig) -> None:
        self._host, self._front_proxy = host, config.front_proxy
        self._metrics = ResourceMetrics(_RemoteObjects(client), with_tls(host.net, config.kubelet_tls), host.wall_clock)
        self._router = Router(_KINDS)
        self._resources = Discovery([NODE, *_KINDS], host.address).document(_ROOT)  # it needs a kind of the core group

    async def handle(self, request: http.Request) -> http.Response:
        try:
            response = await self._respond(request)
        except ApiError as error:
            response = error_response(request, error)
        except http.HttpError as error:
            response = error_response(request, ApiError(503, "ServiceUnavailable", str(error)))
        return msgspec.structs.replace(response, headers={**response.headers, "Connection": "close"})

    async def _respond(self, request: http.Request) -> http.Response:
        if request.identity != self._front_proxy:
            raise ApiError(403, "Forbidden", "only the API server may use this port")
        if request.path.rstrip("/") == _ROOT:
            assert self._resources is not None
            return json_response(request, self._resources)
        route = self._router.resolve(request.path)
        if route is None:  # the API server then does without OpenAPI and aggregated discovery
            raise errors.no_such_resource()
        route.require(request.method)
        if parse_flag(request.query, "watch"):
            raise errors.method_not_allowed()
        items = await self._metrics.measure(route, request.query)
        return computed_response(request, route, items, {}, self._host.wall_clock)


async def serve_metrics(
    host: Host,
    candidate: CandidateConfig,
    config: MetricsServerConfig,
    *,
    task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Run until cancelled. Started when the server listens."""
    net, api_server = with_tls(host.net, candidate.tls), Address.parse(candidate.api_server)
    client = KubeClient(net, api_server, user_agent="metrics-server", timeout_s=candidate.client_timeout_s)
    async with aclosing(client):
        listener = await host.net.listen(config.port, tls=config.tls)
        await http.serve(listener, MetricsServer(host, client, config).handle, log=host.log, task_status=task_status)
