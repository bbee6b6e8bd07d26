"""The server's side of WebSocket (RFC 6455), for connections that a handler takes over.

wsproto encodes and decodes the frames. The first connection imports it, because most processes never accept one.
"""

from __future__ import annotations

import trio

from ha.http.encoding import encode_switch
from ha.http.messages import Request
from ha.world import Stream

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
    from wsproto.utilities import generate_accept_token  # noqa: PLC0415  (see above)

    headers = {
        "connection": "Upgrade",
        "upgrade": "websocket",
        "sec-websocket-accept": generate_accept_token(request.headers["sec-websocket-key"].encode()).decode(),
        **({"sec-websocket-protocol": protocol} if protocol else {}),
    }
    await stream.send_all(encode_switch(headers))
    return WebSocket(stream, received)


class WebSocket:
    """Sends and receives whole binary messages. One task may receive, and others may send."""

    def __init__(self, stream: Stream, received: bytes) -> None:
        """`received`: what the client has already sent."""
        from wsproto.frame_protocol import FrameProtocol  # noqa: PLC0415  (see above)

        self._stream = stream
        self._protocol = FrameProtocol(client=False, extensions=[])
        self._protocol.receive_bytes(received)
        self._sending = trio.Lock()
        self._is_closed = False

    async def receive(self) -> bytes | None:
        """Return the next message, None at the end. Raises WebSocketError, BrokenResourceError."""
        from wsproto.frame_protocol import Opcode, ParseFailed  # noqa: PLC0415  (see above)

        message = bytearray()
        while not self._is_closed:
            try:
                frame = next(self._protocol.received_frames(), None)
            except ParseFailed as error:
                raise WebSocketError(str(error)) from error
            if frame is None:
                data = await self._stream.receive_some(_RECEIVE_BYTES)
                self._protocol.receive_bytes(bytes(data))
                self._is_closed = not data
            elif isinstance(frame.payload, tuple):  # the code and the reason of a close frame
                self._is_closed = True
            elif frame.opcode is not Opcode.PONG:
                payload = frame.payload.encode() if isinstance(frame.payload, str) else frame.payload
                if frame.opcode is Opcode.PING:
                    await self._send(self._protocol.pong(payload))
                    continue
                message += payload
                if len(message) > _MAX_MESSAGE_BYTES:
                    raise WebSocketError("message too large")
                if frame.message_finished:
                    return bytes(message)
        return None

    async def send(self, message: bytes) -> None:
        """Send a message. Raises BrokenResourceError."""
        await self._send(self._protocol.send_data(message))

    async def send_on(self, channel: bytes, data: bytes) -> None:
        """Send data in messages that begin with `channel`. Raises BrokenResourceError."""
        for start in range(0, len(data), _SEND_BYTES):
            await self.send(channel + data[start : start + _SEND_BYTES])

    async def close(self) -> None:
        """Send the end. The client then closes the connection."""
        await self._send(self._protocol.close(1000))

    async def _send(self, frame: bytes | bytearray) -> None:
        async with self._sending:
            await self._stream.send_all(frame)
