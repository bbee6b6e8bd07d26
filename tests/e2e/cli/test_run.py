"""``ha run`` in the real world: interrupted runs, and a store alone. See also `tests/e2e/test_main_job.py`."""

from __future__ import annotations

import json
import random
import signal
import time
from pathlib import Path

import pytest

from tests.e2e.cli.ha import passing_run, processes_of, started, wait_gone, wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(200)]


@pytest.mark.parametrize("moment", range(3))
def test_sigkill_leaves_no_process(tmp_path: Path, moment: int) -> None:
    directory = tmp_path / "killed"
    with started("run", "stacked-3", "--out", directory) as run:
        time.sleep(random.Random(moment).uniform(0.3, 8))  # a random moment is the point
        run.send_signal(signal.SIGKILL)
    assert wait_gone(directory, within_s=2) == []


def test_ctrl_c_undoes_faults_and_stops_processes(tmp_path: Path) -> None:
    directory = tmp_path / "interrupted"
    events = directory / "events.jsonl"
    with started("run", "stacked-3", "--out", directory) as run:
        wait_until(lambda: events.exists() and '"event":"fault"' in events.read_text(), run)
        run.send_signal(signal.SIGINT)
        assert run.wait(timeout=30) == 130
    assert processes_of(directory) == []
    faults = [json.loads(line) for line in events.read_text().splitlines() if '"event":"fault"' in line]
    assert [fault["action"] for fault in faults] == ["inject", "undo"]


def test_second_ctrl_c_stops_immediately(tmp_path: Path) -> None:
    directory = tmp_path / "twice"
    with started("run", "stacked-3", "--out", directory) as run:
        wait_until((directory / "events.jsonl").exists, run)
        run.send_signal(signal.SIGINT)
        run.send_signal(signal.SIGINT)
        assert run.wait(timeout=10) == 130
    assert wait_gone(directory, within_s=2) == []


def test_store_without_control_plane_is_checked_against_its_model(tmp_path: Path) -> None:
    out = tmp_path / "run"
    result = passing_run("etcd-3", out, seed=5)
    held = {claim["checker"] for claim in result["claims"] if claim["held"]}
    assert {"store-model", "leases", "leaders", "convergence"} <= held
    assert not {"watch-cache", "pods"} & held
    assert result["operations"]["write"]["ok"] > 500
    assert (out / "report.html").stat().st_size > 10_000
