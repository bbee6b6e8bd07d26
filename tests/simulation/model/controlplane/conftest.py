from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from ha.model.kube.component_access import API_SERVER
from tests.fakes.apiserver import DENIAL, api_server
from tests.fakes.world import FakeWorld
from tests.simulation.model.controlplane.cluster import Cluster
from tests.simulation.model.controlplane.stacked_cluster import StackedCluster


@pytest.fixture
async def cluster(world: FakeWorld) -> AsyncIterator[Cluster]:
    authority = world.authority("kubernetes")
    tls = authority.issue("api", API_SERVER, [world.address("api")])
    async with api_server(world, node="api", tls=tls, pod_eviction_toleration_s=20.0) as api:
        yield Cluster(world, api, authority)
    assert DENIAL.findall(str(world.logs)) == []


@pytest.fixture
async def stacked(world: FakeWorld) -> AsyncIterator[StackedCluster]:
    stacked = StackedCluster(world)
    await stacked.boot(*stacked.plan.nodes)
    await stacked.until(stacked.booted, 10)
    yield stacked
    assert DENIAL.findall(str(world.logs)) == []
