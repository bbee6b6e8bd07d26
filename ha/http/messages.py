"""Requests, responses, and the limits of a server.

Requests and responses are frozen msgspec structs: one is built per request, at a quarter of the cost of a frozen
dataclass. Request bodies are complete, bounded by `Limits.body_bytes`, because every request of the Kubernetes and etcd
APIs is one document. Response bodies may be streams, because watches are.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import TypeAlias
from urllib.parse import parse_qsl, unquote

import msgspec

from ha.world import Identity, Stream

Send: TypeAlias = Callable[[bytes], Awaitable[None]]
"""Sends one piece of a streamed body, and returns when the transport has accepted it. One caller at a time."""

Log: TypeAlias = Callable[..., None]
"""``log(message, **fields)``, as `ha.world.Host.log`."""


class Request(msgspec.Struct, frozen=True):
    """A complete request. `target` is as sent, with the query. Header names are lower case."""

    method: str
    target: str
    headers: Mapping[str, str] = {}
    body: bytes = b""
    peer: str = ""
    """Address of the client as ``ip:port`` if the transport knows it, for logs."""
    identity: Identity | None = None
    """The subject of the client's verified certificate. None: it sent none, or the connection has no TLS."""

    @property
    def path(self) -> str:
        """The percent-decoded path, without query, and without scheme and authority if the target is absolute."""
        path = self.target.partition("?")[0]
        if not path.startswith("/") and "://" in path:
            path = "/" + path.partition("://")[2].partition("/")[2]
        return unquote(path) if "%" in path else path

    @property
    def query(self) -> dict[str, str]:
        """The decoded query parameters. If a name is repeated, the last value counts. Blank values are kept."""
        text = self.target.partition("?")[2]
        return dict(parse_qsl(text, keep_blank_values=True)) if text else {}


class Response(msgspec.Struct, frozen=True):
    """A complete response. The server adds Content-Length, Date and Connection."""

    status: int
    body: bytes = b""
    content_type: str = "application/json"
    headers: Mapping[str, str] = {}


class StreamingResponse(msgspec.Struct, frozen=True):
    """A response whose body `source` writes while it is being sent, one chunk per call of its `Send`.

    The server sends the head before it runs `source`, and cancels `source` when the client disconnects. When `source`
    returns, the body ends properly. When it raises, the connection is cut, so the client detects the error.
    """

    status: int
    source: Callable[[Send], Awaitable[None]]
    content_type: str = "application/json"
    headers: Mapping[str, str] = {}


Takeover: TypeAlias = Callable[[Stream, bytes], Awaitable[None]]
"""Serves a connection that no longer speaks HTTP/1.1, until it ends. The bytes are those that the client has sent."""


class Tunnel(msgspec.Struct, frozen=True):
    """The last response on a connection: `takeover` writes it and continues in another protocol, such as WebSocket."""

    takeover: Takeover
    status: int = 101
    """For metrics."""


Handler: TypeAlias = Callable[[Request], Awaitable[Response | StreamingResponse | Tunnel]]


class Limits(msgspec.Struct, frozen=True, kw_only=True):
    """Limits of a server. Timeouts equal kube-apiserver's where it has the same one."""

    header_bytes: int = 64 * 1024
    """Maximum size of request line and headers; above it 431."""
    body_bytes: int = 3 * 1024 * 1024
    """Maximum size of a body; above it 413. kube-apiserver accepts 3 MiB."""
    head_timeout_s: float = 32.0
    """From the first byte of a request until its head is complete, and between two pieces of its body; then 408."""
    idle_timeout_s: float = 90.0
    """Without a request the connection is closed after this time."""
    send_timeout_s: float = 15.0
    """A client that accepts no byte for this time is disconnected."""
    linger_s: float = 1.0
    """How long a rejected client may continue to send before the connection is closed."""
    pipelined: int = 16
    """Requests that are read ahead of the current one. Then the client has to wait."""
