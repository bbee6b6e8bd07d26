from __future__ import annotations

from signal import SIGSEGV

import pytest
from msgspec.structs import replace
from rich.cells import cell_len

from ha.history import ComponentExit
from ha.history.result import Claim, Degradation, DegradedWindow, Window
from ha.report import page, terminal
from ha.report.conclusion import caveats, conclusion
from tests.unit.report.repair_sample import repaired
from tests.unit.report.sample import KILL_S, sample
from tests.unit.report.system_sample import system_run
from tests.unit.report.views import Page, printed

RUN = sample()
SYSTEM = system_run("kill")
BUSY = "timers fired up to 80 ms late"


def changed(run, **fields):
    return replace(run, result=replace(run.result, **fields))


def degraded(run, *windows):
    found = Degradation(longest_s=9, total_s=9, share=0.9, windows=[*windows], episodes=[*windows], slow_s=0.1)
    return changed(run, degradation={"write": found})


def views(run):
    return [" ".join(one.split()) for one in (terminal.summary(run).plain, Page(page.render(run)).words)]


def test_a_pass_names_only_what_was_observed():
    served = Claim(checker="liveness", expectation="it serves", measured="yes", held=True)
    assert "serves again" in conclusion(changed(SYSTEM, claims=[served])).statement
    assert "serves again" not in conclusion(SYSTEM).statement
    assert "lost no write" in conclusion(RUN).statement
    assert "lost no write" not in conclusion(repaired()).statement
    dead = changed(RUN, down=["cluster"], checks=replace(RUN.result.checks, lost_writes=None))
    assert conclusion(dead).statement == "The cluster stayed linearizable; 1 check could not be made"


@pytest.mark.parametrize("verdict", ["fail", "inconclusive"])
@pytest.mark.parametrize("reason", ["A: b; " * 60, "X" * 300, "拒否 [red]" * 40, "A log:\n  one\n  two\x1b"])
def test_a_reason_is_wrapped_and_never_cut(verdict, reason):
    lines = terminal.verdict(changed(RUN, verdict=verdict, reason=reason)).plain.splitlines()
    assert max(map(cell_len, lines)) <= terminal.COLUMNS
    assert "".join("".join(lines).split()).endswith("".join(reason.strip("\x1b").split()))


@pytest.mark.parametrize("verdict", ["pass", "fail", "inconclusive"])
def test_every_summary_has_all_caveats(verdict):
    notes = [f"Note {i} has <b>{'many words ' * 9}in it." for i in range(12)]
    run = changed(SYSTEM, verdict=verdict, notes=notes, overload=BUSY, untried_faults=["pause", "power cut"])
    for shown in views(run):
        assert [words for words in (*notes, BUSY, "pause, power cut") if words not in shown] == []
    assert max(map(len, terminal.summary(run).plain.splitlines())) <= terminal.COLUMNS


@pytest.mark.parametrize(
    ("checker", "untried", "notes"),
    [("durability", "power cut", 1), ("durability", "pause", 0), ("linearizability", "power cut", 0)],
)
def test_a_pass_of_durable_without_a_power_cut_has_a_note(checker, untried, notes):
    claims = [Claim(checker=checker, expectation="", measured="", held=True)]
    run = changed(SYSTEM, verdict="pass", notes=[], claims=claims, untried_faults=[untried])
    assert len(caveats(run.result).get("note", [])) == notes


def test_the_cost_of_a_busy_machine_is_not_blamed_on_the_fault_or_the_repair():
    slow = degraded(RUN, DegradedWindow(KILL_S, KILL_S + 9, 100, 0, 86))
    assert "node was down" in conclusion(slow).cost
    assert "node was down" not in terminal.summary(changed(slow, overload=BUSY)).plain
    for run in (slow, repaired()):
        assert "too busy" in conclusion(changed(run, overload=BUSY)).cost
        assert "too busy" not in conclusion(run).cost


@pytest.mark.parametrize(("early_s", "is_blamed"), [(2.0, False), (0.3, True)])
def test_errors_that_began_well_before_the_fault_are_not_its_cost(early_s, is_blamed):
    cost = conclusion(degraded(SYSTEM, DegradedWindow(KILL_S - early_s, KILL_S + 9, 100, 40, 0))).cost
    assert cost.startswith("40 % of writes failed")
    assert ("was down" in cost, "before the first fault" in cost) == (is_blamed, not is_blamed)


@pytest.mark.parametrize(
    ("outage_s", "exit_s", "cause"),
    [
        (KILL_S + 4, KILL_S + 4, "server-3 exited unexpectedly (SIGSEGV)"),
        (KILL_S + 0.7, KILL_S + 0.7, "server-3 exited unexpectedly (SIGSEGV)"),
        (KILL_S + 0.7, KILL_S + 1.5, "the leader server-1 was down, and server-3 exited unexpectedly (SIGSEGV)"),
        (KILL_S + 0.7, KILL_S + 5, "the leader server-1 was down"),
    ],
)
def test_the_outage_of_a_crash_is_blamed_on_the_crash(outage_s, exit_s, cause):
    outages = SYSTEM.result.unavailability["write"]
    outages = replace(outages, windows=[*outages.windows, Window(outage_s, outage_s + 2)])
    crash = ComponentExit(at_s=exit_s, node="server-3", process="server", pid=1, code=None, signal=SIGSEGV)
    run = replace(changed(SYSTEM, unavailability={"write": outages}), events=[*SYSTEM.events, crash])
    assert conclusion(run).cost == f"Writes stopped for 2.00 s: {cause}"


@pytest.mark.parametrize(("measure", "has_cause"), [("outage", True), ("degradation", False)])
def test_the_cause_of_a_broken_limit_does_not_depend_on_its_wording(measure, has_cause):
    at_s = RUN.result.unavailability["write"].windows[0].start_s
    claim = Claim(checker="availability", expectation="x", measured="y", held=False, at_s=at_s)
    claims = [replace(claim, group="write", measure=measure)]
    run = changed(RUN, verdict="fail", convicted_by=["availability"], claims=claims)
    assert ("node was down" in conclusion(run).statement) == has_cause


def test_violations_that_a_result_does_not_explain_are_counted():
    claim = Claim(checker="durability", expectation="durable", measured="111 lost", held=False, count=111)
    checks = replace(SYSTEM.result.checks, explanation=[f"durability: write {i}" for i in range(10)])
    run = changed(SYSTEM, verdict="fail", convicted_by=["durability"], claims=[claim], checks=checks)
    shown = printed(terminal.details(run.result))
    assert shown.startswith("Claim under test: ")
    assert "and 108 more, 7 of them in the report" in shown
    assert "110 more violations" in Page(page.render(run)).words
