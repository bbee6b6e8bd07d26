"""Which tests are slow, and which need another program. ``pytest`` without a path, -m or -k runs neither kind.

The tables mark whole directories and files, by the beginning of a test's id. Elsewhere, mark the test itself.
"""

from __future__ import annotations

import pytest

QUICK = "not slow and not program"
"""The marker expression of the README's command. `.ci/run` runs its complement too."""

_SLOW = (
    "tests/e2e/",
    "tests/release/",
    "tests/simulation/",
    "tests/properties/test_bit_flips.py::test_any_flipped_bit",
    "tests/properties/test_linearizability_against_brute_force.py::test_verdict_on_histories_with_revisions",
    "tests/properties/test_raft_chaos.py",
)
_NOT_SLOW = (
    "tests/e2e/cli/test_install.py::test_kubernetes",
    "tests/e2e/test_main_job.py",
    "tests/e2e/world/test_external_programs.py",
    "tests/simulation/test_regressions.py",
)
"""Exceptions from `_SLOW`."""
_PROGRAM = (
    "tests/e2e/cli/test_bench.py",
    "tests/e2e/cli/test_bench_clusters.py",
    "tests/e2e/cli/test_clusters.py",
    "tests/e2e/cli/test_haproxy.py",
    "tests/e2e/cli/test_real_",
    "tests/e2e/cli/test_run_simulated.py",
    "tests/e2e/clients/",
    "tests/e2e/cluster/",
    "tests/e2e/model/etcd/",
    "tests/e2e/test_docs.py",
    "tests/simulation/test_replay.py::test_kubectl",
)
_BACKGROUND = (
    "tests/e2e/cli/test_fuzz.py::test_bad_input",
    "tests/e2e/cli/test_fuzz.py::test_repro",
    "tests/e2e/cli/test_fuzz.py::test_search",
    "tests/e2e/cli/test_run_simulated.py::test_determinism",
    "tests/e2e/cli/test_run_simulated.py::test_difference",
    "tests/e2e/cli/test_run_simulated.py::test_unsupported",
    "tests/e2e/test_docs.py::test_commands_of_the_page_work[fuzz]",
    "tests/e2e/test_docs.py::test_commands_of_the_page_work[read-a-report]",
    "tests/e2e/world/test_imports.py::test_command",
)
"""Like the tests outside `tests/e2e`, these start no cluster, and pass with a tenth of a core."""


def mark(item: pytest.Item) -> None:
    if item.nodeid.startswith(_SLOW) and not item.nodeid.startswith(_NOT_SLOW):
        item.add_marker(pytest.mark.slow)
    if item.nodeid.startswith(_PROGRAM):
        item.add_marker(pytest.mark.program)
    if item.nodeid.startswith(_BACKGROUND) or not item.nodeid.startswith("tests/e2e/"):
        item.add_marker(pytest.mark.background)


def order(items: list[pytest.Item]) -> None:
    """Put the slow files last that need the whole machine. In a row, they seldom wait for a simulation to end."""
    last = {item.path for item in items if item.get_closest_marker("slow") and _needs_machine(item)}
    items.sort(key=lambda item: item.path in last)


def _needs_machine(item: pytest.Item) -> bool:
    return item.get_closest_marker("alone") is not None or hasattr(item.module, "passing_run")
