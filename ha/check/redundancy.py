"""Redundancy: when every component of the cluster was healthy again, as the observer saw it.

Healthy means: every etcd member responds, every API server is ready, the load balancer uses every backend, and every
Node is Ready; in a user's system, every node is ready. Before that, the loss of another machine may stop a
cluster that normally survives it.
"""

from __future__ import annotations

from collections.abc import Sequence

from ha.history import BackendChange, Event, MemberSample, NodeCondition, NodeReady, ReadyChange


def redundant_at_s(events: Sequence[Event], since_s: float) -> float | None:
    """Return the time from which all components stayed healthy, but at least `since_s`. None: never."""
    broken: set[tuple[str, str]] = set()
    healthy_since_s: float | None = since_s
    for event in sorted(events, key=lambda event: event.at_s):
        match event:
            case MemberSample():
                component, is_healthy = ("etcd", event.member), event.reachable
            case ReadyChange():
                component, is_healthy = ("kube-apiserver", event.node), event.ready
            case BackendChange():
                component, is_healthy = ("backend", event.backend), event.up
            case NodeCondition():
                component, is_healthy = ("node", event.node), event.ready == "True"
            case NodeReady():
                component, is_healthy = ("node", event.node), event.ready
            case _:
                continue
        if is_healthy:
            broken.discard(component)
        else:
            broken.add(component)
        if broken:
            healthy_since_s = None
        elif healthy_since_s is None:
            healthy_since_s = max(event.at_s, since_s)
    return healthy_since_s
