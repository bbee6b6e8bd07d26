"""A load balancer in front of fake API servers, in the simulated world."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial

import msgspec
import trio

from ha import http
from ha.model import balancer
from ha.model.balancer import Config, Statistics
from ha.world import Address, Stream
from tests.fakes.world import FakeHost, FakeWorld

PORT = 6443


class ApiServer:
    """Responds with its name. `ready` and `live` control its health endpoints."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.ready = self.live = True

    async def serve(self, host: FakeHost, *, task_status: trio.TaskStatus[None]) -> None:
        await http.serve(await host.net.listen(PORT), self.handle, log=host.log, task_status=task_status)

    async def handle(self, request: http.Request) -> http.Response | http.StreamingResponse:
        if request.path in ("/readyz", "/healthz"):
            return http.Response(200 if self.ready else 500)
        if request.path == "/livez":
            return http.Response(200 if self.live else 500)
        if request.path == "/watch":
            return http.StreamingResponse(200, self.watch)
        return http.Response(200, self.name.encode())

    async def watch(self, send: http.Send) -> None:
        await send(self.name.encode())
        await trio.sleep_forever()


class Cluster:
    def __init__(self, world: FakeWorld, servers: dict[str, ApiServer]) -> None:
        self.world, self.servers = world, servers
        self.client_host = world.host("client")
        self.address = Address(world.address("lb"), PORT)
        self.ended: list[str] = []
        """The servers whose watches broke, in order."""

    async def get(self, path: str = "/", *, timeout_s: float = 5.0) -> str:
        """The name of the server that responds on a new connection."""
        client = http.Client(self.client_host.net, self.address, max_idle=0)
        response = await client.request("GET", path, timeout_s=timeout_s)
        assert response.status == 200
        return response.body.decode()

    async def dial(self) -> Stream:
        return await self.client_host.net.dial(self.address)

    async def watch(self, *, task_status: trio.TaskStatus[str]) -> None:
        """Watch through the balancer until the connection breaks. Reports the name of the server when it starts."""
        client = http.Client(self.client_host.net, self.address)
        async with client.stream("GET", "/watch", connect_timeout_s=1) as response:
            name = (await response.__anext__()).decode()
            task_status.started(name)
            try:
                async for _ in response:
                    pass
            except http.ConnectionLost:
                self.ended.append(name)

    async def statistics_text(self, path: str) -> bytes:
        client = http.Client(self.client_host.net, Address(self.address.ip, 8404), max_idle=0)
        response = await client.request("GET", path, timeout_s=5)
        assert response.status == 200
        return response.body

    async def statistics(self) -> Statistics:
        return msgspec.json.decode(await self.statistics_text("/stats"), type=Statistics)

    async def states(self) -> dict[str, str]:
        return {name: b.state for name, b in (await self.statistics()).backends.items()}

    async def start(self, name: str) -> None:
        await self.world.start(name, self.servers[name].serve)


async def start_cluster(
    world: FakeWorld,
    *names: str,
    serve_backend: Callable[..., Awaitable[None]] | None = None,
    check_interval_s: float = 0.4,
    check_timeout_s: float = 0.2,
    connect_timeout_s: float = 0.5,
    **config: int,
) -> Cluster:
    """Start servers with these names, which run `serve_backend` if given, and a balancer in front of them."""
    servers = {name: ApiServer(name) for name in names}
    for server in servers.values():
        await world.start(server.name, serve_backend or server.serve)
    balancer_config = Config(
        backends={name: f"{world.address(name)}:{PORT}" for name in names},
        check_interval_s=check_interval_s,
        check_timeout_s=check_timeout_s,
        connect_timeout_s=connect_timeout_s,
        **config,
    )
    await world.start("lb", partial(balancer.serve, config=balancer_config))
    await trio.sleep(0.05)
    return Cluster(world, servers)
