"""A supervisor for tests that kill it. It opens a world, pauses one node, and keeps killing and booting another.

Prints ``ready`` when the world is open, and then a line per round.
"""

# ruff: noqa: T201  (the test reads the output)

from __future__ import annotations

import os
import sys
from pathlib import Path
from typing import Literal

import orjson
import trio

from ha.world.real.world import open_world

PROGRAMS = Path(__file__).parent
NODES = ["alpha", "beta", "gamma"]


async def main(directory: Path, network: Literal["loopback", "namespaces"]) -> None:
    async with open_world(
        nodes=NODES, directory=directory, preload=["world_programs"], path=[str(PROGRAMS)], network=network
    ) as world:
        print("ready", flush=True)
        programs = {name: f"world_programs:{name}" for name in ("ignores_cancellation", "blocks_forever", "idle")}
        config = orjson.dumps({"start": programs})
        for node in NODES:
            await world.boot(node, "kubelet", "world_programs:small_kubelet", config)
        if network == "namespaces":
            await world.boot(
                "alpha", "daemon", "namespace_programs:daemonises", orjson.dumps({"env": dict(os.environ)})
            )
            while "daemon\n" not in await trio.Path(directory, "logs/alpha/daemon.log").read_text():
                await trio.sleep(0.01)
        await world.signal("beta", "pause")
        while True:
            await world.signal("gamma", "kill")
            await world.boot("gamma", "kubelet", "world_programs:small_kubelet", config)
            print("round", flush=True)


if __name__ == "__main__":
    trio.run(main, Path(sys.argv[1]), sys.argv[2])
