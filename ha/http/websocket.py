"""The server's side of WebSocket (RFC 6455), for connections that a handler takes over."""

from __future__ import annotations

import struct
from base64 import b64encode
from hashlib import sha1

import trio

from ha.http.encoding import encode_switch
from ha.http.messages import Request
from ha.world import Stream

_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
_CONTINUATION, _TEXT, _BINARY, _CLOSE, _PING, _PONG = 0, 1, 2, 8, 9, 10
_MAX_MESSAGE_BYTES = 32 << 20
_SEND_BYTES = 32 * 1024
"""Some clients reject messages above 64 KiB."""
_RECEIVE_BYTES = 64 * 1024


class WebSocketError(Exception):
    """The client violates the protocol."""


def offered_protocols(request: Request) -> list[str]:
    """The subprotocols that a client offers, its favourite first. Empty: the request is not for a WebSocket."""
    if request.headers.get("upgrade", "").lower() != "websocket" or "sec-websocket-key" not in request.headers:
        return []
    return [name.strip() for name in request.headers.get("sec-websocket-protocol", "").split(",")]


async def accept_websocket(request: Request, protocol: str, stream: Stream, received: bytes) -> WebSocket:
    """Accept a subprotocol. `received`: what the client has already sent. Raises BrokenResourceError."""
    digest = sha1((request.headers["sec-websocket-key"] + _GUID).encode()).digest()  # noqa: S324  (as the RFC demands)
    headers = {
        "connection": "Upgrade",
        "upgrade": "websocket",
        "sec-websocket-accept": b64encode(digest).decode(),
        **({"sec-websocket-protocol": protocol} if protocol else {}),
    }
    await stream.send_all(encode_switch(headers))
    return WebSocket(stream, received)


class WebSocket:
    """Sends and receives whole binary messages. One task may receive, and others may send."""

    def __init__(self, stream: Stream, received: bytes) -> None:
        """`received`: what the client has already sent."""
        self._stream = stream
        self._buffer = bytearray(received)
        self._sending = trio.Lock()

    async def receive(self) -> bytes | None:
        """Return the next message, None at the end. Raises WebSocketError, BrokenResourceError."""
        message = b""
        while True:
            frame = await self._receive_frame()
            if frame is None:
                return None
            opcode, is_final, payload = frame
            if opcode == _CLOSE:
                return None
            if opcode == _PING:
                await self._send_frame(_PONG, payload)
            elif opcode in (_CONTINUATION, _TEXT, _BINARY):
                message += payload
                if len(message) > _MAX_MESSAGE_BYTES:
                    raise WebSocketError("message too large")
                if is_final:
                    return message

    async def send(self, message: bytes) -> None:
        """Send a message. Raises BrokenResourceError."""
        await self._send_frame(_BINARY, message)

    async def send_on(self, channel: bytes, data: bytes) -> None:
        """Send data in messages that begin with `channel`. Raises BrokenResourceError."""
        for start in range(0, len(data), _SEND_BYTES):
            await self.send(channel + data[start : start + _SEND_BYTES])

    async def close(self) -> None:
        """Send the end. The client then closes the connection."""
        await self._send_frame(_CLOSE, struct.pack(">H", 1000))

    async def _send_frame(self, opcode: int, payload: bytes) -> None:
        head = bytes([0x80 | opcode])
        if len(payload) < 126:
            head += bytes([len(payload)])
        elif len(payload) < 1 << 16:
            head += struct.pack(">BH", 126, len(payload))
        else:
            head += struct.pack(">BQ", 127, len(payload))
        async with self._sending:
            await self._stream.send_all(head + payload)

    async def _receive_frame(self) -> tuple[int, bool, bytes] | None:
        """Return opcode, whether the frame ends its message, and payload. None at the end of the connection."""
        while (frame := self._take_frame()) is None:
            data = await self._stream.receive_some(_RECEIVE_BYTES)
            if not data:
                return None
            self._buffer += data
        return frame

    def _take_frame(self) -> tuple[int, bool, bytes] | None:
        """Remove the first frame from the buffer. None: it is incomplete."""
        buffer = self._buffer
        if len(buffer) < 2:
            return None
        size, start = buffer[1] & 0x7F, 2
        if size >= 126:
            form, start = (">H", 4) if size == 126 else (">Q", 10)
            if len(buffer) < start:
                return None
            (size,) = struct.unpack_from(form, buffer, 2)
        if not buffer[1] & 0x80:
            raise WebSocketError("a client must mask its frames")
        if size > _MAX_MESSAGE_BYTES:
            raise WebSocketError("frame too large")
        if len(buffer) < start + 4 + size:
            return None
        mask, payload = bytes(buffer[start : start + 4]), bytes(buffer[start + 4 : start + 4 + size])
        opcode, is_final = buffer[0] & 0x0F, bool(buffer[0] & 0x80)
        del buffer[: start + 4 + size]
        return opcode, is_final, _unmask(payload, mask)


def _unmask(payload: bytes, mask: bytes) -> bytes:
    """XOR with the repeated mask, as two large numbers, because a loop over bytes is slow."""
    size = len(payload)
    key = int.from_bytes((mask * (size // 4 + 1))[:size], "big")
    return (int.from_bytes(payload, "big") ^ key).to_bytes(size, "big")
