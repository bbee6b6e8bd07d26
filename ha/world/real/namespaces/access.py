"""How programs use the network of namespaces: the processes of nodes from inside, and the supervisor from outside.

A socket stays in the network namespace in which it was created. So the supervisor keeps the network of the machine,
and dials with sockets that the zygote creates inside. It fetches them in batches, so most dials need no request.
"""

from __future__ import annotations

import socket
from collections import defaultdict
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from typing import Any

import trio

from ha.world import CLIENTS, Address, Credentials, Listener
from ha.world.real.network import LoopbackNetwork
from ha.world.real.sockets import SocketStream, closing_on_error
from ha.world.real.virtual_address import add_to_device, remove_from_device
from ha.world.real.zygote.client import ZygoteClient
from ha.world.real.zygote.protocol import OBSERVERS, OpenSockets

_BATCH = 32


def inside(ip: str) -> str:
    """The address in the namespaces that corresponds to a loopback address of the run."""
    return "10." + ip.removeprefix("127.")


def outside(ip: str) -> str:
    """The reverse of `inside`."""
    return "127." + ip.removeprefix("10.")


class NodeNetwork(LoopbackNetwork):
    """The network of a process of a node. It may listen on every port, and no other user can reach it."""

    is_private = True

    def hold_address(self, ip: str) -> None:
        add_to_device(ip)

    def release_address(self, ip: str) -> None:
        remove_from_device(ip)


class InsideSockets:
    """The supervisor's supply of sockets. The zygote sends them to `channel`, a datagram socket."""

    def __init__(self, zygote: ZygoteClient) -> None:
        self._zygote = zygote
        self._channel, self.zygote_end = socket.socketpair(type=socket.SOCK_DGRAM)
        self._channel.setblocking(False)
        self._spare: defaultdict[tuple[str, int], list[socket.socket]] = defaultdict(list)
        self._fetching = trio.Lock()

    async def take(self, node: str, kind: int = socket.SOCK_STREAM) -> trio.socket.SocketType:
        """Return a new socket of a node. Raises OSError.

        A node that can lose its power gets no spare sockets, not even from a cancelled request. They would belong to
        its old network stack, and keep that alive.
        """
        is_always_on = node in (CLIENTS, OBSERVERS)
        spare = self._spare[node, kind]
        while not spare:
            async with self._fetching:
                if not spare:
                    try:
                        with trio.CancelScope(shield=not is_always_on):
                            await self._zygote.request_network(
                                OpenSockets(0, node, kind, _BATCH if is_always_on else 1)
                            )
                    finally:
                        self._receive()
        return trio.socket.from_stdlib_socket(spare.pop())

    def _receive(self) -> None:
        with suppress(BlockingIOError):
            while True:
                node, descriptors, _, _ = socket.recv_fds(self._channel, 1024, _BATCH)
                if not descriptors:
                    raise OSError("cannot receive a socket: too many open files")
                for descriptor in descriptors:
                    sock = socket.socket(fileno=descriptor)
                    sock.set_inheritable(False)
                    self._spare[node.decode(), sock.type].append(sock)

    def close(self) -> None:
        """A socket would keep its namespace alive."""
        for sock in (self._channel, self.zygote_end, *(sock for spare in self._spare.values() for sock in spare)):
            sock.close()


class ClientNetwork(LoopbackNetwork):
    """The network of a client in the supervisor: it dials from a node, and listens on the loopback of the machine."""

    def __init__(
        self,
        address: str,
        sockets: InsideSockets,
        node: str,
        tls: Mapping[int, Credentials] | None,
        publish: Callable[[], Awaitable[None]],
    ) -> None:
        """`publish` opens the ports of the nodes on loopback."""
        super().__init__(address, tls=tls)
        self._sockets, self._node, self._publish = sockets, node, publish

    async def listen(self, port: int, **options: Any) -> Listener:  # noqa: ANN401  (passed on)
        """A client that listens serves programs of the machine, as ``ha up`` does. They also dial the nodes."""
        await self._publish()
        return await super().listen(port, **options)

    async def _connect(self, address: Address) -> SocketStream:
        if address.ip.startswith("127."):
            stream = await super()._connect(address)
            assert isinstance(stream, SocketStream), "a client has no routes"
            return stream
        return SocketStream(await connect(await self._sockets.take(self._node), address))


async def connect(sock: trio.socket.SocketType, address: Address) -> trio.socket.SocketType:
    """Connect a socket, or close it and raise OSError."""
    with closing_on_error(sock):
        await sock.connect(address)
    return sock
