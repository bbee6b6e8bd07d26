"""The process of a container whose image is unknown, in a cluster with ``images: stand-in``.

It has the lifecycle of a healthy program and none of its behaviour. It responds to every HTTP request and to gRPC's
health check, and every command of a probe or a hook succeeds. It reads no environment and no volumes, so it also starts
without the Secrets that the real programs would have created.
"""

from __future__ import annotations

from functools import partial

import msgspec
import trio

from ha import http
from ha.model import grpc
from ha.model.kube.errors import bad_request
from ha.model.node.container.output import write
from ha.model.node.container.programs import HEALTH_METHODS
from ha.model.node.container.sessions import CommandResult
from ha.world import Host


class Config(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    image: str
    pod: str
    ports: list[int] = []
    completes: bool = False
    """Whether it exits at once with code 0."""


async def serve(host: Host, config: Config, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    text = f"{config.pod} is a stand-in for {config.image}"
    write(text, "stdout", host.log)
    if config.completes:
        task_status.started()
        return

    async def handle_request(_: http.Request) -> http.Response:
        await trio.lowlevel.checkpoint()
        return http.Response(200, f"{text}\n".encode(), "text/plain; charset=utf-8")

    async def handle_command(request: http.Request) -> http.Response:
        await trio.lowlevel.checkpoint()
        if request.path == "/run":
            return http.Response(200, msgspec.json.encode(CommandResult(0, "")))
        return http.Response(400, msgspec.json.encode(bad_request(f"{text}, and runs no commands").to_status()))

    health = grpc.server(HEALTH_METHODS, message_bytes=1024, log=host.log)
    async with trio.open_nursery() as nursery:
        for port in config.ports:
            try:
                listener = await host.net.listen(port)
            except OSError as error:  # another container of the pod has it, or with hostNetwork the node
                write(f"cannot listen on port {port}: {error.strerror or error}", "stderr", host.log)
            else:
                nursery.start_soon(partial(http.serve, listener, handle_request, http2=health, log=host.log))
        if (commands := await host.processes.listen()) is not None:
            nursery.start_soon(partial(http.serve, commands, handle_command, log=host.log))
        task_status.started()
        await trio.sleep_forever()
