from __future__ import annotations

import pytest

from ha.fuzz.cases import draw_root
from ha.fuzz.tasks import Space
from ha.spec.load import load_topology


@pytest.mark.parametrize("topology", ["etcd-3", "stacked-3", "external-3"])
def test_every_root_with_a_repair_is_valid(topology: str) -> None:
    space = Space(topology=load_topology(topology), repairs="always")
    roots = [draw_root(space, seed) for seed in range(60)]
    assert [root.seed for root in roots if not root.is_valid()] == []
    steps = {step.step for root in roots for step in root.base_scenario.experiment.steps}
    assert steps >= {"add-member", "promote-member", "remove-member", "force-new-cluster", "restore-snapshot"}


def test_a_search_without_repairs_draws_no_step() -> None:
    space = Space(topology=load_topology("stacked-3"), repairs="never")
    assert not any(draw_root(space, seed).base_scenario.experiment.steps for seed in range(40))
