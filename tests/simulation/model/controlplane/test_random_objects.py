"""No object that the API server accepts can crash a component."""

from __future__ import annotations

from collections import Counter
from functools import partial
from random import Random

import pytest
import trio

from ha.model.controlplane import controller_manager, scheduler
from ha.model.kube.kinds import Kind, Object
from ha.model.kube.schemas import schema_of
from ha.model.node import proxy
from tests.fakes.apiserver import Api
from tests.fakes.objects import STORED, draw, draw_object, vary
from tests.simulation.model.controlplane.cluster import Cluster

OBJECTS_PER_KIND = 8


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
    await trio.sleep(30)
    random = Random(seed)
    for kind in STORED:
        for obj in (await cluster.api.get(kind.path("default")))["items"][:OBJECTS_PER_KIND]:
            await _change(cluster.api, kind, obj, random)
    await trio.sleep(60)


async def _change(api: Api, kind: Kind, obj: Object, random: Random) -> None:
    """Replace the status of an object, or change some of its other fields."""
    path, members = kind.path("default", obj["metadata"]["name"]), schema_of(kind)["properties"]
    if "status" in kind.subresources and random.random() < 0.5:
        response = await api.request("PUT", f"{path}/status", {**obj, "status": draw(members["status"], random, 2)})
    else:
        response = await api.request("PUT", path, vary(obj, {"properties": members}, random))
    assert response.status < 500, response
