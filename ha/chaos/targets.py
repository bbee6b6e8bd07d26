"""Resolves the target of a fault on the running cluster."""

from __future__ import annotations

from collections.abc import Collection

import msgspec

from ha.spec import Target
from ha.spec.targets import count_taken
from ha.system import Selection, Supervisor
from ha.world import Random


class Victim(msgspec.Struct, frozen=True, order=True):
    """What a fault hits: a node, or one process of it."""

    node: str
    process: str | None = None

    def __str__(self) -> str:
        return self.node if self.process is None else f"{self.node}/{self.process}"


async def resolve(
    target: Target, plan: Supervisor, view: Selection, random: Random, *, exclude: Collection[str] = ()
) -> list[Victim]:
    """Return the victims, sorted. `plan`: only its `nodes` are read. `exclude`: nodes that are not selected.

    Raises NoLeaderSeenError if the target is a leader and there is none.
    """
    candidates = [node for node in await view.select(target.select) if node not in exclude]
    if target.component is not None:
        candidates = [node for node in candidates if target.component in plan.nodes[node].components]
    chosen = random.sample(candidates, count_taken(target, len(candidates)))
    return sorted(Victim(node, target.component) for node in chosen)
