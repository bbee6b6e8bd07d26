"""Durations as Kubernetes and Go write them: ``300ms``, ``2s``, ``1m30s``, ``1.5h``.

Spaces and the usual words for the units are accepted too: ``8 s``, ``1min 30s``, ``2 hours``. A bare number is
rejected, because ``timeout: 5`` could mean seconds or milliseconds. Only zero needs no unit. As in Go, the order of
the units does not matter.
"""

from __future__ import annotations

import re

EXAMPLES = "300ms, 2s or 1m30s"

_SPELLINGS = {
    1e-9: "ns",
    1e-6: "us \N{MICRO SIGN}s \N{GREEK SMALL LETTER MU}s",
    1e-3: "ms msec millisecond milliseconds",
    1.0: "s sec secs second seconds",
    60.0: "m min mins minute minutes",
    3600.0: "h hr hrs hour hours",
}
_UNITS_S = {unit: seconds for seconds, units in _SPELLINGS.items() for unit in units.split()}
_SPACES = "[ \N{NO-BREAK SPACE}]*"
_NUMBER = r"[0-9]{1,15}(?:\.[0-9]+)?|\.[0-9]+"
_PART = re.compile(f"({_NUMBER}){_SPACES}({'|'.join(sorted(_UNITS_S, key=len, reverse=True))})")
PATTERN = f"(?:0|[-+]?{_PART.pattern}(?:{_SPACES}{_PART.pattern})*)"
"""Matches any duration, and nothing else."""
_WHOLE = re.compile(PATTERN)


def parse_duration(text: str) -> float:
    """Return the seconds. Raises ValueError."""
    if not _WHOLE.fullmatch(text):
        raise ValueError(f"not a duration: {text!r}")
    total = sum(float(number) * _UNITS_S[unit] for number, unit in _PART.findall(text))
    return round(-total if text.startswith("-") else total, 9)


def format_duration(seconds: float) -> str:
    """Return the shortest text that `parse_duration` reads as the same value: ``0.3`` becomes ``300ms``."""
    ns = round(seconds * 1e9)
    if ns == 0:
        return "0s"
    if ns < 0:
        return f"-{format_duration(-seconds)}"
    if ns < 1_000_000_000:
        return f"{_number(ns, 1_000_000)}ms"
    minutes, ns = divmod(ns, 60_000_000_000)
    hours, minutes = divmod(minutes, 60)
    return "".join(
        f"{_number(value, unit)}{name}"
        for value, unit, name in ((hours, 1, "h"), (minutes, 1, "m"), (ns, 1_000_000_000, "s"))
        if value
    )


def _number(value: int, unit: int) -> str:
    """Return value / unit as a decimal without trailing zeros."""
    whole, rest = divmod(value, unit)
    digits = f"{rest:0{len(str(unit)) - 1}d}".rstrip("0") if rest else ""
    return f"{whole}.{digits}" if digits else str(whole)
