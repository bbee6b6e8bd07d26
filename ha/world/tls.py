"""Identities, as certificates prove them."""

from __future__ import annotations

import msgspec


class Identity(msgspec.Struct, frozen=True):
    """The subject of a certificate. As in Kubernetes, the user is its common name, and groups are its organizations."""

    user: str
    groups: tuple[str, ...] = ()
