"""A simulated cluster with an API server on the node "api"."""

from __future__ import annotations

import pytest

from tests.fakes.kube_api import FakeApi
from tests.fakes.world import FakeWorld
from tests.unit.model.node.kubelet.cluster import Cluster


@pytest.fixture
async def cluster(world: FakeWorld) -> Cluster:
    api = FakeApi()
    await world.start("api", api.serve)
    return Cluster(world, api)
