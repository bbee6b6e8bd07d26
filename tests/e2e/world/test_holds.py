"""Faults that overlap on real processes. The kernel's process table shows whether each one holds."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import trio

from ha.chaos import Victim
from ha.chaos.actions import KillAction, PauseAction, RestartAction, StopAction
from ha.cluster.cluster import Cluster
from ha.cluster.plan import PROGRAMS, plan
from ha.experiment.worlds import real
from tests.simulation.test_overlaps import NODE, TOPOLOGY

pytestmark = pytest.mark.e2e

WHOLE, ETCD, KUBELET = Victim(NODE), Victim(NODE, "etcd"), Victim(NODE, "kubelet")


@asynccontextmanager
async def booted(directory: Path) -> AsyncIterator[Cluster]:
    """A cluster of one member. It must run again at the end."""
    async with real(PROGRAMS, nodes=[NODE], directory=directory, seed=1) as world, trio.open_nursery() as nursery:
        cluster = Cluster(world, plan(TOPOLOGY, {NODE: world.address(NODE)}, cluster_token="t"))
        await nursery.start(cluster.supervise)
        await cluster.boot_all()
        await wait_states(cluster, etcd="running", kubelet="running")
        yield cluster
        await wait_states(cluster, etcd="running", kubelet="running")
        nursery.cancel_scope.cancel()


async def states(cluster: Cluster) -> dict[str, str]:
    return {info.name: state_of(info.pid) for info in await cluster.world.processes(NODE)}


def state_of(pid: int) -> str:
    return "paused" if Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] == "T" else "running"


async def wait_states(cluster: Cluster, **expected: str) -> None:
    with trio.fail_after(20):
        while await states(cluster) != expected:
            await trio.sleep(0.01)


async def test_a_process_stays_paused_until_its_last_pause_ends(tmp_path: Path) -> None:
    async with booted(tmp_path) as cluster:
        for victim in (WHOLE, WHOLE, ETCD):
            await PauseAction(victim).inject(cluster)
        await PauseAction(WHOLE).undo(cluster)
        assert await states(cluster) == {"etcd": "paused", "kubelet": "paused"}
        await PauseAction(WHOLE).undo(cluster)
        assert await states(cluster) == {"etcd": "paused", "kubelet": "running"}
        await PauseAction(ETCD).undo(cluster)


async def test_what_starts_during_a_pause_starts_paused(tmp_path: Path) -> None:
    async with booted(tmp_path) as cluster:
        await PauseAction(ETCD).inject(cluster)
        await KillAction(ETCD).inject(cluster)
        await wait_states(cluster, etcd="paused", kubelet="running")
        await PauseAction(WHOLE).inject(cluster)
        await RestartAction(WHOLE).inject(cluster)
        await PauseAction(ETCD).undo(cluster)
        assert await states(cluster) == {"kubelet": "paused"}
        await PauseAction(WHOLE).undo(cluster)


async def test_a_node_stays_down_until_its_last_kill_ends(tmp_path: Path) -> None:
    async with booted(tmp_path) as cluster:
        for action in (KillAction(WHOLE), KillAction(WHOLE), StopAction(KUBELET), RestartAction(WHOLE)):
            assert await action.inject(cluster)
        for action in (KillAction(WHOLE), KillAction(WHOLE), StopAction(KUBELET)):
            assert await states(cluster) == {}
            assert await action.undo(cluster)


async def test_a_stopped_process_stays_down_through_a_reboot(tmp_path: Path) -> None:
    async with booted(tmp_path) as cluster:
        await StopAction(ETCD).inject(cluster)
        await RestartAction(WHOLE).inject(cluster)
        with trio.move_on_after(0.5):
            await cluster.world.wait_started(NODE, "etcd")
        assert await states(cluster) == {"kubelet": "running"}
        assert "running" in await StopAction(ETCD).undo(cluster)
