"""Acts as another user. Without root, a user namespace supplies that user from the ids in /etc/subuid."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
from functools import cache
from pathlib import Path

from tests.programs import require, unavailable

_NOBODY = 65534
_SEND_SOCKET = f"""
import array, os, socket, sys  # send_fds needs array, which the other user may be unable to read
os.seteuid({_NOBODY})
sock = socket.socket(type=int(sys.argv[1]))
socket.send_fds(socket.socket(fileno=0), [b"."], [sock.fileno()])
"""


def as_stranger() -> list[str | Path]:
    """Return the prefix of a command that runs as another user."""
    return [*_as_root(), require("setpriv"), f"--reuid={_NOBODY}"]


def socket_of_stranger(kind: socket.SocketKind = socket.SOCK_STREAM) -> socket.socket:
    """Return a socket that the kernel attributes to another user."""
    command = [*_as_root(), sys.executable, "-I", "-S", "-c", _SEND_SOCKET, str(kind.value)]
    receiver, sender = socket.socketpair()
    with receiver, sender:
        subprocess.run(command, stdin=sender, check=True)
        _, [descriptor], _, _ = socket.recv_fds(receiver, 1, 1)
    sock = socket.socket(fileno=descriptor)
    sock.settimeout(10)
    return sock


@cache
def _as_root() -> list[str | Path]:
    """Return the prefix of a command that may change its user."""
    if os.geteuid() == 0:
        return []
    prefix = [require("unshare"), "--map-root-user", "--map-auto"]
    done = subprocess.run([*prefix, "true"], capture_output=True, text=True, check=False)
    if done.returncode:
        unavailable(f"acting as another user needs the package uidmap and a line in /etc/subuid: {done.stderr}")
    return prefix
