"""A Dask cluster with one worker, in separate processes."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from ha.fuzz.cases import draw_root
from ha.fuzz.dask import ClusterError, cluster
from ha.fuzz.search import explore
from ha.fuzz.tasks import Space
from ha.fuzz.workers import WorkerLostError, processes
from ha.spec.load import load_topology
from tests.programs import require_package

_ROOT = Path(__file__).parents[3]


_PROGRAM = """
import sys
from distributed import LocalCluster
if __name__ == "__main__":
    with LocalCluster(n_workers=1, threads_per_worker=1, dashboard_address=None, host="127.0.0.1") as cluster:
        print(cluster.scheduler_address, flush=True)
        sys.stdin.read()
"""


@pytest.fixture
def scheduler(tmp_path: Path) -> Iterator[str]:
    """The address of a cluster with one worker. It does not retry a task that killed a worker."""
    require_package("distributed")
    program = tmp_path / "cluster.py"
    program.write_text(_PROGRAM)
    environment = {**os.environ, "PYTHONPATH": str(_ROOT), "DASK_DISTRIBUTED__SCHEDULER__ALLOWED_FAILURES": "0"}
    with subprocess.Popen(
        [sys.executable, program], cwd=tmp_path, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as running:
        assert running.stdout is not None
        address = running.stdout.readline().decode().strip()
        assert address.startswith("tcp://")
        yield address
        running.communicate()


def pid() -> int:
    return os.getpid()


def end() -> None:
    os._exit(1)


@pytest.mark.timeout(240)
async def test_a_path_grows_the_same_tree_on_a_cluster(scheduler: str) -> None:
    topology = load_topology("etcd-3")
    space = Space(topology=topology, mutant="lost-compare")
    async with cluster(scheduler) as workers:
        assert workers.count == 1
        assert await workers.call(pid) != os.getpid()
        there = await workers.call(explore, space, 7, draw_root(space, 2))
        with pytest.raises(WorkerLostError):
            await workers.call(end)
    async with processes(1) as workers:
        here = await workers.call(explore, space, 7, draw_root(space, 2))
    assert there == here
    assert there.finding is not None
    assert there.finding.judged.digest


async def test_an_unreachable_cluster_is_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    require_package("distributed")
    monkeypatch.setattr("ha.fuzz.dask._CONNECT_S", 0.5)
    with pytest.raises(ClusterError, match="no Dask scheduler answers"):
        async with cluster("tcp://127.0.0.1:9"):
            pass


async def test_without_dask_the_error_names_the_extra_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "distributed", None)
    with pytest.raises(ClusterError, match="cluster"):
        async with cluster("tcp://127.0.0.1:9"):
            pass


async def test_a_malformed_address_starts_no_client(monkeypatch: pytest.MonkeyPatch) -> None:
    require_package("distributed")
    monkeypatch.setattr("distributed.Client", None)
    with pytest.raises(ClusterError, match="port"):
        async with cluster("scheduler"):
            pass
