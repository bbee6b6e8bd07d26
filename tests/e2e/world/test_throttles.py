"""A throttle stalls the processes that use more than their share, in both worlds."""

from __future__ import annotations

from pathlib import Path

import pytest
import trio

from ha.world import Holds, NotAttestedError, Throttle
from ha.world.cpu_quota import CpuQuota
from ha.world.real.resource_usage import cpu_time_s
from ha.world.real.world import open_world
from ha.world.sim import simulate
from tests.fakes.world import FakeWorld

HERE = str(Path(__file__).parent)
TENTH = Throttle("a", 0.1)


def test_a_quota_is_lost_when_unused_and_repaid_when_exceeded() -> None:
    quota = CpuQuota(0.1)
    assert quota.charge(0.009, 5.01) == 5.01
    assert quota.charge(0.002, 5.02) == pytest.approx(5.1)
    assert quota.charge(0.025, 9.01) == pytest.approx(9.2)


def test_simulated_processes_share_the_quota_of_their_node() -> None:
    steps = dict.fromkeys(("a/one", "a/two", "b/one"), 0)

    async def work(host, *, task_status=trio.TASK_STATUS_IGNORED) -> None:
        task_status.started()
        while True:
            await trio.sleep(0.001)
            steps[f"{host.node}/{host.process}"] += 1

    async def main() -> None:
        async with FakeWorld() as world:
            for name in steps:
                node, process = name.split("/")
                await world.start(node, work, process=process)
            await world.impose(TENTH)
            await trio.sleep(1)
            assert steps["a/one"] + steps["a/two"] == pytest.approx(1000, abs=10)
            assert steps["b/one"] == pytest.approx(1000, abs=10)
            await world.signal("a", "pause", process="two")
            assert (await world.lift(TENTH))["stalls"] == 10
            before = dict(steps)
            await trio.sleep(1)
            assert steps["a/one"] - before["a/one"] == pytest.approx(1000, abs=10)
            assert steps["a/two"] == before["a/two"]

    simulate(main, seed=1)


def is_stopped(pid: int) -> bool:
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "T"


async def wait_until(condition) -> None:
    with trio.fail_after(30):
        while not condition():
            await trio.sleep(0.005)


async def test_a_real_process_stalls_and_continues_but_a_paused_one_stays_paused(tmp_path: Path) -> None:
    async with open_world(nodes=["a"], directory=tmp_path, preload=["world_programs"], path=[HERE]) as world:
        one, two = [(await world.boot("a", name, "world_programs:spins", b"{}")).pid for name in ("one", "two")]
        await world.impose(TENTH)
        for _ in range(2):
            await wait_until(lambda: is_stopped(one) and is_stopped(two))
            stopped_s = cpu_time_s(one) + cpu_time_s(two)
            await wait_until(lambda: cpu_time_s(one) + cpu_time_s(two) > stopped_s + 0.005)  # noqa: B023
        await world.set_holds("a", Holds().added("paused", "two"))
        await world.signal("a", "pause", process="two")
        assert (await world.lift(TENTH))["stalls"] >= 2
        assert (is_stopped(one), is_stopped(two)) == (False, True)


async def test_a_throttle_without_a_stall_is_not_attested(tmp_path: Path) -> None:
    async with open_world(nodes=["a"], directory=tmp_path, preload=["world_programs"], path=[HERE]) as world:
        await world.boot("a", "main", "world_programs:idle", b"{}")
        await world.impose(Throttle("a", 1))
        with pytest.raises(NotAttestedError):
            await world.lift(Throttle("a", 1))
