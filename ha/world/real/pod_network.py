"""Emulates a Pod's network for the commands of a container, which share the network of the machine or of their node.

The kernel suspends each bind(2) and connect(2) of a command. The process of the container rewrites the address in the
memory of the command, and lets the call continue. The data of a connection is not relayed.

* ``0.0.0.0`` and ``127.0.0.1`` become the address of the Pod. So replicas can listen on the same port, and other
  machines cannot reach them. The exception is ``0.0.0.0:0``: see `translate`.
* On loopback, privileged ports of the cluster become their `actual_port`. So ``wget web`` and DNS work without root.
* There is no IPv6, because ``::`` would be every address of the machine.

The same filter makes chown(2) succeed without effect. A container has only one user, so ``chown`` and the
``tar`` of ``kubectl cp`` would otherwise fail.

This does not protect against a hostile command: its other threads can change the address again.
Rejected: a network namespace (without root, all traffic needs a relay), and ``LD_PRELOAD`` (needs a compiler).
"""

from __future__ import annotations

import errno
import os
import select
import socket
import struct
from pathlib import Path

import trio

from ha.world import Address
from ha.world.real import linux, seccomp
from ha.world.real.network import actual_port

_ADDRESS = struct.Struct(">2sH4s")
"""The beginning of ``struct sockaddr_in``: family, port, IP address."""
_IPV4 = struct.pack("=H", socket.AF_INET)
_SKIPPED = ("chown", "lchown", "fchown", "fchownat")
_OWN = ("0.0.0.0", "127.0.0.1")  # noqa: S104  (replaced, not bound)


def translate(address: Address, pod_ip: str) -> Address:
    """Return the address to use on the machine.

    ``0.0.0.0:0`` is not changed, because clients bind it before they dial another machine.
    """
    ip = pod_ip if address.ip in _OWN and address != (_OWN[0], 0) else address.ip
    is_moved = ip.startswith("127.") and ip.split(".")[:2] == pod_ip.split(".")[:2]
    return Address(ip, actual_port(address.port) if is_moved else address.port)


def intercept(parent: socket.socket) -> None:
    """Let the parent intercept this process's system calls. If the kernel refuses, warn and translate nothing."""
    try:
        socket.send_fds(parent, [b"."], [seccomp.intercept("socket", "bind", "connect", *_SKIPPED)])
    except OSError as error:
        os.write(2, f"warning: DNS and ports below 1024 need root on this machine: {error.strerror}\n".encode())


async def serve(notifications: int, pod_ip: str) -> None:
    """Translate addresses until the command and all its children have ended. Closes `notifications`."""
    poll = select.poll()
    poll.register(notifications, select.POLLIN)
    with linux.closing_fd(notifications):
        while not (events := dict(poll.poll(0)).get(notifications, 0)) & select.POLLHUP:
            if events & select.POLLIN and (call := seccomp.receive(notifications)):
                seccomp.respond(notifications, call.id, _handle_call(call, pod_ip))
            await trio.lowlevel.wait_readable(notifications)


def _handle_call(call: seccomp.Call, pod_ip: str) -> int | None:
    """Rewrite the address of a call. Return None to execute the call, or an error number (0: success) to skip it."""
    if call.name in _SKIPPED:
        return 0
    if call.name == "socket":
        return errno.EAFNOSUPPORT if call.arguments[0] == socket.AF_INET6 else None
    try:
        with Path(f"/proc/{call.pid}/mem").open("r+b", buffering=0) as memory:
            family, port, ip = _ADDRESS.unpack(os.pread(memory.fileno(), _ADDRESS.size, call.arguments[1]))
            given = Address(socket.inet_ntoa(ip), port)
            if family == _IPV4 and (actual := translate(given, pod_ip)) != given:
                data = _ADDRESS.pack(family, actual.port, socket.inet_aton(actual.ip))
                os.pwrite(memory.fileno(), data, call.arguments[1])
    except PermissionError:
        return None  # the program protects its memory, as ssh-agent does; its address stays unchanged
    except (OSError, OverflowError, struct.error):
        return errno.EFAULT
    return None
