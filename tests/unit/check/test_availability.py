from __future__ import annotations

import pytest

from ha.check.availability import FLOOR_S, unavailability
from ha.history.result import Window
from tests.unit.check.ops import op


def writes(*spans, outcome="ok"):
    return [op("write", "a", start_s, end_s, outcome) for start_s, end_s in spans]


def steady(start_s, end_s, every_s=0.05, taking_s=0.004):
    count = round((end_s - start_s) / every_s)
    return writes(*((start_s + i * every_s, start_s + i * every_s + taking_s) for i in range(count)))


def measure(operations, start_s=0.0, end_s=10.0):
    return unavailability(operations, start_s, end_s)["write"]


def test_steady_success_is_available():
    found = measure(steady(0, 10))
    assert (found.longest_s, found.total_s, found.windows) == (0.0, 0.0, [])
    assert found.threshold_s == FLOOR_S


def test_outage_lasts_from_the_first_waiting_client_to_the_next_success():
    operations = steady(0, 4) + writes((4.0, 4.5), (4.5, 5.0), outcome="info") + writes((5.0, 5.2)) + steady(5.2, 10)
    found = measure(operations)
    assert found.windows == [Window(4.0, 5.2)]
    assert found.longest_s == pytest.approx(1.2)


def test_total_and_longest_cover_all_outages():
    operations = (
        steady(0, 3)
        + writes((3.0, 3.5), outcome="fail")
        + steady(3.6, 6)
        + writes((6.0, 7.5), outcome="info")
        + steady(7.8, 10)
    )
    found = measure(operations)
    assert len(found.windows) == 2
    assert found.total_s == pytest.approx(0.604 + 1.5)
    assert found.longest_s == pytest.approx(1.5), "no request was due in the 0.3 s after the last failure"
    assert found.longest_possible_s == pytest.approx(1.854)


def test_outage_at_the_end_of_the_load_is_open_ended():
    assert measure(steady(0, 6) + writes((6.0, 10.5), outcome="info")).open_ended
    assert not measure(steady(0, 10)).open_ended


def test_time_without_requests_is_unknown():
    found = measure(steady(0, 3) + steady(7, 10))
    assert (found.windows, found.unobserved) == ([], [Window(pytest.approx(2.954), 7.0)])
    assert found.longest_possible_s == pytest.approx(4.054)


def test_slow_operation_among_fast_ones_is_no_outage():
    assert measure(steady(0, 10) + writes((2.0, 9.0))).windows == []


def test_outage_without_a_later_success_ends_with_the_interval():
    found = measure(steady(0, 8) + writes((8.0, None), outcome="info"))
    assert found.windows == [Window(8.0, 10.0)]


def test_group_without_success_is_unavailable_while_it_has_requests_and_unknown_otherwise():
    found = measure(writes((2.0, 3.0), (3.0, 4.0), outcome="fail"))
    assert (found.windows, found.open_ended) == ([Window(2.0, 4.0)], True)
    assert found.unobserved == [Window(0.0, 2.0), Window(4.0, 10.0)]


def test_outage_counts_from_when_a_request_was_due():
    found = measure([*steady(0, 1), op("write", "a", 6.0, 9.0, due_s=1.0), *steady(9, 10)])
    assert (found.windows, found.unobserved) == ([Window(1.0, 9.0)], [])


def test_quick_failures_of_a_slow_client_are_one_outage():
    refused = writes(*((2 + i * 0.5, 2.001 + i * 0.5) for i in range(9)), outcome="fail")
    assert measure([*steady(0, 2, 0.5), *refused, *steady(6.5, 10, 0.5)]).windows == [Window(2.0, pytest.approx(6.001))]


@pytest.mark.parametrize(("reads", "longest_s"), [("fail", 4.004), ("ok", 0.504)])
def test_an_outage_of_writes_continues_while_the_reads_of_the_same_clients_fail(reads, longest_s):
    between = [op("read", "a", 2.6 + i / 10, 2.601 + i / 10, reads, error="refused") for i in range(29)]
    failed = writes((2, 2.5), (5.5, 6), outcome="info")
    assert measure([*steady(0, 2), *failed, *between, *steady(6, 10)]).longest_s == pytest.approx(longest_s)


