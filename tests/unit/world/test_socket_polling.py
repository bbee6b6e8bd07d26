"""Our sockets and trio's own waits share one run loop, which polls less often while tasks are runnable."""

import pytest
import trio

from ha.world.real.sockets import Receiver


@pytest.mark.parametrize("is_busy", [False, True])
async def test_both_kinds_of_waits_end(is_busy) -> None:
    async def spin() -> None:
        while is_busy:
            await trio.lowlevel.checkpoint()

    async def echo() -> None:
        while True:
            await theirs.send(await theirs.recv(1))

    ours, theirs = trio.socket.socketpair()
    with ours, theirs:
        receiver = Receiver(ours)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(spin)
            nursery.start_soon(echo)
            for byte in (b"a", b"b", b"c"):
                await ours.send(byte)
                assert await receiver.receive(16) == byte
            nursery.cancel_scope.cancel()
        receiver.close()
