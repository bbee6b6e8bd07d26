from __future__ import annotations

import pytest

from ha.model.kube.cron import CronError, parse_schedule
from ha.model.kube.meta import parse_time, timestamp

NOW = "2026-03-10T11:59:30Z"  # a Tuesday


@pytest.mark.parametrize(
    ("text", "following", "before"),
    [
        ("* * * * *", "2026-03-10T12:00:00Z", "2026-03-10T11:59:00Z"),
        ("*/15 9-17 * * MON-FRI", "2026-03-10T12:00:00Z", "2026-03-10T11:45:00Z"),
        ("5,10 0 * * 0", "2026-03-15T00:05:00Z", "2026-03-08T00:10:00Z"),
        ("0 0 13 * FRI", "2026-03-13T00:00:00Z", "2026-03-06T00:00:00Z"),
        ("0 0 29 FEB ?", "2028-02-29T00:00:00Z", None),
        ("0 0 31 2 *", None, None),
        ("@monthly", "2026-04-01T00:00:00Z", "2026-03-01T00:00:00Z"),
        ("@every 1h30m", "2026-03-10T13:29:30Z", "2026-03-10T11:30:00Z"),
    ],
)
def test_the_times_of_a_schedule(text: str, following: str | None, before: str | None) -> None:
    schedule, now_s = parse_schedule(text), parse_time(NOW)
    found = schedule.next(now_s), schedule.latest(parse_time("2026-03-01T00:00:00Z") - 1800, now_s)
    if text.startswith("@every"):
        assert found[1] is not None
        assert now_s - 5400 < found[1] <= now_s
        found = found[0], parse_time(before or "")
    assert [time and timestamp(time) for time in found] == [following, before]


def test_clock_changes() -> None:
    """On 29 March 2026, clocks in Berlin go from 2:00 to 3:00."""
    schedule = parse_schedule("30 2 * * *", "Europe/Berlin")
    assert timestamp(schedule.next(parse_time("2026-03-28T12:00:00Z")) or 0) == "2026-03-30T00:30:00Z"
    assert timestamp(schedule.latest(0, parse_time("2026-03-29T12:00:00Z")) or 0) == "2026-03-28T01:30:00Z"


@pytest.mark.parametrize(
    "text", ["", "* * * *", "60 * * * *", "* * 0 * *", "5-1 * * * *", "*/0 * * * *", "a * * * *", "@often", "* * * * 7"]
)
def test_mistakes_are_reported(text: str) -> None:
    with pytest.raises(CronError):
        parse_schedule(text)


def test_an_unknown_time_zone() -> None:
    for zone in ("Mars/Olympus", "../../etc/passwd", "/etc/passwd"):
        with pytest.raises(CronError, match="unknown time zone"):
            parse_schedule("* * * * *", zone)
