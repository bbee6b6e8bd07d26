"""The program of a container with an unknown image. Like Kubernetes' pause image, it sleeps until it is stopped."""

from __future__ import annotations

import msgspec
import trio

from ha.world import Host


class Config(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """There is nothing to configure."""


async def serve(
    host: Host,  # noqa: ARG001  (every program has these two)
    config: Config,  # noqa: ARG001
    *,
    task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
) -> None:
    task_status.started()
    await trio.sleep_forever()
