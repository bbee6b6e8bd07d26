from __future__ import annotations

import pytest

from ha.check.degradation import degradation
from tests.unit.check.ops import op


def load(*, bad, bad_every=1, outcome="info", taking_s=0.004, rate=20):
    """A minute of writes. Between the times `bad`, every n-th has this outcome and latency."""
    return [
        op("write", "a", n / rate, n / rate + taking_s, outcome)
        if bad[0] <= n / rate < bad[1] and n % bad_every == 0
        else op("write", "a", n / rate, n / rate + 0.004)
        for n in range(60 * rate)
    ]


def measure(operations, **options):
    return degradation(operations, 0, 60, **options)["write"]


@pytest.mark.parametrize("rate", [2, 20])
def test_a_third_of_the_requests_fail(rate):
    found = measure(load(bad=(10, 50), bad_every=3, rate=rate))
    assert (found.longest_s, found.share) == (pytest.approx(40, abs=1), pytest.approx(1 / 3, abs=0.02))
    assert found.overall_share == pytest.approx(2 / 9, abs=0.01)
    assert [window.slow for window in found.windows] == [0]
    assert not found.open_ended


def test_slow_requests_count_by_the_given_latency():
    operations = load(bad=(10, 20), bad_every=2, outcome="ok", taking_s=0.3)
    assert [(window.failed, window.slow) for window in measure(operations).windows] == [(0, 100)]
    assert measure(operations, slow_s={"write": 0.5}).episodes == []


def test_a_single_outage_is_an_episode_but_no_degradation():
    found = measure(load(bad=(10, 18)))
    assert found.windows == []
    assert [(round(episode.length_s), episode.share) for episode in found.episodes] == [(8, 1)]


def test_the_rest_after_an_outage_is_a_degradation():
    operations = load(bad=(10, 18))[: 18 * 20] + load(bad=(18.2, 22), bad_every=2)[18 * 20 :]
    (window,) = measure(operations).windows
    assert (window.start_s, window.share) == (pytest.approx(18.2), pytest.approx(0.5, abs=0.02))


def test_a_series_of_outages_is_a_degradation():
    operations = load(bad=(10, 30))
    operations[210:600:20] = load(bad=(0, 0))[210:600:20]
    assert measure(operations).longest_s == pytest.approx(20, abs=0.1)


def test_lost_races_are_responses():
    lost = [op("cas", "a", n / 10, n / 10 + 0.004, "fail", error="409 Conflict") for n in range(600)]
    assert measure(load(bad=(0, 0)) + lost).episodes == []


def test_a_response_that_is_late_only_after_the_load_is_not_slow():
    found = measure(load(bad=(59.94, 60), outcome="ok", taking_s=0.15))
    assert (found.episodes, found.open_ended) == ([], False)
    assert measure(load(bad=(58, 60), outcome="ok", taking_s=0.15)).open_ended


def test_a_degradation_at_the_end_of_the_load_is_open_ended():
    assert measure(load(bad=(50, 60), bad_every=3)).open_ended
