"""What a search sends to its workers, and what they return."""

from __future__ import annotations

from typing import Literal

import msgspec

from ha.fuzz.paths import Path
from ha.history.result import Verdict
from ha.spec import MutantName, Scenario, Topology
from ha.spec.vocabulary import Behaviour, Repairs

CYCLE = 5
"""Seeds form cycles of this length. A search starts with a cycle, unless the user chooses the first seed.

The first seed is *broad*: it combines watches, queries, snapshots and small buffers, to find shallow bugs at once.
The second has chores for the controllers, and the third a repair. The fourth has a whole control plane, which takes
longer to simulate than the others together. The order is not random: a one-minute search has so few seeds that it
might draw no control plane.
"""
BROAD, CHORES, REPAIR, CONTROL_PLANE = range(4)
"""Positions in a cycle: ``seed % CYCLE``."""


class Space(msgspec.Struct, frozen=True, kw_only=True):
    """The search space. The same space, seed and root produce the same cases in every process."""

    topology: Topology
    """The largest cluster. Every case has its engine."""
    mutant: MutantName | None = None
    """A bug that is planted in every case."""
    behaviour: Behaviour | None = None
    """None: each seed draws one. With a mutant it is hardened, because some break code that only runs there."""
    repairs: Repairs = "sometimes"
    """Which trees also run a repair (`ha.fuzz.repairs`)."""


class CaseResult(msgspec.Struct, frozen=True, kw_only=True):
    """The outcome of one case."""

    verdict: Verdict | Literal["defect"]
    """defect: the testbed itself failed."""
    kinds: list[str] = []
    """The checkers that found a violation, the worst first; for a defect the name of the error."""
    reason: str = ""
    digest: str | None = None
    duration_s: float = 0.0
    """The virtual time of a case that was healed."""


class StepRecord(msgspec.Struct, frozen=True, kw_only=True):
    """One step of a failing path."""

    at_s: float
    """The start of the step, counted from the start of the load."""
    faults: list[str]
    reached: str = ""
    """The rare state at which the step ended."""
    sibling_count: int = msgspec.field(name="relatives", default=0)
    """The number of passing cases that share all earlier steps, but differ in this one."""


class Finding(msgspec.Struct, frozen=True, kw_only=True):
    """A case that failed."""

    judged: CaseResult
    path: Path | None = None
    """None if the worker hung or died."""
    is_healed: bool = False
    """Whether the case ran through recovery and the final checks."""
    steps: list[StepRecord] = []


class TreeResult(msgspec.Struct, kw_only=True):
    """The outcome of one tree. A tree stops growing at its first failure."""

    cases: list[Path] = []
    healed: int = 0
    """Cases that ran through recovery and the final checks."""
    inconclusive: int = 0
    virtual_s: float = 0.0
    attested_faults: int = 0
    """Faults that took effect."""
    features: set[int] = set()
    rare: list[tuple[Path, set[int]]] = []
    """The paths that end in a rare state, each with the features of its last step."""
    finding: Finding | None = None


class Shrunk(msgspec.Struct, frozen=True, kw_only=True):
    """The simplest case that fails, and its outcome."""

    scenario: Scenario
    judged: CaseResult
    tried: int
    """The number of cases that were simulated."""
    repeats: bool
    """Whether a run without forks failed too, and was identical event by event."""
