"""The client's side of one gRPC call. The kubelet uses it for probes.

The connection serves only this call, and each message fits in one frame. So there is no flow control.
"""

from __future__ import annotations

from urllib.parse import unquote

from ha.grpc import frames
from ha.grpc.hpack import HeaderDecoder, HpackError, encode_headers
from ha.grpc.status import INTERNAL, OK, UNKNOWN, StatusError
from ha.world import Stream

_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_RECEIVE_BYTES = 64 << 10
_HEADERS_BYTES_MAX = 64 << 10
_PREFIX_BYTES = 5


async def request(stream: Stream, path: str, message: bytes, *, authority: str) -> bytes:
    """Return the response to a call on a new connection. `path`: ``/package.Service/Method``.

    Raises StatusError if the call fails, and what the stream raises.
    """
    headers = [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", path),
        (":authority", authority),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
    ]
    block, data = encode_headers(headers), b"\0" + len(message).to_bytes(4) + message
    await stream.send_all(
        _PREFACE
        + _frame(frames.SETTINGS, 0, 0, b"")
        + _frame(frames.HEADERS, frames.END_HEADERS, 1, block)
        + _frame(frames.DATA, frames.END_STREAM, 1, data)
    )
    return await _Response(stream).receive()


class _Response:
    def __init__(self, stream: Stream) -> None:
        self._stream = stream
        self._received = bytearray()
        self._decoder = HeaderDecoder(list_bytes=_HEADERS_BYTES_MAX)
        self._headers: dict[str, str] = {}
        self._block = b""

    async def receive(self) -> bytes:
        """Return the message of the response. Raises StatusError."""
        body, is_last, is_complete = b"", False, False
        while not is_complete:
            kind, flags, payload = await self._next_frame()
            if kind in (frames.SETTINGS, frames.PING) and not flags & frames.ACK:
                await self._stream.send_all(_frame(kind, frames.ACK, 0, payload if kind == frames.PING else b""))
            elif kind == frames.DATA:
                body += _without_padding(flags, payload)
            elif kind in (frames.HEADERS, frames.CONTINUATION):
                self._add_headers(kind, flags, payload)
            elif kind in (frames.RST_STREAM, frames.GOAWAY):
                raise StatusError(INTERNAL, "the server ended the call without a status")
            is_last |= kind in (frames.DATA, frames.HEADERS) and bool(flags & frames.END_STREAM)
            is_complete = is_last and (kind == frames.DATA or bool(flags & frames.END_HEADERS))
        code = self._headers.get("grpc-status", "")
        if code != str(OK):
            message = unquote(self._headers.get("grpc-message", "")) or f"HTTP status {self._headers.get(':status')}"
            raise StatusError(int(code) if code.isdecimal() else UNKNOWN, message)
        return body[_PREFIX_BYTES:]

    async def _next_frame(self) -> tuple[int, int, bytes]:
        """Return the type, the flags and the payload of a frame."""
        header = await self._take(frames.HEADER.size)
        length_and_kind, flags, _ = frames.HEADER.unpack(header)
        length, kind = divmod(length_and_kind, 256)
        return kind, flags, await self._take(length)

    async def _take(self, length: int) -> bytes:
        while len(self._received) < length:
            data = await self._stream.receive_some(_RECEIVE_BYTES)
            if not data:
                raise StatusError(INTERNAL, "the server closed the connection")
            self._received += data
        taken = bytes(self._received[:length])
        del self._received[:length]
        return taken

    def _add_headers(self, kind: int, flags: int, payload: bytes) -> None:
        if kind == frames.HEADERS:
            payload = _without_padding(flags, payload)
            self._block = payload[5:] if flags & frames.HAS_PRIORITY else payload
        else:
            self._block += payload
        if flags & frames.END_HEADERS:
            try:
                self._headers.update(self._decoder.decode(self._block))
            except HpackError as error:
                raise StatusError(INTERNAL, str(error)) from error


def _without_padding(flags: int, payload: bytes) -> bytes:
    return payload[1 : len(payload) - payload[0]] if flags & frames.PADDED and payload else payload


def _frame(kind: int, flags: int, stream_id: int, payload: bytes) -> bytes:
    return frames.encode_header(len(payload), kind, flags, stream_id) + payload
