"""Finds and breaks the TCP connections of the current network namespace, whichever program has them (sock_diag(7))."""

from __future__ import annotations

import errno
import socket
import struct
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import NamedTuple

from ha.world import Address, NotAttestedError
from ha.world.real.namespaces.netlink import DUMP, Netlink

_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, _SOCK_DESTROY = 4, 20, 21
_ESTABLISHED, _FIN_WAIT1, _FIN_WAIT2, _CLOSE_WAIT, _LISTEN = 1, 4, 5, 8, 10
_STATES = sum(1 << state for state in (_ESTABLISHED, _FIN_WAIT1, _FIN_WAIT2, _CLOSE_WAIT, _LISTEN))
_REQUEST = struct.Struct("BBxxI48s")
"""``struct inet_diag_req_v2``: family, protocol, states, the identity of a socket."""
_REPLY = struct.Struct("BBxx48s16xI")
"""``struct inet_diag_msg``: family, state, identity, inode."""
_IDENTITY = struct.Struct("!HH16s16s")
_MAPPED = bytes(10) + b"\xff\xff"
_FIRST_EPHEMERAL_PORT = 32768


class End(NamedTuple):
    """One socket of a connection."""

    family: int
    identity: bytes


class Table(NamedTuple):
    """The TCP sockets of a node."""

    ends: dict[tuple[Address, Address], End]
    """By local and remote address."""
    listeners: set[Address]
    """The ip is empty for one that listens on every address."""

    def listens(self, address: Address) -> bool:
        return address in self.listeners or Address("", address.port) in self.listeners


def read_table() -> Table:
    """Read the listeners and the open connections over IPv4. Raises `NotAttestedError` if the kernel cannot."""
    table = Table({}, set())
    for reply in _dump():
        family, state, identity, inode = _REPLY.unpack_from(reply)
        local_port, remote_port, *ips = _IDENTITY.unpack_from(identity)
        local_ip, remote_ip = (_ipv4(family, ip) for ip in ips)
        if local_ip is None or remote_ip is None:
            continue
        if state == _LISTEN:
            table.listeners.add(Address(local_ip, local_port))
        elif inode or state in (_ESTABLISHED, _CLOSE_WAIT):  # without inode: closed, or not yet accepted
            table.ends[Address(local_ip, local_port), Address(remote_ip, remote_port)] = End(family, identity)
    return table


def _dump() -> list[bytes]:
    """Sockets of both families: Go and Java use IPv6 sockets for IPv4."""
    try:
        with closing(Netlink(_NETLINK_SOCK_DIAG)) as netlink:
            requests = (
                _REQUEST.pack(one, socket.IPPROTO_TCP, _STATES, b"") for one in (socket.AF_INET, socket.AF_INET6)
            )
            return [reply for request in requests for reply in netlink.request(_SOCK_DIAG_BY_FAMILY, request, DUMP)]
    except OSError as error:
        raise NotAttestedError(f"cannot list connections ({error.strerror}); try: sudo modprobe tcp_diag") from error


def _ipv4(family: int, packed: bytes) -> str | None:
    """Return "" for the wildcard, and None for an address of IPv6."""
    if family == socket.AF_INET6 and any(packed) and not packed.startswith(_MAPPED):
        return None
    packed = packed[:4] if family == socket.AF_INET else packed[12:]
    return socket.inet_ntoa(packed) if any(packed) else ""


def find_dialled(source: Table, target: Table, is_of_target: Callable[[str], bool]) -> Iterator[tuple[End, End | None]]:
    """Both ends of each connection that one node dialled to another. The second is None if the target has lost it.

    The kernel does not record which end dialled. It is the one without a listener, or else with an ephemeral port.
    """
    for (local, remote), end in source.ends.items():
        other = target.ends.get((remote, local))
        is_between = is_of_target(remote.ip) or (other is not None and (remote, local) not in source.ends)
        if is_between and not source.listens(local) and (target.listens(remote) or local.port >= _FIRST_EPHEMERAL_PORT):
            yield end, other


def destroy(end: End) -> None:
    """Abort a socket, unless it is gone. Raises `NotAttestedError` if the kernel cannot."""
    try:
        with closing(Netlink(_NETLINK_SOCK_DIAG)) as netlink:
            netlink.request(_SOCK_DESTROY, _REQUEST.pack(end.family, socket.IPPROTO_TCP, _STATES, end.identity))
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.ESTALE):
            reason = f"cannot reset connections ({error.strerror}): it needs a kernel with CONFIG_INET_DIAG_DESTROY"
            raise NotAttestedError(reason) from error
