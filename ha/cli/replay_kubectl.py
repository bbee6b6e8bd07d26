"""Runs kubectl against a simulated cluster.

A port on loopback forwards the requests of kubectl to a simulated API server. Waiting for a request blocks trio,
so virtual time advances only while one is served. Requests change the simulation, so call this only in a fork.

Reads come from the cache of the API server (``resourceVersion=0``). So they work without a quorum, and they show what
this server holds at this moment.
"""

from __future__ import annotations

import select
import socket  # noqa: TID251  (kubectl is outside the simulation)
import subprocess  # noqa: TID251
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urlencode

import orjson
import yaml

from ha.cluster.certificates import issue_certificates
from ha.cluster.ports import API_SERVER
from ha.http import Client, HttpError, Request, Response
from ha.http.encoding import encode_response
from ha.http.messages import Limits
from ha.http.parsing import RequestReader
from ha.model.kube.errors import ApiError, bad_request
from ha.spec import Topology
from ha.world import Address
from ha.world.sim import SimWorld

_POLL_S = 0.02
_TIMEOUT_S = 5.0
_RECEIVE_BYTES = 64 * 1024


async def run_kubectl(world: SimWorld, topology: Topology, nodes: Sequence[str], arguments: Sequence[str]) -> None:
    """Run kubectl with a context for the API server of each node. The first one is the default."""
    async with world.client("kubectl", issue_certificates(world, topology).admin) as host:
        servers = {node: Client(host.net, Address(world.address(node), API_SERVER)) for node in nodes}
        with (
            socket.create_server(("127.0.0.1", 0)) as listener,
            TemporaryDirectory() as directory,
            _start(Path(directory), listener.getsockname()[1], nodes, arguments) as kubectl,
        ):
            while kubectl.poll() is None:
                if select.select([listener], [], [], _POLL_S)[0]:
                    with listener.accept()[0] as connection:
                        await _serve(connection, servers)


def _start(directory: Path, port: int, nodes: Sequence[str], arguments: Sequence[str]) -> subprocess.Popen[bytes]:
    kubeconfig = {
        "clusters": [{"name": node, "cluster": {"server": f"http://127.0.0.1:{port}/{node}"}} for node in nodes],
        "contexts": [{"name": node, "context": {"cluster": node}} for node in nodes],
        "current-context": nodes[0],
    }
    (directory / "config").write_text(yaml.safe_dump(kubeconfig))
    command = ["kubectl", f"--kubeconfig={directory}/config", f"--cache-dir={directory}", *arguments]
    return subprocess.Popen(command, stdin=subprocess.DEVNULL)  # noqa: S603  (the user typed it)


async def _serve(connection: socket.socket, servers: Mapping[str, Client]) -> None:
    """Serve one request."""
    connection.settimeout(_TIMEOUT_S)
    reader = RequestReader(Limits(), "127.0.0.1")
    with suppress(OSError):  # kubectl has ended, or does not use this connection
        while not (reader.requests or reader.closing) and (data := connection.recv(_RECEIVE_BYTES)):
            reader.feed(data)
        if reader.requests:
            response = await _forward(reader.requests[0].request, servers)
            connection.sendall(encode_response(response, date=b"", keep_alive=False, http_1_0=False, head_only=False))


async def _forward(request: Request, servers: Mapping[str, Client]) -> Response:
    if request.method != "GET" or "watch" in request.query:
        return _error(bad_request("a stopped simulation serves only GET requests, and no watches"))
    node, _, path = request.path[1:].partition("/")
    if node not in servers:  # "kubectl get --raw" drops the path of the server's URL
        node, path = next(iter(servers)), request.path[1:]
    target = f"/{path}?{urlencode({'resourceVersion': '0', **request.query})}"
    headers = {"accept": request.headers.get("accept", "*/*")}
    try:
        response = await servers[node].request("GET", target, headers=headers, timeout_s=_TIMEOUT_S)
    except HttpError as error:
        return _error(ApiError(503, "ServiceUnavailable", f"the API server on {node} does not respond: {error}"))
    return Response(response.status, response.body, response.content_type)


def _error(error: ApiError) -> Response:
    return Response(error.status, orjson.dumps(error.to_status()))
