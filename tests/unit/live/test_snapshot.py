"""The headline and the story of the live view match the facts."""

import pytest
from msgspec.structs import replace

from ha.history import MemberSample, ObserverChange, ProcessRestart
from ha.history.result import DegradedWindow
from ha.live import view
from ha.live.observations import Observations
from ha.live.snapshot import health, snapshot
from ha.report.lanes import Span
from tests.unit.live.sample import fault_event, observed
from tests.unit.report.sample import CONTROL_PLANES

NOW_S = 4.0


@pytest.fixture
def seen() -> Observations:
    """A healthy cluster."""
    return observed(NOW_S)


def state_of(seen: Observations, name: str) -> str:
    return next(node.state for node in snapshot(seen, now_s=NOW_S, epoch_s=0.0).nodes if node.name == name)


def test_degradation_is_the_headline(seen: Observations) -> None:
    seen.clients.groups["write"].degraded = DegradedWindow(2.5, NOW_S, requests=30, failed=10, slow=0)
    found = health(seen)
    assert (found.state, found.text, found.since_s) == ("degraded", "33 % of writes failed for ", 2.5)
    assert "33 % failed" in view.clients(seen, Span(0.0, 60.0, 0.0))


@pytest.mark.parametrize(
    ("fault", "victims", "reason"),
    [
        ("kill", 1, "electing"),
        ("partition", 1, "electing"),
        ("kill", 2, "needs 2 of its 3 members"),
        ("wipe-disk", 2, "control-plane-1 and control-plane-2 lost their data"),
        ("partition", 3, "has no leader"),
        ("disk-error", 2, "has no leader"),
    ],
)
def test_etcd_is_electing_only_if_a_quorum_can_exist(seen: Observations, fault: str, victims: int, reason: str) -> None:
    seen.event(fault_event(fault, NOW_S, nodes=CONTROL_PLANES[:victims]))
    for node in CONTROL_PLANES:
        seen.event(MemberSample(at_s=NOW_S + 0.1, member=node, node=node, reachable=True, term=3))
    seen.clients.groups["write"].down_since_s = NOW_S
    assert reason in health(seen).reason


def test_each_crashed_process_is_down_until_its_restart(seen: Observations) -> None:
    processes = ["worker-1/kubelet", "worker-2/kubelet"]
    seen.event(fault_event("kill", NOW_S, nodes=["worker-1", "worker-2"], processes=processes))
    assert state_of(seen, "worker-1") == "degraded", "the node is not down"
    seen.event(ProcessRestart(at_s=NOW_S + 0.15, index=9, process=processes[0], after_s=0.15, by="init system"))
    assert seen.entries[-1].text.startswith("kubelet on worker-1 was restarted by the init system after")
    assert health(seen).text == "Clients are served while kubelet on worker-2 is down"
    seen.event(ProcessRestart(at_s=NOW_S + 0.2, index=9, process=processes[1], after_s=0.2, by="init system"))
    assert health(seen).state == "healthy"


@pytest.mark.parametrize("processes", [[], ["worker-1/kubelet"]])
def test_node_is_frozen_until_its_last_pause_ends(seen: Observations, processes: list[str]) -> None:
    outer, inner = fault_event("pause", NOW_S), fault_event("pause", NOW_S + 1, index=10, processes=processes)
    for event in (outer, inner, replace(inner, action="undo", at_s=NOW_S + 2)):
        seen.event(event)
    assert seen.entries[-1].text.endswith("worker-1 is still frozen")
    assert state_of(seen, "worker-1") == "frozen"
    seen.event(replace(outer, action="undo", at_s=NOW_S + 3))
    assert (seen.entries[-1].text, state_of(seen, "worker-1")) == ("worker-1 is restored", "ok")


def test_nothing_of_the_api_is_claimed_while_it_cannot_be_observed(seen: Observations) -> None:
    before = view.cluster(seen, "embedded")
    assert "c-pod" in before
    seen.event(ObserverChange(at_s=NOW_S, subject="api", blind=True))
    assert health(seen).state != "healthy"
    assert (seen.active, seen.conditions) == ({}, {})
    assert "c-pod" not in view.cluster(seen, "embedded")
    seen.event(ObserverChange(at_s=NOW_S + 1, subject="api", blind=False))
    assert view.cluster(seen, "embedded") == before
