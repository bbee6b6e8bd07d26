from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import trio

from ha.cluster.system import KUBERNETES
from ha.experiment import environment
from ha.experiment.recording import Recording
from ha.experiment.run import execute
from ha.spec import Experiment, Scenario
from ha.spec.load import load_topology
from ha.system import NotReadyError
from ha.world import World
from ha.world.real.machine_load import Throttling


@asynccontextmanager
async def never_ready(*, nodes: list[str], directory: Path | None, seed: int, network: str) -> AsyncIterator[World]:
    async with trio.open_nursery():  # wraps the error in a group, as the real world does
        raise NotReadyError("not ready after 60 s")
    yield


@pytest.mark.parametrize("busy", [None, "load average 20 on 2 cores"])
async def test_a_cluster_that_does_not_come_up_on_a_busy_machine_names_that_after_the_reason(
    monkeypatch: pytest.MonkeyPatch, busy: str | None
) -> None:
    topology = load_topology("single-node")
    experiment = Experiment(name="e", claim="c", topologies=["t"], duration_s=1.0, workloads=[], faults=[])
    scenario = Scenario(name="s", topology=topology, experiment=experiment)
    monkeypatch.setattr(environment, "excessive_load", lambda: busy)
    with pytest.raises(NotReadyError) as raised:
        await execute(KUBERNETES, scenario, open_world=never_ready, seed=1, recording=Recording(None))
    assert str(raised.value).startswith("not ready")
    assert (f"the machine is too busy ({busy})" in str(raised.value)) == (busy is not None)


async def test_a_cluster_that_does_not_come_up_names_its_cpu_quota(monkeypatch, autojump_clock) -> None:
    @asynccontextmanager
    async def slow_world(**_):
        await trio.sleep(1)
        raise NotReadyError("not ready")
        yield

    experiment = Experiment(name="e", claim="c", topologies=["t"], duration_s=1.0, workloads=[], faults=[])
    scenario = Scenario(name="s", topology=load_topology("single-node"), experiment=experiment)
    monkeypatch.setattr(Throttling, "periods", lambda _: int(trio.current_time() * 10))
    with pytest.raises(NotReadyError, match="CPU quota"):
        await execute(KUBERNETES, scenario, open_world=slow_world, seed=1, recording=Recording(None))
