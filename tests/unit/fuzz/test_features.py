from __future__ import annotations

from ha.experiment.steering import Pause
from ha.fuzz.features import State
from ha.history import FaultEvent, MemberSample
from ha.selftest.monitors import Sighting
from tests.unit.report.sample import sample

_NOTHING = Pause(at_s=1.0, cause=None, violations={}, digest="", events=[], operations=[], sightings=[])


def _kill(node: str) -> FaultEvent:
    return FaultEvent(at_s=0, index=0, action="inject", fault="kill", target="x", nodes=[node], attested=True)


def test_features_do_not_depend_on_which_of_equal_nodes_was_hit() -> None:
    def with_victim(node: str) -> set[int]:
        gone = MemberSample(at_s=2, member=node, node=node, reachable=False)
        members = [MemberSample(at_s=0, member=name, node=name, reachable=True, leader="a", term=1) for name in "abc"]
        return State().after(_NOTHING._replace(events=[*members, _kill(node), gone]))[1]

    assert with_victim("b") == with_victim("c")


def test_outcomes_and_rare_states_count_with_the_faults_of_earlier_steps() -> None:
    calm = State()
    disturbed, _ = calm.after(_NOTHING._replace(events=[_kill("a")]))
    election = _NOTHING._replace(sightings=[Sighting(1.0, "election", "a")])
    for pause in (election, _NOTHING._replace(operations=list(sample().operations))):
        assert calm.after(pause)[1]
        assert not calm.after(pause)[1] & disturbed.after(pause)[1]
