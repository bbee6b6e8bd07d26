from __future__ import annotations

from typing import get_args

import pytest

from ha.selftest.mutants import planted, registry
from ha.spec import MutantName


def attributes(name: str) -> list[object]:
    return [owner[key] if isinstance(owner, dict) else vars(owner)[key] for owner, key, _ in registry()[name].patches()]


@pytest.mark.parametrize("name", registry())
def test_a_mutant_is_removed_afterwards(name: str) -> None:
    before = attributes(name)
    with planted(name):
        during = attributes(name)
        assert all(new is not old for new, old in zip(during, before, strict=True))
    assert all(new is old for new, old in zip(attributes(name), before, strict=True))


def test_every_mutant_of_the_file_format_is_implemented() -> None:
    assert set(registry()) == set(get_args(MutantName))
