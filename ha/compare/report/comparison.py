"""The advice and terminal table of a comparison. `ha.compare.report.page` draws the page."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from math import inf

from msgspec.structs import replace
from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.table import Table
from rich.text import Text

from ha.compare.report import repairs
from ha.compare.report.cells import Cell, cell, runs
from ha.compare.report.promises import conclusions, kept
from ha.compare.report.yearly import yearly, years
from ha.history.comparison import KEPT_WRITE, ComparedRow, ComparedTopology, ComparisonResult, FailureRun
from ha.report import text
from ha.report.terminal import plain_table

RESULT, TABLE, REPORT = "comparison.json", "comparison.csv", "report.html"
_SIMILAR = 1.1
"""Yearly times whose ratio is below this are similar."""
_CLEARLY_LONGER = 2
"""A degradation decides the advice if it lasts this many times longer on one topology."""


def report_file(run: FailureRun) -> str:
    """The report of a run, relative to the page. Empty for simulations."""
    return f"{run.directory}/{REPORT}" if run.directory else ""


def scenario_file(topology: str, experiment: str) -> str:
    """The file that repeats one failure on a user's system, relative to the page."""
    return f"scenarios/{topology}/{experiment}.yaml"


def timings_note(result: ComparisonResult) -> str:
    """A warning if the outages are shorter than with the defaults of Kubernetes and etcd."""
    if result.timings != "fast":
        return ""
    return " Timeouts are a tenth of the defaults, so short outages last longer in production."


def write_groups(result: ComparisonResult) -> list[str]:
    """The groups that get a table: clients in Go first, and the others if the comparison had any."""
    if result.main_group != KEPT_WRITE:
        return ["write"]
    pairs = ((run.outages["write"], run.outages[KEPT_WRITE]) for run in result.runs if KEPT_WRITE in run.outages)
    has_others = any(others != replace(kept, single_client_s=None) for others, kept in pairs)
    return [KEPT_WRITE, "write"] if has_others else [KEPT_WRITE]


def clients_note(result: ComparisonResult, group: str = "") -> str:
    """Name the clients whose writes a table shows. Empty for users' systems, which bring their own."""
    if result.of_systems:
        return ""
    if (group or result.main_group) != KEPT_WRITE:
        return "Clients that reconnect after a timeout"
    full = len({run.round for run in result.runs if not run.is_short})
    rounds = f" ({text.plural(full, 'full round')})" if any(run.is_short for run in result.runs) else ""
    return f"Clients that keep their connection, as in Go{rounds}"


def machines(topology: ComparedTopology) -> str:
    return text.plural(topology.control_machines, "machine")


def problems(result: ComparisonResult) -> list[str]:
    """Describe each run that violated an invariant, and count the inconclusive ones."""
    lines = [f"✗ {run.experiment} on {run.topology}: {run.reason}" for run in result.runs if run.verdict == "fail"]
    if result.of_systems:  # their violations are in the table
        lines = []
    reasons = [run.reason for run in result.runs if run.verdict == "inconclusive" and not _is_unchecked(run)]
    if reasons:
        lines.append(f"? Inconclusive: {len(reasons)} of {len(result.runs)} runs. The first reason: {reasons[0]}")
    return lines


def _is_unchecked(run: FailureRun) -> bool:
    """Whether a run is inconclusive only because a short round runs no checker."""
    return run.is_short and bool(run.outages)


def is_real(result: ComparisonResult) -> bool:
    """Whether the control plane was the real Kubernetes."""
    return "kubernetes" in result.versions


def model_note(result: ComparisonResult) -> str:
    """A warning if the figures are from quicker reactions than kubeadm's defaults. Otherwise empty."""
    if result.behaviour != "hardened":
        return ""
    return "These figures are for `behaviour: hardened`. With kubeadm's defaults, more writes fail."


def advice(result: ComparisonResult) -> list[str]:
    """Which of two topologies to choose by default, and when to choose the other. Empty unless there are two.

    For users' systems: whether each kept its promises.
    """
    if result.of_systems:
        return conclusions(result)
    if len(result.topologies) != 2 or result.interrupted or (result.repairs and not result.rows):
        return []
    small, large = sorted(result.topologies, key=lambda one: one.control_machines)
    found = years(result)
    if small.control_machines == large.control_machines:
        return _between_equals(result, small, large)
    needs = f"needs {machines(small)} instead of {large.control_machines}"
    if found[small.name].cluster_s <= _SIMILAR * found[large.name].cluster_s:
        reason, price = _weakness(result, large, small), _weakness(result, small, large)
        choice = f"Choose {small.name}: {reason}." if reason else f"Choose {small.name} by default: it {needs}."
        return [f"{choice} But {price}." if price else choice, _exception(result, small, large)]
    if not found[large.name].is_complete:  # a lower bound cannot win
        return [f"{small.name} {needs}, but its writes fail for longer.", "Measure all failures before you choose."]
    reason = _weakness(result, small, large) or f"on {small.name}, writes fail for longer in a year"
    return [f"Choose {large.name}: {reason}.", f"Choose {small.name} only to save machines: it {needs}."]


