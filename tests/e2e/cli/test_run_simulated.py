"""``ha run --world sim``."""

from __future__ import annotations

import json
import random
import signal
import subprocess
import sys
import time
import xml.etree.ElementTree as ET
from pathlib import Path

import pytest

from tests.e2e.browser import chromium
from tests.e2e.cli.ha import COMMAND, ha, processes_of

pytestmark = pytest.mark.timeout(200)
SCENARIO = Path("tests/simulation/determinism/scenario.yaml")
SHORT = """
apiVersion: ha/v1
kind: Experiment
name: short
claim: No lock has two holders.
topologies: [etcd-3, stacked-3]
duration: 4s
workloads: [{type: lock, clients: 9, rate: 90, keys: 3}]
faults: [{fault: pause, target: etcd-leader, at: 1s, for: 2s}]
"""


def checked_run(directory: Path) -> list[str | Path]:
    """The arguments that simulate a short experiment twice."""
    (file := directory / "short.yaml").write_text(SHORT)
    return ["run", file, "--world", "sim", "--seed", "3", "--check-determinism", "--out", directory / "run"]


@pytest.fixture(scope="module")
def simulated(tmp_path_factory: pytest.TempPathFactory) -> tuple[dict, Path]:
    """The result and the run directory of one simulation."""
    directory = tmp_path_factory.mktemp("run") / "stacked-3"
    done = ha("run", "topologies/stacked-3.yaml", "--world", "sim", "--seed", "7", "--json", "--out", directory)
    assert done.returncode == 0, done.stdout + done.stderr
    return json.loads(done.stdout), directory


def test_simulation_has_the_result_of_a_real_run(simulated: tuple[dict, Path]) -> None:
    result, _ = simulated
    assert (result["verdict"], result["world"], result["seed"]) == ("pass", "sim", 7)
    assert result["checks"]["linearizable"] is True
    assert result["operations"]["write"]["ok"] >= 300
    assert result["faults"][0]["attested"] is True
    assert result["recovery"]["first_write"] > 0
    assert result["recovery"]["node_not_ready"] > 0
    assert result["duration_s"] > 14
    assert result["memory_bytes"] == {}
    assert len(result["trace_digest"]) == 32


def test_run_directory_is_complete(simulated: tuple[dict, Path]) -> None:
    result, directory = simulated
    assert json.loads((directory / "result.json").read_text()) == result
    properties = {one.get("name"): one.get("value") for one in ET.parse(directory / "junit.xml").iter("property")}
    assert properties["trace_digest"] == result["trace_digest"]
    assert result["trace_digest"] in (directory / "report.html").read_text()
    assert len((directory / "history.jsonl").read_text().splitlines()) > 500
    log = (directory / "logs" / "control-plane-1" / "etcd.log").read_text()
    assert "serving clients address=10.0.0.1:2379" in log
    assert json.loads((directory / "trace.json").read_text())["digest"] == result["trace_digest"]


def test_replay_shows_the_election_in_a_browser(simulated: tuple[dict, Path]) -> None:
    """Step through the run: the leader's node goes down, another one leads, and the node returns."""
    result, directory = simulated
    [killed] = result["faults"][0]["nodes"]
    with chromium() as browser:
        page = browser.new_page()
        errors: list[str] = []
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.goto((directory / "replay.html").as_uri())
        leader = page.locator("#cluster [data-component=etcd]", has_text="leader").locator("visible=true")
        assert leader.get_attribute("data-node") == killed
        page.locator("#goal").click()
        happened = page.locator("#events b").locator("visible=true").all_inner_texts()
        assert happened == [f"{killed} (the etcd leader) is down"]
        page.locator("#status [data-state=down]").wait_for()
        while not leader.count() or leader.get_attribute("data-node") == killed:
            page.get_by_text("Next event").click()
        leader.click()
        page.locator("#panel h2", has_text="etcd on").wait_for()
        page.locator("#speed").select_option("20")
        page.locator("#play").click()
        page.locator("#play", has_text="Play").wait_for()  # it stops at the end
        page.locator("#status [data-state=healthy]").wait_for()
        assert errors == []


def test_repeat_command_gives_the_same_run(simulated: tuple[dict, Path], tmp_path: Path) -> None:
    result, directory = simulated
    words = result["repeat"].removeprefix("uv run ").split()
    assert words[:2] == ["ha", "run"]
    again = ha(*words[1:], "--out", tmp_path / "again")
    assert again.returncode == 0, again.stderr
    second = json.loads((tmp_path / "again" / "result.json").read_text())
    for field in ("started", "wall_s", "run_dir"):
        del result[field], second[field]
    assert second == result
    for file in ("history.jsonl", "events.jsonl", "trace.json", "logs/control-plane-2/kubelet.log"):
        assert (tmp_path / "again" / file).read_bytes() == (directory / file).read_bytes(), file


