"""Ends a simulation in which one step of a component never returns. `SimClock` notices only loops that read it."""

from __future__ import annotations

import signal

from ha.world.sim.clock import StuckError, clock
from ha.world.sim.scheduling import current_node

_PERIOD_S = 2.0
"""Processor time, so a busy machine does not matter. Steps take milliseconds."""


def watch_steps() -> None:
    """Raise StuckError in a component that computes for a whole period. Call it in the main thread of each fork."""
    last: object = None

    def check(*_: object) -> None:
        nonlocal last
        node, before = current_node(), last
        last = node and (node, clock().now, clock().reads)
        if last and last == before:
            clock().stuck = f"a step on {node} does not end"
            raise StuckError(clock().stuck)

    signal.signal(signal.SIGVTALRM, check)
    signal.setitimer(signal.ITIMER_VIRTUAL, _PERIOD_S, _PERIOD_S)
