from __future__ import annotations

import msgspec
import pytest

from ha.compare.report.statements import STATEMENTS, Finding, examine
from ha.history.comparison import ComparisonResult, GroupOutage
from ha.spec.load import scenario
from tests.unit.compare.compared import comparison, outage

RESULT = comparison()


def found(part: str, result: ComparisonResult = RESULT) -> Finding | None:
    """The finding for the statement that contains `part`."""
    (statement,) = [one for one in STATEMENTS if part in one.words]
    return examine(statement, result)


def with_runs(experiment: str, **fields: object) -> ComparisonResult:
    """The sample with other fields in the runs of one experiment."""
    runs = [msgspec.structs.replace(run, **fields) if run.experiment == experiment else run for run in RESULT.runs]
    return msgspec.structs.replace(RESULT, runs=runs)


def served(longest_s: float = 0.0, failed: int = 0) -> GroupOutage:
    return GroupOutage(longest_s=longest_s, until_repair=False, sent=100, failed=failed)


def test_every_statement_is_a_question() -> None:
    """The embedded components cannot refute a claim about another product."""
    assert all(one.words.endswith("?") for one in STATEMENTS)


def test_question_about_the_slow_disk_names_the_injected_latency() -> None:
    (fault,) = scenario("slow-disk-on-leader").experiment.faults
    assert fault.latency_s is not None
    assert found(f"takes {fault.latency_s * 1000:.0f} ms") is not None


def test_short_fault_answers_nothing() -> None:
    unfinished = msgspec.structs.replace(served(3.0), at_least_s=2.0)
    assert found("Can I still read", with_runs("lose-two-control-planes", outages={"read": unfinished})) is None


def test_inconclusive_power_cut_answers_nothing() -> None:
    assert found("were killed", with_runs("cold-restart", verdict="inconclusive")) is None


def test_nothing_is_answered_without_a_run() -> None:
    empty = msgspec.structs.replace(RESULT, runs=[], pairs=[], reliability=[], undisturbed=[])
    assert [one.words for one in STATEMENTS if examine(one, empty) is not None] == []


@pytest.mark.parametrize(
    ("part", "verdict"),
    [
        ("without a quorum", "No"),
        ("external etcd prevent", "Yes"),
        ("restart one by one", "Yes"),
        ("election timeout", "Yes"),
        ("load balancer", "Yes"),
        ("Can I still read", "Only on external-3"),
        ("hangs", "Yes"),
        ("each sync", "Yes"),
        ("were killed", "Yes"),
    ],
)
def test_verdict_follows_from_the_figures(part: str, verdict: str) -> None:
    finding = found(part)
    assert finding is not None
    assert finding.verdict == verdict
    assert all(finding.figures.values())


def test_other_figures_give_another_verdict() -> None:
    reads = with_runs("lose-quorum-and-recover", outages={"read": served()})
    assert found("without a quorum", reads) == Finding(
        "Yes", dict.fromkeys(("stacked-3", "external-3"), "reads: no outage")
    )
    failover = with_runs("kill-etcd-leader", outages={"write": served(0.5)})
    finding = found("election timeout", failover)
    assert finding is not None
    assert finding.verdict == "No"
    errors = found("load balancer", with_runs("kill-control-plane", outages={"write": served(failed=3)}))
    assert errors == Finding("No", {"external-3": "9 of 300 requests failed, no outage"})


@pytest.mark.parametrize(
    ("part", "experiment", "fields", "verdict"),
    [
        ("within a minute", "kill-worker", {"recovery_s": {"pods_running_elsewhere": 59.0}}, "Yes"),
        ("within a minute", "kill-worker", {"recovery_s": {"pods_running_elsewhere": 61.0}}, "No"),
        ("five", "lose-two-of-five", {"outages": {"write": served(1.2)}}, "Yes"),
        ("two stacked", "lose-one-of-two", {"outages": {"write": outage(None, "write", 0)}}, "No"),
    ],
)
def test_other_runs_settle_statements(part: str, experiment: str, fields: dict, verdict: str) -> None:
    run = msgspec.structs.replace(RESULT.runs[0], experiment=experiment, **fields)
    assert found(part) is None
    finding = found(part, msgspec.structs.replace(RESULT, other_runs=[run]))
    assert finding is not None
    assert finding.verdict == verdict
