"""The clusters of cases: up to the given size, or the store alone, with various timings.

Every draw comes from a table of (weight, value). The simplest value is first, because Hypothesis shrinks towards it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeVar

import msgspec
from hypothesis import strategies as st

from ha.spec import NodeGroup, Role, Timings, TimingsName, Topology
from ha.spec.timings import FAST, UPSTREAM

T = TypeVar("T")

_WHOLE_EVERY = 4
"""One past in this many has a control plane. A store alone simulates much faster, and most losses happen there.
The order is fixed, because a search of a minute has too few pasts to leave that to chance.
"""
_NEARLY_ALWAYS = [(1, False), (49, True)]
"""Shrinking can still choose False."""
_CALM = msgspec.structs.replace(FAST, etcd_heartbeat=0.05, etcd_election=0.25, load_balancer_check=0.25)
"""Fast, with half as many heartbeats per election timeout: heartbeats are most of the cost of an idle cluster."""
_HASTY = msgspec.structs.replace(
    _CALM,
    lease_retry_period=0.3,
    load_balancer_check=0.5,
    node_monitor_grace=1.5,
    pod_eviction_toleration=1.0,
    container_backoff_max=4.0,
)
"""Pods of a lost node are evicted within the length of a case. Leases and backends are polled less often."""
_ODD_TICKS = msgspec.structs.replace(FAST, etcd_heartbeat=0.029, etcd_election=0.271, lease_retry_period=0.17)
_TIMINGS: list[tuple[int, tuple[TimingsName, Timings]]] = [
    (8, ("explicit", _CALM)),
    (2, ("fast", FAST)),
    (2, ("explicit", _ODD_TICKS)),
    (1, ("upstream", UPSTREAM)),
]
_TIMINGS_OF_PODS = [*_TIMINGS, (24, ("explicit", _HASTY))]

SOON_COMPACTED = 20
"""With so few entries between snapshots, missed entries are compacted within seconds."""
_SNAPSHOT_COUNTS = [(3, 10_000), (1, 100)]
_SNAPSHOT_COUNTS_ALONE = [*_SNAPSHOT_COUNTS, (1, 20), (1, 10), (2, 4)]
"""With few entries between snapshots, members that return are sent one, and restarts load one."""
_SNAPSHOT_COUNTS_OF_STOCK = [(3, 20), (1, 100)]
"""The stock engine serves stale reads even without faults. So it is searched for lost writes instead, with reads
through its log. It loses some of them when a snapshot meets a log.
"""


@st.composite
def pick(draw: st.DrawFn, table: Sequence[tuple[int, T]]) -> T:
    """A value from a table of (weight, value)."""
    return draw(st.sampled_from([value for weight, value in table for _ in range(weight)]))


@st.composite
def draw_topology(draw: st.DrawFn, largest: Topology, past: int) -> Topology:
    """A cluster with the engine of `largest`, and at most its size."""
    members = draw(pick(_counts(largest.count(largest.etcd_role))))
    alone = largest.count("control-plane") == 0 or past % _WHOLE_EVERY != 1 or not draw(pick(_NEARLY_ALWAYS))
    counts: dict[Role, int] = {}
    if alone:
        counts["etcd"] = members
    elif largest.etcd.topology == "stacked":
        counts["control-plane"] = members
    else:
        counts["control-plane"] = draw(st.integers(1, largest.count("control-plane")))
        counts["etcd"] = members
    if not alone and largest.count("worker"):
        workers = largest.count("worker")
        counts["worker"] = draw(pick([(1 if count < workers else 2, count) for count in range(workers + 1)]))
    name, timings = draw(pick(_TIMINGS if alone else _TIMINGS_OF_PODS))
    external = "etcd" in counts
    is_stock = largest.etcd.engine == "pysyncobj-stock"
    ours = _SNAPSHOT_COUNTS_ALONE if alone else _SNAPSHOT_COUNTS
    snapshots = _SNAPSHOT_COUNTS_OF_STOCK if is_stock else ours
    snapshot_count = draw(pick(snapshots))
    if snapshot_count <= SOON_COMPACTED and name == "explicit":  # clients should still wait when a snapshot arrives
        timings = msgspec.structs.replace(timings, client_timeout=2.0)
    return Topology(
        name=f"etcd-{members}" if alone else f"{largest.etcd.topology}-{members}",
        nodes=[NodeGroup(role=role, count=count) for role, count in counts.items() if count],
        etcd=msgspec.structs.replace(
            largest.etcd,
            topology="external" if external else "stacked",
            snapshot_count=snapshot_count,
            reads="log" if is_stock else largest.etcd.reads,
        ),
        timings=timings,
        timings_name=name,
    )


def _counts(most: int) -> list[tuple[int, int]]:
    """Numbers of members. Three and five are the most likely."""
    return [(18 if count in (3, 5) else 1, count) for count in range(1, most + 1)]


@st.composite
def draw_core(draw: st.DrawFn, shape: Topology) -> list[str]:
    """The nodes that are healed first, enough to serve: a quorum of the members, an API server and the load balancer.

    The draw decides which nodes are left out, so that shrinking adds them.
    """
    members = shape.names(shape.etcd_role)
    out = draw(_some(members, at_most=(len(members) - 1) // 2))
    if shape.etcd.topology == "external":
        servers = shape.names("control-plane")
        out += draw(_some(servers, at_most=max(0, len(servers) - 1)))
    workers = shape.names("worker")
    out += draw(_some(workers, at_most=len(workers)))
    nodes = [*members, *shape.names("control-plane"), *workers, *shape.names("load-balancer")]
    return [node for node in dict.fromkeys(nodes) if node not in out]


@st.composite
def _some(draw: st.DrawFn, nodes: Sequence[str], at_most: int) -> list[str]:
    """Up to `at_most` of the nodes, usually exactly that many."""
    number = draw(pick([(1 if n < at_most else 3, n) for n in range(at_most + 1)]))
    left = list(nodes)
    return [left.pop(draw(st.integers(0, len(left) - 1))) for _ in range(number)]


def unit_s(shape: Topology) -> float:
    """The unit of time of a schedule: a few election timeouts."""
    return 1.0 if shape.timings_name == "upstream" else 0.25