def test_a_late_response_does_not_hide_the_length_of_an_outage():
    found = measure([*steady(0, 2), *writes((2, 4), (2.05, 6)), *steady(6, 10)])
    assert (found.longest_s, found.longest_possible_s) == (2, 4)


def test_a_stuck_request_counts_only_until_a_later_one_succeeds():
    assert measure(steady(0, 10, 0.5) + writes((2.1, 9.0), outcome="info")).windows == [Window(2.1, 2.504)]


def test_lost_races_of_a_slow_client_are_no_outage():
    lost = [op("cas", "a", at_s, at_s + 0.004, "fail", error="409 Conflict") for at_s in (4.0, 4.5, 5.0)]
    assert measure([*steady(0, 4, 0.5), *lost, *steady(5.5, 10, 0.5)]).windows == []


def test_outage_ends_with_a_later_success_requested_within_the_interval():
    waited = measure([*steady(0, 8), *writes((8.0, 12.0), (9.0, 13.0))])
    assert (waited.windows, waited.open_ended) == ([Window(8.0, 12.0)], False)
    later = measure([*steady(0, 8), *writes((8.0, None), outcome="info"), *writes((10.5, 12.0))])
    assert (later.windows, later.open_ended) == ([Window(8.0, 10.0)], True)


def test_groups_are_measured_separately_and_only_with_requests():
    found = unavailability([*steady(0, 10), op("read", "a", 3.0, 3.5, "info")], 0.0, 10.0)
    assert found["write"].longest_s == 0
    assert found["read"].windows == [Window(3.0, 3.5)]
    assert set(unavailability(steady(0, 10), 0.0, 10.0)) == {"write"}
    assert unavailability(steady(0, 10), 20.0, 30.0) == {}


def test_threshold_is_ten_medians_of_a_slow_service():
    slow = writes(*((i * 0.05, i * 0.05 + 0.05) for i in range(100)))
    found = measure(slow + writes((5.0, 5.3)) + writes((5.3, 5.35)), end_s=5.35)
    assert found.threshold_s == pytest.approx(0.5)
    assert found.windows == []


def test_threshold_has_a_ceiling():
    """Ten medians of one second would hide an outage of eight."""
    slow = [op("write", "a", i * 1.0, i * 1.0 + 0.9) for i in range(30)] + writes((30, 38))
    assert measure(slow, end_s=40.0).longest_s == pytest.approx(8)


def rollouts(*spans, outcome="ok"):
    return [op("rollout", "r", start_s, end_s, outcome) for start_s, end_s in spans]


def test_an_ordinary_rollout_is_no_outage_even_if_all_are_slow():
    """Ten medians would hide an outage of nine seconds."""
    ordinary = rollouts(*((i, i + 0.9) for i in range(30)))
    assert unavailability(ordinary, 0.0, 30.0)["rollout"].windows == []
    found = unavailability([*ordinary, *rollouts((30, 31.5))], 0.0, 32.0)["rollout"]
    assert found.windows == [Window(30, 31.5)]


def test_an_outage_of_rollouts_lasts_until_somebody_got_pods():
    waiting = rollouts((3.0, 9.0), (4.0, 8.5))
    found = unavailability([*rollouts((0.0, 0.3), (1.0, 1.3), (2.0, 2.3)), *waiting], 0.0, 10.0)["rollout"]
    assert found.windows == [Window(3.0, 8.5)]


def test_an_outage_of_rollouts_at_the_end_is_open_ended():
    found = unavailability([*rollouts((0.0, 0.3)), *rollouts((1.0, None), outcome="info")], 0.0, 10.0)["rollout"]
    assert (found.windows, found.open_ended) == ([Window(1.0, 10.0)], True)
