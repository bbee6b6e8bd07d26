"""Find out whether this machine allows the network of namespaces, by building one with two nodes.

Settings do not answer that: on Ubuntu 24.04 the creation of a user namespace succeeds, and only its use fails.
"""

from __future__ import annotations

import json
import socket
import subprocess
import sys
from typing import NamedTuple

from ha.world.disturbances import Delay
from ha.world.real.namespaces.fabric import Fabric
from ha.world.real.namespaces.refusals import NamespacesRefusedError, advise, step
from ha.world.real.namespaces.syscalls import enter_namespaces

_PACKET_S, _PROBE_S = 10.0, 60.0


class Refusal(NamedTuple):
    """The step that a machine refused, with the kernel's reason, and how to allow it."""

    step: str
    advice: str

    def __str__(self) -> str:
        return str(NamespacesRefusedError(*self))


def probe() -> Refusal | None:
    """Build two nodes in a child process, and send a packet through the switch. Returns None if that works."""
    command = [sys.executable, "-P", "-m", __name__]
    try:
        ended = subprocess.run(  # noqa: S603  (fixed)
            command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=_PROBE_S, check=False
        )
    except subprocess.TimeoutExpired:
        return Refusal(f"build two nodes within {_PROBE_S:g} s", "use a quieter machine")
    if ended.returncode:  # such as a sandbox that kills instead of refusing
        reason = ended.stderr.strip().rpartition("\n")[2] or f"exit code {ended.returncode}"
        return Refusal(f"build two nodes ({reason})", advise(None))
    return Refusal(*json.loads(ended.stdout)) if ended.stdout else None


def require_namespaces() -> None:
    """Raise NamespacesRefusedError if this machine refuses them. Commands call this before they create any file."""
    if (refusal := probe()) is not None:
        raise NamespacesRefusedError(*refusal)


def _send_packet() -> None:
    enter_namespaces()
    fabric = Fabric("10.1.0.0/16")
    fabric.add("a", "10.1.0.10", subnets=["10.1.1.0/24"])
    fabric.add("b", "10.1.0.11")
    fabric.switch.set_disturbances({1: Delay((("a", "b"),), 0.0)})
    with (
        step("send a packet through the switch"),
        fabric.socket("a", socket.SOCK_DGRAM) as sender,
        fabric.socket("b", socket.SOCK_DGRAM) as receiver,
    ):
        receiver.bind(("10.1.0.11", 7))
        receiver.settimeout(_PACKET_S)
        sender.sendto(b"probe", receiver.getsockname())
        receiver.recv(16)
    assert fabric.switch.effects()[1].total("delayed") == 1, "the bridge has no other path"
    fabric.join("a")


if __name__ == "__main__":
    try:
        _send_packet()
    except NamespacesRefusedError as refusal:
        sys.stdout.write(json.dumps([refusal.step, refusal.advice]))
