"""The relay in front of a member, in the simulated world. `tests.e2e.cli.test_real_etcd` runs it with the real etcd."""

from __future__ import annotations

from collections.abc import AsyncIterator
from functools import partial

import pytest
import trio

from ha.model.etcd import peer_relay
from ha.world import Address, Stream
from tests.fakes.world import FakeHost, FakeWorld

PORT, BEHIND = 2380, 12380


async def member(host: FakeHost, *, task_status: trio.TaskStatus[None]) -> None:
    """Sends back what it receives. When it is terminated, it continues for half a second."""

    async def echo(stream: Stream) -> None:
        async with stream:
            async for data in stream:
                await stream.send_all(data)

    async def serve(scope: trio.CancelScope) -> None:
        with scope:
            await trio.serve_listeners(echo, [await host.net.listen(BEHIND)], task_status=task_status)

    async with trio.open_nursery() as nursery:
        scope = trio.CancelScope(shield=True)
        nursery.start_soon(serve, scope)
        try:
            await trio.sleep_forever()
        finally:
            scope.deadline = trio.current_time() + 0.5


@pytest.fixture
async def world(autojump_clock: trio.abc.Clock) -> AsyncIterator[FakeWorld]:
    async with FakeWorld(seed=1) as world:
        config = peer_relay.Config(port=PORT, member=str(Address(world.address("b"), BEHIND)))
        await world.start("b", partial(peer_relay.serve, config=config), process="etcd-relay")
        yield world
        await world.kill("b")


async def dial(world: FakeWorld) -> Stream:
    return await world.host("a").net.dial(Address(world.address("b"), PORT))


async def echoed(peer: Stream, data: bytes) -> bytes:
    """Send data and receive once. Empty: the connection was closed."""
    with trio.fail_after(0.5):
        try:
            await peer.send_all(data)
            return await peer.receive_some()
        except trio.BrokenResourceError:
            return b""


async def test_peers_reach_the_member(world: FakeWorld) -> None:
    await world.start("b", member, process="etcd")
    for peer in (await dial(world), await dial(world)):
        assert [await echoed(peer, data) for data in (b"one", b"two")] == [b"one", b"two"]


async def test_a_connection_to_a_dead_member_is_closed_at_once(world: FakeWorld) -> None:
    assert await echoed(await dial(world), b"x") == b""
    await world.start("b", member, process="etcd")
    peer = await dial(world)
    assert await echoed(peer, b"x") == b"x"
    await world.kill("b", "etcd")
    assert await echoed(peer, b"x") == b""
    assert await echoed(await dial(world), b"x") == b""


async def test_a_terminated_relay_serves_until_its_member_has_ended(world: FakeWorld) -> None:
    await world.start("b", member, process="etcd")
    peer = await dial(world)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(world.signal, "b", "terminate")
        await trio.sleep(0.4)
        assert await echoed(peer, b"leader") == b"leader"
        assert await echoed(await dial(world), b"leader") == b"leader"
    with pytest.raises(ConnectionRefusedError):
        await dial(world)


async def test_a_terminated_relay_ends_at_once_without_a_member(world: FakeWorld) -> None:
    with trio.fail_after(0.1):
        await world.signal("b", "terminate")
    assert await world.processes("b") == []
