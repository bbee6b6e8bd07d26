"""Bytes to messages, on httptools (llhttp). Sans-IO.

Both readers accept bytes in pieces of any size, and never raise. Invalid input becomes data (`rejection`, `error`),
which the driver handles after all messages that were complete before it.

llhttp runs in strict mode. A message with both Content-Length and Transfer-Encoding, bare line feeds or a blank before
a colon is an error, so a request cannot be framed in two ways. llhttp does not limit sizes; the readers do. A header
line that never ends may exceed the limit by one receive buffer.

Most messages arrive in one piece, with a head that was seen before. Both readers remember such heads, and then skip
llhttp and its callbacks. So messages may share their headers, which must not be changed.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from functools import lru_cache
from typing import NamedTuple, TypeVar

import httptools

from ha.http.messages import Limits, Request
from ha.world import Identity


class Rejection(NamedTuple):
    """Why a connection ends: status and message of the last response on it."""

    status: int
    message: str


class Incoming(NamedTuple):
    """A request, and how its connection continues after it."""

    request: Request
    keep_alive: bool
    http_1_0: bool


class _RejectedError(Exception):
    """Stops llhttp from within a callback. The reason is in `RequestReader.rejection`."""


_CACHED_BYTES_MAX = 256
_KNOWN_HEAD_BYTES_MAX, _KNOWN_HEADS_MAX = 512, 512
_T = TypeVar("_T")
_known_responses: dict[bytes, tuple[int, int, dict[str, str]]] = {}
"""The length of the body, the status and the headers, by head."""


@lru_cache(maxsize=16)
def _known_requests(_limits: Limits) -> dict[bytes, tuple[int, str, str, Mapping[str, str]]]:
    """Return the length of the body, the method, the target and the headers, by head."""
    return {}


def _head_of(data: bytes | bytearray) -> bytes:
    """Return the head with which a message begins. Empty: it is incomplete, or too long to remember."""
    end = data.find(b"\r\n\r\n", 0, _KNOWN_HEAD_BYTES_MAX)
    return bytes(data[: end + 4]) if end > 0 else b""


def _remember(known: dict[bytes, _T], head: bytes, parsed: _T) -> None:
    if len(known) >= _KNOWN_HEADS_MAX:
        known.clear()
    known[head] = parsed


def _decode_header(name: bytes, value: bytes) -> tuple[str, str]:
    return name.decode("latin-1").lower(), value.decode("latin-1").strip()


_decode_short_header = lru_cache(maxsize=512)(_decode_header)


def _add_header(headers: dict[str, str], name: bytes, value: bytes) -> None:
    """Add a header. Repeated headers are joined, as RFC 9110 5.3 allows."""
    key, text = (_decode_short_header if len(value) < _CACHED_BYTES_MAX else _decode_header)(name, value)
    headers[key] = f"{headers[key]}, {text}" if key in headers else text


def _is_same_origin(origin: str, host: str) -> bool:
    """Whether a web page comes from this server.

    Browsers let every page send requests to servers on this machine, and name its origin. The host must be an IP
    address or localhost, because a foreign page can let its own name point to this machine (DNS rebinding).
    """
    name = host.rpartition(":")[0] or host
    return origin in (f"http://{host}", f"https://{host}") and (
        name == "localhost" or name.replace(".", "").isdecimal()
    )


class RequestReader:
    """The server's side of one connection: `feed` bytes, take `requests` from the left.

    * `closing`: no more requests will follow those in the queue, because the client asked to close or `rejection` is
      set.
    * `wants_continue`: the client waits for ``100 Continue`` before it sends a body.
    * `in_message`, `in_head`: a request, or its head, is incomplete.
    """

    __slots__ = (
        "_body",
        "_body_bytes",
        "_head_bytes",
        "_header_bytes",
        "_headers",
        "_is_upgrade",
        "_known",
        "_limits",
        "_parser",
        "_peer",
        "_url",
        "closing",
        "identity",
        "in_head",
        "in_message",
        "rejection",
        "requests",
        "rest",
        "wants_continue",
    )

    def __init__(self, limits: Limits, peer: str = "") -> None:
        self.requests: deque[Incoming] = deque()
        self.rejection: Rejection | None = None
        self.closing = self.in_message = self.in_head = self.wants_continue = self._is_upgrade = False
        self.rest = b""
        self._limits, self._known = limits, _known_requests(limits)
        self._header_bytes = limits.header_bytes
        self._peer = peer
        self.identity: Identity | None = None
        self._parser = httptools.HttpRequestParser(self)
        self._head_bytes = self._body_bytes = 0
        self._url = b""
        self._headers: dict[str, str] = {}
        self._body: list[bytes] = []

    def feed(self, data: bytes | bytearray) -> None:
        """Parse bytes from the client. Bytes after the last request of a connection are ignored.

        Those after a request to switch the protocol are kept in `rest`, up to the limit of a body.
        """
        if self.closing:
            if self._is_upgrade and len(self.rest) <= self._limits.body_bytes:
                self.rest += data
            return
        head = b"" if self.in_message or self.requests else _head_of(data)
        if (known := self._known.get(head)) is not None and len(data) == len(head) + known[0]:
            request = Request(known[1], known[2], known[3], bytes(data[len(head) :]), self._peer, self.identity)
            self.requests.append(Incoming(request, keep_alive=True, http_1_0=False))
            return
        self._parse(data)
        if head and self.requests and self.rejection is None:
            request, keep_alive, http_1_0 = self.requests[0]
            if keep_alive and not http_1_0 and len(data) == len(head) + len(request.body):  # chunks would take more
                _remember(self._known, head, (len(request.body), request.method, request.target, request.headers))

    def _parse(self, data: bytes | bytearray) -> None:
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserUpgrade as upgrade:
            self.closing = self._is_upgrade = True
            self.rest += data[upgrade.args[0] :]
        except httptools.HttpParserError as error:
            if not self.closing:
                self._set_rejection(400, str(error))
        if self.in_head and not self.closing:
            self._head_bytes += len(data)
            if self._head_bytes > 2 * self._limits.header_bytes:
                self._set_rejection(431, "request header too large")

    def discard(self) -> None:
        """Free all bodies. Reader and parser form a reference cycle, which only a garbage collection would free."""
        self.requests.clear()
        self._body.clear()

    def _set_rejection(self, status: int, message: str) -> None:
        self.rejection = Rejection(status, message)
        self.closing = True
        self._body.clear()

    def _reject(self, status: int, message: str) -> None:
        self._set_rejection(status, message)
        raise _RejectedError(message)

    def _reject_head(self) -> None:
        self._reject(431, f"request header exceeds {self._limits.header_bytes} bytes")

    # httptools calls these.

    def on_message_begin(self) -> None:
        self.in_message = self.in_head = True
        self._head_bytes = self._body_bytes = 0
        self._url = b""
        self._headers = {}
        self._body = []

    def on_url(self, piece: bytes) -> None:
        self._url += piece
        self._head_bytes += len(piece)
        if self._head_bytes > self._header_bytes:
            self._reject_head()

    def on_header(self, name: bytes, value: bytes) -> None:
        self._head_bytes += len(name) + len(value) + 4
        if self._head_bytes > self._header_bytes:
            self._reject_head()
        if not self.in_head:
            return  # ignore trailers
        _add_header(self._headers, name, value)

    def on_headers_complete(self) -> None:
        """Reject the request now if its body need not be read."""
        self.in_head = False
        headers = self._headers
        http_1_1 = self._parser.get_http_version() == "1.1"
        if http_1_1 and "host" not in headers:
            self._reject(400, "missing Host header")
        if "origin" in headers and not _is_same_origin(headers["origin"], headers.get("host", "")):
            self._reject(403, f"requests from web pages of {headers['origin']} are not allowed")
        if int(headers.get("content-length", 0)) > self._limits.body_bytes:
            self._reject(413, f"request body exceeds {self._limits.body_bytes} bytes")
        if http_1_1 and headers.get("expect", "").lower() == "100-continue":
            self.wants_continue = True

    def on_body(self, piece: bytes) -> None:
        self.wants_continue = False
        self._body_bytes += len(piece)
        if self._body_bytes > self._limits.body_bytes:
            self._reject(413, f"request body exceeds {self._limits.body_bytes} bytes")
        self._body.append(piece)

    def on_message_complete(self) -> None:
        self.in_message = self.wants_continue = False
        parser, body = self._parser, self._body
        keep_alive = parser.should_keep_alive() and not parser.should_upgrade()
        request = Request(
            parser.get_method().decode("latin-1"),
            self._url.decode("latin-1"),
            self._headers,
            b"".join(body),
            self._peer,
            self.identity,
        )
        body.clear()
        self.requests.append(Incoming(request, keep_alive, parser.get_http_version() == "1.0"))
        self.closing = not keep_alive


_RESPONSE_HEAD_BYTES = 128 * 1024
"""Also bounds the time to join repeated headers, which is quadratic."""


class ResponseReader:
    """The client's side of one connection: `expect` a response, `feed` bytes until `complete` or `error`.

    `status` is 0 until the head has been read. Pieces of the body collect in `body`. Interim (1xx) responses are
    skipped. A body without a length ends with the connection (`finish`).
    """

    __slots__ = (
        "_framed",
        "_head_bytes",
        "_head_only",
        "_parser",
        "body",
        "complete",
        "error",
        "headers",
        "keep_alive",
        "status",
    )

    def __init__(self) -> None:
        self.expect(head_only=False)
        self._parser = httptools.HttpResponseParser(self)

    def expect(self, *, head_only: bool) -> None:
        """Prepare for the response to the next request. `head_only`: the request was HEAD, so no body follows."""
        self.status = 0
        self.headers: dict[str, str] = {}
        self.body: list[bytes] = []
        self.complete = self.keep_alive = self._framed = False
        self.error: str | None = None
        self._head_only = head_only
        self._head_bytes = 0

    @property
    def started(self) -> bool:
        """Whether any byte of the response has arrived."""
        return self._head_bytes > 0

    def feed(self, data: bytes | bytearray) -> None:
        """Parse bytes from the server."""
        head = b"" if self._head_bytes or self._head_only else _head_of(data)
        if (known := _known_responses.get(head)) is not None and len(data) == len(head) + known[0]:
            _, self.status, self.headers = known
            self._head_bytes, self.body = len(head), [bytes(data[len(head) :])] if known[0] else []
            self.complete = self.keep_alive = self._framed = True
            return
        self._parse(data)
        if head and self.keep_alive and len(data) == len(head) + (length := sum(map(len, self.body))):
            _remember(_known_responses, head, (length, self.status, self.headers))

    def _parse(self, data: bytes | bytearray) -> None:
        if not self.status:
            self._head_bytes += len(data)
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserUpgrade:
            self.error = "the server switched protocols"
        except httptools.HttpParserError as error:
            if self.complete:
                self.keep_alive = False  # bytes after the response
            else:
                self.error = str(error)
        if not self.status and self._head_bytes > _RESPONSE_HEAD_BYTES:
            self.error = "response header too large"

    def finish(self) -> bool:
        """Handle the end of the connection. Returns whether it properly ended the response."""
        self.keep_alive = False
        if self.status and not self._framed and self.error is None:
            self.complete = True
        return self.complete

    # httptools calls these.

    def on_message_begin(self) -> None:
        if self.complete:
            raise httptools.HttpParserError("unexpected response")
        self.headers = {}

    def on_header(self, name: bytes, value: bytes) -> None:
        if self.status:
            return  # ignore trailers
        _add_header(self.headers, name, value)

    def on_headers_complete(self) -> None:
        status = self._parser.get_status_code()
        if status < 200:  # interim
            return
        headers = self.headers
        self.status = status
        self._framed = (
            "content-length" in headers
            or "chunked" in headers.get("transfer-encoding", "").lower()
            or status in {204, 304}
        )
        if self._head_only:
            # llhttp expects a body, so this connection cannot be reused.
            self.complete = True

    def on_body(self, piece: bytes) -> None:
        if not self._head_only:
            self.body.append(piece)

    def on_message_complete(self) -> None:
        if self.status:
            if not self._head_only:
                self.keep_alive = self._parser.should_keep_alive()
            self.complete = True
