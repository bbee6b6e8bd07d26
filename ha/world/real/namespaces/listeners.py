"""Lists what listens in the current network namespace, whichever program it is (sock_diag(7))."""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator
from contextlib import closing

from ha.world import Address
from ha.world.real.namespaces.netlink import DUMP, Netlink

_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY = 4, 20
_UNCONNECTED, _LISTEN = 1 << 7, 1 << 10
_REQUEST = struct.Struct("BBxxI48x")
"""``struct inet_diag_req_v2``: family, protocol, states."""
_REPLY = struct.Struct("!4xH2x16s")
"""``struct inet_diag_msg``: the local port and address."""
_FIRST_EPHEMERAL_PORT = 32768


def list_listeners() -> Iterator[tuple[Address, bool]]:
    """Yield each address, and whether it is for UDP. ``0.0.0.0`` stands for all addresses. Raises OSError.

    Leaves out the UDP ports that the kernel assigns to clients.
    """
    with closing(Netlink(_NETLINK_SOCK_DIAG)) as netlink:
        for protocol, states in ((socket.IPPROTO_TCP, _LISTEN), (socket.IPPROTO_UDP, _UNCONNECTED)):
            for family in (socket.AF_INET, socket.AF_INET6):  # Go and Java use IPv6 sockets for IPv4
                for reply in netlink.request(_SOCK_DIAG_BY_FAMILY, _REQUEST.pack(family, protocol, states), DUMP):
                    port, packed = _REPLY.unpack_from(reply)
                    ip = socket.inet_ntoa(packed[:4] if family == socket.AF_INET else packed[12:])
                    if protocol == socket.IPPROTO_TCP or port < _FIRST_EPHEMERAL_PORT:
                        yield Address(ip, port), protocol == socket.IPPROTO_UDP
