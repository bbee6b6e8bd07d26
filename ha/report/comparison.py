"""The figures, advice and terminal table of a comparison. `ha.report.comparison_page` draws the page."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from statistics import median_high

import msgspec
from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.table import Table
from rich.text import Text

from ha.history.comparison import ComparedRow, ComparedTopology, ComparisonResult, FailureRun, GroupOutage
from ha.history.result import DegradedWindow
from ha.report import text
from ha.report.terminal import plain_table

RESULT, TABLE, REPORT = "comparison.json", "comparison.csv", "report.html"
EMBEDDED = "These figures come from the embedded API server."
REAL_API_SERVER = (
    "A real one keeps using a frozen member of an external etcd, and fails many more writes. Compare with --real."
)
_SIMILAR = 1.1
"""Yearly times whose ratio is below this are similar."""


class Cell(msgspec.Struct, frozen=True, kw_only=True):
    """What one failure costs one operation group on one topology, over all rounds."""

    outages: list[GroupOutage]
    """One for each run with a result."""
    lengths_s: list[float]
    """The lengths of the outages that ended. If none did, the observed lengths of all."""
    group: str = "write"

    @classmethod
    def of(cls, found: Sequence[FailureRun], group: str) -> Cell:
        every = [run.outages[group] for run in found if group in run.outages]
        ended = [run.outages[group] for run in found if group in run.ended_outages]
        return cls(outages=every, lengths_s=[outage.longest_s for outage in ended or every], group=group)

    @property
    def median_s(self) -> float:
        """The higher of two middle values. Their mean would be wrong if one is 0, which stands for no outage."""
        return median_high(self.lengths_s)

    @property
    def is_measured(self) -> bool:
        """Whether any round had a request during the fault."""
        return any(outage.observed for outage in self.outages)

    @property
    def survives(self) -> bool:
        """Whether the group recovered before the repair in at least half of the rounds. False without a result."""
        observed = [outage for outage in self.outages if outage.observed]
        return bool(observed) and 2 * sum(outage.recovered for outage in observed) >= len(observed)

    @property
    def until_repair(self) -> bool:
        """Whether most rounds saw no recovery, and one saw the outage last until repair."""
        return not self.survives and any(outage.until_repair for outage in self.outages)

    @property
    def is_undecided(self) -> bool:
        """Whether the runs show neither a recovery nor an outage until repair."""
        return not self.survives and not self.until_repair

    @property
    def summary(self) -> str:
        if not self.outages:
            return "no result"
        if not self.is_measured:
            return "not measured"
        if self.until_repair:
            return "down until repair"
        if not self.survives:
            return f"at least {text.seconds(max(outage.at_least_s or 0.0 for outage in self.outages))}"
        return text.seconds(self.median_s) if self.median_s else "no outage"

    @property
    def longest_degradation(self) -> DegradedWindow | None:
        windows = [window for outage in self.outages for window in outage.degraded or []]
        return max(windows, key=lambda window: window.length_s, default=None)

    @property
    def degradation(self) -> str:
        """The longest degradation of all full rounds: ``33 % of writes failed for 40.0 s``. Empty without one.

        An outage until repair hides it, because the degradation then describes only the seconds around that outage.
        """
        window = self.longest_degradation
        return "" if window is None or self.until_repair else text.degradation(self.group, window)

    @property
    def spread(self) -> str:
        """The range over the rounds. Empty if all are equal."""
        lengths_s = self.lengths_s
        if self.survives and (down := sum(outage.until_repair for outage in self.outages)):
            return f"down until repair in {text.plural(down, 'round')}"
        unfinished_s = max((outage.at_least_s or 0.0 for outage in self.outages), default=0.0)
        if self.survives and unfinished_s > max(lengths_s):
            return f"at least {text.seconds(unfinished_s)} in the worst round"
        unobserved_s = max((outage.unobserved_s for outage in self.outages), default=0.0)
        if unobserved_s and not any(lengths_s):
            return f"no request was due for {text.seconds(unobserved_s)}"
        if not lengths_s or max(lengths_s) == min(lengths_s):
            return ""
        longest = text.seconds(max(lengths_s))
        shortest = text.seconds(min(lengths_s)).removesuffix(" " + longest.split()[-1])  # a shared unit appears once
        if min(lengths_s):
            return f"{shortest} to {longest}"
        return f"0 to {longest}" if self.median_s else f"max {longest}"

    def __str__(self) -> str:
        return f"{self.summary} ({self.spread})" if self.spread and self.survives else self.summary


def outages(result: ComparisonResult, topology: str, experiment: str, group: str) -> Cell:
    return Cell.of(runs(result, topology, experiment), group)


def runs(result: ComparisonResult, topology: str, experiment: str) -> list[FailureRun]:
    """The runs of an experiment on a topology, by round."""
    own = [run for run in result.runs if (run.topology, run.experiment) == (topology, experiment)]
    return sorted(own, key=lambda run: run.round)


def cell(result: ComparisonResult, row: ComparedRow, topology: str, group: str = "write") -> Cell:
    return outages(result, topology, row.experiments[topology], group)


def full_runs(result: ComparisonResult, topology: str, experiment: str) -> list[FailureRun]:
    """The runs of an experiment on a topology, without those of short rounds."""
    return [run for run in runs(result, topology, experiment) if not run.is_short]


def report_file(run: FailureRun) -> str:
    """The report of a run, relative to the page. Empty for simulations."""
    return f"{run.directory}/{REPORT}" if run.directory else ""


def timings_note(result: ComparisonResult) -> str:
    """A warning if the outages are shorter than with the defaults of Kubernetes and etcd."""
    if result.timings != "fast":
        return ""
    return " Timeouts are a tenth of the defaults, so short outages last longer in production."


def machines(topology: ComparedTopology) -> str:
    return text.plural(topology.control_machines, "machine")


def problems(result: ComparisonResult) -> list[str]:
    """Describe each run that violated an invariant, and count the inconclusive ones."""
    lines = [f"✗ {run.experiment} on {run.topology}: {run.reason}" for run in result.runs if run.verdict == "fail"]
    reasons = [run.reason for run in result.runs if run.verdict == "inconclusive" and not _is_unchecked(run)]
    if reasons:
        lines.append(f"? Inconclusive: {len(reasons)} of {len(result.runs)} runs. The first reason: {reasons[0]}")
    return lines


def _is_unchecked(run: FailureRun) -> bool:
    """Whether a run is inconclusive only because a short round runs no checker."""
    return run.is_short and bool(run.outages)


def model_note(result: ComparisonResult) -> str:
    """Where the figures come from, and how a real API server differs if a topology has external etcd."""
    if "kubernetes" in result.versions:
        return f"These figures come from the real Kubernetes {result.versions['kubernetes']}."
    has_external = any(one.etcd == "external" for one in result.topologies)
    return f"{EMBEDDED} {REAL_API_SERVER}" if has_external else EMBEDDED


def advice(result: ComparisonResult) -> list[str]:
    """Which of two topologies to choose by default, and when to choose the other. Empty unless there are two."""
    if len(result.topologies) != 2 or result.interrupted:
        return []
    small, large = sorted(result.topologies, key=lambda one: one.control_machines)
    if small.control_machines == large.control_machines:
        return []
    return [_default(result, small, large), _exception(result, small, large)]


def yearly(result: ComparisonResult) -> str:
    """The yearly downtime of writes, and what it leaves out."""
    times = {name: text.long_time(down_s) for name, down_s in _yearly_s(result).items()}
    if not times:
        return ""
    if len(times) > 1 and len(set(times.values())) == 1:
        figures = f"{next(iter(times.values()))} a year on each topology"
    else:
        figures = text.enumeration([f"{time} a year on {name}" for name, time in times.items()], "and")
    return (
        f"If machines fail independently, writes stop for {figures}. This leaves out the load balancer and failovers."
    )


def _yearly_s(result: ComparisonResult) -> dict[str, float]:
    return {one.topology: one.down_s_per_year for one in result.reliability if one.group == "write"}


def _default(result: ComparisonResult, small: ComparedTopology, large: ComparedTopology) -> str:
    """Recommend the smaller topology, unless its yearly downtime is longer."""
    down_s = _yearly_s(result)
    needs = f"needs {machines(small)} instead of {large.control_machines}"
    if down_s[small.name] > _SIMILAR * down_s[large.name]:
        return f"{small.name} {needs}, but it is down for longer."
    return f"Choose {small.name} by default: it {needs}."


def _exception(result: ComparisonResult, small: ComparedTopology, large: ComparedTopology) -> str:
    """The failures that only the larger topology survives."""
    costs = {row.title: [cell(result, row, one.name) for one in (small, large)] for row in result.rows}
    titles = [
        title[0].lower() + title[1:] for title, (own, other) in costs.items() if own.until_repair and other.survives
    ]
    if not titles and any(own.is_undecided and own.outages and not other.until_repair for own, other in costs.values()):
        return f"Some runs were too short or too busy to show whether {small.name} needs a repair."
    if not titles:
        return f"No measured failure justifies the additional machines of {large.name}."
    return (
        f"Choose {large.name} if these failures must not stop writes: {'; '.join(titles)}. "
        f"On {small.name}, writes then stop until repair."
    )


# ---- terminal


def render(result: ComparisonResult) -> RenderableType:
    """The table of `ha compare`: the outage and the degradation of writes."""
    parts: list[RenderableType] = [
        Text(f"Longest time without a successful write, {measured(result)}:", style="italic"),
        _table(result),
        Text(model_note(result)),
        Text("\n".join(problems(result)), style="yellow"),
        Text("\n".join(advice(result)), style="bold"),
        Text(yearly(result)),
    ]
    return Group(*(Padding(part, (0, 0, 1, 0)) for part in parts if part))


def closing(result: ComparisonResult) -> list[str]:
    """The report, and the command that repeats the comparison. Print them unwrapped, so that they can be copied."""
    return [f"report    {result.run_dir}/{REPORT}", f"repeat    {result.repeat}"]


def measured(result: ComparisonResult) -> str:
    """``median and range of 3 rounds (etcd 3.5.1, fast timings)``."""
    counts = Counter((run.topology, run.experiment) for run in result.runs)
    limit = "up to " if min(counts.values(), default=0) < result.rounds else ""
    rounds = f"median and range of {limit}{result.rounds} rounds" if result.rounds > 1 else "one round"
    store = f"etcd {result.versions['etcd']}" if "etcd" in result.versions else "embedded store"
    world = "simulated, " if result.world == "sim" else ""
    return f"{rounds} ({world}{store}, {result.timings} timings)"


def _table(result: ComparisonResult) -> Table:
    table = plain_table("", *(f"{one.name} ({machines(one)})" for one in result.topologies))
    for row in result.rows:
        table.add_row(Text(row.title), *(Text(_words(result, row, one.name)) for one in result.topologies))
    return table


def _words(result: ComparisonResult, row: ComparedRow, topology: str) -> str:
    if topology in row.obstacles:
        return "not possible"
    found = cell(result, row, topology)
    return "\n".join(filter(None, [str(found), found.degradation]))
