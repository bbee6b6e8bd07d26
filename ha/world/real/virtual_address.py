"""The virtual IP of the real world.

In namespaces a node adds it to its device and sends a gratuitous ARP request, as keepalived does. On loopback every
address is local to everyone, so holders record their announcements in a directory, and our own processes dial the
holder's address (`ha.world.virtual_address`). On both networks, a relay serves the other programs of the machine.
"""

from __future__ import annotations

import errno
import os
import shutil
import socket
import struct
import time
from contextlib import closing, suppress
from pathlib import Path

from ha.world.real.namespaces.netlink import Netlink

DEVICE = "eth0"
"""The name of the network device in every node of a network of namespaces."""
_ETH_P_ARP, _ETH_P_IP, _ETHERNET, _REQUEST = 0x806, 0x800, 1, 1
_BROADCAST = b"\xff" * 6


def virtual_address(member: str) -> str:
    """Return the virtual IP of the run that has this address or prefix."""
    return ".".join([*member.split(".")[:2], "0", "3"])


class Announcements:
    """The holders on loopback: one file for each, named by its own address, with the time of its last announcement."""

    def __init__(self, run_directory: Path) -> None:
        self._directory = run_directory / "virtual-ip"

    def add(self, holder: str) -> None:
        self._directory.mkdir(exist_ok=True)
        (file := self._directory / holder).touch()
        os.utime(file, ns=(time.time_ns(),) * 2)  # the kernel's own stamps are too coarse

    def remove(self, holder: str) -> None:
        (self._directory / holder).unlink(missing_ok=True)

    def holders(self) -> list[str]:
        """Return the holders, the latest announcement first."""
        times_ns = {}
        for file in self._directory.glob("*"):
            with suppress(FileNotFoundError):  # removed meanwhile
                times_ns[file.name] = file.stat().st_mtime_ns
        return sorted(times_ns, key=times_ns.__getitem__, reverse=True)

    def clear(self) -> None:
        if self._directory.exists():
            shutil.rmtree(self._directory)


def add_to_device(ip: str) -> None:
    """Add an address to this node in the namespaces, unless it has it, and announce it (RFC 5227). Raises OSError."""
    with closing(Netlink()) as netlink, suppress(FileExistsError):
        netlink.add_address(socket.if_nametoindex(DEVICE), ip, 32)
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, 0) as sock:
        sock.bind((DEVICE, 0))
        mac, packed = sock.getsockname()[4], socket.inet_aton(ip)
        request = struct.pack("!HHBBH", _ETHERNET, _ETH_P_IP, 6, 4, _REQUEST) + mac + packed + _BROADCAST + packed
        sock.sendto(request, (DEVICE, _ETH_P_ARP, 0, 0, _BROADCAST))


def remove_from_device(ip: str) -> None:
    """Remove an address from this node in the namespaces, if it has it. Raises OSError."""
    with closing(Netlink()) as netlink:
        try:
            netlink.delete_address(socket.if_nametoindex(DEVICE), ip)
        except OSError as error:
            if error.errno != errno.EADDRNOTAVAIL:
                raise
