"""Limits of degradation in files."""

import pytest

from ha.spec.load import load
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
