"""Each entry brings back a false verdict of an earlier release, by undoing its fix."""

from __future__ import annotations

from contextlib import contextmanager

import pytest
from msgspec.structs import replace

from ha.check import availability, degradation, recovery
from ha.cluster.observer import Observer
from ha.report.kubernetes.presentation import Kubernetes
from ha.world.holds import Holds


def _holds(patch):
    """The first undo ends all faults on a node."""
    patch.setattr(Holds, "released", lambda *_: Holds())


def _due_times(patch):
    """An outage begins when a request is sent, and time without requests is healthy."""
    measure = availability._measure

    def as_sent(requests, *others):
        found = measure([replace(request, due_s=None) for request in requests], *others)
        return replace(found, longest_possible_s=None, total_possible_s=None, unobserved=[])

    patch.setattr(availability, "_measure", as_sent)


def _degradation(patch):
    """Only outages are reported."""
    patch.setattr(degradation, "_unexplained", lambda *_: ())


def _observer(patch):
    """Leases are watched through the load balancer."""
    client = Observer._client
    patch.setattr(Observer, "_client", lambda self, _: client(self, self._plan.endpoint))


def _wording(patch):
    """Every process is called a node."""
    victims = Kubernetes.victims
    patch.setattr(
        Kubernetes, "victims", lambda self, hit, fault, led: victims(self, hit, replace(fault, processes=[]), led)
    )


def _order(patch):
    """An election ends with the poll that sees it."""
    patch.setattr(recovery, "_put_election_first", lambda *_: None)


REVERTS = {
    "order": _order,
    "holds": _holds,
    "due-times": _due_times,
    "degradation": _degradation,
    "observer": _observer,
    "wording": _wording,
}


@contextmanager
def reverted(name):
    """With None, nothing is reverted."""
    with pytest.MonkeyPatch.context() as patch:
        if name is not None:
            REVERTS[name](patch)
        yield
