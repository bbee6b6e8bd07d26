"""Which tests are slow, and which need another program. ``pytest`` without a path, -m or -k runs neither kind.

The tables mark whole directories and files, by the beginning of a test's id. Elsewhere, mark the test itself.
"""

from __future__ import annotations

import pytest

QUICK = "not slow and not program"
"""The marker expression of the README's command. `.ci/run` and `.ci/release` share its complement."""

_SLOW = (
    "tests/e2e/",
    "tests/properties/test_bit_flips.py::test_any_flipped_bit",
    "tests/properties/test_checker_mutants.py",
    "tests/properties/test_counterexamples.py::test_every_violation_with_revisions",
    "tests/properties/test_etcd_messages.py::test_message_round_trips",
    "tests/properties/test_fuzz_cases.py::test_cases_vary",
    "tests/properties/test_linearizability_against_brute_force.py::test_verdict_on_histories_with_revisions",
    "tests/properties/test_raft_chaos.py",
    "tests/properties/test_scenario_files.py::test_any_scenario",
    "tests/properties/test_scenario_files.py::test_the_catalogue",
    "tests/properties/test_spec_files.py",
    "tests/properties/test_store_model.py",
    "tests/properties/test_typed_objects.py",
    "tests/release/",
    "tests/simulation/",
    "tests/unit/bench/test_release.py",
    "tests/unit/custom/test_combinations.py",
    "tests/unit/custom/test_promises.py",
    "tests/unit/custom/test_recovered.py",
    "tests/unit/spec/test_schema.py",
    "tests/unit/test_choices.py",
)
_NOT_SLOW = (
    "tests/e2e/cli/test_install.py::test_kubernetes",
    "tests/e2e/test_main_job.py",
    "tests/e2e/world/test_external_programs.py",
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
    "tests/e2e/test_action.py",
    "tests/e2e/test_docs.py::test_commands_of_the_page_work[fuzz]",
    "tests/e2e/test_docs.py::test_commands_of_the_page_work[read-a-report]",
    "tests/e2e/test_macos.py",
    "tests/e2e/world/test_imports.py::test_command",
)
"""Like the tests outside `tests/e2e`, these start no cluster, and pass with a tenth of a core."""
_RELEASE = (
    # The project's own benchmarks, and the planted bugs that test its search.
    "tests/e2e/cli/test_bench_clusters.py",
    "tests/oracle/test_oracle.py::test_a_false_verdict",
    "tests/simulation/bench/test_simulations.py",
    "tests/simulation/selftest/test_mutants.py::test_a_checker_reports",
    "tests/simulation/selftest/test_mutants.py::test_a_monitor",
    "tests/simulation/selftest/test_mutants.py::test_a_mutant_does_not_show",
    "tests/simulation/selftest/test_rigs.py",
    "tests/simulation/selftest/test_store_monitors.py::test_the_query_drill",
    "tests/simulation/workload/test_chores.py",
    "tests/unit/bench/test_release.py",
    # Many drawn cases. The quick tests and the gate keep a few, or fixed ones.
    "tests/e2e/systems/test_drawn_stores.py",
    "tests/oracle/test_oracle.py::test_no_statement_is_false",
    "tests/properties/test_etcd_messages.py",
    "tests/properties/test_linearizability_against_brute_force.py::test_verdict_on_histories_with_revisions",
    "tests/properties/test_transactions_against_brute_force.py::test_times_and_registers_agree",
    "tests/properties/test_typed_objects.py",
    "tests/simulation/model/controlplane/test_random_objects.py",
    "tests/simulation/test_overlaps.py::test_every_pair",
    # Tutorials and examples.
    "tests/e2e/cli/test_programs.py::test_the_kopf_example",
    "tests/e2e/systems/test_redis_sentinel.py",
    "tests/e2e/test_docs.py::test_commands_of_the_page_work[etcdctl]",
    "tests/e2e/test_docs.py::test_commands_of_the_page_work[find-a-bug]",
    "tests/e2e/test_docs.py::test_commands_of_the_page_work[kubectl]",
    "tests/e2e/test_docs.py::test_commands_of_the_page_work[pods]",
    "tests/e2e/test_docs.py::test_commands_of_the_page_work[read-a-report]",
    "tests/e2e/test_docs.py::test_commands_of_the_page_work[write-an-experiment]",
    "tests/simulation/test_questions.py",
    "tests/simulation/test_stock_loses_writes.py",
    # Further versions, engines and platforms for a feature that the gate tests.
    "tests/e2e/cli/test_real_etcd.py",
    "tests/e2e/cli/test_real_kubernetes.py::test_pods_run",
    "tests/e2e/cli/test_real_members.py",
    "tests/e2e/cli/test_real_network.py::test_kubectl_and",
    "tests/e2e/cli/test_real_program_faults.py::test_a_partition_by_hand",
    "tests/e2e/cli/test_real_program_faults.py::test_links_between_the_real_programs_and_ours",
    "tests/e2e/clients/test_everyday.py",
    "tests/e2e/clients/test_python_clients.py",
    "tests/e2e/clients/test_write.py::test_helm_installs",
    "tests/e2e/compare/test_dask.py",
    "tests/e2e/fuzz/test_dask.py",
    "tests/e2e/model/balancer/test_virtual_ip.py",
    "tests/e2e/model/etcd/test_differential.py",
    "tests/e2e/model/etcd/test_membership.py",
    "tests/e2e/model/etcd/test_runbook.py::test_the_documented_disaster_recovery_works",
    "tests/e2e/model/etcd/test_sandbox.py::test_a_command_that_reaches_for_the_host_fails_and_changes_nothing[root]",
    "tests/e2e/systems/test_released_scenarios.py",
    "tests/e2e/test_docker_options.py::test_faults_reach",
    "tests/e2e/test_docker_options.py::test_the_profile_prevents",
    "tests/e2e/test_macos.py::test_simulations_are_compared",
    "tests/e2e/test_macos.py::test_the_search",
    # Long variants of a test in the gate.
    "tests/e2e/api/test_steps.py::test_the_clients_of_the_live_view",
    "tests/e2e/api/test_up.py::test_nothing_outlives",
    "tests/e2e/cli/test_clusters.py::test_cluster_dies_with_its_keeper",
    "tests/e2e/cli/test_clusters.py::test_one_of_two",
    "tests/e2e/cli/test_fuzz.py::test_repro_fails_again",
    "tests/e2e/cli/test_haproxy.py",
    "tests/e2e/cli/test_programs.py::test_a_program_that_does_not",
    "tests/e2e/cli/test_run.py::test_sigkill_leaves_no_process",
    "tests/e2e/cli/test_run.py::test_store_without_control_plane",
    "tests/e2e/cli/test_run_simulated.py::test_ctrl_c_ends",
    "tests/e2e/cli/test_run_simulated.py::test_repeat_command",
    "tests/e2e/clients/test_workloads.py::test_drain_respects",
    "tests/e2e/compare/test_short_rounds.py",
    "tests/e2e/fuzz/test_system.py::test_the_files_of_a_run",
    "tests/e2e/model/balancer/test_no_secrets.py",
    "tests/e2e/model/etcd/test_etcdctl.py::test_clients_continue",
    "tests/e2e/model/etcd/test_kubeadm_runbook.py",
    "tests/e2e/model/etcd/test_runbook.py::test_a_command_that_hangs",
    "tests/e2e/systems/test_changes.py::test_a_spare_is_judged",
    "tests/simulation/compare/test_comparison.py",
    "tests/simulation/determinism/test_seeds.py",
    "tests/simulation/experiment/test_liveness.py::test_a_load_balancer",
    "tests/simulation/model/controlplane/test_services.py",
    "tests/simulation/test_branching.py::test_a_tree",
    "tests/simulation/test_branching.py::test_processes_and_memory",
)
"""The gate leaves the slow tests among these to `.ci/release`. It must keep one of each fault, step, promise and
command."""


def mark(item: pytest.Item) -> None:
    if item.nodeid.startswith(_SLOW) and not item.nodeid.startswith(_NOT_SLOW):
        item.add_marker(pytest.mark.slow)
    if item.nodeid.startswith(_PROGRAM):
        item.add_marker(pytest.mark.program)
    if item.nodeid.startswith(_BACKGROUND) or not item.nodeid.startswith("tests/e2e/"):
        item.add_marker(pytest.mark.background)
    if item.nodeid.startswith((*_RELEASE, "tests/release/")) and item.get_closest_marker("slow"):
        item.add_marker(pytest.mark.release)


def order(items: list[pytest.Item]) -> None:
    """Put the slow files last that need the whole machine. In a row, they seldom wait for a simulation to end."""
    last = {item.path for item in items if item.get_closest_marker("slow") and _needs_machine(item)}
    items.sort(key=lambda item: item.path in last)


def _needs_machine(item: pytest.Item) -> bool:
    return item.get_closest_marker("alone") is not None or hasattr(item.module, "passing_run")
