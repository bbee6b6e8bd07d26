"""Equal seeds make equal runs of the stock engine, with any hash seed."""

from __future__ import annotations

import os
import subprocess
import sys

import trio

from ha.world.sim import simulate
from tests.unit.model.raft.cluster import running_cluster
from tests.unit.model.raft.schedules import numbered
from tests.unit.model.raft.stock.test_replica import STOCK


def digest(seed: int) -> str:
    """Run a schedule with a partition, a power failure and compactions. Return its digest."""
    digests: list[str] = []

    async def main() -> None:
        async with running_cluster("abc", engine=STOCK, snapshot_every=20, seed=seed) as cluster:
            leader = await cluster.leader()
            for number in range(3):
                await cluster.propose_all(leader, numbered(f"{number}-", 15))
            cluster.world.partition([leader], cluster.followers())
            await trio.sleep(8)
            cluster.world.heal()
            await trio.sleep(8)
            await cluster.world.power_off(leader)
            await trio.sleep(8)
            await cluster.start(leader)
            await trio.sleep(8)
            digests.append(cluster.world.trace.digest())

    simulate(main, seed=seed)
    return digests[0]


def digest_in_a_process(seed: int, *, hash_seed: str) -> str:
    code = f"import {__name__} as test; print(test.digest({seed}))"
    environment = {**os.environ, "PYTHONHASHSEED": hash_seed, "PYTHONPATH": os.pathsep.join(sys.path)}
    done = subprocess.run([sys.executable, "-c", code], env=environment, capture_output=True, text=True, check=True)
    return done.stdout.strip()


def test_equal_seeds_make_equal_runs_of_the_stock_engine() -> None:
    expected = digest(3)
    assert expected != digest(4)
    assert [digest_in_a_process(3, hash_seed=hash_seed) for hash_seed in ("0", "4711")] == [expected, expected]
