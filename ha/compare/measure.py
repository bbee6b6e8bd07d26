"""The parts of every measure: steps, rounds and rows.

A benchmark measures several cases in several rounds. One case in one round is a *step*: ours and the reference, one
right after the other, so that a slow machine slows both. Rows show medians over the rounds.

Each finished step is appended to ``steps.jsonl`` in the run directory. So Ctrl-C loses one step at most, and the next
run of the same benchmark continues where the last one stopped.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Any, Generic, Protocol, TypeVar

import msgspec

from ha.history.benchmark import BenchmarkResult, FigureTable, Row
from ha.history.result import Run

F = TypeVar("F")
T = TypeVar("T")

Keep = Callable[[Run, Path], None]
"""Writes the report of a run into its directory."""

_FILE = "steps.jsonl"


class CannotMeasureError(Exception):
    """The system under test does not work. The message describes what happened."""


class InterruptedBenchmarkError(KeyboardInterrupt):
    """Ctrl-C ended a benchmark. `partial` is the result of the finished steps."""

    def __init__(self, partial: BenchmarkResult) -> None:
        super().__init__()
        self.partial = partial


class Listener(Protocol):
    """Receives the progress of a benchmark. Must not block."""

    def step(self, done: int, total: int, what: str) -> None:
        """`done` of `total` steps are finished; `what` describes the next one."""
        ...

    def note(self, text: str) -> None:
        """The figures of a step, in words."""
        ...


class Measured(msgspec.Struct, frozen=True, kw_only=True):
    """The content of a report. `versions`: those of the real programs."""

    rows: list[Row]
    tables: list[FigureTable] = []
    versions: dict[str, str] = {}
    reference: str | None = None
    """Replaces that of the measure."""
    notes: list[str] = []
    lacks_target: bool = False
    """Whether a case with a target could not run."""


class _Step(msgspec.Struct, frozen=True):
    round: int
    case: str
    figures: msgspec.Raw


class Session(Generic[F]):
    """One run of a benchmark, with the figures of every finished step. `F` and `figures` are their type.

    `identity` names everything that must be equal for steps of an earlier run to count.
    """

    def __init__(
        self,
        directory: Path,
        figures: type[F],
        *,
        identity: dict[str, Any],
        cases: Sequence[str],
        rounds: int,
        jobs: int,
        listener: Listener,
        repeat: str = "",
        keep: Keep = lambda _run, _directory: None,
    ) -> None:
        self.repeat, self.keep = repeat, keep
        self.directory, self.jobs, self.listener = directory, jobs, listener
        self._type, self._cases, self._rounds = figures, cases, rounds
        self._found: dict[tuple[int, str], F] = {}
        header = msgspec.json.encode(identity) + b"\n"
        self._file = (directory / _FILE).open("wb", buffering=0)
        self._file.write(header)
        self._continue(directory, header)

    def _continue(self, directory: Path, header: bytes) -> None:
        """Take over the steps of the last run with the same identity, if it was interrupted."""
        siblings = list(directory.parent.glob(f"*/{_FILE}"))
        if (directory.parent / _FILE).exists():  # a part of a larger benchmark
            siblings = list(directory.parent.parent.glob(f"*/{directory.name}/{_FILE}"))
        files = (path for path in siblings if path.parent != directory)
        for file in sorted(files, key=lambda path: path.stat().st_mtime_ns, reverse=True):
            first, *lines = file.read_bytes().splitlines(keepends=True) or [b""]
            if first == header:
                # An interruption may have cut the last line off.
                steps = [msgspec.json.decode(line, type=_Step) for line in lines if line.endswith(b"\n")]
                if 0 < len(steps) < self.total:
                    note = f"{len(steps)} of {self.total} steps are from {file.parent}, which was interrupted"
                    self.listener.note(note)
                    for step in steps:
                        self.record(step.round, step.case, msgspec.json.decode(step.figures, type=self._type))
                return

    @property
    def done(self) -> int:
        return len(self._found)

    @property
    def total(self) -> int:
        return len(self._cases) * self._rounds

    def remaining(self, cases: Sequence[str] | None = None) -> list[tuple[int, str]]:
        """Round and case of every unfinished step, round by round. `cases`: only these."""
        every = ((i, case) for i in range(self._rounds) for case in (self._cases if cases is None else cases))
        return [step for step in every if step not in self._found]

    def pending(self, cases: Sequence[str] | None = None) -> Iterator[tuple[int, str]]:
        """Yield the unfinished steps. The listener is notified when each one begins."""
        for i, case in self.remaining(cases):
            self.listener.step(self.done, self.total, f"round {i + 1}: {case}")
            yield i, case

    def record(self, round_: int, case: str, figures: F) -> None:
        """Keep the figures of a finished step."""
        self._found[round_, case] = figures
        step = _Step(round_, case, msgspec.Raw(msgspec.json.encode(figures)))
        self._file.write(msgspec.json.encode(step) + b"\n")

    def figures(self, case: str) -> list[F]:
        """The figures of a case, in the order of the rounds. Empty if an interrupted run did not reach it."""
        return [self._found[i, case] for i in range(self._rounds) if (i, case) in self._found]

    @property
    def measured(self) -> list[str]:
        """Cases with at least one finished step."""
        return [case for case in self._cases if self.figures(case)]

    def close(self) -> None:
        self._file.close()


@dataclass(frozen=True, slots=True)
class Measure:
    """One way to measure. Each function gets the Benchmark of this measure first."""

    reference: str
    """The reference of the rows, in a sentence."""
    figures: Any
    """The type of the figures of one step."""
    cases: Callable[[Any], Sequence[str]]
    """The cases, which are measured once in every round."""
    run: Callable[[Any, Session[Any]], None]
    """Measures the pending steps. Must not be called within trio. Raises CannotMeasureError, and SpecError when this
    machine lacks a program.
    """
    summarize: Callable[[Any, Session[Any]], Measured]
    """Rows and tables for the finished steps."""
    has_own_rounds: bool = False
    """Whether each case is a single step that contains all rounds."""


def rotated(items: Sequence[T], round_: int) -> list[T]:
    """Return the items, starting with another one in each round, so that none profits from its place."""
    first = round_ % len(items)
    return [*items[first:], *items[:first]]


def row(
    name: str,
    unit: str,
    ours: Sequence[float],
    reference: Sequence[float] = (),
    *,
    at_least: float | None = None,
    at_most: float | None = None,
    ratio_at_least: float | None = None,
    ratio_at_most: float | None = None,
) -> Row:
    """A row from the figures of each round. `reference`: as many figures of the reference, or none.

    A target for the ratio replaces an absolute one, which would depend on the speed of the machine.
    """
    middle = median(ours)
    ratio = median(a / b for a, b in zip(ours, reference, strict=True)) if reference else None
    if ratio is None:
        ratio_at_least = ratio_at_most = None
    elif ratio_at_least is not None or ratio_at_most is not None:
        at_least = at_most = None
    limits = ((middle, at_least, at_most), (ratio, ratio_at_least, ratio_at_most))
    tests = [value >= low for value, low, _ in limits if value is not None and low is not None]
    tests += [value <= high for value, _, high in limits if value is not None and high is not None]
    return Row(
        name=name,
        ours=middle,
        reference=median(reference) if reference else None,
        ratio=ratio,
        unit=unit,
        ours_rounds=list(ours),
        reference_rounds=list(reference),
        at_least=at_least,
        at_most=at_most,
        ratio_at_least=ratio_at_least,
        ratio_at_most=ratio_at_most,
        met=all(tests) if tests else None,
    )
