"""The result of a benchmark: the schema of ``benchmark.json``."""

from __future__ import annotations

from typing import Literal

import msgspec

from ha.history.result import Machine


class Row(msgspec.Struct, frozen=True, kw_only=True):
    """One figure, and a reference measured in the same rounds, alternating with it.

    `ours` and `reference` are the medians over the rounds. `ratio` is the median of the ratios of each round, because a
    busy machine slows both.
    """

    name: str
    ours: float
    reference: float | None = None
    ratio: float | None = None
    unit: str
    ours_rounds: list[float]
    reference_rounds: list[float] = []
    """Empty without a reference."""
    at_least: float | None = None
    """The target for `ours`, if there is one."""
    at_most: float | None = None
    ratio_at_least: float | None = None
    """The target for `ratio`, if there is one."""
    ratio_at_most: float | None = None
    met: bool | None = None
    """Whether the medians meet the targets. None: there are none."""

    @property
    def ratio_rounds(self) -> list[float]:
        """Ours divided by the reference, for each round. Empty without a reference."""
        return [a / b for a, b in zip(self.ours_rounds, self.reference_rounds, strict=False)]


class FigureTable(msgspec.Struct, frozen=True, kw_only=True):
    """An additional table, such as a profile."""

    title: str
    note: str = ""
    columns: list[str]
    figures_from: int = 1
    """The index of the first column with figures."""
    rows: list[list[str | float | int | None]]


class BenchmarkResult(msgspec.Struct, frozen=True, kw_only=True):
    """The whole file."""

    schema: Literal["ha/benchmark/v1"] = "ha/benchmark/v1"
    name: str
    question: str
    measure: str
    reference: str
    rounds: int
    parameters: dict[str, object]
    """The other fields of the benchmark's file."""
    rows: list[Row]
    tables: list[FigureTable]
    notes: list[str] = []
    """What the figures do not show, such as their source or a case that could not run."""
    targets_met: bool | None
    """Whether every target is met. None: there are none, or none is missed and one was not measured."""
    machine: Machine
    versions: dict[str, str]
    commit: str | None
    """Of the checkout, with ``-dirty`` if files differ from it. None without a checkout."""
    started: str
    """UTC, RFC 3339."""
    duration_s: float
    run_dir: str
    repeat: str
    """The command that repeats it."""
