"""The live view, the replay, ``ha top`` and ``ha status`` of a user's system."""

from pathlib import Path

import pytest
from msgspec import json
from msgspec.structs import replace

from ha.cli import status, top
from ha.control.custom import assess
from ha.control.local_clusters import local_cluster
from ha.custom.keep import describe
from ha.history import Operation
from ha.live import replay, saved, view
from ha.live.observations import Observations
from ha.live.presentation import presentation_for
from ha.live.snapshot import health, snapshot
from ha.spec import Fault, Target
from ha.spec.load import load
from ha.system.state import ProbedNode, SystemState
from ha.world.real import daemon
from tests.unit.report.sample import BOOT_S, KILL_S
from tests.unit.report.system_sample import KUBERNETES_WORDS, REASON, TAKEOVER_S, nodes, system, system_run
from tests.unit.report.views import Page, printed


def observed(until_s: float, fault: str = "partition", role: str = "server") -> Observations:
    """The events up to a time, and a client that is served."""
    run = system_run(fault, role)
    seen = Observations(run.result.nodes, presentation_for(system(role)), is_sparse=True)
    for event in run.events:
        if event.at_s <= until_s:
            seen.event(event)
    times = {"invoked_s": until_s - 0.02, "completed_s": until_s - 0.01}
    seen.operation(Operation(workload="register", client=0, type="write", key="a", outcome="ok", **times))
    seen.measure(until_s)
    return seen


@pytest.mark.parametrize(
    ("at_s", "fault", "sentence"),
    [
        (KILL_S - 1, "kill", "Everything works"),
        (TAKEOVER_S + 1, "kill", "Clients are served while server-1 is down"),
        (
            TAKEOVER_S + 1,
            "partition",
            "Clients are served while server-1 is cut off. server-1 and server-2 claim to lead at once",
        ),
        (BOOT_S + 0.5, "kill", "Clients are served. Recovering: server-1"),
    ],
)
def test_the_headline(at_s, fault, sentence):
    found = health(observed(at_s, fault))
    assert found.text + found.reason == sentence


def test_a_follower_that_refuses_writes_is_no_degradation_until_it_has_served_one():
    seen = observed(KILL_S - 1)

    def state_after(client, outcome, at_s):
        times = {"invoked_s": at_s, "completed_s": at_s + 0.01}
        seen.operation(Operation(workload="register", client=client, type="write", key="a", outcome=outcome, **times))
        seen.measure(at_s + 0.02)
        return seen.clients.groups["write"].changes[-1].state

    assert state_after(1, "info", KILL_S - 0.9) == "good"
    assert state_after(1, "ok", KILL_S - 0.8) == "good"
    for event in system_run("kill").events:
        if KILL_S <= event.at_s <= TAKEOVER_S:
            seen.event(event)
    assert state_after(2, "info", TAKEOVER_S) == "part"


def test_no_page_has_a_word_of_kubernetes():
    topology, at_s = system(), KILL_S + 2.5
    seen = observed(at_s)
    parts = [view.page("mine", topology, controls=True), *view.parts(topology, seen, now_s=at_s, epoch_s=0).values()]
    parts += [view.panel(topology, seen, node, None, log="", metrics=None, controls=True) for node in seen.nodes]
    pages = [Page(html) for html in (*parts, replay.render(system_run()))]
    words = " ".join(page.words for page in pages)
    (frames,) = (script for script in pages[-1].scripts if script.startswith('{"start_s"'))
    assert KUBERNETES_WORDS.findall(words + frames) == []
    assert "server-1 (the leader) is cut off" in words
    assert "Not ready: 503 <b>[bold]no quorum" in words


@pytest.mark.parametrize("role", ["server", "etcd", "worker", "load-balancer"])
def test_the_buttons_hit_the_whole_node(role):
    seen = observed(KILL_S - 1, role=role)
    panel = Page(view.panel(system(role), seen, seen.nodes[2], role, log="", metrics=None, controls=True))
    faults = [json.decode(value, type=Fault) for _, name, value in panel.attributes if name == "data-fault"]
    assert {"kill", "stop", "pause", "partition"} <= {fault.fault for fault in faults}
    assert {fault.target for fault in faults} == {Target(select=f"{role}-2")}
    assert health(observed(TAKEOVER_S + 1, "kill", role)).text == f"Clients are served while {role}-1 is down"


def test_the_saved_experiment_loads_and_hits_the_leader(tmp_path: Path):
    seen, file = observed(BOOT_S + 1), tmp_path / "saved.yaml"
    topology = system(here=str(tmp_path))
    faults = [Fault(fault="partition", target=Target(select="server-1"), at_s=0.0)]
    file.write_text(saved.experiment(topology, faults, seen.faults, seen.leaders, now_s=BOOT_S + 1))
    scenario = load(file)
    assert scenario.topology.system == topology.system
    assert [fault.target.select for fault in scenario.experiment.faults] == ["leader"]


def test_top_marks_every_node_that_claims_to_lead():
    at_s = KILL_S + 2.5
    state = snapshot(observed(at_s), now_s=at_s, epoch_s=1.7e9)
    lines = printed(top.draw(state, {}, name="mine", now_s=at_s, height=24), width=80).splitlines()
    assert [line.split() for line in lines[3:8]] == [
        ["NODE", "ROLE", "STATE", "LEADER"],
        ["monitor-1", "monitor", "ok"],
        ["server-1", "server", "cut", "off", "★"],
        ["server-2", "server", "ok", "★"],
        ["server-3", "server", "ok"],
    ]
    assert len(lines) < 24


async def kept(topology) -> SystemState:
    pid, started = daemon.identity()
    fields = {"name": "mine", "topology": topology.name, "directory": "", "ready_s": 1.0, "chaos": "", "page": ""}
    state = SystemState(pid=pid, pid_started=started, nodes=nodes(topology), shape=topology, **fields)
    return await describe(None, None, state, print)


async def test_the_state_has_an_address_for_each_node_and_opens(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    state, cluster = await kept(system()), local_cluster("mine")
    cluster.directory.mkdir(parents=True)
    cluster.file.write_bytes(json.encode(state))
    assert cluster.state() == state
    assert list(state.addresses.items())[:2] == [("monitor-1", "10.34.0.10:9000"), ("server-1", "10.34.0.11:8000")]


@pytest.mark.parametrize(
    ("leaders", "ready", "leader", "problems"),
    [
        (["server-2"], True, "server-2", []),
        ([], True, None, ["no node claims to lead"]),
        (["server-1", "server-2"], True, None, ["server-1 and server-2 claim to lead at once"]),
        (["server-2"], False, "server-2", ["1 of 4 nodes not ready"]),
        (["server-2"], None, "server-2", ["1 of 4 nodes not ready"]),
    ],
)
async def test_status_is_healthy_with_ready_nodes_and_one_leader(leaders, ready, leader, problems):
    state = await kept(system())
    probed = [ProbedNode(name=one.name, role=one.role, ready=True, leads=one.name in leaders) for one in state.nodes]
    report = assess(state, [replace(probed[0], ready=ready, reason=REASON), *probed[1:]])
    assert (report.healthy, report.leader, report.problems) == (not problems, leader, problems)
    shown = printed(status.render(report))
    assert "monitor-1: 503 <b>[bold]no quorum" in shown
    assert KUBERNETES_WORDS.findall(shown + json.encode(report).decode()) == []
