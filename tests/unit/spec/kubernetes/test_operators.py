"""The field ``programs`` of a topology."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from ha.spec import Topology
from ha.spec.load import load_topology, scenario
from ha.spec.problems import SpecError
from ha.spec.targets import Targets
from ha.spec.write import dump
from ha.world.real.requirements import require_programs

FILE = """\
apiVersion: ha/v1
kind: Scenario
name: s
topology:
  name: t
  nodes: [{role: control-plane, count: 3}, {role: worker, count: 3}]
  programs: [%s]
experiment: {name: e, claim: It holds., duration: 9s, workloads: [{type: create}], faults: [%s]}
"""
PROGRAM = "{name: op, count: 2, command: [op, '{here}/a', '{peers}', 80], env: {DEBUG: true}}"


def write(directory: Path, programs: str = PROGRAM, faults: str = "") -> Path:
    (file := directory / "s.yaml").write_text(FILE % (programs, faults))
    return file


def test_a_program_is_a_target_and_a_component_of_its_nodes(tmp_path: Path) -> None:
    faults = "{fault: partition, target: op, at: 1s}, {fault: kill, target: {select: all, component: op}, at: 2s}"
    loaded = scenario(write(tmp_path, PROGRAM + ", {name: other, role: control-plane, command: [x]}", faults))
    targets = Targets.of(loaded.topology)
    assert (targets.candidates("op"), targets.candidates("other")) == (["worker-1", "worker-2"], ["control-plane-1"])
    assert (loaded.topology.network, loaded.topology.programs[0].here) == ("namespaces", str(tmp_path))
    (tmp_path / "elsewhere").mkdir()
    (saved := tmp_path / "elsewhere" / "s.yaml").write_text(dump(loaded))
    assert scenario(saved) == loaded
    assert msgspec.json.decode(msgspec.json.encode(loaded.topology), type=Topology) == loaded.topology


@pytest.mark.parametrize(
    ("programs", "faults", "field"),
    [
        ("{name: kubelet, command: [x]}", "", "topology.programs[0].name"),
        ("{name: worker-1, command: [x]}", "", "topology.programs[0].name"),
        ("{name: op-leader, command: [x]}", "", "topology.programs[0].name"),
        (f"{PROGRAM}, {PROGRAM}", "", "topology.programs[1].name"),
        ("{name: op, command: [x], count: 4}", "", "topology.programs[0].count"),
        ("{name: op, command: [x], here: nowhere}", "", "topology.programs[0].here"),
        ('{name: op, command: [x], here: "a\\0b"}', "", "topology.programs[0].here"),
        ("{name: op, command: x y}", "", "topology.programs[0].command"),
        ("{name: op, command: [x, '{hree}']}", "", "topology.programs[0].command[1]"),
        ("{name: op, command: [x], ready: {http: /healthz}}", "", "topology.programs[0].ready.http"),
        (
            "{name: a, command: [x], ready: {command: [x]}}, {name: b, command: [x], ready: {command: [x]}}",
            "",
            "topology.programs[1].ready.command",
        ),
        (PROGRAM, "{fault: clock-offset, offset: 1s, target: worker, at: 1s}", "experiment.faults[0].target"),
        (PROGRAM, "{fault: disk-full, target: op, at: 1s}", "experiment.faults[0].target"),
        (
            PROGRAM,
            "{fault: kill, target: {select: worker-3, component: op}, at: 1s}",
            "experiment.faults[0].target.component",
        ),
    ],
)
def test_what_cannot_work_is_refused(tmp_path: Path, programs: str, faults: str, field: str) -> None:
    with pytest.raises(SpecError) as raised:
        scenario(write(tmp_path, programs, faults))
    assert [problem.field for problem in raised.value.problems] == [field]


@pytest.mark.parametrize(("option", "field"), [({"world": "sim"}, "programs"), ({"network": "loopback"}, "network")])
def test_programs_need_real_namespaces(tmp_path: Path, option: dict[str, str], field: str) -> None:
    with pytest.raises(SpecError) as raised:
        load_topology(write(tmp_path), **option)
    assert [problem.field for problem in raised.value.problems] == [f"topology.{field}"]


def test_a_missing_executable_is_found_before_the_start(tmp_path: Path) -> None:
    file = write(tmp_path, "{name: op, command: ['{here}/absent']}")
    with pytest.raises(SpecError, match=r"programs\[0\].command\[0\]: .*absent does not exist"):
        require_programs(load_topology(file), file)
