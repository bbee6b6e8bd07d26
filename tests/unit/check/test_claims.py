from __future__ import annotations

from typing import get_args

import pytest
from msgspec.structs import replace

from ha.check.availability import unavailability
from ha.check.claims import evaluate, ignore_time_limits
from ha.check.degradation import degradation
from ha.history.result import Claim, Recovery, Unavailability, Window
from ha.spec import PHASES, Bound, DegradationBounds, Expect, OperationBounds, PercentBound, Phase
from tests.unit.check.test_degradation import load

DOWN = {"write": Unavailability(longest_s=1.5, total_s=2.5)}


def recovery(*not_reached, **phases_s):
    return Recovery(fault=0, target="x", phases_s={**dict.fromkeys(PHASES), **phases_s}, not_reached=list(not_reached))


def held(expect, recoveries=()):
    return [claim.held for claim in evaluate(expect, DOWN, recoveries)]


def longest_write_outage(**bound):
    return Expect(unavailability={"write": OperationBounds(longest=Bound(**bound))})


def election(**bound):
    return Expect(recovery={"raft_election": Bound(**bound)})


def test_phases_of_files_are_those_of_results():
    assert get_args(Phase) == PHASES


@pytest.mark.parametrize(
    ("bound", "holds"),
    [
        ({"at_most_s": 1.5}, True),
        ({"at_most_s": 1.4}, False),
        ({"at_least_s": 1.5}, True),
        ({"at_least_s": 1.6}, False),
        ({"at_least_s": 1, "at_most_s": 2}, True),
    ],
)
def test_a_limit_includes_its_value(bound, holds):
    assert held(longest_write_outage(**bound)) == [holds]
    assert held(election(**bound), [recovery(raft_election=1.5)]) == [holds]


def test_there_is_one_claim_per_limit_in_the_order_of_the_file():
    both = OperationBounds(longest=Bound(at_most_s=1), total=Bound(at_most_s=3))
    expect = Expect(unavailability={"write": both}, recovery={"first_write": Bound(at_most_s=1)})
    claims = evaluate(expect, DOWN, [recovery(first_write=0.5)])
    assert [(claim.checker, claim.held) for claim in claims] == [
        ("availability", False),
        ("availability", True),
        ("recovery", True),
    ]


def test_an_outage_cut_off_by_the_end_of_the_load_keeps_no_upper_limit():
    cut = {"write": Unavailability(longest_s=1.5, total_s=1.5, windows=[Window(7.5, 9.0)], open_ended=True)}

    def found(**bound):
        return evaluate(longest_write_outage(**bound), cut, [])[0].held

    assert found(at_most_s=2) is None
    assert found(at_most_s=1) is False
    assert found(at_least_s=1) is True


def test_an_outage_that_ended_is_not_called_cut_off():
    windows = [Window(1.0, 2.5), Window(8.5, 9.0)]
    found = {"write": Unavailability(longest_s=1.5, total_s=2.0, windows=windows, open_ended=True)}
    [claim] = evaluate(longest_write_outage(at_most_s=2), found, [])
    assert (claim.held, "a later one" in claim.measured) == (None, True)


def test_every_fault_must_keep_a_lower_limit():
    assert held(election(at_least_s=2), [recovery(raft_election=1.0), recovery(raft_election=3.0)]) == [False]
    assert held(election(at_least_s=2), [recovery(raft_election=2.5), recovery(raft_election=3.0)]) == [True]


def test_a_run_without_outage_shows_the_threshold_of_the_search():
    """Zero would claim that no write was ever delayed."""
    quiet = {"write": Unavailability(longest_s=0.0, total_s=0.0, threshold_s=0.1)}
    (claim,) = evaluate(longest_write_outage(at_most_s=2), quiet, [])
    assert "0.1 s" in claim.measured
    assert claim.held is True


def test_a_group_without_operations_is_not_measured():
    assert held(Expect(unavailability={"read": OperationBounds(longest=Bound(at_most_s=1))})) == [None]


def test_a_phase_that_applies_to_no_fault_is_not_measured():
    assert held(election(at_most_s=1), [recovery()]) == [None]


def test_a_phase_that_never_ended_breaks_an_upper_limit_and_keeps_a_lower_one():
    assert held(election(at_most_s=1), [recovery(raft_election=0.1), recovery("raft_election")]) == [False]
    assert held(election(at_least_s=1), [recovery("raft_election")]) == [True]


@pytest.mark.parametrize(
    ("checker", "counts"),
    [("availability", None), ("recovery", None), ("ready", None), ("crash", None), ("leaders", False)],
)
def test_a_busy_machine_excuses_broken_limits_on_time_only(checker, counts):
    broken = Claim(checker=checker, expectation="e", measured="m", held=False)
    kept = Claim(checker=checker, expectation="e", measured="m", held=True)
    assert [claim.held for claim in ignore_time_limits([broken, kept])] == [counts, True]


@pytest.mark.parametrize(
    ("bound", "holds"),
    [
        ({"at_most_s": 1}, False),
        ({"at_most_s": 3}, None),
        ({"at_most_s": 5}, True),
        ({"at_least_s": 1}, True),
        ({"at_least_s": 3}, None),
        ({"at_least_s": 5}, False),
    ],
)
def test_a_limit_between_the_outage_and_the_gap_was_not_tested(bound, holds):
    found = {"write": Unavailability(longest_s=2, total_s=2, longest_possible_s=4)}
    assert [claim.held for claim in evaluate(longest_write_outage(**bound), found, [])] == [holds]


@pytest.mark.parametrize(("at_most_s", "holds"), [(1, False), (3, None)])
def test_a_phase_that_did_not_end_breaks_only_limits_that_were_observed(at_most_s, holds):
    unfinished = replace(recovery("raft_election"), watched_s={"raft_election": 2})
    interrupted = replace(unfinished, not_reached=[], not_observed={"raft_election": "interrupted"})
    for one in (unfinished, interrupted):
        assert held(election(at_most_s=at_most_s), [recovery(raft_election=0.5), one]) == [holds]


@pytest.mark.parametrize(
    ("bad_every", "bounds", "holds"),
    [
        (3, {"longest": Bound(at_most_s=30)}, False),
        (3, {"longest": Bound(at_most_s=45)}, True),
        (3, {"total": Bound(at_least_s=39)}, True),
        (3, {"percent": PercentBound(at_most=20)}, False),
        (3, {"percent": PercentBound(at_least=20, at_most=25)}, True),
        (1, {"longest": Bound(at_most_s=30)}, False),
    ],
)
def test_limits_of_degradation_count_outages_too(bad_every, bounds, holds):
    operations = load(bad=(10, 50), bad_every=bad_every)
    expect = Expect(degradation={"write": DegradationBounds(**bounds)})
    claims = evaluate(expect, unavailability(operations, 0, 60), [], degradation(operations, 0, 60))
    assert [claim.held for claim in claims] == [holds]


def test_requests_that_are_not_slow_keep_a_limit_of_degradation():
    operations = load(bad=(10, 10.7), outcome="ok", taking_s=0.7)
    expect = Expect(degradation={"write": DegradationBounds(longest=Bound(at_most_s=0.3), slow_s=2)})
    degraded = degradation(operations, 0, 60, slow_s={"write": 2})
    assert [claim.held for claim in evaluate(expect, unavailability(operations, 0, 60), [], degraded)] == [True]
