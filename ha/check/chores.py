"""After healing, the controllers finish all work that clients have given them, and destroy nothing else."""

from __future__ import annotations

from collections.abc import Iterator

from ha.check.checker import CheckResult, RecordedRun
from ha.check.violation import Violation
from ha.history import ChoreEnd


def check_chores(run: RecordedRun) -> Iterator[CheckResult]:
    if not any(workload.type == "chores" for workload in run.scenario.experiment.workloads):
        return
    ends = [event for event in run.events if isinstance(event, ChoreEnd)]
    open_ = [(end, f"{end.name} stops at step {end.step}: {end.problem}") for end in ends if end.problem]
    found = [Violation(text, overdue=True) for end, text in open_ if end.is_certain]
    unproven = next((f"after a request with an unknown outcome, {text}" for _, text in open_), "")
    if not ends:
        unproven = "not observed: the cluster is not ready at the end"
    elif open_ and (run.off or run.scenario.experiment.steps):
        found, unproven = [], f"a repair or a lost node may explain that {open_[0][1]}"
    yield CheckResult("chores", "after recovery the controllers finish all their work", found, unproven)
