"""A *rig* simulates one component with scripted neighbours, and checks everything that they see.

In a cluster, a fault may delay or explain almost anything, so the rules must be loose. In a rig, messages take no time
and the script causes every failure. So a rule can demand an exact response at an exact time, and a rare situation costs
a few requests. A seed draws the configuration and the script.

A rig sees only what a neighbour could: connections, requests, responses and their times.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping

import trio

from ha.check.violation import Violation
from ha.selftest.rigs.api import run_api
from ha.selftest.rigs.balancer import run_balancer
from ha.selftest.rigs.base import Rig
from ha.selftest.rigs.controllers import run_controllers
from ha.selftest.rigs.election import run_election
from ha.world.sim import SimWorld, simulate

RIGS: Mapping[str, tuple[Callable[[Rig], Awaitable[None]], int]] = {
    "load balancer": (run_balancer, 8),
    "leader election": (run_election, 6),
    "API server": (run_api, 2),
    "controllers": (run_controllers, 1),
}
"""Each rig, and its number of rounds."""


def run_rigs(seed: int) -> list[Violation]:
    """Run all rigs in a separate simulation, up to the first violation. Must not be called within trio."""

    async def main() -> list[Violation]:
        for name, (run, rounds) in RIGS.items():
            for number in range(rounds):
                rig = Rig(SimWorld(seed=seed), f"{name}/{number}", number)
                with rig.scope:
                    await run(rig)
                rig.check_logs()
                if rig.problem:
                    return [Violation(f"in the rig of the {name}: {rig.problem}", at_s=0.0)]
        await trio.lowlevel.checkpoint()
        return []

    return simulate(main, seed=seed)
