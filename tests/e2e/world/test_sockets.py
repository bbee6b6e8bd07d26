"""`ha.world.real.sockets`: closing after the end of the run."""

from __future__ import annotations

import socket
from collections.abc import AsyncIterator
from contextlib import ExitStack

import trio

from ha.world import Address
from ha.world.real.network import LoopbackNetwork
from ha.world.real.sockets import SocketListener, SocketStream


def test_a_stream_can_be_closed_after_the_last_task() -> None:
    """An unfinished generator is closed that late. The epoll for received data is closed by then."""
    unfinished: list[AsyncIterator[SocketStream]] = []
    opened: list[SocketStream] = []

    async def stream(listener: SocketListener) -> AsyncIterator[SocketStream]:
        async with await LoopbackNetwork("127.0.0.1").dial(Address(*listener.socket.getsockname())) as dialled:
            assert isinstance(dialled, SocketStream)
            with trio.move_on_after(0):
                await dialled.receive_some()
            yield dialled

    async def main() -> None:
        async with await LoopbackNetwork("127.0.0.1").listen(0) as listener:
            assert isinstance(listener, SocketListener)
            unfinished.append(stream(listener))
            opened.append(await anext(unfinished[0]))

    trio.run(main)
    assert opened[0].socket.fileno() < 0


async def test_a_busy_server_accepts_many_connections_in_one_pass() -> None:
    passes = 0

    async def count_passes() -> None:
        nonlocal passes
        while True:
            passes += 1
            await trio.lowlevel.checkpoint()

    async with await LoopbackNetwork("127.0.0.1").listen(0) as listener, trio.open_nursery() as nursery:
        nursery.start_soon(count_passes)
        with ExitStack() as stack:
            for _ in range(100):
                stack.enter_context(socket.create_connection(listener.socket.getsockname()))
            for _ in range(100):
                stack.enter_context((await listener.accept()).socket)
        nursery.cancel_scope.cancel()
    assert passes < 10
