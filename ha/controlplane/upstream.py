"""The process of a real kube-apiserver, kube-controller-manager or kube-scheduler: replaces itself with the executable.

It keeps its pid and its log, so the kubelet, the zygote and fault injection treat it like any process.
"""

from __future__ import annotations

import msgspec
import trio

from ha.world import Host


class Config(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    argv: list[str]
    files: dict[str, str] = {}
    """By name. They are written to the disk of the process, which is its working directory."""


async def serve(host: Host, config: Config, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    """Raises OSError if the program cannot be executed."""
    for name, text in config.files.items():
        await host.disk.replace(name, text.encode())
    host.log("executing", argv=config.argv)
    task_status.started()
    host.processes.execute(config.argv)
