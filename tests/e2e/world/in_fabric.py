"""Runs a test in a process of its own, inside a network with the nodes a, b and c, as a user without privileges."""

from __future__ import annotations

import ctypes
import encodings.ascii
import encodings.idna  # noqa: F401  (the user may be unable to read Python's files later)
import os
import socket
import subprocess
import sys
import traceback
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from importlib import import_module
from pathlib import Path

from ha.world.real.namespaces.fabric import Fabric
from ha.world.real.namespaces.probe import probe
from ha.world.real.namespaces.syscalls import enter_namespaces
from tests.programs import unavailable

ADDRESSES = {"a": "10.7.0.10", "b": "10.7.0.11", "c": "10.7.0.12"}
AB, BA = (("a", "b"),), (("b", "a"),)
TIMEOUT_S = 20
_NOBODY = 65534
_PR_SET_DUMPABLE = 4
_BODIES: dict[str, Callable[[Fabric], None]] = {}
_probe = cache(probe)


def require_namespaces() -> None:
    """Skip the test on a machine that refuses namespaces. In CI it fails."""
    if (refusal := _probe()) is not None:
        unavailable(str(refusal))


def in_fabric(body: Callable[[Fabric], None]) -> Callable[[], None]:
    _BODIES[body.__name__] = body

    def test() -> None:
        require_namespaces()
        code = f"from {__name__} import run; run({body.__module__!r}, {body.__name__!r})"
        root = Path(__file__).parents[3]
        done = subprocess.run([sys.executable, "-c", code], cwd=root, capture_output=True, text=True, check=False)
        assert (done.returncode, done.stdout) == (0, "passed"), done.stderr

    return test


def run(module: str, name: str) -> None:
    import_module(module)
    if os.geteuid() == 0:
        os.setgid(_NOBODY)
        os.setuid(_NOBODY)
        ctypes.CDLL(None).prctl(_PR_SET_DUMPABLE, 1, 0, 0, 0)  # or /proc/self stays root's
    uid = os.geteuid()
    enter_namespaces()
    assert (os.geteuid(), os.getpid()) == (uid, 1)
    fabric = Fabric("10.7.0.0/16", shared=["10.7.192.0/18"], seed=1)
    for i, (node, address) in enumerate(ADDRESSES.items()):
        fabric.add(node, address, subnets=[f"10.7.{1 + i}.0/24"])
    try:
        _BODIES[name](fabric)
    except BaseException as error:  # noqa: BLE001  (pytest does not explain the assertions of this process)
        sys.exit("".join(traceback.TracebackException.from_exception(error, capture_locals=True).format()))
    sys.stdout.write("passed")


def make_socket(fabric: Fabric, node: str, kind: int = socket.SOCK_STREAM) -> socket.socket:
    sock = fabric.socket(node, kind)
    sock.settimeout(TIMEOUT_S)
    return sock


def listen(fabric: Fabric, node: str, ip: str | None = None) -> socket.socket:
    listener = make_socket(fabric, node)
    listener.bind((ip or ADDRESSES[node], 80))
    listener.listen()
    return listener


def connect(fabric: Fabric, node: str, listener: socket.socket) -> tuple[socket.socket, socket.socket]:
    """Return the dialled and the accepted end."""
    dialled = make_socket(fabric, node)
    dialled.connect(listener.getsockname())
    accepted, _ = listener.accept()
    accepted.settimeout(TIMEOUT_S)
    return dialled, accepted


def datagram_pair(fabric: Fabric, first: str, second: str) -> tuple[socket.socket, socket.socket]:
    one, other = (make_socket(fabric, node, socket.SOCK_DGRAM) for node in (first, second))
    one.bind((ADDRESSES[first], 0))
    other.bind((ADDRESSES[second], 0))
    one.connect(other.getsockname())
    other.connect(one.getsockname())
    return one, other


def waiting(fabric: Fabric, sock: socket.socket) -> list[bytes]:
    """What has arrived when the switch has handled all frames that were sent so far."""
    fabric.switch.overflow()
    found = []
    sock.settimeout(0)
    with suppress(BlockingIOError):
        while True:
            found.append(sock.recv(2048))
            assert found[-1], "the peer closed the connection"
    sock.settimeout(TIMEOUT_S)
    return found
