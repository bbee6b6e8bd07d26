import pytest

from ha.history import MemberSample
from ha.report.leadership import leaders_before


@pytest.mark.parametrize(
    ("samples", "leader"),
    [
        pytest.param([("a", "a", 2), ("b", "b", 3), ("a", "a", 2)], "b", id="a deposed leader thaws"),
        pytest.param([("a", "a", 5), ("a", None, None), ("b", "b", 2)], "b", id="a restore resets the term"),
        pytest.param([("a", "a", 5), ("b", "b", 2), ("a", "b", 2)], "b", id="the old leader is sampled late"),
        pytest.param([("a", "a", 2), ("b", "b", 3), ("b", None, None)], "b", id="the successor dies"),
        pytest.param([("a", "a", 2), ("a", None, None)], "a", id="no successor yet"),
    ],
)
def test_the_leader_has_the_highest_term_among_the_latest_samples(samples, leader):
    events = [
        MemberSample(at_s=at_s, member=node, node=node, reachable=term is not None, leader=follows, term=term)
        for at_s, (node, follows, term) in enumerate(samples)
    ]
    assert leaders_before(events, [], 10) == [leader]
    assert leaders_before(events, [], 0.5) == ["a"]
    assert leaders_before(events, [], -1) == []
