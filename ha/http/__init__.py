"""HTTP/1.1 on trio streams: a small server and client, both on httptools.

The same code runs on sockets and on the streams of a simulated world, because it needs only
`trio.abc.HalfCloseableStream`. Rejected alternatives:

* ASGI servers on trio: 15 to 30 times the CPU per request. The maintained one could not be cancelled under a stalled
  reader, and missed disconnects.
* h11: a fifth of the speed of httptools, with the same guarantees about framing.

Modules:

    messages    Request, Response, StreamingResponse, Limits: plain data
    parsing     bytes → messages, sans-IO
    encoding    messages → bytes, pure
    server      serve()
    client      Client, a connection pool for one address, and its errors
"""

from __future__ import annotations

from ha.http.client import (
    Client,
    ConnectError,
    ConnectionLost,
    HttpError,
    ProtocolError,
    RequestTimeout,
    StreamedResponse,
)
from ha.http.messages import Handler, Limits, Log, Request, Response, Send, StreamingResponse, Takeover, Tunnel
from ha.http.server import serve
from ha.tcp import Traffic, accept_forever, is_shortage, peer_of, relay  # the first release had them here

__all__ = [
    "Client",
    "ConnectError",
    "ConnectionLost",
    "Handler",
    "HttpError",
    "Limits",
    "Log",
    "ProtocolError",
    "Request",
    "RequestTimeout",
    "Response",
    "Send",
    "StreamedResponse",
    "StreamingResponse",
    "Takeover",
    "Traffic",
    "Tunnel",
    "accept_forever",
    "is_shortage",
    "peer_of",
    "relay",
    "serve",
]
