"""Messages to bytes, as pure functions. One message is one bytes object, so it takes one write.

Headers are checked for CR, LF and NUL, so that a header made from user input cannot become two.
"""

from __future__ import annotations

from collections.abc import Mapping
from email.utils import formatdate
from functools import lru_cache
from http import HTTPStatus

from ha.http.messages import Response, StreamingResponse

CONTINUE = b"HTTP/1.1 100 Continue\r\n\r\n"
LAST_CHUNK = b"0\r\n\r\n"
_BODY_METHODS = frozenset({"POST", "PUT", "PATCH"})
_CLOSE = b"connection: close\r\n"
_KEEP = b"connection: keep-alive\r\n"


def _has_no_body(status: int) -> bool:
    return status in {204, 304} or status < 200


def encode_headers(headers: Mapping[str, str]) -> str:
    """Encode header lines. Raises ValueError if one contains a line break or NUL."""
    text = "".join([f"{name}: {value}\r\n" for name, value in headers.items()])
    if text.count("\n") != len(headers) or text.count("\r") != len(headers) or "\0" in text:
        raise ValueError(f"header contains a line break or NUL: {dict(headers)!r}")
    return text


@lru_cache(maxsize=512)
def _status_line(status: int, content_type: str) -> bytes:
    """Return status line and Content-Type. There are few combinations, so they are cached."""
    try:
        reason = HTTPStatus(status).phrase
    except ValueError:
        reason = "Unknown"
    line = f"HTTP/1.1 {status} {reason}\r\n"
    if not _has_no_body(status):
        line += encode_headers({"content-type": content_type})
    return line.encode("latin-1")


@lru_cache(maxsize=32)
def _header_lines(*headers: tuple[str, str]) -> bytes:
    return encode_headers(dict(headers)).encode("latin-1")


@lru_cache(maxsize=16)
def encode_date(second: int) -> bytes:
    """Encode the Date header line. All servers of a simulation share the cached result."""
    return f"date: {formatdate(second, usegmt=True)}\r\n".encode()


def encode_switch(headers: Mapping[str, str]) -> bytes:
    """Encode the response that switches to another protocol."""
    return f"HTTP/1.1 101 Switching Protocols\r\n{encode_headers(headers)}\r\n".encode("latin-1")


def encode_response(response: Response, *, date: bytes, keep_alive: bool, http_1_0: bool, head_only: bool) -> bytes:
    """Encode a response. `date` is a header line or empty. Raises ValueError if a header is invalid."""
    body = response.body
    head = _status_line(response.status, response.content_type) + date
    if response.headers:
        head += _header_lines(*response.headers.items())
    if http_1_0 or not keep_alive:
        head += _KEEP if keep_alive else _CLOSE
    if _has_no_body(response.status):
        return head + b"\r\n"
    if head_only:
        return b"%bcontent-length: %d\r\n\r\n" % (head, len(body))
    return b"%bcontent-length: %d\r\n\r\n%b" % (head, len(body), body)


def encode_stream_head(response: StreamingResponse, *, date: bytes, keep_alive: bool, http_1_0: bool) -> bytes:
    """Encode the head of a streamed response: chunked, or for HTTP/1.0 ended by closing the connection."""
    head = _status_line(response.status, response.content_type) + date
    if response.headers:
        head += _header_lines(*response.headers.items())
    if not keep_alive or http_1_0:
        head += _CLOSE
    if not http_1_0:
        head += b"transfer-encoding: chunked\r\n"
    return head + b"\r\n"


def encode_chunk(piece: bytes) -> bytes:
    """Encode one chunk. It must not be empty, because an empty chunk ends the body."""
    assert piece, "an empty chunk ends the body"
    return b"%x\r\n%b\r\n" % (len(piece), piece)


def encode_request(method: str, target: str, fixed: str, headers: Mapping[str, str], body: bytes) -> bytes:
    """Encode a request. `fixed` are the header lines of the connection, from `encode_headers`."""
    if " " in target or "\r" in target or "\n" in target or "\0" in target or not method.isalpha():
        raise ValueError(f"invalid request line: {method!r} {target!r}")
    head = f"{method} {target} HTTP/1.1\r\n{fixed}"
    if headers:
        head += encode_headers(headers)
    if body or method in _BODY_METHODS:
        if "content-type" not in headers and body:
            head += "content-type: application/json\r\n"
        head += f"content-length: {len(body)}\r\n"
    return (head + "\r\n").encode("latin-1") + body
