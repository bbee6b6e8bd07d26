"""What the processes of a node use."""

from __future__ import annotations

import pytest
import trio

from ha.model.metrics import parse
from ha.world import ResourceUsage
from ha.world.sim.host import SimProcesses
from tests.unit.model.node.kubelet.cluster import Cluster


async def test_the_cpu_time_of_a_node_grows_when_a_process_ends(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    used: dict[int, ResourceUsage] = {}

    async def usage(_: SimProcesses) -> dict[int, ResourceUsage]:
        await trio.lowlevel.checkpoint()
        return dict(used)

    async def measure() -> tuple[float, float]:
        response = await cluster.get_from_kubelet("n1", "/metrics/resource")
        found = {sample.name: sample.value for sample in parse(response.body.decode())}
        return found["node_cpu_usage_seconds_total"], found["node_memory_working_set_bytes"]

    monkeypatch.setattr(SimProcesses, "usage", usage)
    await cluster.boot("n1")
    used |= {1: ResourceUsage(10.0, 100), 2: ResourceUsage(50.0, 100)}
    assert await measure() == (0, 200)
    used |= {1: ResourceUsage(11.0, 100), 3: ResourceUsage(2.0, 100)}
    assert await measure() == (3, 300)
    del used[2]
    used[1] = ResourceUsage(12.0, 100)
    assert await measure() == (4, 200)


async def test_a_container_has_the_names_of_its_pod(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    async def usage(self: SimProcesses) -> dict[int, ResourceUsage]:
        return {process.pid: ResourceUsage(1.5, 2048) for process in await self.list()}

    monkeypatch.setattr(SimProcesses, "usage", usage)
    await cluster.boot("n1")
    cluster.add_pod("web")
    await trio.sleep(1)
    samples = parse((await cluster.get_from_kubelet("n1", "/metrics/resource")).body.decode())
    labels = {"container": "c", "namespace": "default", "pod": "web"}
    found = {sample.name: sample.value for sample in samples if sample.labels == labels}
    assert found["container_cpu_usage_seconds_total"] == 1.5
    assert found["container_memory_working_set_bytes"] == 2048
