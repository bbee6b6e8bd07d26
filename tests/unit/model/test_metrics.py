"""Metrics in Prometheus' text format."""

from __future__ import annotations

import pytest

from ha.model.metrics import Histogram, Metrics, Sample, exponential_buckets, parse


def text_of(metrics: Metrics) -> str:
    return metrics.response().body.decode()


def test_samples_of_a_name_are_in_a_row_below_its_type() -> None:
    metrics = Metrics()
    metrics.counter("requests_total", 1, code="200")
    metrics.gauge("up", 1)
    metrics.counter("requests_total", 2, code="404", resource="")
    assert text_of(metrics).splitlines() == [
        "# TYPE requests_total counter",
        'requests_total{code="200"} 1',
        'requests_total{code="404"} 2',
        "# TYPE up gauge",
        "up 1",
    ]


def test_buckets_of_a_histogram_are_cumulative() -> None:
    histogram = Histogram((0.1, 1))
    for value in (0.1, 0.5, 0.25, 7):
        histogram.observe(value)
    metrics = Metrics()
    metrics.histogram("wait_seconds", histogram)
    metrics.histogram("wait_seconds", Histogram((0.1, 1)), name="a")
    assert text_of(metrics).splitlines() == [
        "# TYPE wait_seconds histogram",
        'wait_seconds_bucket{le="0.1"} 1',
        'wait_seconds_bucket{le="1"} 3',
        'wait_seconds_bucket{le="+Inf"} 4',
        "wait_seconds_sum 7.85",
        "wait_seconds_count 4",
        'wait_seconds_bucket{name="a",le="0.1"} 0',
        'wait_seconds_bucket{name="a",le="1"} 0',
        'wait_seconds_bucket{name="a",le="+Inf"} 0',
        'wait_seconds_sum{name="a"} 0',
        'wait_seconds_count{name="a"} 0',
    ]


def test_buckets_are_those_of_the_client_for_go() -> None:
    assert exponential_buckets(0.001, 2, 5) == (0.001, 0.002, 0.004, 0.008, 0.016)
    assert exponential_buckets(1e-8, 10, 3) == (1e-8, 1e-7, 1e-6)


def test_parsing_returns_what_was_written() -> None:
    labels = {"path": 'C:\\new "x"\n', "verb": "GET"}
    metrics = Metrics()
    metrics.gauge("time_seconds", 1766301234.123456, **labels)
    metrics.gauge("bytes", 2**53)
    assert list(parse(text_of(metrics))) == [
        Sample("time_seconds", labels, 1766301234.123456),
        Sample("bytes", {}, 2**53),
    ]


def test_samples_may_have_a_time() -> None:
    assert list(parse("# HELP up Whether\nup{} 1 1766301234123\n")) == [Sample("up", {}, 1)]
    with pytest.raises(ValueError, match="not a sample"):
        list(parse("<html>"))
