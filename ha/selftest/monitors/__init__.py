"""Monitors look inside the components of a simulation. They check invariants, and report rare states.

A client notices an unsynced entry only if several disks lose power at the right moment. A monitor notices it at the
first commit, because a simulation can see all members at once. So a search needs far fewer cases.

A monitor wraps a method of a component, and only reads. A simulation has the same digest with and without monitors.
Monitors do not apply to the stock engine, whose members may disagree about the history of the store.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from ha.selftest.monitors.api import ApiMonitor
from ha.selftest.monitors.backups import BackupMonitor
from ha.selftest.monitors.base import RareState
from ha.selftest.monitors.conduct import ConductMonitor
from ha.selftest.monitors.controllers import ControllerMonitor
from ha.selftest.monitors.failover import BalancerMonitor, TakeoverMonitor
from ha.selftest.monitors.ledger import Ledger
from ha.selftest.monitors.nodes import NodeMonitor
from ha.selftest.monitors.raft import QuorumMonitor, RaftMonitor
from ha.selftest.monitors.raft_causes import CalmMonitor, CauseMonitor
from ha.selftest.monitors.requests import LeaseMonitor, RequestMonitor
from ha.selftest.monitors.scheduler import SchedulerMonitor
from ha.selftest.monitors.store import OutcomeMonitor, StoreMonitor
from ha.selftest.monitors.watches import WatchMonitor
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
