from __future__ import annotations

import pytest

from ha.cluster.workloads.chore_steps import chores, matches, parse_key, project, resolve
from ha.model.kube.kinds import CRON_JOB, POD

_CONDITIONS = [{"type": "Ready", "status": "True"}, {"type": "Failed", "status": "False"}]


@pytest.mark.parametrize(
    ("pattern", "value", "expected"),
    [
        ({"a": 1}, {"a": 1, "b": 2}, True),
        ({"a": 1}, {"a": 2}, False),
        ({"a": None}, None, False),
        ({"a": None, "b": None}, {"a": 0}, True),
        (None, [{}], False),
        ("*", {"a": 1}, True),
        ("*", None, False),
        (2, [{}, {}], True),
        (2, [{}], False),
        ([{}, {"a": 1}], [{"a": 1}, {"a": 2}], True),
        ([{"a": 1}, {"a": 1}], [{"a": 1}, {"a": 2}], False),
        ([{"a": 1}], [{"a": 1}, {"a": 1}], False),
        ({"Ready": {"status": "True"}, "Complete": None}, _CONDITIONS, True),
        ({"Failed": {"status": "True"}}, _CONDITIONS, False),
    ],
)
def test_a_pattern_matches(pattern, value, expected):
    assert matches(pattern, value) is expected


def test_a_message_shows_only_what_the_pattern_names():
    found = {"spec": {"a": 1}, "status": {"ready": 1, "other": 2, "conditions": _CONDITIONS}}
    pattern = {"status": {"ready": 2, "conditions": {"Failed": {"status": "True"}}}}
    assert project(pattern, found) == {"status": {"ready": 1, "conditions": {"Failed": {"status": "False"}}}}
    assert project(None, [found, found]) == 2


def test_a_variable_keeps_its_type_unless_it_is_part_of_a_text():
    step = resolve({"expect": {"Pod": "$nodes", "Pod/$namespace-a": "$later"}}, {"nodes": 3, "namespace": "n"})
    assert step.expect == {"Pod": 3, "Pod/n-a": "$later"}


def test_every_chore_names_known_kinds_and_ends_with_a_check():
    assert (parse_key("Pod"), parse_key("CronJob/a/status")) == ((POD, "", None), (CRON_JOB, "a", "status"))
    for steps in chores().values():
        resolved = [resolve(step, {}) for step in steps]
        assert all(parse_key(key)[0].storable for one in resolved for key in (*one.write, *one.delete, *one.expect))
        assert resolved[-1].expect or resolved[-1].refused
