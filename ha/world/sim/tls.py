"""TLS in a simulation: a connection proves identities, but nothing is encrypted.

A certificate is a readable text. The client puts a *hello* in front of its first data: its credentials and the address
that it dialled. So the hello passes through load balancers, and costs no event. The server removes it, and makes the
checks of both ends. If one fails, the connection breaks before the server has seen any data.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache

import msgspec
import trio

from ha.world import Credentials, Identity

_HANDSHAKE = b"\x16"
"""The first byte of TLS."""


class _Certificate(msgspec.Struct, frozen=True, array_like=True):
    issuer: str
    identity: Identity
    addresses: Sequence[str]


class SimAuthority:
    """Implements `ha.world.Authority`."""

    pem = ""

    def __init__(self, name: str) -> None:
        self._name = name

    def issue(self, name: str, identity: Identity, addresses: Sequence[str] = ()) -> Credentials:
        return Credentials(
            self._name, msgspec.json.encode(_Certificate(self._name, identity, addresses)).decode(), name
        )


def encode_hello(client: Credentials, ip: str) -> bytes:
    """Return a hello, which is one line."""
    return _HANDSHAKE + msgspec.json.encode((client, ip)) + b"\n"


@lru_cache(maxsize=1024)
def verify_hello(hello: bytes, server: Credentials, *, allow_anonymous: bool) -> Identity | None:
    """Return the identity of the client. Raises BrokenResourceError if one end does not accept the other."""
    if not hello.startswith(_HANDSHAKE):
        raise trio.BrokenResourceError("the client does not use TLS")
    client, ip = msgspec.json.decode(hello[1:], type=tuple[Credentials, str])
    if ip not in _verify(server.certificate, client.authority).addresses:
        raise trio.BrokenResourceError(f"TLS: the certificate is not valid for {ip}")
    if allow_anonymous and not client.certificate:
        return None
    return _verify(client.certificate, server.authority).identity


def _verify(text: str, authority: str) -> _Certificate:
    certificate = msgspec.json.decode(text, type=_Certificate) if text else None
    if certificate is None or certificate.issuer != authority:
        raise trio.BrokenResourceError(f"TLS: no certificate of the authority {authority!r}")
    return certificate
