"""The virtual IP on real processes: ours on both networks, and the real keepalived."""

from __future__ import annotations

from pathlib import Path

import pytest
import trio

from ha.spec.vocabulary import NetworkName
from ha.world.real.world import open_world
from tests.e2e.world.in_fabric import require_namespaces
from tests.fakes.virtual_ip import NODES, exercise
from tests.programs import require


@pytest.mark.parametrize(
    ("network", "program"),
    [("loopback", None), ("namespaces", None), pytest.param("namespaces", "keepalived", marks=pytest.mark.program)],
)
def test_address_follows_faults(network: NetworkName, program: str | None, tmp_path: Path) -> None:
    binary = program and str(require(program))
    if network == "namespaces":
        require_namespaces()

    async def main() -> None:
        async with open_world(nodes=NODES, directory=tmp_path, network=network) as world:
            await exercise(world, binary)

    trio.run(main)
