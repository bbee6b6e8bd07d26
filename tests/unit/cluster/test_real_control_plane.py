"""The engine ``kubernetes``: what a file may say, and the command lines that follow from it."""

from __future__ import annotations

import json

import msgspec
import pytest

from ha.cluster.certificates import issue_certificates
from ha.cluster.plan import plan
from ha.spec.load import load_topology
from ha.spec.problems import SpecError
from ha.world.sim import SimWorld

HEAD = "apiVersion: ha/v1\nkind: Topology\nname: mine\n"
STACKED = "nodes: [{role: control-plane, count: 3}]\n"
EXTERNAL = "nodes: [{role: control-plane}, {role: etcd, count: 3}]\netcd: {topology: external}\n"


def load(tmp_path, text: str, **options):
    path = tmp_path / "mine.yaml"
    path.write_text(HEAD + text)
    return load_topology(path, **options)


def command_line(topology, name: str) -> list[str]:
    world = SimWorld()
    addresses = {node: world.address(node) for node in topology.node_roles}
    planned = plan(topology, addresses, cluster_token="t", certificates=issue_certificates(world, topology))
    launches = planned.control_plane.launch(planned, "control-plane-1")
    return next(launch.config.argv for launch in launches if launch.process == name)


@pytest.mark.parametrize(
    ("name", "engines"),
    [
        ("stacked-3", ("kubernetes", "etcd", "haproxy")),
        ("single-node", ("kubernetes", "etcd", "embedded")),
        ("etcd-3", ("embedded", "etcd", "embedded")),
    ],
)
def test_real_chooses_every_program_that_a_topology_has_a_place_for(name: str, engines: tuple) -> None:
    found = load_topology(name, real=True)
    assert (found.control_plane.engine, found.etcd.engine, found.load_balancer.engine) == engines
    assert (found.network, found.timings_name) == ("namespaces", "upstream")


def test_other_options_take_precedence_over_real() -> None:
    found = load_topology("stacked-3", real=True, engine="pysyncobj", timings="fast")
    assert (found.control_plane.engine, found.etcd.engine, found.timings_name) == ("kubernetes", "pysyncobj", "fast")


@pytest.mark.parametrize(
    ("text", "options", "field"),
    [
        ("control_plane: {engine: kubernetes}\nnetwork: loopback", {}, "network"),
        ("control_plane: {engine: kubernetes}", {"insecure": True}, "security"),
        ("control_plane: {engine: kubernetes}", {"world": "sim"}, "control_plane.engine"),
        ("control_plane: {engine: kubernetes, version: 1.30}", {}, "control_plane.version"),
        ("control_plane: {engine: kubernetes, version: latest}", {}, "control_plane.version"),
        ("control_plane: {directory: bin}", {}, "control_plane.directory"),
        (
            "control_plane: {engine: kubernetes, extra_args: {kube-scheduler: [v=4]}}",
            {},
            "control_plane.extra_args.kube-scheduler[0]",
        ),
    ],
)
def test_rejected(tmp_path, text: str, options: dict, field: str) -> None:
    with pytest.raises(SpecError) as raised:
        load(tmp_path, STACKED + text, **options)
    assert [problem.field for problem in raised.value.problems] == [field]


@pytest.mark.parametrize(("nodes", "members"), [(STACKED, 1), (EXTERNAL, 3)])
def test_an_api_server_uses_its_own_member_or_all(tmp_path, nodes: str, members: int) -> None:
    topology = load(tmp_path, nodes + "control_plane: {engine: kubernetes, directory: bin}")
    argv = command_line(topology, "kube-apiserver")
    assert argv[0] == str(tmp_path / "bin/kube-apiserver")
    assert next(flag for flag in argv if flag.startswith("--etcd-servers=")).count(":2379") == members


def test_extra_args_replace_flags_of_one_component(tmp_path) -> None:
    extra = {"kube-scheduler": ["--leader-elect-lease-duration=60s", "--v=4"]}
    topology = load(
        tmp_path, f"{STACKED}control_plane: {{engine: kubernetes, directory: b, extra_args: {json.dumps(extra)}}}"
    )

    def flags(name: str) -> list[str]:
        return [flag for flag in command_line(topology, name) if flag.startswith(("--leader-elect-lease", "--v="))]

    assert flags("kube-scheduler") == extra["kube-scheduler"]
    assert flags("kube-controller-manager") == ["--leader-elect-lease-duration=15s"]


@pytest.mark.parametrize("engine", ["embedded", "kubernetes"])
def test_etcd_servers_one_gives_the_api_servers_the_members_in_turn(tmp_path, engine: str) -> None:
    nodes = "nodes: [{role: control-plane, count: 4}, {role: etcd, count: 3}]\netcd: {topology: external}\n"
    topology = load(tmp_path, nodes + "control_plane: {etcd_servers: one}", control_plane=engine)
    chosen = msgspec.structs.replace(topology.control_plane, directory="/bin")
    topology, world = msgspec.structs.replace(topology, control_plane=chosen), SimWorld()
    addresses = {node: world.address(node) for node in topology.node_roles}
    planned = plan(topology, addresses, cluster_token="t", certificates=issue_certificates(world, topology))
    for node, member in zip(planned.api_servers, ["etcd-1", "etcd-2", "etcd-3", "etcd-1"], strict=True):
        config = planned.control_plane.launch(planned, node)[0].config
        if engine == "embedded":
            assert config.etcd == [str(planned.members[member])]
        else:
            assert f"--etcd-servers=https://{planned.members[member]}" in config.argv
