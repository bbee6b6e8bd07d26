"""The linearizability checkers agree with trying every order. HA_FUZZ_HISTORIES=500000 tries more histories."""

from __future__ import annotations

import os
from collections import Counter
from random import Random

import pytest

from ha.check.linearizability import check, values
from tests.properties import brute_force, brute_force_values

WITH_REVISIONS = int(os.environ.get("HA_FUZZ_HISTORIES", "24000"))
WITHOUT_REVISIONS = int(os.environ.get("HA_FUZZ_HISTORIES", "8000"))
BATCHES = 8


@pytest.mark.timeout(max(900, WITH_REVISIONS // 100))
@pytest.mark.parametrize("batch", range(BATCHES))
def test_verdict_on_histories_with_revisions_is_right(batch):
    verdicts = Counter()
    for seed in range(batch, WITH_REVISIONS, BATCHES):
        operations = brute_force.history(Random(seed))
        result = check(operations)
        assert result.verdict == brute_force.linearizable(operations), (seed, result, operations)
        verdicts[result.verdict, "search" in result.method] += 1
    total = verdicts.total()
    assert min(verdicts[True, False], verdicts[True, True]) > total / 25, verdicts
    assert min(verdicts[False, False], verdicts[False, True]) > total / 100, verdicts


@pytest.mark.timeout(max(900, WITHOUT_REVISIONS // 100))
@pytest.mark.parametrize("batch", range(BATCHES))
def test_verdict_on_histories_without_revisions_is_right(batch):
    verdicts = Counter()
    for seed in range(batch, WITHOUT_REVISIONS, BATCHES):
        calls, initial = brute_force_values.history(Random(seed))
        result = values.check(calls, initial=initial)
        assert result.verdict == brute_force_values.linearizable(calls, initial), (seed, result, initial, calls)
        verdicts[result.verdict] += 1
    assert min(verdicts[True], verdicts[False]) > verdicts.total() / 8, verdicts
