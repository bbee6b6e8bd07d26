from __future__ import annotations

import csv
import re
import shlex
from pathlib import Path

import msgspec

from ha.cli.parser import parser
from ha.compare.report import page as comparison_page
from ha.compare.report.cells import Cell
from ha.compare.report.comparison import advice
from ha.history.comparison import ComparisonResult, FailureRun, GroupOutage
from ha.history.result import DegradedWindow
from tests.unit.compare.compared import FAILURES, ROUNDS, comparison
from tests.unit.report.views import Page

RESULT = comparison()
ATTACK = "<script>alert(1)</script>\"'&\x00"


def page(**fields: object) -> Page:
    """The page of the sample with other fields."""
    return Page(comparison_page.render(msgspec.structs.replace(RESULT, **fields)))


def changed(title: str, topology: str, **fields: object) -> list[FailureRun]:
    """The runs of the sample, with other fields in those of one failure on one topology."""
    experiment = FAILURES[title][0]
    return [
        msgspec.structs.replace(run, **fields) if (run.topology, run.experiment) == (topology, experiment) else run
        for run in RESULT.runs
    ]


def test_page_is_small_and_loads_nothing() -> None:
    html = comparison_page.render(RESULT)
    assert len(html.encode()) < 300_000
    assert "<script" not in html
    assert not re.search(r"@import|url\(", html)
    loads = {"src", "data", "action", "poster", "srcset"}
    assert [a for a in Page(html).attributes if a[1] in loads] == []


def test_answer_comes_first_and_the_commands_last() -> None:
    words = page().words
    order = [*advice(RESULT), "What each failure costs", "From the fault", "Which machines", "Limits", RESULT.repeat]
    places = [words.index(part) for part in order]
    assert places == sorted(places)


def test_matrix_shows_outage_range_and_machines() -> None:
    words = page().words
    assert "down until repair 3 rounds · 2 control planes" in words
    assert "down for 0.17 s 150 to 180 ms · 3 rounds · 1 etcd machine" in words


def test_each_failure_shows_failed_requests_and_redundancy() -> None:
    words = page().words
    assert "Reads 198 ms (180 to 216 ms) 15 of 600 failed" in words
    assert words.count("full redundancy 500 ms 500 ms") == len(FAILURES)


def test_short_round_does_not_shorten_an_outage_until_repair() -> None:
    full = next(run for run in RESULT.runs if run.outages["write"].until_repair)
    cut_off = msgspec.structs.replace(full.outages["write"], longest_s=0.3)
    short = msgspec.structs.replace(full, is_short=True, outages={"write": cut_off})
    found = Cell.of([full, short, short], "write")
    assert (len(found.outages), found.median_s) == (3, full.outages["write"].longest_s)


def test_each_round_links_to_its_report() -> None:
    links = [value for tag, name, value in page().attributes if (tag, name) == ("a", "href")]
    assert {f"{run.directory}/report.html" for run in RESULT.runs} <= set(links)


def test_simulated_runs_have_no_link() -> None:
    runs = [msgspec.structs.replace(run, directory="") for run in RESULT.runs]
    found = page(runs=runs, world="sim", undisturbed=[])
    links = [value or "" for _, name, value in found.attributes if name == "href"]
    assert not any("report.html" in link for link in links)
    assert "in the real world only" in found.words


def test_links_within_the_page_lead_somewhere() -> None:
    attributes = page().attributes
    anchors = {f"#{value}" for _, name, value in attributes if name == "id"}
    links = {value for _, name, value in attributes if name == "href" and (value or "").startswith("#")}
    assert len(links) == len(FAILURES)
    assert links <= anchors


def test_difference_is_shown_only_if_its_interval_excludes_zero() -> None:
    words = page().words
    assert "2.70 s to 3.40 s longer" in words
    assert words.partition("What else stops")[0].count("95 % interval") == 1


def test_gaps_within_a_degradation_get_no_difference() -> None:
    gap = GroupOutage(longest_s=0.4, until_repair=False, sent=9, failed=3, degraded=[DegradedWindow(0, 45, 9, 3, 0)])
    runs = [msgspec.structs.replace(run, outages={"write": gap}) for run in RESULT.runs]
    assert "s longer" not in page(runs=runs).words


def test_failures_that_decide_the_choice_are_open() -> None:
    html = comparison_page.render(RESULT)
    opened = re.findall(r'<details open="" class="fault"><summary><b>(.*?)</b>', html)
    assert opened == ["Lose two control planes", "Lose a control plane and an etcd member"]


def test_outages_of_every_round_are_drawn() -> None:
    labels = [value or "" for _, name, value in page().attributes if name == "aria-label"]
    assert any(all(f"Round {i + 1}: none for" in label for i in range(ROUNDS)) for label in labels)


def test_pairs_show_what_stops() -> None:
    titles = [value for _, name, value in page().attributes if name == "title"]
    assert "Without etcd-2 and etcd-1: no writes" in titles or "Without etcd-1 and etcd-2: no writes" in titles
    assert "Without control-plane-1 and etcd-1: everything works" in titles
    assert (
        "Of 21 pairs, 9 stop writes and 6 stop the whole API. Single points of failure: load-balancer." in page().words
    )


