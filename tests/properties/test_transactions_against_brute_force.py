"""A sample of ``python -m tests.properties.brute_force_transactions``."""

from tests.properties.brute_force_transactions import compare


def test_the_checker_agrees_with_brute_force() -> None:
    found = {name for seed in range(500) for name in compare(seed)}
    assert found >= {"G0", "G1a", "G1b", "G-single", "G-nonadjacent", "G2", "lost-update", "serializable: valid"}
