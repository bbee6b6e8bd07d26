from collections.abc import AsyncIterator

import pytest

from ha.model.etcd.client import EtcdClient
from tests.fakes.world import FakeWorld
from tests.simulation.model.etcd.cluster import client_of, start_cluster


@pytest.fixture
async def client() -> AsyncIterator[EtcdClient]:
    """A client of a new store with one member."""
    async with FakeWorld(seed=1) as world:
        yield client_of(world, *await start_cluster(world, ["a"]))
