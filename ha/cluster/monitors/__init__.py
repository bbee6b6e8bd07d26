"""Monitors look inside the components of a simulation. They check invariants, and report rare states.

A client notices an unsynced entry only if several disks lose power at the right moment. A monitor notices it at the
first commit, because a simulation can see all members at once. So a search needs far fewer cases.

A monitor wraps a method of a component, and only reads. A simulation has the same digest with and without monitors.
Monitors do not apply to the stock engine, whose members may disagree about the history of the store.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from ha.cluster.monitors.api import ApiMonitor
from ha.cluster.monitors.backups import BackupMonitor
from ha.cluster.monitors.base import RareState
from ha.cluster.monitors.conduct import ConductMonitor
from ha.cluster.monitors.controllers import ControllerMonitor
from ha.cluster.monitors.failover import BalancerMonitor, TakeoverMonitor
from ha.cluster.monitors.ledger import Ledger
from ha.cluster.monitors.nodes import NodeMonitor
from ha.cluster.monitors.raft import QuorumMonitor, RaftMonitor
from ha.cluster.monitors.raft_causes import CalmMonitor, CauseMonitor
from ha.cluster.monitors.requests import LeaseMonitor, RequestMonitor
from ha.cluster.monitors.scheduler import SchedulerMonitor
from ha.cluster.monitors.store import OutcomeMonitor, StoreMonitor
from ha.cluster.monitors.watches import WatchMonitor
from ha.system import Findings, Sighting
from ha.world.sim.escape import patched

__all__ = ["Findings", "RareState", "Sighting", "monitored"]

_MONITORS = (
    RaftMonitor,
    QuorumMonitor,
    CauseMonitor,
    StoreMonitor,
    RequestMonitor,
    LeaseMonitor,
    WatchMonitor,
    BackupMonitor,
    OutcomeMonitor,
    ApiMonitor,
    TakeoverMonitor,
    BalancerMonitor,
    SchedulerMonitor,
    ControllerMonitor,
    NodeMonitor,
    ConductMonitor,
)


@contextmanager
def monitored(findings: Findings, *, is_search: bool = False) -> Iterator[None]:
    """Wrap the methods of the components for one simulation. Plant any mutant first.

    `is_search`: the load is that of a search, which is too light to delay a request.
    """
    ledger = Ledger()
    with ExitStack() as stack:
        for monitor in (*_MONITORS, CalmMonitor) if is_search else _MONITORS:
            stack.enter_context(patched(monitor(findings, ledger).patches()))
        yield
