from __future__ import annotations

import inspect
from pathlib import Path

import pytest

import ha
from ha.cli.chaos import parse_fault
from ha.cli.parser import parser
from ha.cli.step import parse_step
from ha.cluster.view import MemberStatus
from ha.control.kubernetes import lost_quorum
from ha.control.requests import encode_fault
from ha.spec import Step, Target
from ha.spec.load import load_topology
from ha.spec.problems import SpecError
from ha.spec.steps import STEP_KINDS

PARSER, TOPOLOGY = parser(), load_topology("stacked-3")


def parsed(*words: str) -> Step:
    return parse_step(PARSER.parse_args(["step", *words]), TOPOLOGY)


def test_options_become_fields() -> None:
    assert parsed("add-member", "--as", "learner") == Step(step="add-member", joins_as="learner")
    assert parsed("save-snapshot", "--snapshot", "monday") == Step(step="save-snapshot", name="monday")
    assert parsed("remove-member", "control-plane-4").target == Target(select="control-plane-4")
    assert parsed("run", "--run", "true", "--timeout", "2s") == Step(run="true", timeout_s=2.0, here=str(Path.cwd()))


def test_every_field_is_an_option_and_a_keyword() -> None:
    fields = {name for kind in STEP_KINDS.values() for name in (*kind.required, *kind.optional)}
    fields -= {"from", "here"}  # the start of a run, and the folder of its file
    assert fields <= vars(PARSER.parse_args(["step", "wait"])).keys()
    assert fields <= {name.strip("_").removeprefix("no_") for name in inspect.signature(ha.Cluster.step).parameters}


@pytest.mark.parametrize(
    ("words", "field"),
    [
        (["remove-member"], "target"),
        (["remove-member", "worker-1"], "target"),
        (["compact", "--as", "learner"], "as"),
        (["compact", "--take", "one"], "take"),
        (["save-snapshot", "--snapshot", "../x"], "snapshot"),
        (["restore-snapshot", "--bump-revision", "9" * 30], "bump_revision"),
    ],
)
def test_bad_input_names_its_field(words: list[str], field: str) -> None:
    with pytest.raises(SpecError) as error:
        parsed(*words)
    assert error.value.problems[0].field == field


def test_a_fault_can_be_permanent_and_hit_an_added_node() -> None:
    arguments = PARSER.parse_args(["chaos", "kill", "control-plane-4", "--for", "forever"])
    with pytest.raises(SpecError):
        parse_fault(arguments, TOPOLOGY)
    fault = parse_fault(arguments, TOPOLOGY, ["control-plane-4"])
    assert (fault.is_permanent, fault.for_s) == (True, None)
    with pytest.raises(SpecError):
        parse_fault(PARSER.parse_args(["chaos", "restart", "worker-1", "--for", "forever"]), TOPOLOGY)


def test_a_cluster_of_an_earlier_release_gets_no_new_field() -> None:
    assert b"permanent" not in encode_fault(parse_fault(PARSER.parse_args(["chaos", "kill", "worker-1"]), TOPOLOGY))


def test_an_added_learner_does_not_count_for_the_quorum() -> None:
    voter = MemberStatus(member_id="1", leader_id="1", term=2, revision=1)
    members = {"a": voter, "b": voter, "c": None, "d": None}
    assert lost_quorum(members, ["d"]) is None
    assert lost_quorum(members) is not None
