"""No component ends without a fault that explains it. A crash counts even if the kubelet restarts the component.

A fault explains an exit if it hit the component or its node, can end processes, and was in force or ended less than
`GRACE_S` before. Faults of a disk can: a store must stop on a failing disk. Faults of links and clocks, and slow disks,
cannot. Components that lead by a Lease exit when they lose it, whatever the fault hit. That is how leader election
works.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import inf

from ha.history import ComponentExit, Event
from ha.history.result import FaultRecord, NodeRecord
from ha.spec.faults import INSTANT, OF_PROCESSES

GRACE_S = 1.0

_ENDS_PROCESSES = {*OF_PROCESSES, "disk-full", "disk-error", "bit-flip", "torn-write"}
_LEADS_BY_LEASE = {"kube-scheduler", "kube-controller-manager", "cloud-controller-manager"}


def unexplained(
    events: Sequence[Event], faults: Sequence[FaultRecord], nodes: Sequence[NodeRecord]
) -> list[ComponentExit]:
    """The exits of components that no fault explains, in order. The processes of Pods are ignored."""
    components = {node.name: set(node.components) - _LEADS_BY_LEASE for node in nodes}
    return [
        event
        for event in events
        if isinstance(event, ComponentExit)
        and event.process in components.get(event.node, ())
        and not any(_explains(fault, event) for fault in faults)
    ]


def _explains(fault: FaultRecord, event: ComponentExit) -> bool:
    hit = f"{event.node}/{event.process}" in fault.processes if fault.processes else event.node in fault.nodes
    return fault.fault in _ENDS_PROCESSES and hit and fault.injected_s <= event.at_s <= _end_s(fault) + GRACE_S


def _end_s(fault: FaultRecord) -> float:
    if fault.fault in INSTANT:
        return fault.injected_s + fault.took_s
    return inf if fault.undone_s is None else fault.undone_s
