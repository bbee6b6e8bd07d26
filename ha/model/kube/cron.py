"""Schedules in cron format: ``minute hour day-of-month month day-of-week``, or ``@hourly``, ``@every 5m`` and so on.

Fields are lists of numbers, names, ranges and steps, such as ``1,5-20/5`` or ``MON-FRI``. If both the day of the month
and the day of the week are restricted, a day has to match only one of them. Local times that a clock change skips do
not count. The syntax is that of github.com/robfig/cron, which upstream uses.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta, tzinfo
from zoneinfo import ZoneInfo

_DESCRIPTORS = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}
_MONTHS = ("JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC")
_WEEKDAYS = ("SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT")
_FIELDS = (
    ("minute", 0, 59, ()),
    ("hour", 0, 23, ()),
    ("day of month", 1, 31, ()),
    ("month", 1, 12, _MONTHS),
    ("day of week", 0, 6, _WEEKDAYS),
)
_EVERY = re.compile(r"@every (?=\d)(?:(\d+)h)?(?:(\d+)m)?(?:(\d+)s)?")
_PART = re.compile(r"(\*|\?|\w+)(?:-(\w+))?(?:/(\d+))?")
_DAYS_MAX = 5 * 366
"""A schedule without a time in so many days has none, such as 30 February."""


class CronError(ValueError):
    """The text is not a schedule."""


@dataclass(frozen=True, slots=True)
class Schedule:
    """Times are seconds since the epoch. `period_s`: for ``@every``, and 0 otherwise."""

    zone: tzinfo
    fields: tuple[frozenset[int], ...] = ()
    any_day: bool = True
    """Whether the day of the month or the day of the week is ``*``."""
    period_s: int = 0

    def next(self, after_s: float) -> float | None:
        """Return the first time after the given one."""
        if self.period_s:
            return after_s + self.period_s
        first = datetime.fromtimestamp(after_s, self.zone).date()
        days = (first + timedelta(days=n) for n in range(_DAYS_MAX))
        return next((time for day in days for time in self._times(day) if time > after_s), None)

    def latest(self, after_s: float, until_s: float) -> float | None:
        """Return the last time after `after_s`, up to `until_s`."""
        if self.period_s:
            periods = (until_s - after_s) // self.period_s
            return after_s + periods * self.period_s if periods >= 1 else None
        first, last = (datetime.fromtimestamp(moment, self.zone).date() for moment in (after_s, until_s))
        days = (last - timedelta(days=n) for n in range(min((last - first).days + 1, _DAYS_MAX)))
        times = (time for day in days for time in reversed(list(self._times(day))))
        return next((time for time in times if after_s < time <= until_s), None)

    def _times(self, day: date) -> Iterator[float]:
        """Yield the times of a day in order."""
        minutes, hours, days, months, weekdays = self.fields
        matches = day.day in days, day.isoweekday() % 7 in weekdays
        if day.month not in months or not (all(matches) if self.any_day else any(matches)):
            return
        for hour in sorted(hours):
            for minute in sorted(minutes):
                seconds = datetime(day.year, day.month, day.day, hour, minute, tzinfo=self.zone).timestamp()
                if datetime.fromtimestamp(seconds, self.zone).hour == hour:
                    yield seconds


def parse_schedule(text: str, zone: str | None = None) -> Schedule:
    """Parse a schedule in a time zone, by default UTC. Raises CronError."""
    try:
        found = ZoneInfo(zone) if zone else UTC
    except (OSError, ValueError, LookupError) as error:
        raise CronError(f"unknown time zone {zone}") from error
    if every := _EVERY.fullmatch(text):
        hours, minutes, seconds = (int(part or 0) for part in every.groups())
        return Schedule(found, period_s=max(1, hours * 3600 + minutes * 60 + seconds))
    parts = _DESCRIPTORS.get(text, text).split()
    if len(parts) != len(_FIELDS):
        raise CronError(f"expected exactly 5 fields, found {len(parts)}: [{' '.join(parts)}]")
    fields = tuple(_parse_field(part, *field) for part, field in zip(parts, _FIELDS, strict=True))
    return Schedule(found, fields, any_day=any(parts[i].startswith(("*", "?")) for i in (2, 4)))


def _parse_field(text: str, name: str, low: int, high: int, names: tuple[str, ...]) -> frozenset[int]:
    values: set[int] = set()
    for part in text.split(","):
        match = _PART.fullmatch(part)
        if match is None:
            raise CronError(f"failed to parse {name}: {part!r}")
        first, last, step = match.groups()
        if first in ("*", "?"):
            start, end = low, high
        else:
            start = _parse_number(first, name, low, names)
            end = _parse_number(last, name, low, names) if last else high if step else start
        if not low <= start <= end <= high or step == "0":
            raise CronError(f"{name} {part!r} is not within {low}-{high}")
        values.update(range(start, end + 1, int(step or 1)))
    return frozenset(values)


def _parse_number(text: str, name: str, low: int, names: tuple[str, ...]) -> int:
    if text.upper() in names:
        return low + names.index(text.upper())
    if not (text.isascii() and text.isdecimal() and len(text) < 10):
        raise CronError(f"failed to parse {name}: {text!r}")
    return int(text)