def test_determinism_is_checked_in_another_process(tmp_path: Path) -> None:
    done = ha(*checked_run(tmp_path))
    assert done.returncode == 0, done.stdout + done.stderr
    assert "identical" in done.stderr
    assert not (tmp_path / "run" / "again").exists()
    assert json.loads((tmp_path / "run" / "result.json").read_text())["topology"] == "etcd-3", "the first one listed"


UNLIKE = """
import sys
from ha.cli.main import main
from ha.world.sim.trace import Trace

add = Trace.add

def unlike(self, now, who, what):
    add(self, now, who, what + b"!" if now > 2.5 else what)

Trace.add = unlike
sys.exit(main(sys.argv[1:]))
"""


def test_difference_between_two_runs_is_located(tmp_path: Path) -> None:
    directory = tmp_path / "run"
    arguments = checked_run(tmp_path)
    done = subprocess.run(
        [sys.executable, "-c", UNLIKE, *map(str, arguments)], capture_output=True, text=True, timeout=100, check=False
    )
    assert done.returncode == 3
    assert "between 2 s and 3 s" in done.stderr
    assert (directory / "again" / "trace.json").exists()


NEVER_READY = """
apiVersion: ha/v1
kind: Scenario
name: never-ready
topology:
  name: never-ready
  nodes: [{role: etcd, count: 2}]
  etcd: {topology: external}
  timings: {etcd_heartbeat: 10m, etcd_election: 2h}
experiment: store-cold-restart
world: sim
seed: 1
"""


def test_simulated_cluster_that_never_starts_is_a_failure(tmp_path: Path) -> None:
    (tmp_path / "never.yaml").write_text(NEVER_READY)
    done = ha("run", tmp_path / "never.yaml", "--json", "--out", tmp_path / "run")
    assert done.returncode == 1, done.stderr
    result = json.loads(done.stdout)
    assert (result["verdict"], result["convicted_by"]) == ("fail", ["ready"])
    assert "not ready after 60 s" in result["reason"]


@pytest.mark.parametrize("moment", range(3))
def test_ctrl_c_ends_a_simulation(tmp_path: Path, moment: int) -> None:
    directory = tmp_path / "run"
    run = subprocess.Popen(
        [*COMMAND, "run", "stacked-3", "--world", "sim", "--out", str(directory)], stderr=subprocess.PIPE, text=True
    )
    deadline = time.monotonic() + 60
    while not (directory / "history.jsonl").exists():
        assert time.monotonic() < deadline, "the run never started"
        time.sleep(0.02)
    time.sleep(random.Random(moment).uniform(0, 3))  # a random moment is the point
    run.send_signal(signal.SIGINT)
    _, said = run.communicate(timeout=30)
    assert run.returncode == 130, said
    assert str(directory) in said
    assert "Traceback" not in said
    assert processes_of(directory) == []


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        (["stacked-3", "--check-determinism"], "--check-determinism needs --world sim"),
        ([SCENARIO, "--seed", "-1"], "'-1' is not an integer from 0 to"),
        ([SCENARIO, "--world", "moon"], "invalid choice: 'moon'"),
        ([SCENARIO, "--engine", "paxos"], "invalid choice: 'paxos'"),
    ],
)
def test_unsupported_options_are_rejected_before_anything_starts(
    tmp_path: Path, arguments: list[str | Path], says: str
) -> None:
    done = ha("run", *arguments, "--out", tmp_path / "run")
    assert done.returncode == 2
    assert says in done.stderr
    assert "Traceback" not in done.stderr
    assert not (tmp_path / "run").exists()


def test_validate_checks_the_mutant_of_a_scenario(tmp_path: Path) -> None:
    real = tmp_path / "real.yaml"
    text = SCENARIO.read_text().replace("world: sim", "world: real") + "mutant: vote-twice\n"
    real.write_text(text)
    unknown = tmp_path / "unknown.yaml"
    unknown.write_text(SCENARIO.read_text() + "mutant: no-such-bug\n")
    done = ha("validate", SCENARIO, real, unknown)
    assert done.returncode == 2
    assert f"{SCENARIO}: Scenario a-bit-of-everything: valid" in done.stdout
    assert f"{real}:{text.count(chr(10))}: mutant: " in done.stderr
    assert "mutant: found 'no-such-bug'" in done.stderr
