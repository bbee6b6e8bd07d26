from __future__ import annotations

import msgspec
import pytest
from rich.console import Console

from ha.history.comparison import (
    ComparedRow,
    ComparedTopology,
    ComparisonResult,
    FailureRun,
    GroupOutage,
    Reliability,
)
from ha.history.result import DegradedWindow, Machine
from ha.report.comparison import Cell, advice, problems, render, yearly


def outage(longest_s: float, *, until_repair: bool = False, at_least_s: float | None = None) -> GroupOutage:
    return GroupOutage(longest_s=longest_s, until_repair=until_repair, at_least_s=at_least_s, sent=100, failed=1)


@pytest.mark.parametrize(
    ("outages", "words"),
    [
        ([], "no result"),
        ([outage(0.0), outage(0.0)], "no outage"),
        ([outage(0.0), outage(0.0), outage(0.2)], "no outage (max 200 ms)"),
        ([outage(0.0), outage(0.2)], "200 ms (0 to 200 ms)"),
        ([outage(0.25)], "250 ms"),
        ([outage(0.25), outage(0.25)], "250 ms"),
        ([outage(0.2), outage(1.5), outage(0.3)], "300 ms (200 ms to 1.50 s)"),
        ([outage(3.0, until_repair=True), outage(3.1, until_repair=True), outage(0.2)], "down until repair"),
        ([outage(3.0, at_least_s=2.0)], "at least 2.00 s"),
        (
            [outage(5.1, until_repair=True), outage(0.3, at_least_s=0.3), outage(0.3, at_least_s=0.3)],
            "down until repair",
        ),
        ([GroupOutage(longest_s=0.0, until_repair=False, sent=1, failed=0, observed=False)], "not measured"),
        ([msgspec.structs.replace(outage(0.0), unobserved_s=2.0)], "no outage (no request was due for 2.00 s)"),
    ],
)
def test_cell_shows_the_median_and_the_range(outages: list[GroupOutage], words: str) -> None:
    assert str(Cell(outages=outages, lengths_s=[one.longest_s for one in outages])) == words


def result(outages: dict[str, dict[str, GroupOutage]], yearly_s: dict[str, float]) -> ComparisonResult:
    """A comparison of `small` (3 machines) and `large` (6). `outages`: by title and topology."""
    runs = [
        FailureRun(
            round=0, topology=name, experiment=title, seed=1, verdict="pass", reason="", outages={"write": found}
        )
        for title, by_topology in outages.items()
        for name, found in by_topology.items()
    ]
    return ComparisonResult(
        name="x",
        question="Which?",
        topologies=[
            ComparedTopology(name="small", etcd="stacked", machines={"control-plane": 3, "load-balancer": 1}),
            ComparedTopology(name="large", etcd="external", machines={"control-plane": 3, "etcd": 3}),
        ],
        rows=[ComparedRow(title=title, experiments={"small": title, "large": title}) for title in outages],
        rounds=1,
        runs=runs,
        undisturbed=[],
        differences=[],
        pairs=[],
        reliability=[
            Reliability(topology=name, group="write", probability=0, down_s_per_year=s, simulated_s_per_year=s)
            for name, s in yearly_s.items()
        ],
        machine_down=0.001,
        repair_s=3600,
        world="sim",
        engine="pysyncobj",
        timings="fast",
        timings_s={},
        pace=1,
        machine=Machine(system="", cores=2, memory_bytes=1, python=""),
        versions={},
        commit=None,
        started="",
        duration_s=1,
        run_dir="",
        repeat="",
    )


def test_advice_names_the_failures_that_only_the_larger_topology_survives() -> None:
    outages = {
        "Lose two machines": {"small": outage(3, until_repair=True), "large": outage(0)},
        "Lose the quorum": {"small": outage(3, until_repair=True), "large": outage(3, until_repair=True)},
    }
    first, second = advice(result(outages, {"small": 300, "large": 310}))
    assert "small" in first
    assert "large" in second
    assert "lose two machines" in second
    assert "quorum" not in second


def test_failure_without_a_result_is_no_advantage() -> None:
    outages = {"Lose two machines": {"small": outage(3, until_repair=True)}}
    assert "lose two" not in " ".join(advice(result(outages, {"small": 300, "large": 300})))


def test_advice_does_not_recommend_the_smaller_topology_if_it_is_down_longer() -> None:
    (first, _) = advice(result({"Lose one": {"small": outage(1), "large": outage(1)}}, {"small": 600, "large": 300}))
    assert not first.startswith("Choose")


def test_short_fault_decides_no_advice() -> None:
    outages = {"Lose two machines": {"small": outage(3, at_least_s=2), "large": outage(0)}}
    _, second = advice(result(outages, {"small": 300, "large": 300}))
    assert "too short" in second


def test_yearly_downtime_names_what_it_leaves_out() -> None:
    sentence = yearly(result({}, {"small": 600, "large": 300}))
    assert all(part in sentence for part in ("10.0 min a year on small", "load balancer", "failovers"))


def test_one_machine_is_singular() -> None:
    found = result({}, {"small": 300, "large": 300})
    small = ComparedTopology(name="small", etcd="stacked", machines={"control-plane": 1})
    assert "1 machine instead" in advice(msgspec.structs.replace(found, topologies=[small, found.topologies[1]]))[0]


def test_short_round_is_a_problem_only_without_a_result() -> None:
    found = result({"Lose one": {"small": outage(1)}}, {})
    short = msgspec.structs.replace(found.runs[0], is_short=True, verdict="inconclusive")
    assert problems(msgspec.structs.replace(found, runs=[short])) == []
    assert len(problems(msgspec.structs.replace(found, runs=[msgspec.structs.replace(short, outages={})]))) == 1


def test_terminal_shows_degradation_and_the_source_of_the_figures() -> None:
    window = DegradedWindow(start_s=0.0, end_s=40.0, requests=300, failed=100, slow=0)
    degraded = msgspec.structs.replace(outage(0.2), degraded=[window])
    console = Console(width=200)
    with console.capture() as captured:
        console.print(render(result({"Freeze": {"small": outage(0), "large": degraded}}, {"small": 1, "large": 1})))
    assert "33 % of writes failed for 40.0 s" in captured.get()
    assert "embedded API server" in captured.get()
