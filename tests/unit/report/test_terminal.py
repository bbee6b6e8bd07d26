from __future__ import annotations

import msgspec
import pytest

from ha.history.result import (
    ArrivalCounts,
    Claim,
    Degradation,
    DegradedWindow,
    Recovery,
    Result,
    Run,
    Unavailability,
    WatchCounts,
)
from ha.report import text
from ha.report.conclusion import checks
from ha.report.terminal import LINES, details, summary
from tests.unit.report.sample import sample
from tests.unit.report.views import printed

RUN = sample()
RESULT = RUN.result


def lines(result: Result) -> list[str]:
    return summary(msgspec.structs.replace(RUN, result=result)).plain.splitlines()


def test_the_degradation_that_cost_most_is_shown_once() -> None:
    windows = [DegradedWindow(1, 3, 100, 60, 0), DegradedWindow(5, 8, 100, 10, 0)]
    found = Degradation(longest_s=3, total_s=5, share=0.1, windows=windows, episodes=windows, slow_s=0.1)
    shown = lines(msgspec.structs.replace(RESULT, degradation={"write": found}))
    assert sum("60 % of writes failed for 2.00 s" in line for line in shown) == 1


def test_summary_ends_with_the_verdict() -> None:
    passed, cost = lines(RESULT)[-2:]
    assert passed.startswith("✓ Passed: The cluster ")
    assert cost == "  Cost:   Writes stopped for 620 ms: the etcd leader's node was down"


def test_summary_fits_a_terminal_of_24_lines_whatever_happened() -> None:
    groups = dict.fromkeys(text.GROUPS, RESULT.operations["write"])
    broken = [Claim(checker="pods", expectation=f"claim {i}", measured="no " * 50, held=False) for i in range(30)]
    phases_s = dict.fromkeys(RESULT.recovery, 1.0)
    worst = msgspec.structs.replace(
        RESULT,
        verdict="fail",
        convicted_by=["pods"],
        claims=broken,
        operations=groups,
        recovery=phases_s,
        faults=RESULT.faults * 9,
        recoveries=[msgspec.structs.replace(RESULT.recoveries[0], phases_s=phases_s)] * 9,
    )
    assert len(lines(worst)) <= LINES
    assert sum(" succeeded" in line for line in lines(worst)) == len(groups)
    assert lines(worst)[lines(worst).index("") + 1].startswith("✗ Failed")


def test_summary_keeps_path_and_command_on_one_line_each() -> None:
    long = msgspec.structs.replace(RESULT, run_dir="/" + "d" * 200, repeat="ha run [x] " + "y" * 200)
    assert any(line.endswith(f"{long.run_dir}/report.html") for line in lines(long))
    assert any(line.endswith(long.repeat) for line in lines(long))


def test_summary_lists_only_checks_that_did_not_pass() -> None:
    claims = [
        Claim(checker="ready", expectation="a", measured="ready", held=True),
        Claim(checker="ready", expectation="b", measured="never", held=False),
    ]
    checks = [
        line for line in lines(msgspec.structs.replace(RESULT, claims=claims)) if ": never" in line or ": ready" in line
    ]
    assert [line.split()[-2:] for line in checks] == [["B:", "never"]]


def test_details_list_every_check_and_fault() -> None:
    seen = printed(details(RESULT), width=200)
    for check in checks(RESULT):
        assert check.expectation in seen
    assert "control-plane-2: SIGKILL, 3 exited" in seen


def test_evidence_of_many_victims_names_three_of_them() -> None:
    seen = {f"worker-{i}/kubelet": {"signal": "SIGSTOP", "stopped": {"kubelet": 17 + i}} for i in range(5)}
    faults = [msgspec.structs.replace(RESULT.faults[0], evidence=dict(seen))]
    shown = printed(details(msgspec.structs.replace(RESULT, faults=faults)), width=120)
    assert "worker-2/kubelet: SIGSTOP, kubelet stopped" in shown
    assert "worker-3" not in shown
    assert "and 2 more" in shown


def test_figures_are_whole_at_eighty_columns() -> None:
    shown = printed(details(RESULT), width=80)
    (row,) = [line.split() for line in shown.splitlines() if line.startswith("write ")]
    assert row == ["write", "2,090", "95", "38", "11.9", "ms", "290", "ms", "620", "ms", "620", "ms"]
    assert max(map(len, shown.splitlines())) <= 80


def test_outage_below_the_threshold_is_no_figure() -> None:
    assert text.outage(Unavailability(longest_s=0.0, total_s=0.0, threshold_s=0.1)) == ("≤ 100 ms", "—")


def test_watches_are_shown_by_place() -> None:
    counts = WatchCounts(watchers=2, events=1234, bookmarks=7, resumed=3, lost=1, compacted=0)
    shown = printed(details(msgspec.structs.replace(RESULT, watches={"etcd-1": counts})), width=80)
    assert any(line.split() == ["etcd-1", "2", "1,234", "7", "3", "1", "0"] for line in shown.splitlines())


def test_brackets_are_printed_unchanged() -> None:
    claims = [Claim(checker="ready", expectation="[bold]x[/bold]", measured="[/]", held=False)]
    changed = msgspec.structs.replace(RESULT, claims=claims, claim="[red]really[/red]")
    assert "[red]really[/red]" in printed(details(changed))
    assert "[bold]x[/bold]" in "\n".join(lines(changed))


def test_many_faults_are_shown_as_the_worst_of_each_phase() -> None:
    many = [msgspec.structs.replace(RESULT.recoveries[0], fault=i) for i in range(9)]
    never = msgspec.structs.replace(many[8], not_reached=["pods_running_elsewhere"])
    shown = printed(details(msgspec.structs.replace(RESULT, recoveries=[*many[:8], never])))
    assert "worst of all" in shown
    assert text.NOT_REACHED in shown


def test_of_hundreds_of_violations_few_are_printed_and_the_rest_counted() -> None:
    lost = [f"violation {i}." for i in range(246)]
    checks = msgspec.structs.replace(RESULT.checks, explanation=lost)
    shown = printed(details(msgspec.structs.replace(RESULT, checks=checks)))
    assert (shown.count("violation"), "and 243 more" in shown) == (3, True)


@pytest.mark.parametrize("verdict", ["fail", "inconclusive"])
def test_every_verdict_has_a_sign(verdict: str) -> None:
    result = msgspec.convert(msgspec.to_builtins(RESULT) | {"verdict": verdict}, Result)
    assert summary(Run(result=result, operations=[], events=[])).plain.rpartition("\n\n")[2][0] in "✗?"


def test_skipped_and_late_requests_are_counted() -> None:
    half = ArrivalCounts(rate_per_s=100, due=500, taken=275, late=270, lateness_max_s=2.2)
    assert text.arrivals({"create": half}) == ("275 requests, 100/s (open loop), 225 skipped, 270 late (max 2.20 s)")


def test_a_phase_that_was_never_watched_has_no_time() -> None:
    never = Recovery(fault=0, target="t", phases_s={}, not_reached=["raft_election"], watched_s={"raft_election": 0.0})
    assert text.phase_row("raft_election", [never]) == ("raft_election", None, text.NOT_REACHED)
