"""Connections between processes of one node that do not use the network: Unix sockets with abstract names.

Abstract names (unix(7)) need no file and vanish with the process. They have no permissions, so both ends check that the
other one belongs to the same user.
"""

from __future__ import annotations

import os
import socket
import struct
from hashlib import blake2b
from pathlib import Path

import trio

from ha.world import Listener, Stream
from ha.world.real.sockets import closing_on_error


async def dial(directory: Path) -> Stream:
    """Connect to the process with this disk. Raises OSError."""
    with closing_on_error(trio.socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)) as sock:
        await sock.connect(_name(directory))
        if not _is_own(sock):
            raise PermissionError("another user has taken the name of this process")
    return trio.SocketStream(sock)


async def listen(directory: Path) -> Listener:
    """Accept connections as the process with this disk. Raises OSError."""
    with closing_on_error(trio.socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)) as sock:
        await sock.bind(_name(directory))
        sock.listen()
    return _OwnListener(sock)


class _OwnListener(trio.abc.Listener[Stream]):
    """Accepts only connections of this user."""

    def __init__(self, sock: trio.socket.SocketType) -> None:
        self._sock = sock

    async def accept(self) -> Stream:
        while True:
            sock, _ = await self._sock.accept()
            if _is_own(sock):
                return trio.SocketStream(sock)
            sock.close()

    async def aclose(self) -> None:
        self._sock.close()
        await trio.lowlevel.checkpoint()


def _name(directory: Path) -> bytes:
    """A short name, because the kernel allows 107 bytes."""
    return b"\0ha/" + blake2b(bytes(directory.absolute()), digest_size=16).hexdigest().encode()


def _is_own(sock: trio.socket.SocketType) -> bool:
    _pid, uid, _gid = struct.unpack("iII", sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))
    return bool(uid == os.getuid())
