"""The made-up run of the reports, as the live view sees it while it happens."""

import msgspec

from ha.history import FaultEvent, Operation
from ha.live.observations import Observations
from ha.live.presentation import live_presentation
from ha.spec import Topology
from ha.spec.load import load_topology
from tests.unit.report.sample import sample

KUBERNETES = live_presentation("kubernetes", None)


def stacked() -> Topology:
    return load_topology("stacked-3")


def fault_event(fault: str, at_s: float, **fields: object) -> FaultEvent:
    """A fault that hits worker-1."""
    event = FaultEvent(at_s=at_s, index=9, action="inject", fault=fault, target="worker-1", nodes=["worker-1"])
    return msgspec.structs.replace(event, attested=True, evidence={"worker-1": "hit"}, **fields)


def observed(until_s: float) -> Observations:
    """Feed everything that was visible at a time, in steps of 0.2 s."""
    run = sample()
    seen = Observations(run.result.nodes, KUBERNETES, is_sparse=False)
    events = sorted(run.events, key=lambda event: event.at_s)
    operations = sorted(run.operations, key=_ended_s)
    now_s = 0.0
    while now_s < until_s:
        now_s = min(now_s + 0.2, until_s)
        while events and events[0].at_s <= now_s:
            seen.event(events.pop(0))
        while operations and _ended_s(operations[0]) <= now_s:
            seen.operation(operations.pop(0))
        waiting = [_outstanding(one) for one in operations if one.invoked_s <= now_s]
        seen.outstanding = lambda waiting=waiting: waiting
        seen.measure(now_s)
    return seen


def _ended_s(operation: Operation) -> float:
    return operation.invoked_s + 1.0 if operation.completed_s is None else operation.completed_s


def _outstanding(operation: Operation) -> Operation:
    return msgspec.structs.replace(operation, completed_s=None, outcome="info", value=None)
