"""The observer detects every change of a backend of the load balancer, and of the holder of a Lease."""

from __future__ import annotations

import pytest

from ha.cluster.observer import BackendTracker, LeaseTracker
from ha.model.balancer import State, Transition
from ha.model.balancer.haproxy import BackendState


def changes(tracker: BackendTracker, *transitions: tuple[str, State, float], **up: bool) -> list[tuple[str, bool]]:
    recorded = [Transition(name, "down", after, at, "") for name, after, at in transitions]
    backends = {name: BackendState(state, "") for name, state in up.items()}
    return [(name, is_up) for name, is_up, _ in tracker.update(backends, recorded)]


def test_ejection_between_two_polls_is_reported() -> None:
    tracker = BackendTracker()
    assert changes(tracker, a=True, b=True) == [("a", True), ("b", True)]
    first: tuple[str, State, float] = ("a", "degraded", 1.0)
    second: tuple[str, State, float] = ("a", "up", 1.08)
    assert changes(tracker, first, second, a=True, b=True) == [("a", False), ("a", True)]
    assert changes(tracker, first, second, a=True, b=True) == []
    assert changes(tracker, second, ("b", "down", 2.0), a=True, b=False) == [("b", False)]


def test_restarted_or_silent_balancer_causes_no_change() -> None:
    tracker = BackendTracker()
    assert changes(tracker, ("a", "up", 1.0), a=True) == [("a", True)]
    assert changes(tracker) == []
    assert changes(tracker, ("a", "up", 9.0), a=True) == []


def test_degraded_backend_is_not_up() -> None:
    assert changes(BackendTracker(), ("a", "down", 1.0), ("a", "degraded", 2.0), a=False) == [("a", False)]


@pytest.mark.parametrize(
    ("renewals", "whole_seconds", "renewed_revision"),
    [
        (["25.778", "25.780"], True, 0),
        (["23.700", "25.778", "25.780"], True, 1),
        (["21.700", "23.700", "25.778"], True, 2),
        (["23.700", "25.778", "25.780"], False, 3),
    ],
)
def test_takeover_is_measured_from_a_renewal_that_candidates_notice(renewals, whole_seconds, renewed_revision) -> None:
    tracker, old, found = LeaseTracker(whole_seconds=whole_seconds), None, []
    for revision, (holder, second) in enumerate([*(("a", one) for one in renewals), ("b", "45.752")], start=1):
        new = {
            "metadata": {"name": "kube-scheduler", "resourceVersion": str(revision)},
            "spec": {"holderIdentity": holder, "renewTime": f"2026-01-01T00:00:{second}000Z"},
        }
        found.append(tracker.update(old, new, at_s=revision))
        old = new
    assert [(one.holder, one.renewed_revision) for one in found if one] == [("a", 0), ("b", renewed_revision)]
