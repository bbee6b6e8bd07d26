"""The sites of a run in words."""

from __future__ import annotations

from ha.history import SitesMeasured
from ha.history.result import Run
from ha.spec.vocabulary import CLIENTS


def summary(run: Run) -> list[str]:
    """Return one line with the site of the clients and the measured round trips. Empty: the run has no sites."""
    return [
        f"clients in {event.nodes[CLIENTS]}"
        + ("; round trips " if event.round_trips else "")
        + ", ".join(f"{' ↔ '.join(one.sites)} {one.measured_s * 1e3:.1f} ms" for one in event.round_trips)
        for event in run.events
        if isinstance(event, SitesMeasured)
    ]
