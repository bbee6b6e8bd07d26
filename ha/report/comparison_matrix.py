"""What each failure costs on each topology: a table for writes, and a compact one for all other operation groups.

An outage until repair colours its cell, and a short one the edge of the cell. Cells without an outage stay plain.
"""

from __future__ import annotations

from collections.abc import Sequence
from urllib.parse import quote

from ha.check.availability import FLOOR_S
from ha.history.comparison import ComparedRow, ComparedTopology, ComparisonResult, FailureRun
from ha.report import text
from ha.report.comparison import LED_ETCD, Cell, cell, machines, report_file, runs, timings_note
from ha.report.comparison_timelines import anchor
from ha.report.markup import Markup, el, fragment
from ha.report.strips import dot_strip


def lead(result: ComparisonResult) -> str:
    return (
        f"Longest time without a successful write. A pause of up to {text.seconds(FLOOR_S)} counts as no outage. "
        f"The small print shows the range, and which machines the failure hit.{timings_note(result)}"
    )


def matrix(result: ComparisonResult) -> Markup:
    columns = [el("th", shape.name, el("small", _hosts(shape)), scope="col") for shape in result.topologies]
    cells = [cell(result, row, shape.name) for row in result.rows for shape in result.topologies]
    scale_s = max([FLOOR_S, *(length_s for one in cells if one.survives for length_s in one.lengths_s)])
    rows = [
        el(
            "tr",
            el("th", el("a", row.title, href=f"#{anchor(result, row)}"), _difference(result, row), scope="row"),
            *(_cost(result, row, shape, scale_s) for shape in result.topologies),
        )
        for row in result.rows
    ]
    head = el("thead", el("tr", el("th", "Failure", scope="col"), *columns))
    legend = "★ The failure hit the etcd leader. Each dot is a round; all cells have the same scale."
    if any(run.directory for run in result.runs):
        legend += " A number opens the report of that round."
    return fragment(_scrolling(el("table", head, el("tbody", rows), class_="matrix")), el("p", legend, class_="note"))


def _scrolling(content: Markup) -> Markup:
    return el("div", content, class_="scroll", tabindex="0", role="group", aria_label="Table")


def _hosts(shape: ComparedTopology) -> str:
    """``6 machines, 3 only for etcd``."""
    etcd = "each with etcd" if shape.etcd == "stacked" else f"{shape.machines.get('etcd', 0)} only for etcd"
    return f"{machines(shape)}, {etcd}"


def _look(found: Cell) -> str:
    if not found.outages:
        return "c-none"
    if found.until_repair:
        return "c-down"
    return "c-short" if found.median_s else "c-calm"


def _cost(result: ComparisonResult, row: ComparedRow, shape: ComparedTopology, scale_s: float) -> Markup:
    if shape.name in row.obstacles:
        return el("td", "not possible", class_="c-none", title=row.obstacles[shape.name])
    found = cell(result, row, shape.name)
    own = runs(result, shape.name, row.experiments[shape.name])
    details = [found.spread if found.survives else "", text.plural(len(found.outages), "round")]
    return el(
        "td",
        el("span", [_report_link(run) for run in own if run.directory], class_="reports"),
        el("a", el("b", found.summary), href=f"#{anchor(result, row)}"),
        dot_strip(str(found), found.lengths_s, scale_s) if found.survives else None,
        el("small", " · ".join(filter(None, [*details, _machines_hit(own, shape)]))),
        class_=_look(found),
    )


def _machines_hit(found: Sequence[FailureRun], shape: ComparedTopology) -> str:
    """``2 control planes ★``: the machines by role, since each round may hit others."""
    hit = next((run.machines for run in found if run.machines), [])
    led = sum(run.hit_leader for run in found)
    leader = LED_ETCD if led else ""
    if 0 < led < len(found):
        leader += f" in {led} of {len(found)}"
    if len(hit) == sum(shape.machines.values()) > 1:
        return f"all {len(hit)} machines{leader}"
    roles = [name.rstrip("0123456789").rstrip("-") for name in hit]
    nouns = {role: "etcd machine" if role == "etcd" else role.replace("-", " ") for role in roles}
    return ", ".join(text.plural(roles.count(role), noun) for role, noun in nouns.items()) + leader


def _report_link(run: FailureRun) -> Markup:
    words = f"Round {run.round + 1}: {Cell.of([run], 'write')}"
    if run.verdict == "inconclusive":
        words += f", inconclusive: {run.reason}"
    label = f"{words}. Open the report"
    return el("a", str(run.round + 1), href=quote(report_file(run)), aria_label=label, title=words)


def _difference(result: ComparisonResult, row: ComparedRow) -> Markup | None:
    """How much longer writes stop on the second topology, if both recover and the interval excludes zero."""
    found = next((one for one in result.differences if (one.title, one.group) == (row.title, "write")), None)
    both_survive = all(cell(result, row, shape.name).survives for shape in result.topologies)
    if found is None or not both_survive or found.low_s <= 0 <= found.high_s:
        return None
    low_s, high_s = sorted((abs(found.low_s), abs(found.high_s)))
    comparative = "longer" if found.median_s > 0 else "shorter"
    interval = f"{text.seconds(low_s)} to {text.seconds(high_s)}"
    return el("small", f"{result.topologies[1].name}: {interval} {comparative} (95 % interval)")


def other_groups(result: ComparisonResult) -> Markup | None:
    """The same for all other operation groups, without details."""
    seen = {group for run in result.runs for group in run.outages}
    groups = [group for group in text.GROUPS if group in seen and group != "write"]
    if not groups:
        return None
    width = len(result.topologies)
    first = [el("th", text.capitalized(text.GROUPS[group]), scope="colgroup", colspan=width) for group in groups]
    second = [el("th", shape.name, scope="col") for _ in groups for shape in result.topologies]
    rows = [
        el(
            "tr",
            el("th", row.title, scope="row"),
            *(_compact(result, row, shape, group) for group in groups for shape in result.topologies),
        )
        for row in result.rows
    ]
    head = el("thead", el("tr", el("th", "Failure", scope="col", rowspan=2), *first), el("tr", *second))
    legend = "✗: down until repair. A time: the median outage. Empty: no outage."
    if "rollout" in groups:
        legend += " Rollouts and replacements also stop if a failure happens to hit the active scheduler or controller."
    return fragment(
        el("h3", "What else stops"),
        el("p", legend, class_="note"),
        _scrolling(el("table", head, el("tbody", rows), class_="matrix compact")),
    )


def _compact(result: ComparisonResult, row: ComparedRow, shape: ComparedTopology, group: str) -> Markup:
    if shape.name in row.obstacles:
        return el("td", "—", class_="c-none", title=row.obstacles[shape.name])
    found = cell(result, row, shape.name, group)
    if found.outages and not found.median_s:
        return el("td", el("span", str(found), class_="unseen"), class_="c-calm")
    return el("td", "✗ down" if found.until_repair else found.summary, class_=_look(found), title=str(found))
