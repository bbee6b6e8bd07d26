"""``ha replay`` stops a simulation, shows the cluster, and changes nothing."""

from __future__ import annotations

import re
import shutil
import sys
from io import StringIO
from pathlib import Path

import pytest

from ha.cli import replay
from ha.cli.main import main
from ha.cluster.system import KUBERNETES
from ha.control import errors
from ha.experiment.simulation import run_scenario
from ha.spec.load import load_scenario
from tests.e2e.clients.conftest import require

SCENARIO = """\
apiVersion: ha/v1
kind: Scenario
name: failover
topology: etcd-3
world: sim
seed: 3
experiment:
  name: failover
  claim: Another member leads.
  duration: 2s
  workloads: [{type: store, clients: 2, rate: 20}]
  faults: [{fault: kill, target: etcd-leader, at: 500ms, for: 1s}]
"""


@pytest.fixture
def scenario(tmp_path: Path) -> str:
    path = tmp_path / "failover.yaml"
    path.write_text(SCENARIO)
    return str(path)


def test_looking_around_does_not_change_the_run(
    scenario: str, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    digests: list[str] = []

    def recorded(*args: object, **kwargs: object) -> object:
        run, trace = run_scenario(*args, **kwargs)  # type: ignore[arg-type]
        digests.append(trace.digest())
        return run, trace

    monkeypatch.setattr(replay, "run_scenario", recorded)
    commands = "logs etcd 5s\nlogs nothing\nwhat-if pause etcd-leader\nstep 300ms\nraft\nstatus\nstep -1s\ncontinue\n"
    monkeypatch.setattr(sys, "stdin", StringIO(commands))
    assert main(["replay", scenario, "--until", "1s"]) == errors.OK
    printed = capfd.readouterr().out
    assert "1.000 s, phase faults" in printed
    assert printed.count("1.300 s, phase faults") == 2
    assert "faults in force: kill etcd-leader" in printed
    assert "none: the node is down" in printed
    assert "became leader at term 2" in printed
    assert re.search(r"^2-\d+( +term 1){3}", printed, re.MULTILINE)
    assert re.search(r"^\d+-\d+(?=.* -( |$))(?=.*term 2)", printed, re.MULTILINE), "the dead member lacks the new term"
    assert "unknown component 'nothing'" in printed
    assert "not a positive duration" in printed
    what_if, original = (" ".join(cost.split()) for cost in re.findall(r"Cost:.*(?:\n {10}.*)*", printed))
    assert "the etcd leader's node was down, and etcd-2 was frozen" in what_if
    assert "two of three etcd members" not in original
    assert digests == [run_scenario(KUBERNETES, load_scenario(scenario, None).scenario, seed=3)[1].digest()]


def test_the_logs_of_the_stock_engine_are_shown(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    topology = "{name: stock, nodes: [{role: etcd, count: 3}], etcd: {topology: external, engine: pysyncobj-stock}}"
    path = tmp_path / "stock.yaml"
    path.write_text(SCENARIO.replace("etcd-3", topology))
    monkeypatch.setattr(sys, "stdin", StringIO("raft\n"))
    assert main(["replay", str(path), "--until", "8s"]) == errors.OK
    assert re.search(r"^2-\d+( +term \d){3}", capfd.readouterr().out, re.MULTILINE)


def test_end_of_input_ends_the_simulation(
    scenario: str, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(sys, "stdin", StringIO(""))
    assert main(["replay", scenario, "--until", "100ms"]) == errors.OK
    printed = capfd.readouterr().out
    assert "0.100 s, phase up" in printed
    assert "Passed" not in printed


def test_an_error_before_the_time_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "m.yaml").write_text("{apiVersion: v1, kind: Misspelled, metadata: {name: a}}")
    topology = "{name: t, nodes: [{role: control-plane}], timings: fast, manifests: [m.yaml]}"
    (path := tmp_path / "s.yaml").write_text(SCENARIO.replace("etcd-3", topology))
    monkeypatch.setattr(sys, "stdin", StringIO(""))
    assert main(["replay", str(path), "--until", "1m"]) == errors.BAD_INPUT


def test_kubectl_reads_but_does_not_write(monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]) -> None:
    require(Path(shutil.which("kubectl") or "kubectl"))
    monkeypatch.setattr(sys, "stdin", StringIO("kubectl delete nodes --all\nkubectl get nodes -o name\n"))
    monkeypatch.setattr("ha.cli.console._COLUMNS_WITHOUT_TERMINAL", 50)
    assert main(["replay", "single-node", "--seed", "1", "--until", "1s"]) == errors.OK
    printed = capfd.readouterr()
    assert "\ncontrol-plane-1   " in printed.out, "a narrow table does not split the name of a node"
    assert "BadRequest" in printed.err
    assert "node/control-plane-1" in printed.out


def test_a_new_seed_is_printed(monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setattr(sys, "stdin", StringIO(""))
    monkeypatch.setattr(replay, "randbelow", lambda _: 41)
    assert main(["replay", "store-kill-leader", "--until", "1ms"]) == errors.OK
    assert "--seed 41" in capfd.readouterr().err


def test_quitting_skips_the_branches_that_have_not_begun(tmp_path, monkeypatch):
    path = tmp_path / "branched.yaml"
    times = [f"{tenths / 10}s" for tenths in range(6, 20)]
    branches = ", ".join(f"{{at: {at}, seed: 1}}" for at in times)
    pauses = "".join(f", {{fault: pause, target: etcd-1, at: {at}, for: 10ms}}" for at in times)
    crash = SCENARIO.replace("etcd-leader", "{select: etcd-3, component: etcd}")
    path.write_text(crash.replace("for: 1s}", "for: 1s}" + pauses) + f"branches: [{branches}]\n")
    monkeypatch.setattr(sys, "stdin", StringIO("quit\n"))
    assert main(["replay", str(path), "--until", "900ms"]) == errors.OK
