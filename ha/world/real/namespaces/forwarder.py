"""Publishes on loopback what listens inside: programs of the machine reach ``10.n.a.b:port`` at ``127.n.a.b:port``.

The forwarder polls the listening sockets of all nodes, so it needs no help from the programs. A port is open outside
as long as it is open inside, with a lag of one poll. Ports below 1024 move as on loopback (`actual_port`), and other
users of the machine are rejected as on loopback (`ha.world.real.socket_owners`).

It dials from the node of the observers, which no fault reaches. An address that all nodes share is local to each of
them, so it dials such an address from a node that listens on it.
"""

from __future__ import annotations

import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import NoReturn

import trio

from ha.world import Address, Stream
from ha.world.real.namespaces.access import InsideSockets, connect, outside
from ha.world.real.network import LoopbackNetwork, actual_port
from ha.world.real.socket_owners import is_trusted_sender
from ha.world.real.sockets import SocketStream
from ha.world.real.zygote.client import ZygoteClient
from ha.world.real.zygote.protocol import ListPorts, Port

_POLL_S, _FREQUENT_POLL_S = 1.0, 0.2
"""A poll takes about 0.5 ms per node."""
_RETRY_S = 1.0
_CONNECT_S = 3.0
_CLOSE_S = 30.0
"""How long a client may keep a connection that the server has ended."""
_DATAGRAM_IDLE_S = 10.0
_DATAGRAM_BYTES_MAX = 65535


async def relay(net: LoopbackNetwork, client: Stream, dial: Callable[[], Awaitable[Stream]]) -> None:
    """Relay between a client of the machine and a new connection to its server. Closes both."""

    async def copy(source: Stream, sink: Stream) -> None:
        with suppress(trio.BrokenResourceError):
            if await net.copy(source, sink, lambda _size: None) == "end":
                await sink.send_eof()
                return
        nursery.cancel_scope.cancel()

    async with client:
        try:
            with trio.fail_after(_CONNECT_S):
                server = await dial()
        except (OSError, trio.TooSlowError):
            return  # the client sees the connection close
        async with server, trio.open_nursery() as nursery:
            nursery.start_soon(copy, client, server)
            await copy(server, client)
            nursery.cancel_scope.deadline = trio.current_time() + _CLOSE_S


class Forwarder:
    def __init__(self, zygote: ZygoteClient, sockets: InsideSockets) -> None:
        self._zygote, self._sockets = zygote, sockets
        self._published: dict[Port, trio.CancelScope] = {}
        self._period_s = _POLL_S
        self._pause = trio.CancelScope()
        self._next_poll = trio.Event()

    async def catch_up(self) -> None:
        """Publish what listens now, and poll frequently from now on."""
        self._period_s = _FREQUENT_POLL_S
        self._pause.cancel()
        await self._next_poll.wait()

    async def run(self, log: Callable[..., None]) -> NoReturn:
        """Forward until cancelled. Raises WorldLostError, or OSError if the kernel cannot list sockets."""
        async with trio.open_nursery() as nursery:
            while True:
                polled, self._next_poll, self._pause = self._next_poll, trio.Event(), trio.CancelScope()
                ports = set((await self._zygote.request_network(ListPorts(0))).ports)
                for port in self._published.keys() - ports:
                    self._published.pop(port).cancel()
                await trio.lowlevel.checkpoint()  # a new port may have the address of one that is closing
                for port in ports - self._published.keys():
                    self._published[port] = trio.CancelScope()
                    await nursery.start(self._publish, port, self._published[port], nursery, log)
                polled.set()
                with self._pause:
                    await trio.sleep(self._period_s)

    async def _publish(
        self,
        port: Port,
        scope: trio.CancelScope,
        connections: trio.Nursery,
        log: Callable[..., None],
        *,
        task_status: trio.TaskStatus[None],
    ) -> None:
        """Keep a port open outside. It has started after the first try. Its `connections` outlive it."""

        def started() -> None:
            nonlocal task_status
            task_status.started()
            task_status = trio.TASK_STATUS_IGNORED

        reported = None
        with scope:
            while True:
                try:
                    await (
                        self._serve_datagrams(port, started)
                        if port.is_udp
                        else self._accept(port, started, connections)
                    )
                except OSError as error:
                    started()
                    if error.errno != reported:
                        log("cannot publish a port", address=port.address, error=str(error))
                    reported = error.errno
                await trio.sleep(_RETRY_S)

    async def _open_socket(self, port: Port) -> trio.socket.SocketType:
        """Return a socket that is connected to a port inside. Raises OSError."""
        kind = socket.SOCK_DGRAM if port.is_udp else socket.SOCK_STREAM
        return await connect(await self._sockets.take(port.dial_from, kind), port.address)

    async def _accept(self, port: Port, started: Callable[[], None], connections: trio.Nursery) -> NoReturn:
        async def dial() -> Stream:
            return SocketStream(await self._open_socket(port))

        net = LoopbackNetwork(outside(port.address.ip))
        async with await net.listen(port.address.port) as listener:
            started()
            while True:
                connections.start_soon(relay, net, await listener.accept(), dial)

    async def _serve_datagrams(self, port: Port, started: Callable[[], None]) -> NoReturn:
        sessions: dict[Address, trio.socket.SocketType] = {}

        async def respond(sender: Address) -> None:
            with sessions[sender] as server, suppress(OSError, trio.TooSlowError):  # the sender's next try reopens it
                while True:
                    with trio.fail_after(_DATAGRAM_IDLE_S):
                        await sock.sendto(await server.recv(_DATAGRAM_BYTES_MAX), sender)
            del sessions[sender]

        with trio.socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
            await sock.bind((outside(port.address.ip), actual_port(port.address.port)))
            started()
            async with trio.open_nursery() as nursery:
                while True:
                    with suppress(OSError):  # the datagram is lost, which its sender must expect
                        request, source = await sock.recvfrom(_DATAGRAM_BYTES_MAX)
                        if is_trusted_sender(sender := Address(*source)):
                            if sender not in sessions:
                                sessions[sender] = await self._open_socket(port)
                                nursery.start_soon(respond, sender)
                            await sessions[sender].send(request)
