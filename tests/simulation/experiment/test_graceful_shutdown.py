"""What follows SIGTERM with upstream timings. The twins have fast timings, or no reason to wait."""

from __future__ import annotations

from pathlib import Path

import pytest

from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.history.result import Result
from ha.spec.load import scenario
from ha.spec.problems import SpecError

TOPOLOGY = """
apiVersion: ha/v1
kind: Topology
name: one
timings: {timings}
control_plane: {{extra_args: {{kube-apiserver: [--shutdown-delay-duration={delay}]}}}}
nodes: [{{role: control-plane}}]
"""
EXPERIMENT = """
apiVersion: ha/v1
kind: Experiment
name: restart
claim: It restarts.
topologies: [one.yaml]
tuned_for: {timings}
duration: 9s
observe: 1s
workloads: [{{type: create, clients: 8, rate: 2}}]
faults: [{{fault: restart, target: {{select: control-plane-1, component: {component}}}, at: 1s}}]
"""


def _restart(path: Path, component: str, timings: str = "upstream", delay: str = "0") -> Result:
    (path / "one.yaml").write_text(TOPOLOGY.format(timings=timings, delay=delay))
    (file := path / "restart.yaml").write_text(EXPERIMENT.format(timings=timings, component=component))
    run, _ = run_scenario(KUBERNETES, scenario(file), seed=1)
    assert run.result.verdict == "pass", run.result.reason
    return run.result


def _signal(result: Result) -> str:
    (evidence,) = result.faults[0].evidence.values()
    return evidence["signal"]


@pytest.mark.parametrize(("delay", "served_s"), [("0", 0), ("4s500ms", 4.5)])
def test_api_server_serves_during_its_delay_and_is_killed_after_the_grace_period(
    tmp_path: Path, delay: str, served_s: float
) -> None:
    result = _restart(tmp_path, "kube-apiserver", delay=delay)
    fault, outage = result.faults[0], result.unavailability["write"].windows[0]
    assert outage.start_s - fault.injected_s == pytest.approx(served_s, abs=0.6)
    assert _signal(result) == "SIGKILL"
    assert 30 <= fault.took_s < 42
    assert any("30 s" in note and "kube-apiserver on control-plane-1" in note for note in result.notes)


def test_member_exits_although_it_has_open_watches(tmp_path: Path) -> None:
    result = _restart(tmp_path, "etcd")
    assert _signal(result) == "SIGTERM"
    assert result.faults[0].took_s < 2
    assert not any("etcd on" in note for note in result.notes)


def test_fast_timings_do_not_wait(tmp_path: Path) -> None:
    result = _restart(tmp_path, "kube-apiserver", "fast")
    assert _signal(result) == "SIGTERM"
    assert result.faults[0].took_s < 1


@pytest.mark.parametrize("delay", ["15", "soon", "-1s", ""])
def test_delay_must_be_a_duration(tmp_path: Path, delay: str) -> None:
    with pytest.raises(SpecError, match="shutdown-delay-duration"):
        _restart(tmp_path, "etcd", delay=delay)
