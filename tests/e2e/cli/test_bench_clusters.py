"""Small benchmarks against the real etcd and the real HAProxy."""

from __future__ import annotations

import json
import signal
from pathlib import Path

import msgspec
import pytest

from ha.history.benchmark import BenchmarkResult, Row
from tests.e2e.cli.ha import ha, processes_of, started, wait_gone, wait_until
from tests.e2e.model.etcd.real_etcd import etcd_binary
from tests.programs import require

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(120)]

HEADER = "apiVersion: ha/v1\nkind: Benchmark\nname: small\nquestion: How much is it?\n"
LOAD_BALANCER = """
measure: load-balancer
topology: stacked-3
rounds: 2
duration: 300ms
bulk_bytes: 1000000
cases:
  - {load: gets, connections: 1}
  - {load: gets, connections: 8, at_least: 0.000001}
  - {load: connections, connections: 4, at_least: 1000000}
  - {load: bulk, connections: 2}
"""
FAILOVER = """
measure: failover
topology: etcd-3
rounds: 2
cases:
  - {behaviour: hardened, fault: kill, etcd_heartbeat: 50ms, etcd_election: 500ms, at_most: 20s, ratio_at_most: 1000000}
  - {behaviour: hardened, fault: pause, etcd_heartbeat: 50ms, etcd_election: 500ms, at_most: 1ms}
"""
BRING_UP = "measure: bring-up\nrounds: 1\nof: [single-node, etcd-3]\n"
MEMORY = """
measure: memory
topology: one-control-plane
timings: upstream
rounds: 1
objects: 50
total_at_most_mib: 1
"""


def measured(tmp_path: Path, text: str, exit_code: int) -> dict[str, Row]:
    """The rows of a benchmark by name. Fails if it leaves a process running."""
    file, out = tmp_path / "small.yaml", tmp_path / "run"
    file.write_text(HEADER + text)
    done = ha("bench", file, "--json", "--out", out)
    assert done.returncode == exit_code, done.stderr
    assert processes_of(tmp_path) == []
    result = msgspec.convert(json.loads(done.stdout), BenchmarkResult)
    page = (out / "report.html").read_text()
    for row in result.rows:
        assert row.name in page
        assert len(row.ours_rounds) == len(row.reference_rounds) == result.rounds
    return {row.name: row for row in result.rows}


def test_a_load_balancer_is_compared_with_haproxy(tmp_path: Path) -> None:
    require("haproxy")  # fails without one
    rows = measured(tmp_path, LOAD_BALANCER, 1)
    later = rows.pop("added to one GET")
    assert list(rows) == ["gets, 1 at once", "gets, 8 at once", "connections, 4 at once", "bulk, 2 at once"]
    assert [row.met for row in rows.values()] == [None, True, False, None]
    for row in rows.values():
        assert min(*row.ours_rounds, *row.reference_rounds) > 0
    assert later.unit == "µs"


def test_a_failover_is_compared_with_etcd(tmp_path: Path) -> None:
    etcd_binary()  # fails without one
    rows = measured(tmp_path, FAILOVER, 1)
    kill, pause = rows["hardened: kill, 50ms/500ms"], rows["hardened: pause, 50ms/500ms"]
    assert (kill.met, pause.met) == (True, False)
    assert min(*pause.ours_rounds, *pause.reference_rounds) > 400, "only the election timeout reveals a paused leader"
    assert kill.ours < pause.ours, "closed connections reveal a killed leader"


def test_a_write_costs_the_api_server_more_than_a_cached_read(tmp_path: Path) -> None:
    text = "measure: api\ntopology: single-node\ntimings: upstream\nrounds: 1\nduration: 300ms\nwatchers: 10\n"
    rows = measured(tmp_path, text, 0)
    assert 0 < rows["writes"].ours < min(rows["cached reads"].ours, rows["watch events"].ours)


def test_bring_up_takes_until_the_cluster_is_ready(tmp_path: Path) -> None:
    etcd_binary()  # fails without one
    rows = measured(tmp_path, BRING_UP, 0)
    assert list(rows) == ["single-node", "etcd-3"]
    assert all(0.1 < value < 100 for row in rows.values() for value in (row.ours, row.reference or 0.0))


def test_memory_is_measured_with_and_without_objects(tmp_path: Path) -> None:
    etcd_binary()  # fails without one
    rows = measured(tmp_path, MEMORY, 1)
    idle, full = rows["whole cluster, idle"], rows["whole cluster, with 50 objects"]
    assert 20 < idle.ours < full.ours < 1000
    assert (idle.met, full.met) == (None, False)
    assert rows["one etcd member, idle"].ours < idle.ours


@pytest.mark.parametrize("measure", [FAILOVER, LOAD_BALANCER], ids=["failover", "load-balancer"])
def test_ctrl_c_leaves_no_process(tmp_path: Path, measure: str) -> None:
    etcd_binary(), require("haproxy")  # fails without them
    file, out = tmp_path / "small.yaml", tmp_path / "run"
    file.write_text(HEADER + measure)
    with started("bench", file, "--out", out) as bench:
        wait_until(lambda: len(processes_of(out)) >= 7, bench)
        bench.send_signal(signal.SIGINT)
        assert bench.wait(timeout=20) == 130
    assert wait_gone(out, within_s=2) == []


def test_haproxy_is_not_compared_with_itself(tmp_path: Path) -> None:
    file, topology = tmp_path / "small.yaml", tmp_path / "t.yaml"
    nodes = "nodes: [{role: control-plane, count: 2}]\nload_balancer: {engine: haproxy, binary: nowhere}\n"
    topology.write_text("apiVersion: ha/v1\nkind: Topology\nname: mine\n" + nodes)
    file.write_text(HEADER + LOAD_BALANCER.replace("stacked-3", "t.yaml"))
    done = ha("bench", file)
    assert done.returncode == 2
    assert "topology: 'mine' has HAProxy, which is the reference; allowed: engine: embedded" in done.stderr


def test_ctrl_c_keeps_the_finished_steps_and_the_next_run_continues(tmp_path: Path) -> None:
    etcd_binary()  # fails without one
    file, first, second = tmp_path / "small.yaml", tmp_path / "runs" / "1", tmp_path / "runs" / "2"
    file.write_text(HEADER + FAILOVER.replace("rounds: 2", "rounds: 3"))
    steps = first / "steps.jsonl"
    with started("bench", file, "--out", first) as bench:
        wait_until(lambda: steps.exists() and steps.read_text().count("\n") >= 3, bench)
        bench.send_signal(signal.SIGINT)
        assert bench.wait(timeout=20) == 130
    partial = msgspec.json.decode((first / "benchmark.json").read_bytes(), type=BenchmarkResult)
    assert 2 <= sum(len(row.ours_rounds) for row in partial.rows) < 6
    done = ha("bench", file, "--json", "--out", second)
    assert done.returncode == 1, done.stderr
    result = msgspec.convert(json.loads(done.stdout), BenchmarkResult)
    assert [len(row.ours_rounds) for row in result.rows] == [3, 3]
    assert result.rows[0].ours_rounds[0] == partial.rows[0].ours_rounds[0]
