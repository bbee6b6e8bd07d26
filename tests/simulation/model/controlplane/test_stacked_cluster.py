"""Failures that a highly available cluster must survive."""

from __future__ import annotations

import trio

from ha.model.kube.conditions import condition_status
from tests.simulation.model.controlplane.stacked_cluster import StackedCluster


async def test_a_cluster_survives_the_loss_of_a_control_plane_node_and_a_worker(stacked: StackedCluster) -> None:
    await stacked.deploy()
    victim = await stacked.holder("kube-controller-manager")
    await stacked.world.power_off(victim)
    await stacked.until(stacked.accepts_writes, 5)

    async def taken_over() -> bool:
        return await stacked.holder("kube-controller-manager") != victim

    await stacked.until(taken_over, 5)
    await stacked.world.kill("worker-1")

    async def replaced() -> bool:
        return [p["spec"].get("nodeName") for p in await stacked.active_pods()] == ["worker-2"] * 4

    await stacked.until(replaced, 30)
    await stacked.boot(victim, "worker-1")
    await stacked.until(stacked.nodes_ready, 10)
    assert [log for log in stacked.world.logs if log[3] == "crashed"] == []


async def test_a_cluster_recovers_from_a_power_failure(stacked: StackedCluster) -> None:
    await stacked.deploy()
    for node in stacked.plan.nodes:
        await stacked.world.power_off(node)
    await trio.sleep(60)
    await stacked.boot(*reversed(stacked.plan.nodes))
    await stacked.until(stacked.accepts_writes, 15)

    async def restarted() -> bool:
        pods = await stacked.active_pods()
        restarts = [p["status"]["containerStatuses"][0]["restartCount"] for p in pods]
        ready = all(condition_status(p, "Ready") == "True" for p in pods)
        return restarts == [1, 1, 1, 1] and ready and await stacked.nodes_ready()

    await stacked.until(restarted, 30)
