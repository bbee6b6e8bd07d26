"""Runs a scenario in operating system processes. `ha.experiment.simulation` runs it in virtual time."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from ha.experiment import worlds
from ha.experiment.judge import judge
from ha.experiment.recording import Listener, Recording
from ha.experiment.run import execute
from ha.history.result import Run
from ha.spec import Scenario
from ha.system import System


async def run_scenario(
    system: System,
    scenario: Scenario,
    *,
    seed: int,
    directory: Path,
    listener: Listener | None = None,
    repeat: str = "",
) -> Run:
    """Run a scenario. Writes history, events, disks and logs into `directory`.

    Raises NotReadyError, NotSetUpError, WorldLostError and LeftoverError when there is no result.
    """
    started = datetime.now(UTC)
    with Recording(directory, listener) as recording:
        observed = await execute(
            system, scenario, open_world=partial(worlds.real, system.programs), seed=seed, recording=recording
        )
        recording.phase("check")
        return judge(system, scenario, observed, recording, seed=seed, started=started, world="real", repeat=repeat)
