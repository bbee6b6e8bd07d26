"""Limits of degradation and of repairs in files."""

import pytest

from ha.spec.load import load, load_scenario
from ha.spec.override import scale_times
from ha.spec.problems import SpecError


def experiment(tmp_path, limits, workload="{type: put, rate: 20}"):
    path = tmp_path / "e.yaml"
    head = "apiVersion: ha/v1\nkind: Experiment\nname: e\nclaim: c\ntopologies: [etcd-3]\nduration: 5s\nfaults: []\n"
    path.write_text(f"{head}workloads: [{workload}]\nexpect: {{degradation: {limits}}}\n")
    return load(path)


def test_other_timings_scale_the_durations_but_not_the_share_or_the_latency(tmp_path):
    written = experiment(tmp_path, "{write: {longest: {at_most: 2s}, percent: {at_most: 5}, slow: 250ms}}")
    limits = scale_times(written, 10).expect.degradation["write"]
    assert (limits.longest.at_most_s, limits.percent.at_most, limits.slow_s) == (20, 5, 0.25)


@pytest.mark.parametrize(
    ("limits", "workload", "field"),
    [
        ("{write: {slow: 1s}}", "{type: put}", "write"),
        ("{write: {longest: {}}}", "{type: put}", "write.longest"),
        ("{write: {percent: {at_least: 9, at_most: 5}}}", "{type: put, rate: 20}", "write.percent"),
        ("{write: {percent: {at_most: 500}}}", "{type: put, rate: 20}", "write.percent.at_most"),
        ("{write: {percent: {at_most: 5}}}", "{type: put}", "write.percent"),
        ("{service: {longest: {at_most: 5s}}}", "{type: put}", "service"),
    ],
)
def test_limits_that_cannot_be_tested_are_rejected(tmp_path, limits, workload, field):
    with pytest.raises(SpecError) as raised:
        experiment(tmp_path, limits, workload)
    assert [problem.field for problem in raised.value.problems] == [f"expect.degradation.{field}"]


RESTORE = "[{step: save-snapshot}, {step: restore-snapshot}]"


def repair(tmp_path, expect, steps=RESTORE):
    path = tmp_path / "e.yaml"
    head = "apiVersion: ha/v1\nkind: Experiment\nname: e\nclaim: c\ntopologies: [etcd-3]\nduration: 5s\nfaults: []\n"
    path.write_text(f"{head}workloads: [{{type: put}}]\nsteps: {steps}\nexpect: {expect}\n")
    return load_scenario(path).scenario.experiment


def test_other_timings_scale_the_limits_of_a_repair(tmp_path):
    limits = "{repair: {steps: {at_most: 2s}}, lost: {writes: {at_least: 1, at_most: 5}, span: {at_most: 1s}}}"
    expect = scale_times(repair(tmp_path, limits), 10).expect
    assert (expect.repair.steps.at_most_s, expect.lost.span.at_most_s) == (20, 10)
    assert (expect.lost.writes.at_least, expect.lost.writes.at_most) == (1, 50)


@pytest.mark.parametrize("name", ["violation", "conviction"])
def test_a_wrong_procedure_needs_no_engine(tmp_path, name):
    expect = repair(tmp_path, f"{{{name}: {{by: abandoned-history}}, down: [cluster, etcd, etcd-2/etcd]}}").expect
    assert (expect.expected_violation.by, expect.expected_violation.engine) == ("abandoned-history", None)


@pytest.mark.parametrize(
    ("expect", "steps", "field"),
    [
        ("{lost: {}}", RESTORE, "lost"),
        ("{lost: {writes: {}}}", RESTORE, "lost.writes"),
        ("{lost: {writes: {at_least: 2, at_most: 1}}}", RESTORE, "lost.writes"),
        ("{lost: {span: {}}}", RESTORE, "lost.span"),
        ("{lost: {writes: {at_most: 1}}}", "[{step: wait}]", "lost"),
        ("{repair: {}}", RESTORE, "repair"),
        ("{repair: {steps: {at_most: 1s}}}", "[]", "repair"),
        ("{down: [kube-apiserver]}", RESTORE, "down[0]"),
        ("{down: [cluster, etcd-9]}", RESTORE, "down[1]"),
        ("{violation: {by: durability}}", "[]", "violation.engine"),
        ("{violation: {by: abandoned-history}}", "[{step: wait}]", "violation.by"),
        ("{violation: {by: durability}, conviction: {by: durability}}", RESTORE, "conviction"),
    ],
)
def test_expectations_that_a_repair_cannot_meet_are_rejected(tmp_path, expect, steps, field):
    with pytest.raises(SpecError) as raised:
        repair(tmp_path, expect, steps)
    assert [problem.field for problem in raised.value.problems] == [f"expect.{field}"]
