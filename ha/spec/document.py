"""A valid file with the lines of its fields, so that later problems still point into it."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple, TypeAlias

from ha.spec.benchmarks import Benchmark
from ha.spec.limits import check_totals
from ha.spec.model import Experiment, Scenario, Topology
from ha.spec.parameters import Parameters
from ha.spec.problems import ROOT, Problem, Problems, Report, join

INPUTS = "inputs"
"""The folder of a run directory that holds the copies of the user's files."""
Spec: TypeAlias = Topology | Experiment | Scenario | Benchmark
KINDS: Mapping[str, type[Spec]] = {
    "Topology": Topology,
    "Experiment": Experiment,
    "Scenario": Scenario,
    "Benchmark": Benchmark,
    "System": Topology,
}


@dataclass(frozen=True, slots=True)
class Document:
    """A valid file. `lines`: the line of each field. `references`: the files that its fields refer to."""

    path: Path
    spec: Spec
    lines: Mapping[str, int]
    references: Mapping[str, Document]
    parameters: Parameters
    inline_experiment: Experiment | None = None
    """The experiment in a Scenario or a System, with its times as they are written."""
    experiment_file: Path | None = None
    """The experiment that a System names. It refers back to the System, so it is loaded only when it is needed."""
    originals: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """The entries of ``needs`` that exist only at their original place. See `ha.control.originals`."""

    @property
    def settable(self) -> set[str]:
        """The parameters that change this spec, as opposed to its default experiment or topologies."""
        if isinstance(self.spec, Benchmark):
            return set(self.parameters.values).union(*(other.settable for other in self.references.values()))
        return {*self.parameters.of_others, *self.part("topology").document.parameters.of_others}

    def require_stored(self) -> None:
        """Raise SpecError if it depends on `originals`."""
        problems = Problems(str(self.path), self.lines)
        for name, original in self.originals.items():
            message = "is missing, and only 'ha run' uses the original"
            problems.report(join("needs", name), message, allowed=f"a copy of {original!r} at this path")
        problems.raise_any()

    def part(self, field: str) -> Part:
        """Return where the topology or the experiment of a Scenario is written."""
        return Part(self.references[field]) if field in self.references else Part(self, field)


class Part(NamedTuple):
    """A topology or an experiment: a whole file, or one field of a Scenario."""

    document: Document
    field: str = ROOT

    @property
    def spec(self) -> object:
        spec = self.document.spec
        if self.field == "experiment":
            return self.document.inline_experiment
        return spec if self.field == ROOT else getattr(spec, self.field)

    def problems(self) -> tuple[Problems, Report]:
        """Return an empty collection of problems, and a `Report` that adds problems of this part to it."""
        problems = Problems(str(self.document.path), self.document.lines)
        return problems, problems.within(self.field)


@dataclass(frozen=True, slots=True)
class LoadedScenario:
    """A scenario and its sources. `given`: the file from the command line."""

    scenario: Scenario
    given: Document
    topology: Part
    experiment: Part

    @property
    def files(self) -> list[Path]:
        """The files that decide the scenario."""
        documents = (self.given, self.topology.document, self.experiment.document)
        return list(dict.fromkeys(document.path for document in documents))

    def time_factor(self, spec: Scenario) -> float:
        """Return by how much the times of `spec`, this scenario with any timings, differ from those of the file."""
        written = self.experiment.spec
        assert isinstance(written, Experiment)
        return round(spec.experiment.duration_s / written.duration_s, 3)

    def check_scaled(self, spec: Scenario) -> None:
        """Raise SpecError if slower timings make the run too large."""
        problems, report = self.experiment.problems()
        check_totals(spec.experiment, report, factor=self.time_factor(spec))
        problems.raise_any()

    @property
    def settable(self) -> set[str]:
        """The parameters of its topology and its experiment."""
        return {*self.given.settable, *self.topology.document.settable, *self.experiment.document.parameters.values}


def kind_of(spec: Spec) -> str:
    """Return the ``kind`` of a file with this content."""
    if isinstance(spec, Topology):
        return spec.rules.kind
    return next(kind for kind, cls in KINDS.items() if isinstance(spec, cls))


def with_article(spec: Spec) -> str:
    name = kind_of(spec)
    return f"an {name}" if name == "Experiment" else f"a {name}"


def wrong_kind(file: Path | str, spec: Spec, allowed: str) -> Problem:
    return Problem(file=str(file), field=ROOT, message=f"is {with_article(spec)}", allowed=allowed)
