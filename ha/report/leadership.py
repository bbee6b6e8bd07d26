"""Which nodes of a user's system were ready, and which claimed to lead, over time. Pure.

A claim is only the result of a probe. The probe of a dead or frozen process may be pending, so a fault overrides it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from math import inf
from typing import NamedTuple

from ha.history import Event, LeaderClaim, NodeReady
from ha.history.result import FaultRecord, Run, Window
from ha.report.observed import halted_windows
from ha.report.text import enumeration, seconds

_PROBE_PAUSE_S_MAX = 0.5


class NodeStatus(NamedTuple):
    """What is known about one node at one time."""

    ready: bool | None = None
    """None: not probed yet."""
    reason: str = ""
    """Why it is not ready."""
    leads: bool = False
    is_halted: bool = False
    """A fault keeps its process dead or frozen."""


class Rivalry(NamedTuple):
    """Several nodes of one role claimed to lead at once."""

    nodes: list[str]
    window: Window


def role_of(node: str) -> str:
    """``server-1`` → ``server``. It is also the name of the node's process."""
    return node.rpartition("-")[0]


def statuses(events: Iterable[Event], faults: Sequence[FaultRecord]) -> Iterator[tuple[float, dict[str, NodeStatus]]]:
    """Yield the status of all observed nodes at each time at which it may change."""
    probes: dict[float, list[LeaderClaim | NodeReady]] = {}
    for event in events:
        if isinstance(event, LeaderClaim | NodeReady):
            probes.setdefault(event.at_s, []).append(event)
    nodes = {event.node for found in probes.values() for event in found}
    halted = {node: halted_windows(faults, node, role_of(node)) for node in nodes}
    edges_s = {at_s for found in halted.values() for one in found for at_s in (one.start_s, one.end_s) if at_s < inf}
    probed: dict[str, NodeStatus] = {}
    for at_s in sorted({*probes, *edges_s}):
        for event in probes.get(at_s, ()):
            before = probed.get(event.node, NodeStatus())
            if isinstance(event, LeaderClaim):
                probed[event.node] = before._replace(leads=bool(event.leads))
            else:
                probed[event.node] = before._replace(ready=event.ready, reason=event.reason)
        down = [node for node in probed if any(one.start_s <= at_s < one.end_s for one in halted[node])]
        yield at_s, probed | dict.fromkeys(down, NodeStatus(ready=False, is_halted=True))


def leaders_by_role(nodes: Mapping[str, NodeStatus]) -> dict[str, list[str]]:
    """Return the nodes that claim to lead. Roles without one are missing."""
    found: dict[str, list[str]] = {}
    for node in sorted(nodes):
        if nodes[node].leads:
            found.setdefault(role_of(node), []).append(node)
    return found


def leaders_before(events: Iterable[Event], faults: Sequence[FaultRecord], at_s: float) -> list[str]:
    """Return the nodes of all roles that claimed to lead just before a time."""
    earlier = [nodes for since_s, nodes in statuses(events, faults) if since_s < at_s]
    return sorted(node for nodes in earlier[-1:] for node, status in nodes.items() if status.leads)


def rivalries(run: Run) -> list[Rivalry]:
    """Return the times in which several nodes of one role claimed to lead.

    Nodes are probed independently, so claims seem to overlap during a clean handover. Times that one probe and its
    pause can explain are left out.
    """
    if run.result.system is None:
        return []
    stale_s = run.result.system.timeout_s + _PROBE_PAUSE_S_MAX
    found: list[Rivalry] = []
    since_s: dict[tuple[str, ...], float] = {}
    end_s = max((event.at_s for event in run.events), default=0.0)
    for at_s, nodes in [*statuses(run.events, run.result.faults), (end_s, {})]:
        rivals = [tuple(names) for names in leaders_by_role(nodes).values() if names[1:]]
        found += [Rivalry(list(names), Window(since_s[names], at_s)) for names in since_s if names not in rivals]
        since_s = {names: since_s.get(names, at_s) for names in rivals}
    return [one for one in found if one.window.end_s > run.result.ready_s and one.window.length_s > stale_s]


def rival_clauses(run: Run) -> list[str]:
    """Return a clause for the longest time with several leaders, if there was one."""
    longest = max(rivalries(run), key=lambda one: one.window.length_s, default=None)
    if longest is None:
        return []
    return [f"{enumeration(longest.nodes, 'and')} claimed to lead at once for {seconds(longest.window.length_s)}"]


def claims_text(leaders: Sequence[str]) -> str:
    """``server-1 claims to lead``, for the nodes of one role."""
    if leaders[1:]:
        return f"{enumeration(leaders, 'and')} claim to lead at once"
    return f"{leaders[0] if leaders else 'no node'} claims to lead"
