"""Opens the real world with the programs of a system."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager, nullcontext
from pathlib import Path

from ha.spec.vocabulary import NetworkName
from ha.world import World
from ha.world.real.scrubbing import read_keys, scrubbed
from ha.world.real.world import RealWorld, open_world
from ha.world.real.zygote.process import ZygoteProcess


@asynccontextmanager
async def real(
    programs: Iterable[str],
    *,
    nodes: list[str],
    directory: Path | None,
    seed: int,
    network: NetworkName = "loopback",
    zygote: ZygoteProcess | None = None,
    is_scrubbed: bool = True,
    on_open: Callable[[RealWorld], None] = lambda _: None,
    is_private: bool = False,
) -> AsyncIterator[World]:
    """Open the real world. See `ha.world.real`, and for `is_scrubbed` and `is_private` `ha.world.real.scrubbing`."""
    assert directory is not None, "disks and logs need a directory"
    preload = [program.partition(":")[0] for program in sorted(programs)]
    keys: list[bytes] = []
    with scrubbed(directory, keys, is_private=is_private) if is_scrubbed else nullcontext():
        async with open_world(
            nodes=nodes, directory=directory, seed=seed, preload=preload, zygote=zygote, network=network
        ) as world:
            on_open(world)
            try:
                yield world
            finally:
                keys += read_keys(directory)  # the world deletes them when it closes
