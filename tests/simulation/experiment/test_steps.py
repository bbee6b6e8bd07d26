"""The runner of steps: their order, the faults between them, and steps that fail or hang."""

from __future__ import annotations

from itertools import pairwise
from pathlib import Path

import pytest

from ha.cluster.system import KUBERNETES
from ha.experiment.services import Services
from ha.experiment.simulation import run_scenario
from ha.history import FaultEvent, PhaseEvent, StepEvent
from ha.history.result import Run
from ha.spec.load import scenario

SCENARIO = """
apiVersion: ha/v1
kind: Scenario
name: steps
world: sim
topology: etcd-3
experiment:
  name: steps
  claim: The steps work.
  duration: {duration}
  workloads: [{{type: put, clients: 3, rate: 10}}]
  faults: [{faults}]
  steps: [{steps}]
"""
STOP_MAJORITY = "{step: stop, target: {select: etcd, take: majority}, at: 1s}"
START_HELD = "{step: stop, target: etcd-1, at: 1s}, {step: start, target: {select: etcd-1, component: etcd}%s}"


def _run(path: Path, steps: str, faults: str = "", duration: str = "1500ms", more: str = "") -> tuple[Run, list]:
    (file := path / "s.yaml").write_text(SCENARIO.format(steps=steps, faults=faults, duration=duration) + more)
    run, _ = run_scenario(KUBERNETES, scenario(file), seed=1)
    return run, [event for event in run.events if isinstance(event, StepEvent)]


def _phase_s(run: Run, name: str) -> float:
    return next(event.at_s for event in run.events if isinstance(event, PhaseEvent) and event.phase == name)


@pytest.mark.parametrize("more", ["", "branches: [{at: 500ms, seed: 2}]"], ids=["plain", "steered"])
def test_steps_and_faults_follow_each_other_and_the_load_outlasts_them(tmp_path: Path, more: str) -> None:
    steps = (
        "{step: restart, name: first, target: {select: etcd-leader, component: etcd}, at: 1s}, {step: wait},"
        "{step: restart, target: {select: survivors, component: kubelet}, after: 1s}"
    )
    loss = "{fault: kill, target: etcd-2, after_step: first, at: 500ms, for: forever}"
    run, events = _run(tmp_path, steps, loss, more=more)
    assert run.result.verdict == "pass", run.result.reason
    (kill,) = (event for event in run.events if isinstance(event, FaultEvent))  # it has no undo
    first, wait, last = events
    pauses_s = [b.at_s - a.at_s - a.took_s for a, b in pairwise([first, kill, wait, last])]
    assert [first.at_s - _phase_s(run, "faults"), *pauses_s] == pytest.approx([1, 0.5, 0, 1], abs=0.01)
    assert wait.evidence["ready"] == last.nodes == ["etcd-1", "etcd-3"]
    assert any(one.outcome == "ok" and one.invoked_s > last.at_s + last.took_s + 1 for one in run.operations)


def test_a_step_waits_for_a_fault_of_the_same_time_and_can_start_a_lost_node(tmp_path: Path) -> None:
    loss = "{fault: pause, target: etcd-leader, at: 1s, for: forever}"
    run, (start, wait) = _run(tmp_path, "{step: start, target: lost, at: 1s}, {step: wait}", loss, duration="5s")
    assert run.result.verdict == "pass", run.result.reason
    assert (start.nodes, len(wait.evidence["ready"])) == (run.result.faults[0].nodes, 3)
    assert _phase_s(run, "recovery") - _phase_s(run, "faults") >= 5


def test_a_refusal_can_be_expected_and_each_stop_lasts_until_its_own_start(tmp_path: Path) -> None:
    etcd = "target: {select: etcd-2, component: etcd}"
    steps = f"{{step: stop, {etcd}}}, {{step: restart, target: etcd-2}}, {{step: start, {etcd}, after: 500ms}}"
    run, events = _run(tmp_path, START_HELD % ", refused: keeps it down" + f", {steps}, {{step: wait}}")
    assert [event.outcome for event in events] == ["ok", "refused", "ok", "ok", "ok", "ok"]
    assert list(events[-2].evidence["etcd-2/etcd"]) == ["running"]
    assert run.result.verdict == "pass", run.result.reason
    assert _phase_s(run, "down") < 15  # nothing waits for etcd-1


@pytest.mark.parametrize(
    ("steps", "outcome", "words"),
    [
        (STOP_MAJORITY + ", {step: wait, after: 500ms, timeout: 1s}", "timeout", "within 1s: the etcd member on"),
        (START_HELD % ", refused: other words", "failed", "should be refused with 'other words'"),
        ("{step: wait, at: 1s, refused: anything}", "failed", "it succeeded"),
    ],
)
def test_a_step_that_fails_or_hangs_ends_the_run(tmp_path: Path, steps: str, outcome: str, words: str) -> None:
    run, events = _run(tmp_path, steps + ", {step: wait, name: never}", duration="10m")
    assert (events[-1].outcome, events[-1].name) == (outcome, "")
    assert words in events[-1].error
    assert run.result.verdict == "fail"
    assert words in run.result.reason
    assert _phase_s(run, "down") < 15


def test_a_bug_of_the_testbed_is_no_failure_of_the_procedure(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Services, "stop", lambda *_: {}["missing"])
    with pytest.RaisesGroup(KeyError, flatten_subgroups=True, allow_unwrapped=True):
        _run(tmp_path, "{step: stop, target: etcd-1}")
