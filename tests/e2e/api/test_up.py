"""`ha.up`, and the commands for scripts on its cluster."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest

import ha
from ha.cli.main import main
from tests.e2e.cli.ha import processes_of, wait_gone, wait_until

pytestmark = pytest.mark.e2e

ONE_MEMBER = """\
apiVersion: ha/v1
kind: Topology
name: one
nodes: [{role: etcd, count: 1}]
etcd: {topology: external}
"""


@pytest.fixture
def topology(tmp_path: Path) -> Path:
    (tmp_path / "one.yaml").write_text(ONE_MEMBER)
    return tmp_path / "one.yaml"


def test_life_of_a_cluster(topology: Path, state: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(ZeroDivisionError) as raised, ExitStack() as stack:  # noqa: PT012
        with ThreadPoolExecutor() as threads:  # the cluster outlives the thread that started it
            cluster = threads.submit(stack.enter_context, ha.up(topology, timings="fast")).result()
        with pytest.raises(ha.BadInputError, match="already exists"), ha.up(topology, name=cluster.name):
            pass
        _use_from_python(cluster)
        _use_from_a_script(capsys)
        _ = 1 / 0
    assert processes_of(state) == []
    assert list(state.iterdir()) == []
    [logs] = Path("runs").absolute().iterdir()
    assert (logs / "etcd-1" / "etcd.log").read_text()
    for part in (str(logs), f"ha up {topology} --timings=fast", "ha chaos pause etcd-leader --detach"):
        assert part in raised.value.__notes__[0]
    with pytest.raises(ha.Error, match="has stopped"):
        cluster.status()


def _use_from_python(cluster: ha.Cluster) -> None:
    assert cluster.wait_healthy().leader == "etcd-1"
    assert next(filter(None, (cluster.leader() for _ in range(60)))) == "etcd-1"  # a query may time out
    assert cluster.addresses["etcd-1"] in cluster.environment["ETCDCTL_ENDPOINTS"]
    with pytest.raises(ha.Error, match="no API server"):
        _ = cluster.kubeconfig
    with pytest.raises(ha.BadInputError, match="did you mean 'pause'"):
        cluster.inject("freeze", "etcd-1")
    with pytest.raises(ha.BadInputError, match="did you mean 'etcd-leader'"):
        cluster.inject("pause", "etcd-leadr", for_=0.5)
    with cluster.inject("pause", "etcd-leader") as fault:
        assert fault.nodes == ["etcd-1"]
        assert "SIGSTOP" in str(fault.evidence)
        with pytest.raises(ha.NotHealthyError, match=r"etcd-1 .* unreachable"):
            cluster.wait_healthy(timeout_s=0)
    assert "SIGCONT" in str(fault.undo())
    cluster.wait_healthy()


def _use_from_a_script(capsys: pytest.CaptureFixture[str]) -> None:
    def output(words: str, code: int = 0) -> list[dict]:
        assert main([*words.split(), "--json"]) == code
        return [json.loads(line) for line in capsys.readouterr().out.splitlines()]

    assert [event["action"] for event in output("chaos pause etcd-1 --for 10ms")] == ["inject", "undo"]
    first, second, third = (output("chaos kill etcd-1 --detach")[0]["index"] for _ in range(3))
    assert not output("wait --timeout 10ms", code=1)[0]["healthy"]
    assert [event["index"] for event in output(f"chaos --undo {second}")] == [second]
    assert [event["index"] for event in output("chaos --undo")] == [third, first]
    assert output("chaos --undo") == output("chaos --undo 99", code=2) == output("wait other", code=2) == []
    assert output("wait")[0]["healthy"]


@pytest.mark.parametrize(
    ("program", "sign", "ending"),
    [
        ("with ha.up('one.yaml', timings='fast'): open('up', 'w').close(); time.sleep(100)", "up", signal.SIGKILL),
        ("with ha.up('one.yaml', timings='fast'): time.sleep(100)", ".local/state/ha/*.log", signal.SIGINT),
        ("ha.run('etcd-3', timings='upstream')", "runs/*/logs/*/*.log", signal.SIGKILL),
    ],
    ids=["killed while up", "interrupted while starting", "killed during a run"],
)
def test_nothing_outlives_the_program(program: str, sign: str, ending: int, topology: Path, state: Path) -> None:
    home = topology.parent
    prelude = "import ha, signal, time; signal.signal(signal.SIGINT, signal.default_int_handler)"
    with subprocess.Popen([sys.executable, "-c", f"{prelude}\n{program}"], start_new_session=True) as process:
        try:
            wait_until(lambda: any(home.glob(sign)), process)
        finally:
            os.killpg(process.pid, ending)
    assert wait_gone(home, within_s=60) == []
    assert not any(home.glob("runs/*/result.json"))
    while any(state.glob("*")):  # the guard deletes the files last
        time.sleep(0.02)
