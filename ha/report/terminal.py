"""A result in the terminal: at most 20 lines with the verdict last, and every check on request.

The functions return text and rich renderables; the caller owns the console. Claims and names are `Text`, never console
markup, so that brackets in them are printed unchanged.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from os.path import relpath  # noqa: TID251  (pure: the shortest way to write a path)

from rich import box
from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.table import Table
from rich.text import Text

from ha.history.result import Recovery, Result, Run, Unavailability
from ha.report import text
from ha.report.finding import finding, partial_outage
from ha.spec import PHASES

LINES = 20
"""The longest summary: on a terminal of 24 lines the command stays visible."""

_VERDICT_STYLES = {"pass": "bold green", "fail": "bold red", "inconclusive": "bold yellow"}
_SIGN_STYLES = {"✓": "green", "✗": "red", "?": "yellow"}
_FAILED_CHECKS_SHOWN = 4
_FAULT_COLUMNS = 3
"""Recovery from more faults than this is shown as the worst of all."""
_VIOLATIONS_SHOWN = 3


def summary(run: Run) -> Text:
    """What `ha run` prints: faults, outages, recovery, failed checks, report, and the verdict as the last line."""
    result = run.result
    head = [*_row("fault", _faults(result)), *_row("clients", _clients(result))]
    head += _row("in outage", [Text(clause) for clause in partial_outage(run)])
    tail = [
        *_row("checks", _check_lines(result)),
        *_row("report", [Text(f"{_short_path(result.run_dir)}/report.html")]),
        *_row("replay", [Text(f"{_short_path(result.run_dir)}/replay.html")] if result.convicted_by else []),
        *_row("repeat", [Text(result.repeat)]),
    ]
    room = LINES - len(head) - len(tail) - 4  # the title, two blank lines and the verdict
    recovery = list(_row("recovery", _recovery_lines(result)[:room]))
    title = Text(f"{result.experiment} on {result.topology}", style="bold")
    return Text("\n").join([title, *head, *recovery, *tail, Text(), verdict(run)])


def verdict(run: Run) -> Text:
    """The verdict and its reason, in one line."""
    sign, word = text.VERDICTS[run.result.verdict]
    return Text(f"{sign} {word}: {finding(run)}", style=_VERDICT_STYLES[run.result.verdict])


def _row(label: str, lines: Sequence[Text]) -> Iterator[Text]:
    """Lines under a label in the left margin."""
    for number, line in enumerate(lines):
        yield Text.assemble((f"  {label if number == 0 else '':<10}", "dim"), line)


def _faults(result: Result) -> list[Text]:
    if not result.faults:
        return [Text("none")]
    first = result.faults[0]
    undone_s = first.undone_s
    lasting = f", for {text.seconds(undone_s - first.injected_s)}" if undone_s is not None else ""
    more = f" (and {text.plural(len(result.faults) - 1, 'more fault')})" if len(result.faults) > 1 else ""
    return [Text(f"{text.fault_title(first)}{lasting}{more}")]


def _clients(result: Result) -> list[Text]:
    lines = []
    for group, counts in text.operations(result):
        lost = f", {text.lost_writes(result.checks.lost_writes)}" if group == "write" else ""
        unknown = f", {text.count(counts.info)} unknown" if counts.info else ""
        outage = _outage(result.unavailability.get(group))
        lines.append(Text(f"{text.count(counts.ok)} {text.GROUPS[group]} succeeded{lost}{unknown}; {outage}"))
    return lines


def _outage(found: Unavailability | None) -> str:
    if found is None:
        return "outages not measured"
    if not found.windows:
        return f"no outage over {text.seconds(found.threshold_s)}"
    return f"longest outage {text.seconds(found.longest_s)}"


def _recovery_lines(result: Result) -> list[Text]:
    """Phases in the order in which they ended; of several faults the worst of each phase."""
    not_reached = {phase for one in result.recoveries for phase in one.not_reached}
    taken_s = {phase: result.recovery.get(phase) for phase in PHASES if phase not in not_reached}
    ended = sorted((value, phase) for phase, value in taken_s.items() if value is not None)
    lines = [Text(f"{text.seconds(value):>8}  {text.PHASES[phase]}") for value, phase in ended]
    return lines + [Text(f"{'never':>8}  {text.PHASES[phase]}", "red") for phase in PHASES if phase in not_reached]


def _check_lines(result: Result) -> list[Text]:
    """Failed and unmeasured checks, and how many passed."""
    checks = text.checks(result)
    passed = [check for check in checks if check.held]
    others = sorted((check for check in checks if not check.held), key=lambda check: check.held is None)
    lines = [
        Text.assemble(mark(text.outcome(check.held)[0]), f" {check.expectation}: {check.measured}")
        for check in others[:_FAILED_CHECKS_SHOWN]
    ]
    for line in lines:
        line.truncate(66, overflow="ellipsis")
    more = f"{len(others) - len(lines)} more did not pass, " if len(others) > len(lines) else ""
    return [*lines, Text(f"{more}{len(passed)} of {len(checks)} passed (-v lists them)")]


def _short_path(path: str) -> str:
    """The path from the working directory, where that is shorter."""
    return min(path, relpath(path), key=len) if path else "."


def plain_table(*columns: str, right: int = 0) -> Table:
    """A table without borders; the last `right` columns hold numbers."""
    table = Table(box=box.SIMPLE_HEAD, pad_edge=False, header_style="dim", show_edge=False)
    for i, column in enumerate(columns):
        is_number = i >= len(columns) - right
        table.add_column(column, justify="right" if is_number else "left", overflow="fold", no_wrap=is_number)
    return table


def mark(sign: str) -> Text:
    """✓, ✗ or ? in its colour."""
    return Text(sign, style=_SIGN_STYLES[sign])


def details(result: Result) -> RenderableType:
    """What `-v` adds: the claim, every check, violations, latencies, watches, recovery, faults, environment."""
    parts: list[RenderableType | None] = [
        Text(result.claim.strip(), style="italic"),
        _checks(result),
        violations(result),
        _operations(result),
        _watches(result),
        _recovery(result),
        _fault_table(result),
        _environment(result),
    ]
    return Group(*(Padding(part, (0, 0, 1, 0)) for part in parts if part is not None))


def _checks(result: Result) -> Table:
    table = plain_table("", "check", "measured")
    for check in text.checks(result):
        table.add_row(mark(text.outcome(check.held)[0]), Text(check.expectation), Text(check.measured))
    return table


def violations(result: Result) -> Text | None:
    """The first violations, one paragraph each: they are too long for a table."""
    lines = [f"✗ {line}" for line in result.checks.explanation[:_VIOLATIONS_SHOWN]]
    more = len(result.checks.explanation) - len(lines)
    lines += [f"  and {text.count(more)} more{', in the report' if result.run_dir else ''}"] if more else []
    return Text("\n".join(lines), style="red") if lines else None


def _operations(result: Result) -> Table:
    columns = ("ok", "failed", "unknown", "p50", "p99", "longest outage", "total")
    table = plain_table("", *columns, right=len(columns))
    for group, counts in text.operations(result):
        table.add_row(
            Text(group),
            text.count(counts.ok),
            text.count(counts.fail),
            text.count(counts.info),
            text.milliseconds(counts.p50_ms),
            text.milliseconds(counts.p99_ms),
            *text.outage(result.unavailability.get(group)),
        )
    return table


def _watches(result: Result) -> Table | None:
    if not result.watches:
        return None
    table = plain_table("watches at", *text.WATCH_COLUMNS, right=len(text.WATCH_COLUMNS))
    for place, counts in result.watches.items():
        table.add_row(Text(place), *text.watch_counts(counts))
    return table


def _recovery(result: Result) -> Table | None:
    """One column per fault, or the worst of all where there are too many."""
    recoveries = result.recoveries
    if not recoveries:
        return None
    combined = len(recoveries) > _FAULT_COLUMNS
    names = ["worst of all"] if combined else [f"#{one.fault} {one.target}" for one in recoveries]
    table = plain_table("recovery after the fault", *names, right=len(names))
    for phase in PHASES:
        if combined:
            values = [_phase(phase, result.recovery, recoveries)]
        else:
            values = [_phase(phase, one.phases_s, [one]) for one in recoveries]
        if any(value != text.seconds(None) for value in values):
            table.add_row(text.PHASES[phase], *values)
    return table if table.row_count else None


def _phase(phase: str, taken_s: Mapping[str, float | None], recoveries: Sequence[Recovery]) -> str:
    if any(phase in one.not_reached for one in recoveries):
        return text.NOT_REACHED
    return text.seconds(taken_s.get(phase))


def _fault_table(result: Result) -> Table | None:
    if not result.faults:
        return None
    table = plain_table("", "fault", "from", "to", "evidence")
    for fault in result.faults:
        table.add_row(
            mark("✓" if fault.attested else "?"),
            Text(text.fault_title(fault)),
            text.seconds(fault.injected_s),
            text.seconds(fault.undone_s),
            Text(fault.error or text.evidence_summary(fault.evidence, fault.undo_evidence) or "none"),
        )
    return table


def _environment(result: Result) -> Table:
    table = Table.grid(padding=(0, 2))
    memory = f", {text.mebibytes(result.memory_total_bytes)} in all (PSS)" if result.memory_bytes else ""
    table.add_row(Text("ready in", style="dim"), Text(text.seconds(result.ready_s) + memory))
    if result.arrivals:
        table.add_row(Text("load", style="dim"), Text(text.arrivals(result.arrivals), overflow="fold"))
    table.add_row(Text("timings", style="dim"), Text(f"{result.timings} · seed {result.seed} · {text.world(result)}"))
    if result.mutant is not None:
        table.add_row(Text("mutant", style="dim"), Text(f"{result.mutant} (a planted bug)", style="yellow"))
    if result.trace_digest is not None:
        table.add_row(Text("digest", style="dim"), Text(f"{result.trace_digest} (equal for every run of this seed)"))
    return table
