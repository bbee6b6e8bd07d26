"""TLS in a simulation: a connection proves identities, but nothing is encrypted.

A certificate is a readable text. The client puts a *hello* in front of its first data: its credentials and the address
that it dialled. So the hello passes through load balancers, and costs no event. The server removes it, and makes the
checks of both ends. If one fails, the connection breaks before the server has seen any data.

A certificate never expires, unless `Expiries` has a time for it. Once it has any, a hello also carries the wall clock
of the client, and the expiry of its certificate.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import lru_cache
from math import inf
from typing import TypeAlias

import msgspec
import trio

from ha.world import EXPIRED, Credentials, Identity

_HANDSHAKE = b"\x16"
"""The first byte of TLS."""
Expiries: TypeAlias = dict[tuple[str, str], int]
"""When certificates expire, by their authority and name."""
Peer: TypeAlias = Callable[[], Identity | None]
"""Returns the identity that a client has now."""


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


class SimTls:
    """The handshakes of one process. `wall_clock`: that of its node."""

    def __init__(self, expiries: Expiries, wall_clock: Callable[[], float]) -> None:
        self._expiries, self._wall_clock = expiries, wall_clock
        self._loaded: dict[Credentials, int | None] = {}

    def load(self, own: Credentials) -> int | None:
        """Return when the certificate that this process presents expires."""
        expires_at = self._expiries.get((own.authority, own.key))
        return expires_at if own.reloads else self._loaded.setdefault(own, expires_at)

    def hello(self, client: Credentials, ip: str) -> bytes:
        """Return a hello, which is one line."""
        hello = _HANDSHAKE + msgspec.json.encode((client, ip))
        if self._expiries:
            now = None if client.accepts_expired else self._wall_clock()
            hello += b"\t" + msgspec.json.encode((now, self.load(client)))
        return hello + b"\n"

    def accept(self, hello: bytes, server: Credentials, *, allow_anonymous: bool) -> Peer:
        """Raises BrokenResourceError if one end does not accept the other."""
        hello, _, times = hello.partition(b"\t")
        identity = _verify_hello(hello, server, allow_anonymous=allow_anonymous)
        if not times:
            return lambda: identity
        client_now, expires_at = msgspec.json.decode(times)
        if client_now is not None and client_now > (self.load(server) or inf):
            raise trio.BrokenResourceError("TLS: the certificate of the server has expired")

        def peer() -> Identity | None:
            return EXPIRED if self._wall_clock() > (expires_at or inf) else identity

        if not allow_anonymous and peer() is EXPIRED:
            raise trio.BrokenResourceError("TLS: the certificate of the client has expired")
        return peer if allow_anonymous else lambda: identity


@lru_cache(maxsize=1024)
def _verify_hello(hello: bytes, server: Credentials, *, allow_anonymous: bool) -> Identity | None:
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
