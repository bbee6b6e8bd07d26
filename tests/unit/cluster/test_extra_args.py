"""The user's flags reach the real etcd. The model applies them or names them."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from ha.cluster.plan import plan
from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.model.etcd.real_etcd import arguments
from ha.spec.load import load_topology, scenario
from ha.spec.problems import SpecError
from ha.world.real.external_programs import locate_programs
from ha.world.sim import SimWorld
from tests.programs import require


def planned(tmp_path: Path, text: str, **options):
    path = tmp_path / "mine.yaml"
    path.write_text(f"apiVersion: ha/v1\nkind: Topology\nname: a\nnodes: [{{role: control-plane, count: 3}}]\n{text}")
    topology, world = load_topology(path, **options), SimWorld()
    return plan(topology, {node: world.address(node) for node in topology.node_roles}, cluster_token="t")


def test_the_real_etcd_gets_each_flag_once(tmp_path: Path) -> None:
    flags = ["--election-timeout=5000", "--pre-vote=false", "--experimental-watch-progress-notify-interval=5s"]
    found = planned(tmp_path, f"etcd: {{engine: etcd, binary: etcd, extra_args: {flags}}}")
    argv = arguments(found.store.launch(found, "control-plane-1")[0].config, (3, 6, 0))
    assert [one for one in argv if any(word in one for word in ("election", "vote", "progress"))] == flags


def test_the_model_applies_the_flags_that_have_a_field_with_any_preset(tmp_path: Path) -> None:
    flags = ["--election-timeout=1000", "--quota-backend-bytes=100000", "--strict-reconfig-check=false"]
    found = planned(tmp_path, f"etcd: {{extra_args: {flags}}}", timings="fast")
    config = found.store.launch(found, "control-plane-1")[0].config
    assert (config.election_s, config.quota_bytes, config.strict_reconfig_check) == (1, 100_000, False)
    assert found.topology.etcd.extra_args == []


@pytest.mark.parametrize(
    "flag", ["pre-vote", "--election-timeout=5s", "--heartbeat-interval=0", "--data-dir=a", "--discovery-srv=a.example"]
)
def test_rejected_flags(tmp_path: Path, flag: str) -> None:
    with pytest.raises(SpecError) as raised:
        planned(tmp_path, f"etcd: {{extra_args: [{flag}]}}")
    assert [(one.field, one.line) for one in raised.value.problems] == [("etcd.extra_args[0]", 5)]


@pytest.mark.program
def test_the_real_etcd_checks_its_flags_before_the_start(tmp_path: Path) -> None:
    require("etcd")
    right, wrong = (
        planned(tmp_path, f"etcd: {{engine: etcd, binary: etcd, extra_args: [{flag}]}}").topology
        for flag in ("--pre-vote", "--pre-veto")
    )
    assert locate_programs(replace(right, etcd=replace(right.etcd, binary=None)), "t.yaml").etcd.binary
    with pytest.raises(SpecError, match="pre-veto"):
        locate_programs(replace(wrong, etcd=replace(wrong.etcd, binary=None)), "t.yaml")


@pytest.mark.parametrize(("flag", "verdict"), [("--max-wals=3", "pass"), ("--unsafe-no-fsync", "inconclusive")])
def test_the_model_names_the_other_flags(tmp_path: Path, flag: str, verdict: str) -> None:
    path = tmp_path / "mine.yaml"
    path.write_text(f"""
        apiVersion: ha/v1
        kind: Scenario
        name: a
        world: sim
        topology: {{name: a, nodes: [{{role: etcd}}], etcd: {{topology: external, extra_args: [{flag}]}}}}
        experiment: {{name: a, claim: It works., faults: [], duration: 1s, workloads: [{{type: put, rate: 20}}]}}
    """)
    result = run_scenario(KUBERNETES, scenario(path), seed=1)[0].result
    assert result.verdict == verdict
    assert any(flag in note for note in result.notes)


@pytest.mark.parametrize(("choice", "count"), [("all", 1), ("every-member", 3)])
def test_a_stacked_api_server_can_use_every_member(tmp_path: Path, choice: str, count: int) -> None:
    found = planned(tmp_path, f"control_plane: {{etcd_servers: {choice}}}")
    assert [len(found.control_plane.launch(found, node)[0].config.etcd) for node in found.api_servers] == [count] * 3