def test_commands_are_accepted() -> None:
    """Each one is a command line of ``ha run`` with the engine and timings of the comparison."""
    html = comparison_page.render(RESULT)
    lines = [line for line in html.splitlines() if line.startswith("uv run ha run ")]
    assert len(lines) == 2 * len(FAILURES)
    for line in lines:
        arguments = parser().parse_args(shlex.split(line.partition("<")[0])[3:])
        assert (arguments.engine, arguments.timings) == ("etcd", "fast")
        assert arguments.chaos in {experiment for experiment, _, _ in FAILURES.values()}


def test_duration_of_a_command_is_estimated_for_the_whole_experiment() -> None:
    assert "# Lose one control plane, about 20 s" in page().words  # 9 s at half the length
    runs = [msgspec.structs.replace(run, took_s=0.0) for run in RESULT.runs]
    assert "# Lose one control plane uv run" in page(runs=runs).words


def test_failure_that_is_not_possible_is_explained() -> None:
    title = "Slow disk on the etcd leader"
    rows = [
        msgspec.structs.replace(
            row, obstacles={"stacked-3": "the real etcd has no disk faults"} if row.title == title else {}
        )
        for row in RESULT.rows
    ]
    runs = [run for run in RESULT.runs if (run.topology, run.experiment) != ("stacked-3", FAILURES[title][0])]
    words = page(rows=rows, runs=runs).words
    assert "Not possible: the real etcd has no disk faults" in words
    assert "ha run stacked-3 --chaos slow-disk-on-leader" not in words


def test_run_without_a_result_is_marked() -> None:
    runs = changed(
        "Lose one control plane",
        "stacked-3",
        outages={},
        faults=[],
        recovery_s={},
        verdict="inconclusive",
        reason="no quorum",
    )
    found = page(runs=runs)
    labels = [value or "" for _, name, value in found.attributes if name == "aria-label"]
    assert any("inconclusive: no quorum" in label for label in labels)
    assert "no result" in found.words


def test_broken_invariant_is_above_the_matrix() -> None:
    runs = changed("Lose one control plane", "stacked-3", verdict="fail", reason="2 acknowledged writes were lost.")
    words = page(runs=runs).words
    assert words.index("2 acknowledged writes were lost.") < words.index("What each failure costs")


def test_interrupted_comparison_has_a_page() -> None:
    words = page(runs=RESULT.runs[:1], pairs=[], undisturbed=[], differences=[], interrupted=True).words
    assert "Interrupted" in words
    assert RESULT.question in words


def test_one_topology_has_a_page() -> None:
    only = RESULT.topologies[:1]
    runs = [run for run in RESULT.runs if run.topology == only[0].name]
    assert "down until repair" in page(topologies=only, runs=runs, differences=[], pairs=RESULT.pairs[:1]).words


def test_text_cannot_become_markup() -> None:
    rows = [msgspec.structs.replace(RESULT.rows[0], title=ATTACK, obstacles={"external-3": ATTACK}), *RESULT.rows[1:]]
    runs = [
        msgspec.structs.replace(run, machines=[ATTACK], reason=ATTACK, directory=ATTACK, verdict="fail")
        for run in RESULT.runs
    ]
    result = msgspec.structs.replace(
        RESULT,
        question=ATTACK,
        rows=rows,
        runs=runs,
        repeat=shlex.join(["ha", ATTACK]),
        commit=ATTACK,
        versions={ATTACK: ATTACK},
    )
    html = comparison_page.render(result)
    assert "<script" not in html
    assert "\x00" not in html
    assert "<script>alert(1)</script>" in Page(html).words


def test_files_hold_the_same_runs(tmp_path: Path) -> None:
    comparison_page.write(RESULT, tmp_path)
    assert msgspec.json.decode((tmp_path / "comparison.json").read_bytes(), type=ComparisonResult) == RESULT
    with (tmp_path / "comparison.csv").open(newline="") as file:
        lines = list(csv.DictReader(file))
    assert len(lines) == sum(len(run.outages) for run in RESULT.runs)
    assert {(line["topology"], line["group"], line["until_repair"]) for line in lines} >= {
        ("stacked-3", "write", "True"),
        ("external-3", "service", "False"),
    }


def test_degradation_is_in_the_page_and_the_table() -> None:
    window = DegradedWindow(start_s=0.0, end_s=40.0, requests=300, failed=100, slow=0)
    degraded = GroupOutage(longest_s=0.0, until_repair=False, sent=300, failed=100, degraded=[window])
    runs = changed("Lose one control plane", "external-3", outages={"write": degraded, "read": degraded})
    writes, _, others = page(runs=runs).words.partition("What else stops")
    assert "33 % fail for 40 s" in writes
    assert "33 % for 40 s" in others
    lines = csv.DictReader(comparison_page.table(msgspec.structs.replace(RESULT, runs=runs)).splitlines())
    assert {(line["longest_degradation_s"], line["degraded_share"]) for line in lines} == {("40.0", "0.3333"), ("", "")}
