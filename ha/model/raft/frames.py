"""Length-prefixed frames, and the handshake that opens a connection between members.

A frame is a length (4 bytes, little-endian) and a body. Between members the body is one msgpack message.

In the handshake, both sides prove that they hold the cluster's token, and for which member they speak, before either
accepts a message:

    dialler  → Hello(dialler, acceptor, nonce)
    acceptor → Challenge(nonce, HMAC(token, "acceptor" · both names · both nonces))
    dialler  → Proof(HMAC(token, "dialler" · both names · both nonces))
    acceptor → Welcome, or Refusal (`ha.model.raft.handshake`)

The nonces make a recorded handshake useless. The roles and names in the proofs prevent reflection. The token itself is
never sent. Messages after the handshake are neither encrypted nor authenticated one by one.
"""

from __future__ import annotations

import hashlib
import hmac
from typing import TypeAlias

import msgspec

from ha.model.raft.configuration import Origin
from ha.model.raft.messages import Message

MAX_FRAME_BYTES = 8 << 20
MAX_HANDSHAKE_BYTES = 4096
_LENGTH_BYTES = 4


class ProtocolError(Exception):
    """The other side does not speak this protocol, or is not the member that it claims to be."""


def add_length(body: bytes) -> bytes:
    """Return a frame with this body."""
    return len(body).to_bytes(_LENGTH_BYTES, "little") + body


class FrameBuffer:
    """Splits a stream of bytes into the bodies of its frames."""

    def __init__(self, max_bytes: int) -> None:
        self.max_bytes = max_bytes
        """The limit of a body."""
        self._buffer = bytearray()

    def feed(self, data: bytes | bytearray) -> None:
        self._buffer += data

    def next_body(self) -> bytes | None:
        """Return the body of the next complete frame, or None. Raises ProtocolError if it exceeds the limit."""
        buffer = self._buffer
        if len(buffer) < _LENGTH_BYTES:
            return None
        length = int.from_bytes(buffer[:_LENGTH_BYTES], "little")
        if length > self.max_bytes:
            raise ProtocolError(f"frame of {length} bytes exceeds the limit of {self.max_bytes}")
        end = _LENGTH_BYTES + length
        if len(buffer) < end:
            return None
        body = bytes(buffer[_LENGTH_BYTES:end])
        del buffer[:end]
        return body


class _Handshake(msgspec.Struct, frozen=True, array_like=True, tag_field="type"):
    pass


class Hello(_Handshake, frozen=True, tag="hello"):
    """The dialler fills in the last three fields only if its cluster has changed since it was founded."""

    dialler: str
    acceptor: str
    nonce: bytes
    history: int = 0
    cluster_id: int = 0
    address: str = ""


class Challenge(_Handshake, frozen=True, tag="challenge"):
    nonce: bytes
    proof: bytes


class Proof(_Handshake, frozen=True, tag="proof"):
    proof: bytes


class Welcome(_Handshake, frozen=True, tag="welcome"):
    """The dialler may send messages from now on."""

    origin: Origin | None = None


class Refusal(_Handshake, frozen=True, tag="refusal"):
    reason: str
    origin: Origin


class Ping(_Handshake, frozen=True, tag="ping"):
    """Sent by the dialler."""


class Pong(_Handshake, frozen=True, tag="pong"):
    pass


Frame: TypeAlias = Message | Hello | Challenge | Proof | Welcome | Refusal | Ping | Pong


_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[Frame] = msgspec.msgpack.Decoder(Frame)


def encode_frame(frame: Frame) -> bytes:
    body = _encoder.encode(frame)
    assert len(body) <= MAX_FRAME_BYTES, f"{type(frame).__name__} of {len(body)} bytes"
    return add_length(body)


def prove(token: str, role: str, hello: Hello, nonce: bytes) -> bytes:
    """Return what only a holder of the token can compute for this connection."""
    parts = [role.encode(), hello.dialler.encode(), hello.acceptor.encode(), hello.nonce, nonce]
    return hmac.new(token.encode(), msgspec.msgpack.encode(parts), hashlib.sha256).digest()


class FrameDecoder(FrameBuffer):
    """Bytes in, messages out. The limit is small until the handshake is complete."""

    def __init__(self) -> None:
        super().__init__(MAX_HANDSHAKE_BYTES)

    def next_frame(self) -> Frame | None:
        """Return the next complete message, or None. Raises ProtocolError."""
        body = self.next_body() if self._buffer else None
        if body is None:
            return None
        try:
            return _decoder.decode(body)
        except msgspec.MsgspecError as error:
            raise ProtocolError(f"invalid message: {error}") from error
