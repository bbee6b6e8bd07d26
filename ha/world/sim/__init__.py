"""The simulated world: virtual time, in-memory disks and connections, one seed. `open_world` opens it in `simulate`.

Read in this order: `scheduling` (how trio becomes deterministic), `clock`, `wire`, `network`, `disk`, `host`, `world`.
`escape` detects components that depend on more than the seed. `streams` lets another seed take over at a branch.
`fork` copies a running simulation. `trace` shows whether two runs were the same. `shortcuts` and `loop` only save time.
"""

from ha.world.sim.clock import StuckError, call_after, call_first, interrupt
from ha.world.sim.escape import EscapeError
from ha.world.sim.fork import fork, run_in_fork
from ha.world.sim.scheduling import current_node, simulate
from ha.world.sim.trace import Trace, first_difference
from ha.world.sim.world import SimWorld, open_world

__all__ = [
    "EscapeError",
    "SimWorld",
    "StuckError",
    "Trace",
    "call_after",
    "call_first",
    "current_node",
    "first_difference",
    "fork",
    "interrupt",
    "open_world",
    "run_in_fork",
    "simulate",
]
