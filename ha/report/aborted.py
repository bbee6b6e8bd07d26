"""The result of a run that did not start, or ended before it could be judged. CI systems expect its files."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

from ha.experiment import environment
from ha.history.result import Checks, OperationCounts, Result
from ha.spec import Scenario
from ha.spec.custom.system import SystemRecord


def aborted_result(spec: Scenario, reason: str, *, seed: int, directory: Path, repeat: str) -> Result:
    """Return an inconclusive result without nodes and measurements."""
    return Result(
        verdict="inconclusive",
        reason=reason,
        topology=spec.topology.name,
        experiment=spec.experiment.name,
        claim=spec.experiment.claim,
        claims=[],
        checks=Checks(linearizable=None, lost_writes=None),
        operations=dict.fromkeys(("write", "read"), OperationCounts(ok=0, fail=0, info=0)),
        unavailability={},
        recovery={},
        recoveries=[],
        faults=[],
        nodes=[],
        world=spec.world,
        engine=spec.topology.etcd.engine,
        timings=spec.topology.timings_name,
        timings_s={},
        system=SystemRecord.of(spec.topology),
        other_system=spec.topology.other_system,
        seed=seed,
        started=f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}",
        duration_s=0.0,
        ready_s=0.0,
        memory_bytes={},
        memory_total_bytes=0,
        versions=environment.versions(),
        machine=environment.machine(),
        run_dir=str(directory),
        repeat=repeat,
    )


def is_aborted(result: Result) -> bool:
    return not result.nodes
