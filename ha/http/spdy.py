"""The server's side of SPDY/3.1, which kubectl uses for ``exec`` and ``port-forward``.

Only the frames that Kubernetes' clients (github.com/moby/spdystream) send matter. They use no flow control: an unread
stream blocks its whole connection.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Mapping
from typing import Protocol

import trio

from ha.http.encoding import encode_switch
from ha.http.messages import Request
from ha.world import Stream

_VERSION_HEADER = "x-stream-protocol-version"
_RECEIVE_BYTES = 64 * 1024
_WORDS = (
    "options|head|post|put|delete|trace|accept|accept-charset|accept-encoding|accept-language|accept-ranges|age|allow|"
    "authorization|cache-control|connection|content-base|content-encoding|content-language|content-length|"
    "content-location|content-md5|content-range|content-type|date|etag|expect|expires|from|host|if-match|"
    "if-modified-since|if-none-match|if-range|if-unmodified-since|last-modified|location|max-forwards|pragma|"
    "proxy-authenticate|proxy-authorization|range|referer|retry-after|server|te|trailer|transfer-encoding|upgrade|"
    "user-agent|vary|via|warning|www-authenticate|method|get|status|200 OK|version|HTTP/1.1|url|public|set-cookie|"
    "keep-alive|origin"
)
_PHRASES = (
    "100101201202205206300302303304305306307402405406407408409410411412413414415416417502504505203 Non-Authoritative "
    "Information204 No Content301 Moved Permanently400 Bad Request401 Unauthorized403 Forbidden404 Not Found500 "
    "Internal Server Error501 Not Implemented503 Service UnavailableJan Feb Mar Apr May Jun Jul Aug Sept Oct Nov Dec "
    "00:00:00 Mon, Tue, Wed, Thu, Fri, Sat, Sun, GMTchunked,text/html,image/png,image/jpg,image/gif,application/xml,"
    "application/xhtml+xml,text/plain,text/javascript,publicprivatemax-age=gzip,deflate,sdchcharset=utf-8charset="
    "iso-8859-1,utf-,*,enq=0."
)
DICTIONARY = b"".join(len(word).to_bytes(4, "big") + word.encode() for word in _WORDS.split("|")) + _PHRASES.encode()
"""What the compression of headers starts with (SPDY/3, section 2.6.10.1)."""

_VERSION = 0x8003
_SYN_STREAM, _SYN_REPLY, _RST_STREAM, _PING, _GOAWAY = 1, 2, 3, 6, 7
_FIN = 1
_MAX_HEADER_BYTES = 64 * 1024
_QUEUED = 16
"""Pieces of data that a stream holds until they are read."""


class SpdyError(Exception):
    """The client violates the protocol."""


class Transport(Protocol):
    """What carries the bytes: a connection, or a WebSocket."""

    async def receive(self) -> bytes | None:
        """The next bytes, None at the end. A WebSocket may send empty messages."""
        ...

    async def send(self, message: bytes) -> None: ...


class _Connection:
    """Implements `Transport` on a connection."""

    def __init__(self, stream: Stream, received: bytes) -> None:
        self._stream, self._received = stream, received

    async def receive(self) -> bytes | None:
        data, self._received = self._received, b""
        return data or bytes(await self._stream.receive_some(_RECEIVE_BYTES)) or None

    async def send(self, message: bytes) -> None:
        await self._stream.send_all(message)


def offered_spdy_protocols(request: Request) -> list[str]:
    """What a client offers to speak over SPDY. Empty: the request is not for SPDY."""
    if request.headers.get("upgrade", "").lower() != "spdy/3.1":
        return []
    return [name.strip() for name in request.headers.get(_VERSION_HEADER, "").split(",")]


async def accept_spdy(protocol: str, stream: Stream, received: bytes) -> SpdySession:
    """Accept a protocol. `received`: what the client has already sent. Raises BrokenResourceError."""
    headers = {"connection": "Upgrade", "upgrade": "SPDY/3.1", _VERSION_HEADER: protocol}
    await stream.send_all(encode_switch(headers))
    return SpdySession(_Connection(stream, received))


class SpdyStream:
    """One stream that the client has opened."""

    def __init__(self, session: SpdySession, number: int, headers: Mapping[str, str]) -> None:
        self.headers = headers
        self._session, self._number = session, number
        self._queue, self._received = trio.open_memory_channel[bytes](_QUEUED)
        self._is_closed = False

    async def receive(self) -> bytes:
        """The next data, empty at the end."""
        try:
            return await self._received.receive()
        except (trio.EndOfChannel, trio.ClosedResourceError):
            return b""

    async def send(self, data: bytes) -> None:
        """Raises BrokenResourceError."""
        if data and not self._is_closed:
            await self._session.send_data(self._number, 0, data)

    async def close(self) -> None:
        """End the direction to the client."""
        if not self._is_closed:
            self._is_closed = True
            await self._session.send_data(self._number, _FIN, b"")

    async def feed(self, data: bytes, *, is_last: bool) -> None:
        """Accept data from the client."""
        if data:
            try:
                await self._queue.send(data)
            except (trio.BrokenResourceError, trio.ClosedResourceError):
                return
        if is_last:
            self._queue.close()

    def discard(self) -> None:
        """Ignore what the client still sends."""
        self._received.close()


class SpdySession:
    """Accepts the streams of a client. `run` must run as long as the session."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._buffer = bytearray()
        self._streams: dict[int, SpdyStream] = {}
        self._opened, self.opened = trio.open_memory_channel[SpdyStream](_QUEUED)
        """New streams. It ends with the session."""
        self._inflate = zlib.decompressobj(zdict=DICTIONARY)
        self._deflate = zlib.compressobj(zdict=DICTIONARY)
        self._sending = trio.Lock()

    async def run(self) -> None:
        """Handle frames until the client disconnects. Raises SpdyError, BrokenResourceError."""
        try:
            while True:
                while (frame := self._take_frame()) is not None:
                    if not await self._handle(*frame):
                        return
                data = await self._transport.receive()
                if data is None:
                    return
                self._buffer += data
        finally:
            self._opened.close()
            for stream in self._streams.values():
                with trio.CancelScope(shield=True):
                    await stream.feed(b"", is_last=True)

    async def send_data(self, number: int, flags: int, data: bytes) -> None:
        """Send data on a stream."""
        await self._send(struct.pack(">II", number, flags << 24 | len(data)) + data)

    async def _send(self, frame: bytes) -> None:
        async with self._sending:
            await self._transport.send(frame)

    def _take_frame(self) -> tuple[int, int, bytes] | None:
        """Remove the first frame from the buffer: its first word, flags, and payload. None: it is incomplete."""
        if len(self._buffer) < 8:
            return None
        first, second = struct.unpack_from(">II", self._buffer)
        size = second & 0xFFFFFF
        if len(self._buffer) < 8 + size:
            return None
        payload = bytes(self._buffer[8 : 8 + size])
        del self._buffer[: 8 + size]
        return first, second >> 24, payload

    async def _handle(self, first: int, flags: int, payload: bytes) -> bool:
        """Handle a frame. Returns whether the session continues."""
        if first < 1 << 31:
            if (stream := self._streams.get(first)) is not None:
                await stream.feed(payload, is_last=bool(flags & _FIN))
            return True
        if first >> 16 != _VERSION:
            raise SpdyError(f"not a frame of SPDY/3: {first:08x}")
        match first & 0xFFFF:
            case 1:  # SYN_STREAM
                await self._open_stream(flags, payload)
            case 3:  # RST_STREAM
                if (stream := self._streams.pop(int.from_bytes(payload[:4], "big"), None)) is not None:
                    await stream.feed(b"", is_last=True)
            case 6:  # PING
                await self._send(struct.pack(">HHI", _VERSION, _PING, len(payload)) + payload)
            case 7:  # GOAWAY
                return False
        return True

    async def _open_stream(self, flags: int, payload: bytes) -> None:
        number = int.from_bytes(payload[:4], "big")
        stream = self._streams[number] = SpdyStream(self, number, self._read_headers(payload[10:]))
        block = self._deflate.compress(bytes(4)) + self._deflate.flush(zlib.Z_SYNC_FLUSH)  # no headers
        await self._send(struct.pack(">HHII", _VERSION, _SYN_REPLY, 4 + len(block), number) + block)
        if flags & _FIN:
            await stream.feed(b"", is_last=True)
        await self._opened.send(stream)

    def _read_headers(self, block: bytes) -> dict[str, str]:
        try:
            data = self._inflate.decompress(block, _MAX_HEADER_BYTES)
            (count,) = struct.unpack_from(">I", data)
            texts, position = [], 4
            for _ in range(2 * count):
                (size,) = struct.unpack_from(">I", data, position)
                texts.append(data[position + 4 : position + 4 + size].decode("latin-1"))
                position += 4 + size
        except (zlib.error, struct.error) as error:
            raise SpdyError(f"malformed headers: {error}") from error
        return dict(zip((name.lower() for name in texts[::2]), texts[1::2], strict=True))
