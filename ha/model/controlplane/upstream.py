"""The process of a real kube-apiserver, kube-controller-manager or kube-scheduler: replaces itself with the executable.

It keeps its pid and its log, so the kubelet, the zygote and fault injection treat it like any process.

These programs exit if the server that they need does not respond soon. All nodes of a new cluster boot at once on few
processors, so the first start waits for that server. Later starts do not wait, as on a real node.
"""

from __future__ import annotations

from contextlib import aclosing, suppress

import msgspec
import trio

from ha.http import Client, HttpError
from ha.world import Address, Credentials, Host, with_tls

_STARTED = "started"
_POLL_S = 0.25
"""Each /readyz runs all checks of a server that is short of processor time, and two processes poll each server."""
_REQUEST_S = 5.0


class Dependency(msgspec.Struct, frozen=True):
    """A server, and the path that responds with 200 when it is ready."""

    address: str
    path: str
    tls: Credentials


class Config(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    argv: list[str]
    needs: Dependency
    files: dict[str, str] = {}
    """By name. They are written to the disk of the process, which is its working directory."""


async def serve(host: Host, config: Config, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    """Raises OSError if the program cannot be executed."""
    if _STARTED not in host.disk.list(""):
        await _wait_ready(host, config.needs)
    for name, text in {**config.files, _STARTED: ""}.items():
        await host.disk.replace(name, text.encode())
    host.log("executing", argv=config.argv)
    task_status.started()
    host.processes.execute(config.argv)


async def _wait_ready(host: Host, server: Dependency) -> None:
    host.log("waiting", server=server.address, path=server.path)
    async with aclosing(Client(with_tls(host.net, server.tls), Address.parse(server.address))) as client:
        while True:
            with suppress(HttpError):  # it does not listen yet
                if (await client.request("GET", server.path, timeout_s=_REQUEST_S)).status == 200:
                    return
            await trio.sleep(_POLL_S)
