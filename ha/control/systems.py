"""How each system is kept and queried. The table has names, so that a command imports only what it uses."""

from __future__ import annotations

from collections.abc import Callable
from operator import attrgetter
from typing import NamedTuple

from ha.cluster.cluster_state import ClusterState
from ha.spec import Topology
from ha.system.state import SystemState


class Control(NamedTuple):
    state: type[SystemState]
    describe: str
    """The function that creates the state: see `ha.experiment.keep.Describe`."""
    health: str
    """The module with its `query` and `render`."""
    extra_start_s: Callable[[Topology], float] = lambda _: 0.0
    """How much longer than usual ``ha up`` waits."""


CONTROLS = {
    "kubernetes": Control(ClusterState, "ha.cluster.keep:describe", "ha.control.kubernetes"),
    "custom": Control(SystemState, "ha.custom.keep:describe", "ha.control.custom", attrgetter("system.ready_within_s")),
}
