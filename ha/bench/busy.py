"""Keeps every core busy, as a build next to the cluster does.

The busy loops run in the same world, and so in the same process session, as the system under test. Some kernels divide
the processor between sessions first. In another session, the effect of the loops would depend on the machine.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import trio

from ha.world import Host, World
from ha.world.real.machine_load import whole_cores

NODES = [f"busy-{core}" for core in range(whole_cores())]
"""One node per core. The caller of `cores` must create its world with these nodes."""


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
