"""How reports show power cuts, and many faults."""

import pytest
from msgspec.structs import replace

from ha.report import terminal
from ha.report.fault_text import describe
from ha.report.lanes import fault_lanes, span_of
from ha.report.observed import halted_windows
from tests.unit.report.test_conclusion import SYSTEM, changed, views

KILL = SYSTEM.result.faults[0]
NODE = KILL.nodes[0]


@pytest.mark.parametrize(
    ("name", "seen", "is_down"),
    [
        ("power-cut", {"exited": {"server": 7}}, True),
        ("torn-write", {"exited": {"server": 7}}, True),
        ("torn-write", {"in_force": {"kind": "TornWrite"}}, False),
        ("torn-write", None, False),
    ],
)
def test_a_node_without_power_is_down(name, seen, is_down):
    fault = replace(KILL, fault=name, evidence={NODE: seen} if seen else {})
    assert bool(halted_windows([fault], NODE, "server")) == is_down
    assert ("without power" in describe(SYSTEM, [fault])) == is_down


def test_many_faults_are_counted_and_share_their_lanes():
    faults = [replace(KILL, index=i, target=f"t{i}", injected_s=3 + i / 20, undone_s=3.01 + i / 20) for i in range(99)]
    faults.append(replace(KILL, index=99, fault="pause", nodes=[], evidence={}, undone_s=None, attested=False))
    run = changed(SYSTEM, faults=faults)
    assert all("99 of 100 faults took effect: 99 kill" in view for view in views(run))
    assert len(terminal.summary(run).plain.splitlines()) <= terminal.LINES
    assert [lane.name for lane in fault_lanes(faults, span_of(run))] == ["kill"]
