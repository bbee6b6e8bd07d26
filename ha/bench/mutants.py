"""A scoreboard of planted bugs: which checker finds each, after how many seeds, and with how many faults.

Each search is ``ha fuzz --mutant NAME`` on one core: it runs one seed after the other until a checker finds a
violation. Its time is processor time, so that parallel searches do not slow each other down. The time of a
search that finds nothing is over the limit, and counts like any other. The seeds of a successful search run a second
time without branching, which gives the same results.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from itertools import count
from multiprocessing import get_context
from statistics import median
from typing import cast, get_args

import msgspec

from ha.bench.measure import Measure, Measured, Session, row
from ha.fuzz.tasks import Space, past_of
from ha.history.benchmark import FigureTable
from ha.spec import MutantName, Mutants

_SEEDS_APART = 100_000
"""Between the first seeds of two rounds."""


class _Task(msgspec.Struct, frozen=True):
    space: Space
    mutant: str
    round: int
    within_s: float
    shrink_s: float | None
    """None: do not shrink the failure."""


class _Figures(msgspec.Struct, frozen=True):
    """The outcome of one search. `kinds`: the checkers that found a violation, empty without a failure."""

    seeds: int
    spent_s: float
    kinds: list[str]
    faults: int | None = None
    unbranched_s: float = 0.0
    """The time of the same seeds if each boots its own cluster."""


def _search(task: _Task) -> tuple[_Task, _Figures]:
    from ha.fuzz import trial  # noqa: PLC0415  (slow to import, and only workers need it)

    first, begun_s = task.round * _SEEDS_APART, trial.end_past()
    for seed in count(first):
        judged = trial.judge(task.space, seed)
        if judged.kind is not None or past_of(seed + 1) != past_of(seed):
            spent_s = trial.end_past() - begun_s
            if judged.kind is not None or spent_s > task.within_s:
                break
    seeds = range(first, seed + 1)
    if judged.kind is None or spent_s > task.within_s:
        return task, _Figures(len(seeds), spent_s, [])
    for again in seeds:
        trial.judge_from_boot(task.space, again)
    unbranched_s = trial.end_past() - begun_s - spent_s
    faults = None
    if task.shrink_s is not None:
        faults = len(trial.shrink(task.space, seed, judged.kind, task.shrink_s).scenario.experiment.faults)
    return task, _Figures(len(seeds), spent_s, judged.kinds, faults, unbranched_s)


def _run(spec: Mutants, session: Session[_Figures]) -> None:
    topology = spec.topologies[spec.topology]
    tasks = [
        _Task(
            Space(topology=topology, mutant=cast(MutantName, name)),
            name,
            i,
            spec.within_s,
            spec.shrink_s if i == 0 else None,
        )
        for i, name in session.remaining()
    ]
    for task, found in _side_by_side(tasks, session.jobs):
        kinds = ", ".join(found.kinds) or "not found"
        what = f"{task.mutant}: {kinds}, {found.seeds} seeds, {found.spent_s:.1f} s"
        session.listener.step(session.done, session.total, what)
        session.record(task.round, task.mutant, found)


def _side_by_side(tasks: list[_Task], jobs: int) -> Iterator[tuple[_Task, _Figures]]:
    """Search in `jobs` processes. Yields each search when it ends."""
    with get_context("spawn").Pool(jobs) as pool:
        yield from pool.imap_unordered(_search, tasks)


def _summarize(spec: Mutants, session: Session[_Figures]) -> Measured:
    found = {name: session.figures(name) for name in session.measured}
    sizes = [float(one.faults) for rounds in found.values() for one in rounds if one.faults is not None]
    rows = [row(name, "s", [one.spent_s for one in rounds], at_most=spec.within_s) for name, rounds in found.items()]
    if sizes:
        rows.append(row("faults of a shrunk schedule", "faults", sizes, at_most=spec.faults_at_most))
    return Measured(rows=rows, tables=[_scoreboard(found)])


def _scoreboard(found: dict[str, list[_Figures]]) -> FigureTable:
    rows: list[list[str | float | int | None]] = []
    for name, rounds in found.items():
        successes = [one for one in rounds if one.kinds]
        checkers = Counter(one.kinds[0] for one in successes)
        faults = next((one.faults for one in rounds if one.faults is not None), None)
        rows.append(
            [
                name,
                ", ".join(checker for checker, _ in checkers.most_common()) or "none",
                f"{len(successes)} of {len(rounds)}",
                median(one.seeds for one in successes) if successes else None,
                round(median(one.spent_s for one in successes), 1) if successes else None,
                round(median(one.unbranched_s for one in successes), 1) if successes else None,
                faults,
            ]
        )
    return FigureTable(
        title="Scoreboard",
        note="Seeds and seconds of one core are medians over the rounds that found the bug.",
        columns=["planted bug", "convicted by", "found", "seeds", "s", "s without branching", "faults when shrunk"],
        figures_from=2,
        rows=rows,
    )


MEASURE = Measure(
    reference="none; the target is the time that a search may take",
    figures=_Figures,
    cases=lambda spec: spec.mutants or get_args(MutantName),
    run=_run,
    summarize=_summarize,
)
