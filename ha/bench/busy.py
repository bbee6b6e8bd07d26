"""Keeps every core busy, as a build next to the cluster does.

The computations run in the world of the system under test. Linux may divide the processor between sessions first, so
processes of another session would disturb it on some machines more than on others.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from os import sched_getaffinity  # noqa: TID251  (an instrument of the real world)

import trio

from ha.world import Host, World

NODES = [f"busy-{core}" for core in sorted(sched_getaffinity(0))]
"""The world needs these nodes."""


@asynccontextmanager
async def cores(world: World) -> AsyncIterator[None]:
    """Run one computation per core during the body. After an exception they end with the world."""
    for node in NODES:
        await world.boot(node, "busy", f"{__name__}:compute", b"null")
    yield
    for node in NODES:
        await world.signal(node, "kill")


async def compute(host: Host, config: None, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    """Compute until cancelled."""
    del host, config
    task_status.started()
    while True:
        sum(range(1_000_000))
        await trio.lowlevel.checkpoint()
