"""Forwards a request to another server, and relays everything that follows in both directions.

So the other server writes the response, and may switch to any protocol.
"""

from __future__ import annotations

from functools import partial

import trio

from ha.http.encoding import encode_headers
from ha.http.messages import Request, Tunnel
from ha.tcp import relay
from ha.world import Network, Stream

_CLOSE_TIMEOUT_S = 10.0
_DROPPED = frozenset({"authorization", "content-length", "transfer-encoding"})


class _Traffic:
    """Bytes that were relayed. Nothing reports them."""

    bytes_in = bytes_out = 0


async def forward(request: Request, target: str, server: Stream, net: Network) -> Tunnel:
    """Send a request without a body to `server`, which belongs to the tunnel from then on. Raises BrokenResourceError.

    Unless the server accepts an upgrade, the connection ends with the response.
    """
    headers = {name: value for name, value in request.headers.items() if name not in _DROPPED}
    headers["connection"] = "Upgrade, close" if "upgrade" in headers else "close"
    headers["content-length"] = "0"
    try:
        await server.send_all(f"{request.method} {target} HTTP/1.1\r\n{encode_headers(headers)}\r\n".encode("latin-1"))
    except BaseException:
        await trio.aclose_forcefully(server)
        raise
    return Tunnel(partial(_relay, net, server))


async def _relay(net: Network, server: Stream, client: Stream, sent: bytes) -> None:
    try:
        if sent:
            await server.send_all(sent)
        await relay(net, client, server, _Traffic(), close_timeout_s=_CLOSE_TIMEOUT_S)
    finally:
        await trio.aclose_forcefully(server)
