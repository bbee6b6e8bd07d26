"""How well the simulation predicts the real programs: the same comparison on both, judged by `agreement`.

Each side is a resumable comparison in a separate directory. The real side can be a recording.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import groupby
from pathlib import Path

import msgspec

from ha.bench.agreement import BAD_WRITES, UNTIL_REPAIR, Cell, cells
from ha.compare.comparison import compare
from ha.compare.measure import Measure, Measured, Session, row
from ha.history.benchmark import FigureTable
from ha.history.comparison import KEPT_WRITE, ComparisonResult
from ha.spec.comparison import Comparison
from ha.spec.fidelity import Fidelity
from ha.spec.kubernetes.engines import real_engines
from ha.spec.problems import Problem, SpecError

_SIMULATED, _REAL = "simulated", "real"
_RESULT = "comparison.json"


def read_recording(spec: Fidelity) -> ComparisonResult:
    """Return the comparison that `recorded` names. Raises SpecError unless it can replace the real rounds."""
    assert spec.recorded_file is not None
    assert spec.real is not None
    allowed = f"the {_RESULT} of `ha bench {spec.comparison} --real`"
    try:
        recording = msgspec.json.decode(Path(spec.recorded_file).read_bytes(), type=ComparisonResult)
    except OSError as error:
        faults = [f"cannot be read: {error.strerror}"]
    except msgspec.DecodeError as error:
        faults = [f"is not the result of a comparison: {error}"]
    else:
        faults = list(_not_real(recording, spec.real)) or list(
            _other_failures(recording, _as_recorded(spec.real, recording))
        )
    if faults:
        messages = (f"{spec.recorded!r} {fault}" for fault in faults)
        raise SpecError([Problem(file=spec.name, field="recorded", message=one, allowed=allowed) for one in messages])
    return recording


def _as_recorded(comparison: Comparison, recording: ComparisonResult) -> Comparison:
    """Reduce a comparison to the clients and rows of a recording that has no clients in Go."""
    workloads = [one for one in comparison.workloads if one.connection != "kept"]
    failures = [one for one in comparison.failures if any(one.title == other.title for other in recording.rows)]
    if recording.main_group == KEPT_WRITE or workloads in ([], comparison.workloads) or not failures:
        return comparison
    return msgspec.structs.replace(comparison, workloads=workloads, failures=failures)


def _not_real(recording: ComparisonResult, real: Comparison) -> Iterator[str]:
    programs = dict.fromkeys(engine for topology in real.shapes for engine in real_engines(topology))
    if recording.world != "real":
        yield "is a simulation"
    elif missing := [engine.title for engine in programs if engine.name not in recording.versions]:
        yield f"was not measured on the real {' and '.join(missing)}"
    if recording.timings != "upstream":
        yield f"has {recording.timings} timings"
    if recording.behaviour != "upstream":
        yield f"has the behaviour {recording.behaviour}"


def _other_failures(recording: ComparisonResult, real: Comparison) -> Iterator[str]:
    if recording.pace != real.pace:
        yield f"has the pace {recording.pace:g}, not {real.pace:g}"
    recorded = {one.name: one for one in recording.topologies}
    for topology in real.shapes:
        found = recorded.get(topology.name)
        if found is None:
            yield f"has no topology {topology.name}"
            continue
        roles = list(topology.node_roles.values())
        if (found.etcd, found.machines) != (topology.etcd.topology, {role: roles.count(role) for role in roles}):
            yield f"has other machines in {topology.name}"
        experiments = {one.experiments.get(topology.name) for one in recording.rows}
        wanted = dict.fromkeys(real.scenario(topology, failure).experiment.name for failure in real.failures)
        if lacking := [name for name in wanted if name not in experiments]:
            yield f"lacks these failures on {topology.name}: {', '.join(lacking)}"


def _run(spec: Fidelity, session: Session[ComparisonResult]) -> None:
    for i, side in session.remaining():
        comparison = spec.simulated if side == _SIMULATED else spec.real
        assert comparison is not None
        if spec.recorded is not None:
            comparison = _as_recorded(comparison, read_recording(spec))
        directory = session.directory / side
        directory.mkdir()
        result = compare(
            comparison,
            jobs=session.jobs,
            listener=session.listener,
            directory=directory,
            repeat=session.repeat,
            keep=session.keep,
        )
        (directory / _RESULT).write_bytes(msgspec.json.encode(result) + b"\n")
        if result.interrupted:
            raise KeyboardInterrupt
        session.record(i, side, result)


def _summarize(spec: Fidelity, session: Session[ComparisonResult]) -> Measured:
    (simulated,) = session.figures(_SIMULATED)
    real = next(iter(session.figures(_REAL)), None) if spec.recorded is None else read_recording(spec)
    return summarize(spec, real, simulated)


def summarize(spec: Fidelity, real: ComparisonResult | None, simulated: ComparisonResult) -> Measured:
    """Return the share of cells that agree, and a table for each failure. `real`: None if it was interrupted."""
    every = cells(real, simulated)
    counted = [cell for cell in every if cell.counts]
    not_zero = [cell for cell in counted if not cell.is_zero]
    rows = [row("cells that agree", "%", [_agreeing_percent(counted)], at_least=100 * spec.agree_at_least)]
    if not_zero:
        rows.append(row("without those that are zero on both sides", "%", [_agreeing_percent(not_zero)]))
    agreeing = sum(cell.agrees for cell in counted)
    notes = [
        _source(spec, real),
        f"Cells: {len(counted)}. Agree: {agreeing}. Of those, zero on both sides: {len(counted) - len(not_zero)}.",
        *(_disagreement(cell) for cell in counted if not cell.agrees and real is not None),
    ]
    for side, result in ((_REAL, real), (_SIMULATED, simulated)):
        failed = (run for run in (result.runs if result else []) if run.verdict == "fail")
        notes += [f"A {side} run of {run.experiment} on {run.topology} failed a check: {run.reason}" for run in failed]
    tables = [_table(failure, list(own)) for failure, own in groupby(every, key=lambda cell: cell.failure)]
    programs = {
        engine.name for topology in (spec.real.shapes if spec.real else []) for engine in real_engines(topology)
    }
    versions = {name: version for name, version in (real.versions if real else {}).items() if name in programs}
    return Measured(rows=rows, tables=tables, versions=versions, notes=notes)


def _agreeing_percent(some: Sequence[Cell]) -> float:
    return 100 * sum(cell.agrees for cell in some) / len(some)


def _source(spec: Fidelity, real: ComparisonResult | None) -> str:
    if real is None:
        return "The real rounds are not finished."
    rounds = len({run.round for run in real.runs if not run.is_short})
    source = "were measured in this run"
    if spec.recorded is not None:
        commit = f" at commit {real.commit}" if real.commit else ""
        source = f"come from {spec.recorded}, recorded on {real.started[:10]}{commit}"
    if real.main_group != KEPT_WRITE:
        source += f", for {len(real.rows)} failures and without clients in Go"
    return f"The real figures {source}. Full rounds: {rounds} real, {spec.rounds} simulated."


def _disagreement(cell: Cell) -> str:
    real, simulated = _value(cell, cell.real), _value(cell, cell.simulated)
    return f"Disagrees: {cell.failure}, {cell.topology}, {cell.figure}: real {real}, simulated {simulated}."


def _table(failure: str, own: Sequence[Cell]) -> FigureTable:
    return FigureTable(
        title=failure,
        columns=["topology", "figure", "real", "simulated", "agrees"],
        figures_from=2,
        rows=[
            [one.topology, one.figure, _value(one, one.real), _value(one, one.simulated), _verdict(one)] for one in own
        ],
    )


def _value(cell: Cell, value: float | None) -> str:
    if value is None:
        return "not observed"
    if value == UNTIL_REPAIR:
        return "until repair"
    return f"{value:.1f} %" if cell.figure == BAD_WRITES else f"{value:.2f} s"


def _verdict(cell: Cell) -> str:
    if not cell.counts:
        return "not counted"
    return "both zero" if cell.is_zero else "yes" if cell.agrees else "NO"


MEASURE = Measure(
    reference="the same failures on the real Kubernetes, etcd and HAProxy",
    figures=ComparisonResult,
    cases=lambda spec: [_SIMULATED] if spec.recorded else [_SIMULATED, _REAL],
    run=_run,
    summarize=_summarize,
    has_own_rounds=True,
)
