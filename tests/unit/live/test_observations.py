from msgspec.structs import replace

from ha.history import MemberSample, PodChange
from ha.live.observations import HISTORY_S, Observations
from tests.unit.live.sample import KUBERNETES, fault_event, observed
from tests.unit.report.sample import BOOT_S, END_S, KILL_S, VICTIM, sample


def test_leader_changes_when_its_node_dies() -> None:
    assert observed(KILL_S - 0.01).leader == VICTIM
    assert observed(KILL_S).leader is None, "it is dead before the observer notices"
    assert observed(KILL_S + 1).leader == "control-plane-3"


def test_fault_is_in_force_until_it_is_undone() -> None:
    assert observed(KILL_S - 0.1).faults_in_force == []
    assert [fault.nodes for fault in observed(KILL_S + 1).faults_in_force] == [[VICTIM]]
    assert observed(BOOT_S + 1).faults_in_force == []


def test_story_tells_cause_election_and_outage_in_order() -> None:
    story = [entry.text for entry in observed(END_S).entries if entry.at_s >= KILL_S]
    steps = [f"{VICTIM} (the etcd leader) is down", "elected control-plane-3", "succeed again after", "restored"]
    places = [next(i for i, text in enumerate(story) if step in text) for step in steps]
    assert places == sorted(places)


def test_what_is_observed_first_is_not_new() -> None:
    seen = observed(END_S)
    before = len(seen.entries)
    seen.restart(END_S)
    assert seen.leader is None
    seen.event(MemberSample(at_s=END_S + 0.1, member="a", node="a", reachable=True, term=9, leader="a"))
    assert (seen.leader, len(seen.entries)) == ("a", before)
    seen.event(MemberSample(at_s=END_S + 5, member="a", node="a", reachable=False))
    assert len(seen.entries) == before + 1


def test_history_keeps_the_state_at_its_begin_and_forgets_deleted_pods() -> None:
    seen = Observations([], KUBERNETES, is_sparse=True)
    member = MemberSample(at_s=1.0, member="a", node="a", reachable=True, term=1, leader="a")
    seen.event(member)
    for at_s, deleted in ((2.0, False), (3.0, True)):
        pod = PodChange(
            at_s=at_s, namespace="d", name="p", uid="u", node="n", phase="Running", ready=True, deleted=deleted
        )
        seen.event(pod)
    assert len(seen.history()) == 3
    seen.measure(HISTORY_S + 10)
    assert seen.history() == [member]


def test_fault_without_an_outage_reports_the_first_write_after_it() -> None:
    now_s = KILL_S - 0.5
    seen = observed(now_s)
    write = next(one for one in sample().operations if one.type != "read" and one.outcome == "ok")
    seen.event(fault_event("kill", now_s, nodes=[VICTIM]))
    for begin_s, end_s in ((-0.01, 0.01), (0.02, 0.04), (0.05, 0.06)):
        seen.operation(replace(write, invoked_s=now_s + begin_s, completed_s=now_s + end_s))
    seen.measure(now_s + 0.06)
    assert [entry.at_s for entry in seen.entries if "pause" in entry.text] == [now_s + 0.04]
    assert not any("pause" in entry.text for entry in observed(END_S).entries), "that fault caused an outage"


def test_a_leader_that_responds_again_in_its_term_was_not_elected() -> None:
    seen = observed(END_S)
    seen.restart(END_S)
    leader = MemberSample(at_s=END_S + 0.1, member="a", node="a", reachable=True, term=9, leader="a")
    for event in (leader, MemberSample(at_s=END_S + 5, member="a", node="a", reachable=False)):
        seen.event(event)
    seen.event(replace(leader, at_s=END_S + 6))
    assert "responds again" in seen.entries[-1].text
