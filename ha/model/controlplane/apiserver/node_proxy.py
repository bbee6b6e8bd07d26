"""Forwards the requests of ``kubectl logs``, ``exec``, ``attach`` and ``port-forward`` to the pod's kubelet.

The kubelet writes the response. The server relays its bytes, whatever protocol the client has chosen.
"""

from __future__ import annotations

import trio

from ha.http import Request, Response, Tunnel
from ha.http.forwarding import forward
from ha.model.controlplane.apiserver.reading import Reader
from ha.model.controlplane.apiserver.routing import Route
from ha.model.kube import errors
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import NODE, POD, Object
from ha.world import Address, Credentials, Network, Stream, with_tls

PATHS = {"attach": "attach", "exec": "exec", "log": "containerLogs", "portforward": "portForward"}
"""Subresource to path on the kubelet."""
_DIAL_TIMEOUT_S = 5.0
_KUBELET_PORT = 10250


class NodeProxy:
    def __init__(self, reader: Reader, net: Network, kubelet_tls: Credentials | None) -> None:
        self._reader, self._net = reader, net
        self._kubelets = with_tls(net, kubelet_tls)

    async def connect(self, request: Request, route: Route) -> Response | Tunnel:
        """Connect to the kubelet and forward the request. Raises ApiError."""
        assert route.name is not None, "a subresource has a name"
        pod = await self._reader.read(POD, route.namespace, route.name)
        path = f"/{PATHS[route.subresource]}/{route.namespace}/{route.name}"
        if route.subresource != "portforward":
            path += f"/{_container(pod, request.query.get('container', ''))}"
        node = pod["spec"].get("nodeName")
        if not node and route.subresource == "log":
            return Response(204)
        if not node:
            raise errors.bad_request(f"pod {route.name} does not have a host assigned")
        kubelet = await self._dial(await self._reader.read(NODE, None, node))
        try:
            return await forward(request, f"{path}?{request.target.partition('?')[2]}", kubelet, self._net)
        except trio.BrokenResourceError as error:
            raise _unreachable(node, error) from error

    async def _dial(self, node: Object) -> Stream:
        address, name = kubelet_address(node), node["metadata"]["name"]
        with trio.move_on_after(_DIAL_TIMEOUT_S):
            try:
                return await self._kubelets.dial(address)
            except OSError as error:
                raise _unreachable(name, error) from error
        raise _unreachable(name, "timeout")


def kubelet_address(node: Object) -> Address:
    """Return the address at which the kubelet of a node serves requests. Raises ApiError."""
    status = node.get("status") or {}
    addresses = {a["type"]: a["address"] for a in status.get("addresses") or []}
    port = ((status.get("daemonEndpoints") or {}).get("kubeletEndpoint") or {}).get("Port") or _KUBELET_PORT
    if "InternalIP" not in addresses:
        raise _unreachable(node["metadata"]["name"], "it has no InternalIP")
    return Address(addresses["InternalIP"], port)


def _container(pod: Object, wanted: str) -> str:
    """The container that a request concerns. Raises ApiError."""
    spec, name = pod["spec"], pod["metadata"]["name"]
    names = [c["name"] for c in spec.get("containers") or []]
    others = [*(spec.get("initContainers") or []), *(spec.get("ephemeralContainers") or [])]
    every = [*names, *(c["name"] for c in others)]
    if not wanted and len(names) > 1:
        choice = f"choose one of: [{' '.join(names)}]"
        raise errors.bad_request(f"a container name must be specified for pod {name}, {choice}")
    if wanted and wanted not in every:
        raise errors.bad_request(f"container {wanted} is not valid for pod {name}")
    return wanted or str(names[0])


def _unreachable(node: str, why: object) -> ApiError:
    return ApiError(502, "BadGateway", f"error dialing the kubelet of {node}: {why}")
