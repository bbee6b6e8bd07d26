"""No object that the API server accepts can crash a component."""

from __future__ import annotations

from collections import Counter
from functools import partial

import pytest
import trio

from ha.controlplane import controller_manager, scheduler
from ha.node import proxy
from tests.fakes.objects import STORED, draw_object
from tests.simulation.controlplane.cluster import Cluster

OBJECTS_PER_KIND = 15


@pytest.mark.parametrize("seed", range(2))
async def test_components_survive_random_objects(cluster: Cluster, seed: int) -> None:
    """A component that raises fails the test."""
    await cluster.boot("worker-1", "worker-2")
    tls = partial(cluster.credentials, "cp")
    configs = {
        scheduler.serve: scheduler.Config(name="cp", api_server=cluster.server, tls=tls("kube-scheduler")),
        controller_manager.serve: controller_manager.Config(
            name="cp", api_server=cluster.server, tls=tls("kube-controller-manager")
        ),
        proxy.serve: proxy.Config(node_name="cp", api_server=cluster.server, tls=tls("kube-proxy")),
    }
    for serve, config in configs.items():
        await cluster.world.start("cp", partial(serve, config=config), process=serve.__module__)
    statuses: Counter[int] = Counter()
    for number in range(OBJECTS_PER_KIND):
        for kind in STORED:
            obj = draw_object(kind, seed * 1_000_000 + number)
            response = await cluster.api.request("POST", kind.path("default"), obj)
            statuses[response.status] += 1
    assert statuses.keys() <= {201, 403, 409, 422}  # 403: a quota; 409: a controller has created its Endpoints first
    assert statuses[201] > 3 * OBJECTS_PER_KIND
    await trio.sleep(120)