def _between_equals(result: ComparisonResult, first: ComparedTopology, second: ComparedTopology) -> list[str]:
    """Recommend one of two topologies of the same size, if it is clearly better in a failure and worse in none."""
    for own, other in ((first, second), (second, first)):
        costs = ((cell(result, row, own.name), cell(result, row, other.name)) for row in result.rows)
        stops = any(others.survives and not mine.survives for mine, others in costs)
        if (reason := _weakness(result, other, own)) and not stops and not _weakness(result, own, other):
            return [f"Choose {own.name}: {reason}."]
    return []


def _weakness(result: ComparisonResult, topology: ComparedTopology, other: ComparedTopology) -> str:
    """Describe the worst degradation that is clearly shorter on the other topology. Empty if there is none."""
    worst = max(_degraded_only_on(result, topology, other), key=_degraded_s, default=None)
    if worst is None:
        return ""
    share = text.percent(worst.share)
    return f"on {topology.name}, one faulty machine can disrupt {share} of writes {worst.degradation_lasts}"


def _degraded_s(found: Cell) -> float:
    if found.until_repair or found.is_degraded_until_repair:
        return inf
    return max(found.median_s, found.longest_degradation.length_s if found.longest_degradation else 0.0)


def _degraded_only_on(result: ComparisonResult, topology: ComparedTopology, other: ComparedTopology) -> Iterator[Cell]:
    """Yield the cells in which one machine degrades writes for clearly longer than on the other topology."""
    for row in result.rows:
        own, others = cell(result, row, topology.name), cell(result, row, other.name)
        is_single = all(len(run.machines) <= 1 for run in runs(result, topology.name, row.experiments[topology.name]))
        is_comparable = is_single and own.degradation and others.survives
        if is_comparable and _degraded_s(own) > _CLEARLY_LONGER * _degraded_s(others):
            yield own


def _exception(result: ComparisonResult, small: ComparedTopology, large: ComparedTopology) -> str:
    """The failures that only the larger topology survives. Rows that are one experiment on the smaller count once."""
    costs = [(row, cell(result, row, small.name), cell(result, row, large.name)) for row in result.rows]
    titles: dict[str, str] = {}
    for row, own, other in costs:
        if own.until_repair and other.survives:
            titles.setdefault(row.experiments[small.name], row.title[0].lower() + row.title[1:])
    if not titles and any(own.is_undecided and own.outages and not other.until_repair for _, own, other in costs):
        return f"Some runs were too short or too busy to show whether {small.name} needs a repair."
    if not titles:
        return f"No measured failure justifies the additional machines of {large.name}."
    return f"Choose {large.name} only if writes must survive this: {'; '.join(titles.values())}."


# ---- terminal


def render(result: ComparisonResult) -> RenderableType:
    """The table of `ha compare`: the outage and the degradation of writes."""
    parts: list[RenderableType] = []
    if result.rows:
        parts += [Text(f"What happens to writes, {measured(result)}:", style="italic")]
        for group in write_groups(result):
            title = [] if result.of_systems else [Text(f"{clients_note(result, group)}:", style="bold")]
            parts.append(Group(*title, _table(result, group)))
    if result.repairs:
        parts += [Text(f"What each repair costs, {measured(result)}:", style="italic"), _repairs(result)]
    parts += [
        Text(model_note(result)),
        Text("\n".join(problems(result)), style="yellow"),
        Text("\n".join(advice(result)), style="bold"),
        Text("" if result.of_systems else yearly(result)),
    ]
    return Group(*(Padding(part, (0, 0, 1, 0)) for part in parts if part))


def closing(result: ComparisonResult) -> list[str]:
    """The report, and the command that repeats the comparison. Print them unwrapped, so that they can be copied."""
    return [f"report    {result.run_dir}/{REPORT}", f"repeat    {result.repeat}"]


def measured(result: ComparisonResult) -> str:
    """``median of 3 rounds (etcd 3.5.1, fast timings)``."""
    counts = Counter((run.topology, run.experiment) for run in result.runs)
    limit = "up to " if min(counts.values(), default=0) < result.rounds else ""
    rounds = f"median of {limit}{result.rounds} rounds" if result.rounds > 1 else "one round"
    if result.of_systems:
        return rounds
    store = f"etcd {result.versions['etcd']}" if "etcd" in result.versions else "embedded store"
    world = "simulated, " if result.world == "sim" else ""
    control_plane = f"Kubernetes {result.versions['kubernetes']}, " if is_real(result) else ""
    return f"{rounds} ({world}{control_plane}{store}, {result.timings} timings)"


def _table(result: ComparisonResult, group: str) -> Table:
    table = plain_table("", *(one.name for one in result.topologies))
    for row in result.rows:
        table.add_row(Text(row.title), *(Text(_words(result, row, one.name, group)) for one in result.topologies))
    return table


def _repairs(result: ComparisonResult) -> Table:
    table = plain_table("", *(one.name for one in result.topologies))
    for row in result.repairs:
        costs = (repairs.cost(result, row, one.name) for one in result.topologies)
        table.add_row(Text(row.title), *(Text("\n".join(lines)) for lines in costs), end_section=True)
    return table


def _words(result: ComparisonResult, row: ComparedRow, topology: str, group: str) -> str:
    if topology in row.obstacles:
        return "not possible"
    promises = kept(runs(result, topology, row.experiments[topology])) if result.of_systems else ""
    return "\n".join(filter(None, [promises, *cell(result, row, topology, group).brief]))
