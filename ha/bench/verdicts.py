"""Counts the verdicts of systems with a defect, and of their controls.

Each run is a process of ``ha run``. Runs mostly wait, and no time is measured, so two share each core.
"""

from __future__ import annotations

import re
import sys
from itertools import pairwise
from pathlib import Path

import msgspec
import trio

from ha.check.summary import ended_s, group_of
from ha.check.verdict import OF_DATA
from ha.compare.clusters import run_in_trio
from ha.compare.measure import CannotMeasureError, Measure, Measured, Session, row
from ha.history.benchmark import FigureTable
from ha.history.result import Run
from ha.report.directory import load
from ha.report.text import lost_writes, plural
from ha.spec import Scenario
from ha.spec.verdict_benchmark import VerdictCase, Verdicts
from ha.spec.write import dump
from ha.world.real.folders import remove_tree

_RUNS_PER_CORE = 2
_FAILURES = ("wrong data", "no recovery")
_OUTCOMES = (*_FAILURES, "pass", "inconclusive")


class Figures(msgspec.Struct, frozen=True):
    outcome: str
    version: str
    faults: int
    """Those that are attested, and follow a write that was acknowledged since the previous one."""
    writes: int
    lost: int | None


def figures_of(run: Run, version: str) -> Figures:
    result = run.result
    outcome: str = result.verdict
    if outcome == "fail":
        outcome = "wrong data" if {*result.convicted_by} & {*OF_DATA, "convergence"} else "no recovery"
    writes = [one for one in run.operations if one.outcome == "ok" and group_of(one) == "write"]
    faults = 0
    for previous, fault in pairwise([None, *result.faults]):
        assert fault is not None
        since_s = 0.0 if previous is None else previous.undone_s or previous.injected_s
        faults += fault.attested and any(since_s <= ended_s(one) <= fault.injected_s for one in writes)
    return Figures(outcome, version, faults, len(writes), result.checks.lost_writes)


def _steps(spec: Verdicts) -> dict[str, tuple[VerdictCase, Scenario]]:
    """The controls come first, because they take longest."""
    controls = {f"{case.name}, control": (case, one) for case in spec.cases for one in spec.scenarios(case)[1:]}
    rounds = range(1, spec.rounds + 1)
    return controls | {f"{case.name}, run {i}": (case, spec.scenarios(case)[0]) for i in rounds for case in spec.cases}


async def _version(case: VerdictCase) -> str:
    if case.version is None:
        return ""
    try:
        done = await trio.run_process(case.version, capture_stdout=True, check=False)
    except OSError as error:
        raise CannotMeasureError(f"{case.name}: {case.version[0]}: {error.strerror}") from error
    if (found := re.search(rb"\d+(\.\d+)+", done.stdout)) is None:
        raise CannotMeasureError(f"{case.name}: {case.version[0]} printed no version")
    return found[0].decode()


async def _run_once(scenario: Scenario, directory: Path) -> Run:
    file = directory.with_suffix(".yaml")
    await trio.Path(file).write_text(dump(scenario), "utf-8")
    command = [sys.executable, "-P", "-m", "ha.cli.main", "run", str(file), "--out", str(directory), "--json"]
    done = await trio.run_process(command, capture_stdout=True, capture_stderr=True, check=False, process_group=0)
    if not done.stdout:
        raise CannotMeasureError(f"{file} has no result:\n{done.stderr.decode(errors='replace').strip()}")
    return load(directory)


async def _run(spec: Verdicts, session: Session[Figures]) -> None:
    steps, pending = _steps(spec), iter(session.remaining())
    versions = {case.name: await _version(case) for case in spec.cases}

    async def work() -> None:
        for _, name in pending:
            case, scenario = steps[name]
            directory = session.directory / f"{list(steps).index(name) + 1}-{scenario.name}"
            session.listener.step(session.done, session.total, name)
            run = await _run_once(scenario, directory)
            session.record(0, name, figures_of(run, versions[case.name]))
            session.listener.note(f"{name}: {run.result.verdict}: {run.result.reason}")
            if name != f"{case.name}, control" and run.result.verdict == "fail":
                remove_tree(directory / "disks")  # etcd alone allocates 400 MB

    async with trio.open_nursery() as nursery:
        for _ in range(_RUNS_PER_CORE * session.jobs):
            nursery.start_soon(work)


def _summarize(spec: Verdicts, session: Session[Figures]) -> Measured:
    table = FigureTable(
        title="Verdicts",
        note="A fault of the control counts if it is attested and follows newly acknowledged writes. "
        "The last four columns count the runs with the defect.",
        columns=["system", "version", "control", *_OUTCOMES],
        figures_from=3,
        rows=[],
    )
    rows, versions = [], {}
    for case in spec.cases:
        runs = [one for i in range(spec.rounds) for one in session.figures(f"{case.name}, run {i + 1}")]
        outcomes = [one.outcome for one in runs]
        control = None
        for one in session.figures(f"{case.name}, control"):
            control = f"{one.outcome}: {plural(one.faults, 'fault')}, {one.writes:,} writes, {lost_writes(one.lost)}"
            planned = len(spec.scenarios(case)[1].experiment.faults)
            survived = one.faults if one.outcome == "pass" else 0
            rows.append(row(f"{case.name}: the control survives", "faults", [survived], at_least=max(1, planned)))
        if runs:
            share = 100 * sum(map(outcomes.count, _FAILURES)) / len(runs)
            rows.append(row(f"{case.name}: runs that fail", "%", [share], at_least=spec.fail_at_least))
            versions[case.name] = runs[0].version
        if lost := [one.lost for one in runs if one.lost is not None]:
            rows.append(row(f"{case.name}: lost in a run", "writes", lost))
        table.rows.append([case.name, versions.get(case.name), control, *map(outcomes.count, _OUTCOMES)])
    return Measured(rows=rows, tables=[table], versions=versions)


MEASURE = Measure(
    reference="the same system without the defect",
    figures=Figures,
    cases=lambda spec: list(_steps(spec)),
    run=lambda spec, session: run_in_trio(_run, spec, session),
    summarize=_summarize,
    has_own_rounds=True,
)
