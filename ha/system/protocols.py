"""What the testbed needs from a system under test. `ha.cluster.system` implements it for Kubernetes."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple, Protocol

from ha.history import Event, Operation
from ha.spec import Experiment, Scenario, Topology
from ha.system.supervisor import Supervisor
from ha.world import Credentials, Host, Random, World

if TYPE_CHECKING:  # `ha status` needs neither
    from ha.check.checker import Checker
    from ha.check.violation import Violation
    from ha.workload import Context, Driver


class System(Protocol):
    """A kind of replicated system."""

    programs: Collection[str]
    """What its nodes may run, as ``module:function``. The real world imports these in advance."""
    checkers: Sequence[Checker]
    """Its invariants. Linearizability, durability, crashes and recovery are checked for every system."""

    def deploy(self, world: World, topology: Topology, name: str, experiments: Sequence[Experiment] | None) -> Running:
        """Prepare the nodes for the faults of `experiments`, or with None for any fault. Boots nothing."""
        ...

    def instrument(
        self, scenario: Scenario, findings: Findings, random: Callable[[], Random]
    ) -> AbstractContextManager[object]:
        """Apply the mutant and the `internals` of a scenario for the duration of one simulation."""
        ...


class Running(Protocol):
    """One instance of a system. Its methods reach the nodes from `host`."""

    supervisor: Supervisor
    credentials: Mapping[int, Credentials]
    """Those of its clients, for each port with TLS."""
    ready_limit_s: float

    async def wait_ready(self, host: Host, *, timeout_s: float, on_wait: Callable[[str], None] = ...) -> None:
        """Wait until all nodes that are on serve. See `poll_ready`."""
        ...

    def view(self, host: Host) -> Selection: ...

    def driver(self, context: Context) -> Driver:
        """Return the clients of a workload."""
        ...

    async def observe(self, host: Host, log: EventLog, poll_s: float) -> None:
        """Record changes of leadership and health until cancelled."""
        ...

    async def probe_core(self, host: Host, log: EventLog, core: Collection[str]) -> tuple[list[str], bool]:
        """Return why these nodes do not serve, and whether the system has stopped using all broken nodes."""
        ...

    async def inspect(self, host: Host, log: EventLog, experiment: Experiment, reads: Sequence[Operation]) -> None:
        """Record the state after recovery, for the checkers. `reads`: the final reads of the workloads."""
        ...


class Selection(Protocol):
    """Finds the nodes that a fault hits."""

    voters: Collection[str]
    """The nodes that elect the leader."""

    async def select(self, select: str) -> list[str]:
        """Return the nodes that are selected now: see `ha.spec.targets`. Raises NoLeaderSeenError."""
        ...


class NoLeaderSeenError(Exception):
    """No leader was found in time."""


class EventLog(NamedTuple):
    """Where a system records events: the function that records one, the clock, and all events so far."""

    event: Callable[[Event], None]
    now_s: Callable[[], float]
    events: Sequence[Event] = ()


class Sighting(NamedTuple):
    """A node entered a rare state."""

    at_s: float
    state: str
    node: str


@dataclass
class Findings:
    """What the monitors of one simulation report. `on_rare_state` must not change the simulation."""

    on_rare_state: Callable[[Sighting], None]
    violations: list[Violation] = field(default_factory=list)
    """Holds only the first violation: later ones usually follow from it."""
