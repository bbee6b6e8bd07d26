"""The few requests of rtnetlink(7) that the network needs, so that it needs neither ``ip`` nor a library."""

from __future__ import annotations

import errno
import os
import socket
import struct
import time
from collections.abc import Iterator
from ipaddress import IPv4Network

from ha.world.real import linux

_HEADER = struct.Struct("IHHII")
_ERROR, _DONE = 2, 3
_REQUEST, _ACKNOWLEDGE, _REPLACE, _CREATE = 1, 4, 0x100, 0x400
DUMP = 0x300
_NEW_LINK, _DELETE_LINK, _GET_LINK, _SET_LINK, _NEW_ADDRESS, _NEW_ROUTE = 16, 17, 18, 19, 20, 24
_DELETE_ADDRESS, _NEW_NEIGHBOUR, _DELETE_NEIGHBOUR = 21, 28, 29
_IFLA_ADDRESS, _IFLA_IFNAME, _IFLA_MASTER, _IFLA_PROTINFO, _IFLA_LINKINFO, _IFLA_STATS64 = 1, 3, 10, 12, 18, 23
_IFLA_OPERSTATE, _IFLA_NET_NS_FD, _IFLA_GSO_MAX_SEGS, _OPERSTATE_UP = 16, 28, 40, 6
_IFLA_INFO_KIND, _IFLA_INFO_DATA, _VETH_INFO_PEER, _IFLA_BR_MCAST_SNOOPING = 1, 2, 1, 23
_BRPORT_LEARNING, _BRPORT_FLOODS = 8, (9, 27, 30)
_NESTED = 0x8000
_CARRIER_S = 10.0
_IFA_LOCAL, _RTA_DST, _RTA_OIF, _RTA_GATEWAY, _RTA_PREFSRC, _NDA_DST, _NDA_LLADDR = 2, 1, 4, 5, 7, 1, 2
_TABLE_MAIN, _TABLE_LOCAL, _PROTOCOL_STATIC, _SCOPE_HOST, _UNICAST, _LOCAL = 254, 255, 4, 254, 1, 2
_NUD_REACHABLE, _NUD_NOARP, _NUD_PERMANENT, _NTF_MASTER = 2, 0x40, 0x80, 4
_LINK = struct.Struct("BxHiII")
_NEIGHBOUR = struct.Struct("BxxxiHBB")

LOOPBACK = 1
"""The index of ``lo``."""


