from __future__ import annotations

import msgspec
import pytest

from ha.fuzz.search import Failure, Limits, Tally
from ha.fuzz.tasks import StepRecord
from ha.report.fuzz import summary

FAILURE = Failure(seed=3, verdict="fail", kinds=["durability"], reason="a write was lost")


@pytest.mark.parametrize(
    ("healed", "inconclusive", "failures", "interrupted", "begins"),
    [
        (4, 1, [], False, "✓ Nothing found"),
        (2, 2, [], False, "? Inconclusive"),
        (0, 0, [], False, "? Inconclusive"),
        (4, 0, [], True, "? Interrupted"),
        (4, 0, [FAILURE], True, "✗ 1 failure found"),
    ],
)
def test_the_first_line_claims_no_more_than_was_searched(
    healed: int, inconclusive: int, failures: list[Failure], *, interrupted: bool, begins: str
) -> None:
    tally = Tally()
    tally.healed, tally.inconclusive, tally.failures = healed, inconclusive, failures
    assert summary("etcd-3", Limits(first_seed=7), tally, interrupted=interrupted, command=str)[0].startswith(begins)


def test_the_last_lines_run_the_repro_file() -> None:
    tally = Tally()
    tally.failures = [msgspec.structs.replace(FAILURE, repro="repro-3.yaml", faults=1, nodes=3, until_s=9.3)]
    lines = summary("etcd-3", Limits(first_seed=3), tally, interrupted=False, command=" ".join)
    assert lines[-2:] == ["  run repro-3.yaml", "  replay repro-3.yaml --until 9.300s"]


def test_the_family_tree_shows_the_steps_and_the_cases_that_branched_off() -> None:
    family = [
        StepRecord(at_s=1, faults=["kill a"], reached="election on b"),
        StepRecord(at_s=1.5, faults=[], sibling_count=3),
    ]
    tally = Tally(failures=[msgspec.structs.replace(FAILURE, repro="repro-3.yaml", steps=family)])
    lines = summary("etcd-3", Limits(), tally, interrupted=False, command=str)
    assert lines[7:10] == ["  ● +1.000 s  kill a → election on b", "  ├─✓ 3 other cases", "  ✗ +1.500 s  no new fault"]


def test_the_summary_fits_80_columns() -> None:
    family = [StepRecord(at_s=1, faults=["kill control-plane-1"] * 9)]
    failure = msgspec.structs.replace(FAILURE, reason="lost " * 40, repro="repro-3.yaml", steps=family)
    lines = summary("etcd-3", Limits(first_seed=2**31), Tally(failures=[failure]), interrupted=False, command=str)
    assert max(map(len, lines)) <= 80
    assert "\n".join(lines).count("control-plane-1") == 9
