"""A container program that answers every HTTP request with the name of its pod.

It does what ``agnhost serve-hostname`` does, on the same port. The response shows which pod a Service picked.
"""

from __future__ import annotations

import msgspec
import trio

from ha import http
from ha.world import Host


class Config(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    port: int = 9376


async def serve(host: Host, config: Config, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    pod = host.process.split("_")[1] if "_" in host.process else host.process  # <namespace>_<pod>_<container>

    async def handle(_: http.Request) -> http.Response:
        await trio.lowlevel.checkpoint()
        return http.Response(200, pod.encode(), "text/plain; charset=utf-8")

    await http.serve(await host.net.listen(config.port), handle, log=host.log, task_status=task_status)
