"""Forwards requests for the subresource ``proxy`` to a Pod, a Service or the kubelet of a Node.

A name may have the form ``[scheme:]name[:port]``. For a Service, the server chooses one of the ready endpoints.
"""

from __future__ import annotations

from contextlib import aclosing
from urllib.parse import quote

from ha.http import Client, HttpError, Request, Response
from ha.model.controlplane.apiserver.node_proxy import kubelet_address
from ha.model.controlplane.apiserver.reading import Reader
from ha.model.controlplane.apiserver.registry import Registry
from ha.model.controlplane.apiserver.routing import Route
from ha.model.kube import errors
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import ENDPOINTS, NODE, POD, Object
from ha.world import Address, Credentials, Network, with_tls

_TIMEOUT_S = 30.0
_DROPPED = frozenset({"authorization", "connection", "content-length", "host", "transfer-encoding", "upgrade"})
_DEFAULT_PORT = 80
_PATH_CHARACTERS = "/:@!$&'()*+,;=~"


class Proxy:
    def __init__(self, registry: Registry, reader: Reader, net: Network, kubelet_tls: Credentials | None) -> None:
        self._registry, self._reader, self._net = registry, reader, net
        self._kubelets = with_tls(net, kubelet_tls)

    async def forward(self, request: Request, route: Route) -> Response:
        """Return the response of the server behind an object. Raises ApiError."""
        address = await self._find(route)
        path = "/" + quote(route.proxied_path, safe=_PATH_CHARACTERS)
        if route.proxied_path and request.path.endswith("/"):
            path += "/"
        query = request.target.partition("?")[2]
        headers = {name: value for name, value in request.headers.items() if name not in _DROPPED}
        net = self._kubelets if route.kind == NODE else self._net
        async with aclosing(Client(net, address, headers=headers, max_idle=0)) as client:
            try:
                target = f"{path}?{query}" if query else path
                response = await client.request(request.method, target, body=request.body, timeout_s=_TIMEOUT_S)
            except HttpError as error:
                raise _unavailable(f"error trying to reach service: {error}") from error
        kept = {name: value for name, value in response.headers.items() if name not in {*_DROPPED, "content-type"}}
        return Response(response.status, response.body, response.content_type, kept)

    async def _find(self, route: Route) -> Address:
        """Return the address of the server behind an object."""
        name, port = _split(route.name or "")
        if route.kind == NODE:
            return kubelet_address(await self._reader.read(NODE, None, name))
        if route.kind == POD:
            pod = await self._reader.read(POD, route.namespace, name)
            ip = (pod.get("status") or {}).get("podIP")
            if not ip:
                raise errors.bad_request(f"pod {name} has no IP address yet")
            return Address(ip, _port_of_pod(pod, port))
        return await self._find_endpoint(await self._reader.read(route.kind, route.namespace, name), port)

    async def _find_endpoint(self, service: Object, wanted: str) -> Address:
        """Return a ready endpoint of a Service. `wanted`: the name or number of its port. Default: the first port."""
        meta, ports = service["metadata"], service["spec"].get("ports") or []
        port = next((p for p in ports if wanted in {"", p.get("name"), str(p["port"])}), None)
        if port is None:
            raise _unavailable(f'no service port "{wanted}" found for service "{meta["name"]}"')
        endpoints = await self._reader.read(ENDPOINTS, meta["namespace"], meta["name"])
        found = [
            Address(address["ip"], declared["port"])
            for subset in endpoints.get("subsets") or []
            for declared in subset.get("ports") or []
            for address in subset.get("addresses") or []
            if declared.get("name", "") == port.get("name", "")
        ]
        if not found:
            raise _unavailable(f'no endpoints available for service "{meta["name"]}"')
        return self._registry.random.choice(found)


def _split(name: str) -> tuple[str, str]:
    """Return the name and the port of ``[scheme:]name[:port]``. Raises ApiError."""
    match name.split(":"):
        case [name]:
            return name, ""
        case [name, port] | ["http" | "", name, port]:
            return name, port
    raise errors.bad_request(f"invalid service request {name!r}: only http is supported")


def _port_of_pod(pod: Object, wanted: str) -> int:
    ports = [port for container in pod["spec"]["containers"] for port in container.get("ports") or []]
    if not wanted:
        return int(ports[0]["containerPort"]) if ports else _DEFAULT_PORT
    named = next((port["containerPort"] for port in ports if port.get("name") == wanted), wanted)
    if not str(named).isdecimal() or len(str(named)) > 5 or not 0 < int(named) < 65536:
        raise errors.bad_request(f"invalid port {wanted!r}")
    return int(named)


def _unavailable(message: str) -> ApiError:
    return ApiError(503, "ServiceUnavailable", message)
