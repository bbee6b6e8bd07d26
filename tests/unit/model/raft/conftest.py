from __future__ import annotations

import pytest

from ha.model.raft.journal import Journal
from ha.world.sim.disk import ProcessDisk
from tests.fakes.world import FakeWorld
from tests.unit.model.raft.cluster import Cluster


@pytest.fixture
async def cluster(world: FakeWorld) -> Cluster:
    """Three running members: a, b and c."""
    cluster = Cluster(world, "abc")
    await cluster.start()
    return cluster


@pytest.fixture
async def disk(world: FakeWorld) -> ProcessDisk:
    return world.disk("a")


@pytest.fixture
async def journal(disk: ProcessDisk) -> Journal:
    """A new journal on this disk, in the file ``journal``."""
    return await Journal.open(disk, "journal")
