"""The cost of repair in a comparison: steps, machines, time, outage and lost writes on each topology."""

from __future__ import annotations

from statistics import median_high

from ha.compare.report.cells import runs
from ha.history.comparison import ComparedRow, ComparisonResult
from ha.report import text
from ha.report.markup import Markup, el, grid, section

NOTE = (
    "The time is that of the steps, without pauses between them. A step that only waits adds time, but is not "
    "counted. The outage is the sum from the fault on, so it includes the time until the experiment begins its repair."
)


def cost(result: ComparisonResult, row: ComparedRow, topology: str) -> list[str]:
    """Return the cost of a repair in a few short lines, with medians over the rounds in which it succeeded."""
    if topology in row.obstacles:
        return ["not possible"]
    every = runs(result, topology, row.experiments[topology])
    costs = [run.repair for run in every if run.repair is not None and run.verdict == "pass"]
    failed = sum(run.verdict == "fail" for run in every)
    problems = [f"✗ failed in {failed} of {text.plural(len(every), 'round')}"] if failed else []
    if not costs:
        return problems or ["no result"]
    steps, machines = median_high(one.steps for one in costs), median_high(len(one.machines) for one in costs)
    outages_s = [one.outage_s for one in costs if one.outage_s is not None]
    outage = "outage not measured"
    if outages_s:
        outage = f"down for {text.seconds(median_high(outages_s))}" if median_high(outages_s) else "no outage"
    degraded_s = median_high(one.degraded_s for one in costs)
    lost = [one.lost_writes for one in costs if one.lost_writes is not None]
    return [
        f"{text.plural(steps, 'step')} on {text.plural(machines, 'machine')}",
        f"takes {text.seconds(median_high(one.took_s for one in costs))}",
        outage,
        *([f"degraded for {text.seconds(degraded_s)}"] if degraded_s else []),
        _loss(lost),
        *problems,
    ]


def _loss(lost: list[int]) -> str:
    """A loss in any round is shown, even if the median has none."""
    if not any(lost):
        return "no write lost" if lost else "loss not checked"
    if median_high(lost):
        return f"{text.plural(median_high(lost), 'write')} lost"
    return f"up to {text.plural(max(lost), 'write')} lost"


def page_section(result: ComparisonResult) -> Markup | None:
    if not result.repairs:
        return None
    rows = [
        [el("th", row.title, scope="row"), *(_cell(result, row, one.name) for one in result.topologies)]
        for row in result.repairs
    ]
    return section("What each repair costs", NOTE, grid(["", *(one.name for one in result.topologies)], rows))


def _cell(result: ComparisonResult, row: ComparedRow, topology: str) -> Markup:
    links = [
        el("a", str(run.round + 1), href=f"{run.directory}/report.html", title=f"The report of round {run.round + 1}")
        for run in runs(result, topology, row.experiments[topology])
        if run.directory
    ]
    reports = el("small", "Rounds:", [part for link in links for part in (" ", link)]) if links else None
    lines = [el("div", line) for line in cost(result, row, topology)]
    return el("td", lines, reports, title=row.obstacles.get(topology))
