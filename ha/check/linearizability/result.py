"""The result of a linearizability check."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from ha.check.linearizability.search import LIMITS, Limit
from ha.history import Operation
from ha.history.calls import Call


@dataclass(frozen=True, slots=True)
class Linearizability:
    """`verdict` is None if the search gave up. `explanation` is empty if the history is linearizable."""

    verdict: bool | None
    explanation: list[str] = field(default_factory=list)
    method: str = "by revision"
    operations: Sequence[Operation | Call] = ()
    """The operations that show a violation."""
    keys: Sequence[str] = ()
    """If `operations` alone do not show the violation, all operations on these keys do."""
    limit: Limit | None = None
    """What the search exhausted when it gave up. If keys differ, the budget takes precedence."""
    notes: Sequence[str] = ()
    """How the check interpreted the history."""


def gave_up(limit: Limit, visited: int, keys: Sequence[str], method: str) -> Linearizability:
    """The result if the search gave up on these keys."""
    text = f"undecided after {visited:,} configurations, when {LIMITS[limit]}: {', '.join(keys)}"
    return Linearizability(None, [text], method, limit=limit)
