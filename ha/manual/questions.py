"""The figures of the page "Questions of operators", from ``docs/questions.json``. ``docs/publish.py`` replaces it.

The rest of the page is written by hand. A comment ``<!-- figure: Writes stop for {outage_s}. -->`` is the template of
the paragraph after it. Its fields are those of `figures`, for the first command under that question. ``{outage_s@2}``
refers to the second command.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Mapping
from functools import partial
from pathlib import Path

import msgspec

from ha.history.result import Result
from ha.report import text

DATA = Path(__file__).parents[2] / "docs" / "questions.json"
_PAGE = DATA.parent / "kubernetes" / "questions.md"
_COMMAND = re.compile(r"^ha (run .*--world sim.*)$", re.MULTILINE)
_FIGURE = re.compile(r"(<!-- figure: (.*?) -->\n).*?(\n\n.*?```sh\n.*?```)", re.DOTALL)
_FIELD = re.compile(r"\{([-\w]+)(?:@(\d))?\}")


class Answers(msgspec.Struct, frozen=True, kw_only=True):
    commit: str | None
    runs: dict[str, dict[str, float]]
    """By command."""


def commands() -> list[str]:
    """Return the arguments of each simulation that a figure needs."""
    found = (one for figure in _FIGURE.finditer(_PAGE.read_text("utf-8")) for one in _COMMAND.findall(figure[3]))
    return list(dict.fromkeys(found))


def figures(result: Result) -> dict[str, float]:
    """Return what a template may use. The names of other groups than writes begin with the group."""
    found = {f"{phase}_s": taken_s for phase, taken_s in result.recovery.items()}
    for group, outages in result.unavailability.items():
        counts, degraded = result.operations[group], result.degradation.get(group)
        own = {
            "outage_s": outages.longest_s,
            "degraded_s": degraded.longest_s if degraded else None,
            "degraded_share": degraded.share if degraded else None,
            "sent": counts.ok + counts.fail + counts.info,
            "ok": counts.ok,
            "unknown": counts.info,
            "p50_ms": counts.p50_ms,
            "p99_ms": counts.p99_ms,
        }
        found |= {name if group == "write" else f"{group}_{name}": value for name, value in own.items()}
    found["lost"] = result.checks.lost_writes
    if (repair := result.repair) is not None:
        found |= {"repair_s": repair.steps_s, "discarded": repair.loss.writes if repair.loss else None}
    return {name: round(value, 4) for name, value in found.items() if value is not None}


def markdown() -> str:
    return fill(_PAGE.read_text("utf-8"), msgspec.json.decode(DATA.read_bytes(), type=Answers).runs)


def fill(page: str, runs: Mapping[str, Mapping[str, float]]) -> str:
    """Rewrite the paragraph of each template. Raises KeyError for a command or a figure without data."""

    def field(own: list[str], match: re.Match[str]) -> str:
        return _written(match[1], runs[own[int(match[2] or 1) - 1]][match[1]])

    def paragraph(match: re.Match[str]) -> str:
        sentences = _FIELD.sub(partial(field, _COMMAND.findall(match[3])), match[2])
        return match[1] + textwrap.fill(sentences, 130, break_on_hyphens=False) + match[3]

    return _FIGURE.sub(paragraph, page)


def _written(name: str, value: float) -> str:
    write = {"s": text.seconds, "ms": text.milliseconds, "share": text.percent}.get(name.rpartition("_")[2])
    return write(value) if write else text.count(round(value))
