"""The tests that need Linux, by the beginning of their id. Other systems skip them."""

from __future__ import annotations

import pytest

from ha.spec.platforms import IS_LINUX

_TESTS = (
    "tests/compatibility/",
    "tests/e2e/",
    "tests/release/",
    "tests/unit/bench/",
    "tests/unit/cli/test_chaos.py",
    "tests/unit/cli/test_fuzz_system.py",
    "tests/unit/cli/test_main.py",
    "tests/unit/cli/test_runs.py::test_only_idle_run_directories_are_pruned",
    "tests/unit/cli/test_step.py",
    "tests/unit/control/test_health.py",
    "tests/unit/control/test_local_clusters.py",
    "tests/unit/live/test_systems.py",
    "tests/unit/model/raft/test_journal.py",
    "tests/unit/spec/custom/test_system.py::test_options_of_kubernetes_are_refused",
    "tests/unit/spec/test_parameters.py::test_a_setting_that_would_not_apply_is_bad_input",
    "tests/unit/test_api.py::test_error_of_a_command_arrives_whatever_its_text",
    "tests/unit/test_gate.py",
    "tests/unit/world/real/",
    "tests/unit/world/test_flipped_files.py",
    "tests/unit/world/test_socket_polling.py",
)


def mark(item: pytest.Item) -> None:
    if not IS_LINUX and item.nodeid.startswith(_TESTS):
        item.add_marker(pytest.mark.skip(reason="needs Linux"))
