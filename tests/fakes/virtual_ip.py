"""One story about a virtual IP, for every world and both programs. It waits for conditions only."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import aclosing, suppress
from functools import partial

import msgspec
import pytest
import trio

from ha import http
from ha.model.balancer import keepalived, vrrp
from ha.spec.kubernetes.keepalived import Track
from ha.world import Address, Cut, Host, World

NODES = ["a", "b", "c"]
_PORT = 8404


async def serve(host: Host, config: dict[str, str], *, task_status: object = None) -> None:
    """Stands in for a load balancer: responds with the name of its node."""

    async def handle(_request: http.Request) -> http.Response:
        return http.Response(200, host.node.encode())

    await http.serve(await host.net.listen(_PORT, virtual=True), handle, log=host.log)


async def _until(condition: Callable[[], Awaitable[bool]]) -> None:
    with trio.fail_after(30):
        while not await condition():
            await trio.sleep(0.05)


async def _boot(world: World, node: str, binary: str | None) -> None:
    config = vrrp.Config(
        address=world.virtual_address(),
        priority=200 - 60 * NODES.index(node),
        peers=[world.address(other) for other in NODES if other != node],
        port=8405,
        tracked_port=_PORT,
        advert_interval_s=0.1,
        garp_refresh_s=1.0,
        tracks=[Track(kind="connection", interval_s=0.1, timeout_s=5.0)],
    )
    await world.boot(node, "server", f"{__name__}:serve", b"{}")
    if binary is None:
        await world.boot(node, "virtual-ip", "ha.model.balancer.vrrp:serve", msgspec.json.encode(config))
    else:
        real = keepalived.Config(binary=binary, election=config)
        await world.boot(node, "virtual-ip", "ha.model.balancer.keepalived:serve", msgspec.json.encode(real))


async def exercise(world: World, binary: str | None = None) -> None:
    """`binary`: the real keepalived."""

    async def are_holders(*expected: str) -> bool:
        return [node for node in NODES if await world.holds_address(node)] == list(expected)

    async def is_served_by(node: str) -> bool:
        with suppress(http.HttpError):
            return (await client.request("GET", "/", timeout_s=1.0)).body == node.encode() and await are_holders(node)
        return False

    address = Address(world.virtual_address(), _PORT)
    async with world.client("test") as host, aclosing(http.Client(host.net, address)) as client:
        await _boot(world, "a", binary)
        await _until(partial(is_served_by, "a"))
        for node in "bc":
            await _boot(world, node, binary)

        await world.signal("a", "kill")
        await world.signal("c", "kill")
        await _until(partial(is_served_by, "b"))

        await world.impose(cut := Cut((("a", "b"), ("b", "a"))))
        old = await host.net.dial(address)
        await _boot(world, "a", binary)
        await _until(partial(are_holders, "a", "b"))
        await world.lift(cut)
        await _until(partial(is_served_by, "a"))  # the higher priority
        with pytest.raises(trio.BrokenResourceError), trio.fail_after(60):  # noqa: PT012  (either call may notice)
            await old.send_all(b"GET / HTTP/1.1\r\n")
            await old.receive_some()
        await old.aclose()

        await world.signal("a", "kill", process="server")
        await _until(partial(is_served_by, "b"))

        await world.signal("b", "kill", process="virtual-ip")
        await _boot(world, "c", binary)
        await _until(partial(are_holders, "b", "c"))  # a killed process leaves its address behind