class Netlink:
    """A connection to the network namespace in which it was made. Devices are named by index. Raises OSError."""

    def __init__(self, protocol: int = linux.NETLINK_ROUTE) -> None:
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol)

    def close(self) -> None:
        self._socket.close()

    def request(self, kind: int, body: bytes, flags: int = 0) -> list[bytes]:
        """Send a request, and return the bodies of its replies."""
        self._socket.send(_HEADER.pack(_HEADER.size + len(body), kind, _REQUEST | _ACKNOWLEDGE | flags, 0, 0) + body)
        replies: list[bytes] = []
        while True:
            data, offset = self._socket.recv(1 << 15), 0
            while offset < len(data):
                size, reply_kind, *_ = _HEADER.unpack_from(data, offset)
                if reply_kind in (_ERROR, _DONE):
                    if code := -struct.unpack_from("i", data, offset + _HEADER.size)[0]:
                        raise OSError(code, os.strerror(code))
                    return replies
                replies.append(data[offset + _HEADER.size : offset + size])
                offset += size + -size % 4

    def add_bridge(self, index: int, name: str) -> None:
        self._add_device(index, name, "bridge", _field(_IFLA_BR_MCAST_SNOOPING, b"\0"))

    def add_port(self, bridge: int, index: int, name: str, peer: bytes, *, floods: bool) -> None:
        """Add a veth to a bridge, which learns no addresses from it. `peer` comes from `veth_peer`.

        `floods`: whether the port receives multicast, and the frames for which the bridge has no entry.
        """
        self._add_device(index, name, "veth", _field(_VETH_INFO_PEER, peer), _field(_IFLA_MASTER, bridge))
        off = b"".join(_field(flag, b"\0") for flag in (_BRPORT_LEARNING, *(() if floods else _BRPORT_FLOODS)))
        self.request(_SET_LINK, _LINK.pack(socket.AF_BRIDGE, 0, index, 0, 0) + _field(_IFLA_PROTINFO | _NESTED, off))

    def _add_device(self, index: int, name: str, kind: str, data: bytes, more: bytes = b"") -> None:
        info = _field(_IFLA_LINKINFO, _field(_IFLA_INFO_KIND, kind) + _field(_IFLA_INFO_DATA, data))
        self.request(_NEW_LINK, _LINK.pack(0, 0, index, 1, 1) + _field(_IFLA_IFNAME, name) + info + more, _CREATE)

    def delete_device(self, index: int) -> None:
        self.request(_DELETE_LINK, _LINK.pack(0, 0, index, 0, 0))

    def set_up(self, index: int, *, is_up: bool = True) -> None:
        self.request(_SET_LINK, _LINK.pack(0, 0, index, is_up, 1))

    def send_single_packets(self, index: int) -> None:
        """Make the kernel split a frame of many segments (GSO) before this device sends it."""
        self.request(_SET_LINK, _LINK.pack(0, 0, index, 0, 0) + _field(_IFLA_GSO_MAX_SEGS, 1))

    def wait_until_running(self, index: int) -> None:
        """Wait until a device whose peer is up carries frames. The kernel notices a carrier in the background."""
        deadline = time.monotonic() + _CARRIER_S
        while self._read_device(index)[_IFLA_OPERSTATE][0] != _OPERSTATE_UP:
            if time.monotonic() > deadline:
                raise OSError(errno.ENETDOWN, os.strerror(errno.ENETDOWN))
            time.sleep(0.001)

    def count_unsent(self, index: int) -> int:
        """The number of frames that a device dropped instead of sending them."""
        return int(struct.unpack_from("8Q", self._read_device(index)[_IFLA_STATS64])[7])

    def _read_device(self, index: int) -> dict[int, bytes]:
        (reply,) = self.request(_GET_LINK, _LINK.pack(0, 0, index, 0, 0))
        return dict(_fields(reply[_LINK.size :]))

    def add_address(self, index: int, address: str, prefix_length: int) -> None:
        body = struct.pack("4BI", socket.AF_INET, prefix_length, 0, 0, index)
        self.request(_NEW_ADDRESS, body + _field(_IFA_LOCAL, socket.inet_aton(address)), _CREATE)

    def delete_address(self, index: int, address: str) -> None:
        body = struct.pack("4BI", socket.AF_INET, 32, 0, 0, index)
        self.request(_DELETE_ADDRESS, body + _field(_IFA_LOCAL, socket.inet_aton(address)))

    def add_local_route(self, subnet: IPv4Network, source: str) -> None:
        """Make every address of a subnet local (AnyIP). A socket that is not bound reaches them from `source`."""
        fields = _field(_RTA_OIF, LOOPBACK) + _field(_RTA_PREFSRC, socket.inet_aton(source))
        self._add_route(subnet, _TABLE_LOCAL, _SCOPE_HOST, _LOCAL, fields)

    def add_route(self, subnet: IPv4Network, gateway: str) -> None:
        self._add_route(subnet, _TABLE_MAIN, 0, _UNICAST, _field(_RTA_GATEWAY, socket.inet_aton(gateway)))

    def _add_route(self, subnet: IPv4Network, table: int, scope: int, kind: int, fields: bytes) -> None:
        body = struct.pack("8BI", socket.AF_INET, subnet.prefixlen, 0, 0, table, _PROTOCOL_STATIC, scope, kind, 0)
        self.request(_NEW_ROUTE, body + _field(_RTA_DST, subnet.network_address.packed) + fields, _CREATE | _REPLACE)

    def set_neighbour(self, index: int, address: str, mac: bytes, *, expires: bool) -> None:
        """Replace an entry of the ARP cache."""
        body = _NEIGHBOUR.pack(socket.AF_INET, index, _NUD_REACHABLE if expires else _NUD_PERMANENT, 0, 0)
        fields = _field(_NDA_DST, socket.inet_aton(address)) + _field(_NDA_LLADDR, mac)
        self.request(_NEW_NEIGHBOUR, body + fields, _CREATE | _REPLACE)

    def set_bridge_entry(self, port: int, mac: bytes, *, exists: bool) -> None:
        """Add or delete the static entry by which the bridge forwards the frames for `mac` to a port."""
        body = _NEIGHBOUR.pack(socket.AF_BRIDGE, port, _NUD_NOARP, _NTF_MASTER, 0) + _field(_NDA_LLADDR, mac)
        self.request(_NEW_NEIGHBOUR if exists else _DELETE_NEIGHBOUR, body, _CREATE if exists else 0)


def veth_peer(index: int, name: str, *, mac: bytes | None = None, namespace: int | None = None) -> bytes:
    """Describe the other end of a veth, which starts down. `namespace` is a descriptor."""
    peer = _LINK.pack(0, 0, index, 0, 0) + _field(_IFLA_IFNAME, name)
    if mac is not None:
        peer += _field(_IFLA_ADDRESS, mac)
    return peer if namespace is None else peer + _field(_IFLA_NET_NS_FD, namespace)


def _field(kind: int, value: bytes | str | int) -> bytes:
    if isinstance(value, str):
        value = value.encode() + b"\0"
    elif isinstance(value, int):
        value = struct.pack("I", value)
    return struct.pack("HH", 4 + len(value), kind) + value + bytes(-len(value) % 4)


def _fields(data: bytes) -> Iterator[tuple[int, bytes]]:
    offset = 0
    while offset < len(data):
        size, kind = struct.unpack_from("HH", data, offset)
        yield kind, data[offset + 4 : offset + size]
        offset += size + -size % 4
