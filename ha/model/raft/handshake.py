"""Opens a connection between members: who speaks, and whether both belong to the same cluster.

`ha.model.raft.frames` has the steps. Once the dialler has proved that it holds the token, the acceptor welcomes or
refuses it. A refusal contains the acceptor's `Origin`, and so does a welcome in a cluster that has changed. From it a
new member learns its name, and a removed one learns of its removal.

A dialler that the acceptor does not know is welcome if it is of the same cluster and was not removed. It was added by
an entry that the acceptor still lacks, and it may be the leader that will send this entry (thesis 4.1).
"""

from __future__ import annotations

import hmac
from collections.abc import Callable, Container
from typing import TypeVar

from ha.model.raft.configuration import Origin
from ha.model.raft.frames import (
    MAX_FRAME_BYTES,
    Challenge,
    FrameDecoder,
    Hello,
    Proof,
    ProtocolError,
    Refusal,
    Welcome,
    encode_frame,
    prove,
)
from ha.world import Random, Stream

NONCE_BYTES = 16
_MISMATCH = "cluster ID mismatch"
_F = TypeVar("_F")


class Handshake:
    """Both sides of the handshake, for one member. Its methods raise ProtocolError."""

    def __init__(self, origin: Origin, token: str, random: Random) -> None:
        self.origin = origin
        """With the configuration that this member has applied."""
        self.on_origin: Callable[[Origin], None] = lambda _origin: None
        """Called with what an acceptor reports about itself."""
        self._token, self._random = token, random

    async def dial(self, stream: Stream, peer: str) -> None:
        response = await self.greet(stream, peer)
        if response.origin is not None:
            self.on_origin(response.origin)
            if not self._is_same_cluster(response.origin.history, response.origin.configuration.cluster_id):
                raise ProtocolError(_MISMATCH)
        if isinstance(response, Refusal):
            raise ProtocolError(response.reason)

    async def greet(self, stream: Stream, peer: str) -> Welcome | Refusal:
        """Return the acceptor's response. It refuses an empty `peer`, which only asks for its origin."""
        origin, decoder = self.origin, FrameDecoder()
        hello = Hello(origin.name, peer, self._random.randbytes(NONCE_BYTES))
        if origin.has_changed and (server := origin.configuration.find(origin.name)) is not None:
            hello = Hello(
                origin.name, peer, hello.nonce, origin.history, origin.configuration.cluster_id, server.address
            )
        await stream.send_all(encode_frame(hello))
        challenge = await _expect(stream, decoder, Challenge)
        if not hmac.compare_digest(challenge.proof, prove(self._token, "acceptor", hello, challenge.nonce)):
            raise ProtocolError(f"{peer} has a wrong cluster token")
        await stream.send_all(encode_frame(Proof(prove(self._token, "dialler", hello, challenge.nonce))))
        decoder.max_bytes = MAX_FRAME_BYTES
        kinds: tuple[type[Welcome | Refusal], ...] = (Welcome, Refusal)
        return await _expect(stream, decoder, *kinds)

    async def accept(self, stream: Stream, decoder: FrameDecoder, known: Container[str]) -> Hello | None:
        """Return the greeting of a dialler that is welcome. None: it only asked for the origin."""
        hello = await _expect(stream, decoder, Hello)
        nonce = self._random.randbytes(NONCE_BYTES)
        await stream.send_all(encode_frame(Challenge(nonce, prove(self._token, "acceptor", hello, nonce))))
        proof = await _expect(stream, decoder, Proof)
        if not hmac.compare_digest(proof.proof, prove(self._token, "dialler", hello, nonce)):
            raise ProtocolError(f"{hello.dialler} has a wrong cluster token")
        if reason := self._objection(hello, known):
            await stream.send_all(encode_frame(Refusal(reason, self.origin)))
            if not hello.acceptor:
                return None
            raise ProtocolError(reason)
        await stream.send_all(encode_frame(Welcome(self.origin if self.origin.has_changed else None)))
        decoder.max_bytes = MAX_FRAME_BYTES
        return hello

    def _objection(self, hello: Hello, known: Container[str]) -> str:
        origin = self.origin
        if hello.dialler in origin.configuration.removed:
            return f"{hello.dialler} was removed from the cluster"
        if not self._is_same_cluster(hello.history, hello.cluster_id if hello.address else None):
            return _MISMATCH
        is_stranger = hello.dialler == origin.name or not (hello.address or hello.dialler in known)
        if hello.acceptor != origin.name or is_stranger:
            return f"unexpected handshake from {hello.dialler!r} to {hello.acceptor!r}"
        return ""

    def _is_same_cluster(self, history: int, cluster_id: int | None) -> bool:
        return history == self.origin.history and cluster_id in (None, self.origin.configuration.cluster_id)


async def _expect(stream: Stream, decoder: FrameDecoder, *kinds: type[_F]) -> _F:
    """Return the next frame of a handshake. Raises ProtocolError if it has another type, or if the connection ends."""
    while (frame := decoder.next_frame()) is None:
        data = await stream.receive_some()
        if not data:
            raise ProtocolError("the connection ended during the handshake")
        decoder.feed(data)
    if not isinstance(frame, kinds):
        raise ProtocolError(f"expected {kinds[0].__name__}, received {type(frame).__name__}")
    return frame
