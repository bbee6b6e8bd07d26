"""The sites of a run in words: how far apart they were, and what the place of the leader cost a write."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping
from statistics import median

from ha.check.summary import ended_s, group_of
from ha.history import SitesMeasured
from ha.history.result import Run
from ha.report import text
from ha.report.leadership import elections
from ha.spec.vocabulary import CLIENTS

_WRITES_MIN = 10
"""Fewer have no median worth stating."""


def summary(run: Run) -> list[str]:
    """Return a few lines. Empty: the run has no sites."""
    measured = next((event for event in run.events if isinstance(event, SitesMeasured)), None)
    if measured is None:
        return []
    trips = ", ".join(f"{'↔'.join(one.sites)} {one.measured_s * 1e3:.1f} ms" for one in measured.round_trips)
    medians = write_medians_s(run, measured.nodes)
    writes = ", ".join(f"{text.milliseconds(one_s * 1e3)} with the leader in {site}" for site, one_s in medians.items())
    lines = [f"clients in {measured.nodes[CLIENTS]}" + (f"; round trips {trips}" if trips else "")]
    return [*lines, f"median write: {writes}"] if writes else lines


def write_medians_s(run: Run, sites: Mapping[str, str]) -> dict[str, float]:
    """Return the median latency of successful writes, by the site of the elected leader. `sites`: by node."""
    leaders = list(elections(run.events))
    starts_s = [at_s for at_s, _ in leaders]
    latencies: dict[str, list[float]] = {}
    for one in run.operations:
        turn = bisect_right(starts_s, one.invoked_s)
        if turn and one.outcome == "ok" and group_of(one) == "write" and (site := sites.get(leaders[turn - 1][1])):
            latencies.setdefault(site, []).append(ended_s(one) - one.invoked_s)
    return {site: median(found) for site, found in latencies.items() if len(found) >= _WRITES_MIN}
