"""Mutations that are generated from the source."""

from __future__ import annotations

import os

import pytest
from msgspec.structs import replace

from ha.bench.mutations import sample
from ha.model.controlplane.controller_manager import job_indexes
from ha.selftest.mutants.generated import PARTS, mutated, mutations, traced
from ha.spec.load import load_benchmark

FORMAT = "controlplane/controller_manager/job_indexes.py:format_indexes"


@pytest.mark.parametrize(
    ("name", "wrong"), [("negate:1", IndexError), ("bound:1", "1,2,3,7"), ("drop:1", "1,3,7"), ("drop:2", "")]
)
def test_a_mutation_changes_its_function_until_it_is_removed(name, wrong):
    imported_before = job_indexes.format_indexes
    with mutated(mutations()[f"{FORMAT}:{name}"]) as is_reached:
        assert not is_reached()
        if wrong is IndexError:
            with pytest.raises(IndexError):
                imported_before({1, 2, 3, 7})
        else:
            assert imported_before({1, 2, 3, 7}) == wrong
        assert is_reached()
    assert imported_before({1, 2, 3, 7}) == "1-3,7"


def test_a_fork_reports_that_it_reached_a_mutation():
    with mutated(mutations()[f"{FORMAT}:drop:2"]) as is_reached:
        if (pid := os.fork()) == 0:
            job_indexes.format_indexes({1})
            os._exit(0)
        os.waitpid(pid, 0)
        assert is_reached()


def test_tracing_counts_branches_and_changes_nothing():
    condition = mutations()[f"{FORMAT}:negate:1"]
    with traced() as taken:
        assert taken()[condition] == 0
        assert job_indexes.format_indexes({1}) == "1"
        assert taken()[condition] == 1
        assert job_indexes.format_indexes({1, 2, 3}) == "1-3"
        assert taken()[condition] == 2


def test_a_sample_has_every_part_and_replaces_only_equivalent_mutations():
    spec = replace(load_benchmark("mutations"), count=2 * len(PARTS))
    drawn = sample(spec)
    assert sorted(mutations()[name].part for name in drawn) == sorted(2 * [*PARTS])
    assert set(drawn) - set(sample(replace(spec, equivalent={drawn[0]: "harmless"}))) == {drawn[0]}
    assert sample(replace(spec, seed=spec.seed + 1)) != drawn
