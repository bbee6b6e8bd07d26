import pytest

from ha.model.controlplane.controller_manager.node_lifecycle import zone_state


@pytest.mark.parametrize(
    ("ready", "not_ready", "state"),
    [(5, 0, "normal"), (0, 0, "normal"), (4, 1, "normal"), (1, 2, "normal"), (2, 3, "partial"), (0, 1, "full")],
)
def test_zone_state_depends_on_the_share_of_ready_nodes(ready: int, not_ready: int, state: str) -> None:
    assert zone_state(ready, not_ready) == state
