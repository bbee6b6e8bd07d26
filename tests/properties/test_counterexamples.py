"""Shrinking is sound: dropping operations never turns a linearizable history into a violation."""

from __future__ import annotations

from functools import partial
from random import Random

import pytest

from ha.check.linearizability import check_columns
from ha.check.linearizability.counterexample import of_operations
from ha.check.linearizability.shrink import CallRelaxation, OperationRelaxation, shrink
from ha.check.linearizability.values import is_informative, is_violation
from ha.history.columns import Columns
from tests.properties import brute_force, brute_force_values

SEEDS = 4000
BATCHES = 4


def _split(random: Random, operations: list) -> tuple[list, list]:
    """Split operations at random."""
    dropped = random.sample(range(len(operations)), random.randint(1, len(operations)))
    return (
        [operations[i] for i in sorted(dropped)],
        [one for i, one in enumerate(operations) if i not in dropped],
    )


@pytest.mark.parametrize("batch", range(BATCHES))
def test_dropping_calls_keeps_a_history_linearizable(batch):
    changed = 0
    for seed in range(batch, SEEDS, BATCHES):
        random = Random(seed)
        calls, initial = brute_force_values.history(random)
        calls = [call for call in calls if is_informative(call) and call.key == "a"]
        if not calls or not brute_force_values.linearizable(calls, initial):
            continue
        dropped, rest = _split(random, calls)
        if rest and CallRelaxation().drop(dropped, rest) is not None:
            changed += 1
            assert brute_force_values.linearizable(rest, initial), (seed, calls, dropped)
    assert changed > SEEDS / BATCHES / 20


@pytest.mark.parametrize("batch", range(BATCHES))
def test_dropping_operations_keeps_a_history_linearizable(batch):
    changed = 0
    for seed in range(batch, SEEDS, BATCHES):
        random = Random(seed)
        operations = brute_force.history(random)
        if not brute_force.linearizable(operations):
            continue
        dropped, rest = _split(random, operations)
        if rest and OperationRelaxation().drop(dropped, rest) is not None:
            changed += 1
            assert brute_force.linearizable(rest), (seed, operations, dropped)
    assert changed > SEEDS / BATCHES / 20


@pytest.mark.parametrize("batch", range(BATCHES))
def test_shrunk_calls_are_not_linearizable(batch):
    shrunk = 0
    for seed in range(batch, SEEDS, BATCHES):
        calls, initial = brute_force_values.history(Random(seed))
        calls = [call for call in calls if is_informative(call) and call.key == "a"]
        if brute_force_values.linearizable(calls, initial):
            continue
        core, relaxation = shrink(calls, CallRelaxation(), partial(is_violation, initial=initial, budget=10_000))
        shrunk += len(core) < len(calls)
        assert not brute_force_values.linearizable(core, initial), (seed, calls, core)
        assert not brute_force_values.linearizable(relaxation.with_covered_writes(core), initial), (seed, calls, core)
    assert shrunk > SEEDS / BATCHES / 20


@pytest.mark.parametrize("batch", range(BATCHES))
def test_every_violation_with_revisions_has_a_counterexample(batch):
    for seed in range(batch, SEEDS, BATCHES):
        operations = brute_force.history(Random(seed))
        columns = Columns.of(operations)
        found = check_columns(columns)
        if found.verdict is False:
            acts = of_operations(found, columns)
            assert 1 <= len(acts) <= len(operations)
            assert sum(act.contradicts for act in acts) >= 1
