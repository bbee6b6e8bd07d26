"""Steps and permanent faults in files: their rules, their times, and saving them."""

from __future__ import annotations

from typing import get_args

import pytest

from ha.spec import StepName
from ha.spec.load import check_overridden, load_scenario, scenario
from ha.spec.override import override
from ha.spec.problems import SpecError
from ha.spec.steps import STEP_KINDS
from ha.spec.targets import added_nodes
from ha.spec.write import dump
from tests.unit.spec.conftest import SYSTEM

LOSS = "{fault: kill, target: control-plane-2, at: 1s, for: forever}"


def _file(write, steps: str, faults: str = "", topology: str = "stacked-3"):
    head = f"apiVersion: ha/v1\nkind: Experiment\nname: fix\nclaim: It works.\ntopologies: [{topology}]\nduration: 5s\n"
    return write("e.yaml", f"{head}workloads: [{{type: put, rate: 10}}]\nfaults: [{faults}]\nsteps: [{steps}]\n")


def _only_problem(error: pytest.ExceptionInfo[SpecError]) -> tuple[str, str]:
    (problem,) = error.value.problems
    return problem.field, str(problem)


def test_every_step_is_in_the_table() -> None:
    assert set(STEP_KINDS) == set(get_args(StepName))


def test_a_saved_scenario_keeps_steps_and_permanent_faults(write, tmp_path) -> None:
    steps = (
        "{step: remove-member, name: out, target: lost, at: 9s}, {step: add-member, as: learner, after: 1s},"
        '{step: promote-member, timeout: 1m}, {run: "a\\nb\\n", target: {select: survivors, take: one}, refused: "no"}'
    )
    loaded = scenario(_file(write, steps, f"{LOSS}, {{fault: pause, target: control-plane-4, after_step: out}}"))
    kill = loaded.experiment.faults[0]
    assert (kill.is_permanent, kill.for_s, loaded.experiment.steps[3].here) == (True, None, str(tmp_path.resolve()))
    assert scenario(write("elsewhere/s.yaml", dump(loaded))) == loaded


def test_timings_scale_the_times_of_steps(write) -> None:
    loaded = scenario(_file(write, "{step: wait, at: 1s, after: 2s, timeout: 3s}, {step: wait}"))
    first, second = override(loaded, timings="upstream").experiment.steps
    assert (first.at_s, first.after_s, first.timeout_s, second.timeout_s) == (10, 20, 30, None)


def test_a_refused_step_does_not_use_up_a_machine(write) -> None:
    loaded = scenario(_file(write, "{step: add-member, refused: x}, {step: add-member}, {step: add-control-plane}"))
    assert list(added_nodes(loaded.topology, loaded.experiment.steps)) == ["control-plane-4", "control-plane-5"]


@pytest.mark.parametrize(
    ("steps", "faults", "field", "words"),
    [
        ("{step: add-membr}", "", "steps[0].step", "add-member"),
        ("{name: a}", "", "steps[0]", "neither 'step' nor 'run'"),
        ("{step: wait, run: date}", "", "steps[0].run", "does not take"),
        ("{run: ' '}", "", "steps[0].run", "empty command"),
        ('{run: "a\\0"}', "", "steps[0].run", "NUL"),
        ("{run: date, bump_revision: 5}", "", "steps[0].bump_revision", "restores no snapshot"),
        ("{run: date, here: nowhere}", "", "steps[0].here", "no such folder"),
        ("{step: stop}", "", "steps[0].target", "is missing"),
        ("{step: wait, timeout: 5}", "", "steps[0].timeout", "duration"),
        ("{step: wait, at: 25h}", "", "steps", "24h"),
        ("{step: wait, name: a}, {step: wait, name: a}", "", "steps[1].name", "each name once"),
        ("{step: restore-snapshot}, {step: save-snapshot}", "", "steps[0]", "no earlier step saves"),
        ("{step: save-snapshot, name: one}, {step: restore-snapshot, snapshot: on}", "", "steps[1].snapshot", "one"),
        ("{step: promote-member}", "", "steps[0].target", "adds a learner"),
        ("{step: remove-member, target: lost}", "", "steps[0].target", "no node is lost"),
        ("{step: remove-member, target: new}", "", "steps[0].target", "takes a new machine"),
        ("{step: remove-member, target: worker-1}", "", "steps[0].target", "no etcd member"),
        ("{step: remove-member, target: control-plane-4}", "", "steps[0].target", "no node 'control-plane-4'"),
        ("{step: add-member, target: worker-7}", "", "steps[0].target", "role worker"),
        ("{step: move-leader, target: etcd-followers}", "", "steps[0].target", "takes one"),
        ("{step: compact, target: {select: etcd, component: etcd}}", "", "steps[0].target.component", "not on"),
        ("{step: stop, target: {select: worker, component: etcd}}", "", "steps[0].target.component", "does not run"),
        ("", LOSS.replace("forever", "forevr"), "faults[0].for", "forever"),
        ("", LOSS.replace("kill", "restart"), "faults[0].for", "does not take"),
        ("", LOSS.replace("at:", "every: 2s, at:"), "faults[0].every", "once"),
        ("", LOSS.replace("control-plane-2", "{select: etcd, component: etcd}"), "faults[0].target.component", "whole"),
        ("", LOSS.replace("control-plane-2", "survivors"), "faults[0].target", "no node is lost"),
        ("{step: wait, name: calm}", "{fault: kill, target: all, after_step: clam}", "faults[0].after_step", "calm"),
    ],
)
def test_a_bad_step_is_rejected(write, steps: str, faults: str, field: str, words: str) -> None:
    with pytest.raises(SpecError) as error:
        scenario(_file(write, steps, faults))
    found, text = _only_problem(error)
    assert found == field
    assert words in text


@pytest.mark.parametrize(
    ("step", "options", "field", "words"),
    [
        ("{run: date}", {"world": "sim"}, "steps[0].run", "simulated world"),
        ("{step: add-member}", {"engine": "pysyncobj-stock"}, "steps[0].step", "does not support add-member"),
        ("{step: add-control-plane}", {}, "steps[0].step", "no control plane"),
    ],
)
def test_a_step_that_the_run_cannot_do_is_rejected(write, step: str, options, field: str, words: str) -> None:
    def load() -> None:
        loaded = load_scenario(_file(write, step, topology="etcd-3"))
        check_overridden(override(loaded.scenario, **options), loaded)

    with pytest.raises(SpecError) as error:
        load()
    found, text = _only_problem(error)
    assert found == field
    assert words in text


def test_a_system_takes_only_the_generic_steps(write) -> None:
    experiment = "experiment: {duration: 5s, faults: [], steps: [{step: restart, target: leader}, {run: date}%s]}"
    assert len(scenario(write("s.yaml", SYSTEM + experiment % "")).experiment.steps) == 2
    with pytest.raises(SpecError) as error:
        scenario(write("s.yaml", SYSTEM + experiment % ", {step: compact}"))
    assert _only_problem(error)[0] == "experiment.steps[2].step"
