"""A comparison of two topologies: ten failures, three rounds and every operation group."""

from __future__ import annotations

from itertools import combinations_with_replacement

from ha.history.comparison import (
    ComparedRow,
    ComparedTopology,
    ComparisonResult,
    Difference,
    FailureRun,
    GroupOutage,
    MachinePairs,
    PairOutcome,
    Reliability,
    UndisturbedRun,
)
from ha.history.result import Machine, Window
from ha.report.text import GROUPS

ROUNDS = 3
REPAIRED_S = 4.0
NEED_STORE = ("write", "read", "rollout", "replacement")
CONTROL_PLANES = [f"control-plane-{i}" for i in (1, 2, 3)]
MEMBERS = [f"etcd-{i}" for i in (1, 2, 3)]
MACHINES = {"stacked-3": [*CONTROL_PLANES, "load-balancer"], "external-3": [*CONTROL_PLANES, *MEMBERS, "load-balancer"]}

FAILURES = {
    "Lose one control plane": ("kill-control-plane", (0.0, 0.0), (1, 1)),
    "Lose the etcd leader's machine": ("kill-etcd-leader", (0.18, 0.15), (1, -1)),
    "Lose two control planes": ("lose-two-control-planes", (None, 0.0), (2, 2)),
    "Lose a control plane and an etcd member": ("double-failure", (None, 0.2), (2, -1)),
    "Lose the etcd quorum": ("lose-quorum-and-recover", (None, None), (2, -2)),
    "Freeze the etcd leader's machine": ("pause-etcd-leader", (0.4, 3.2), (1, -1)),
    "Isolate the etcd leader's machine": ("isolate-etcd-leader", (0.35, 0.33), (1, -1)),
    "Slow disk on the etcd leader": ("slow-disk-on-leader", (0.0, 0.0), (1, -1)),
    "Restart the control planes one by one": ("rolling-restart", (0.22, 0.0), (3, 3)),
    "Power cut of all machines": ("cold-restart", (None, None), (6, 9)),
}
"""Experiment, longest outage of writes on both topologies (None: until repair), and machines hit (negative: etcd)."""


def outage(longest_s: float | None, group: str, layer: int) -> GroupOutage:
    """The outage of a group, a little longer in each round. Groups without the store only notice a power cut."""
    if longest_s == 0 or (group not in NEED_STORE and longest_s is not None):
        return GroupOutage(longest_s=0.0, until_repair=False, sent=200, failed=0)
    length_s = (REPAIRED_S + 0.3 if longest_s is None else longest_s) * (1 + 0.1 * layer)
    window = Window(0.01, 0.01 + length_s)
    return GroupOutage(longest_s=length_s, until_repair=longest_s is None, sent=200, failed=5, windows=[window])


def failure_run(title: str, topology: str, layer: int) -> FailureRun:
    experiment, lengths_s, hit = FAILURES[title]
    which = list(MACHINES).index(topology)
    pool = MEMBERS if hit[which] < 0 else CONTROL_PLANES
    longest_s = lengths_s[which]
    return FailureRun(
        round=layer,
        topology=topology,
        experiment=experiment,
        seed=layer + 1,
        verdict="pass",
        reason="The history is linearizable.",
        machines=pool[: abs(hit[which])],
        faults=[Window(0.0, REPAIRED_S)],
        outages={group: outage(longest_s, group, layer) for group in GROUPS},
        recovery_s={"load_balancer_detection": 0.3 + 0.1 * layer, "scheduler_takeover": 1.5, "raft_election": 0.2},
        redundant_s=0.5,
        took_s=9.0,
        directory=f"round-{layer + 1}/{experiment}-on-{topology}",
    )


def machine_pairs(topology: str) -> MachinePairs:
    def works(pair: tuple[str, str]) -> dict[str, bool]:
        lost = set(pair)
        members = CONTROL_PLANES if topology == "stacked-3" else MEMBERS
        reads = "load-balancer" not in lost
        return {"cached-read": reads, "write": reads and len(lost.intersection(members)) < 2}

    names = MACHINES[topology]
    outcomes = [PairOutcome(machines=pair, works=works(pair)) for pair in combinations_with_replacement(names, 2)]
    return MachinePairs(topology=topology, machines=names, outcomes=outcomes)


def comparison() -> ComparisonResult:
    names = list(MACHINES)
    return ComparisonResult(
        name="stacked-or-external",
        question="What does each failure cost?",
        topologies=[
            ComparedTopology(name="stacked-3", etcd="stacked", machines={"control-plane": 3, "load-balancer": 1}),
            ComparedTopology(
                name="external-3", etcd="external", machines={"control-plane": 3, "etcd": 3, "load-balancer": 1}
            ),
        ],
        rows=[
            ComparedRow(title=title, experiments=dict.fromkeys(names, experiment))
            for title, (experiment, _, _) in FAILURES.items()
        ],
        rounds=ROUNDS,
        runs=[failure_run(title, name, layer) for layer in range(ROUNDS) for title in FAILURES for name in names],
        undisturbed=[
            UndisturbedRun(
                round=layer,
                topology=name,
                per_s={"read": 200.0, "write": 400.0},
                p50_ms={"read": 23.0, "write": 24.0},
                p99_ms={"read": 52.0, "write": 53.0},
                memory_bytes=300 << 20,
            )
            for layer in range(ROUNDS)
            for name in names
        ],
        differences=[
            Difference(title="Lose two control planes", group="write", median_s=-4.7, low_s=-5.2, high_s=-4.3),
            Difference(title="Lose the etcd leader's machine", group="write", median_s=-0.03, low_s=-0.08, high_s=0.02),
            Difference(title="Freeze the etcd leader's machine", group="write", median_s=3.1, low_s=2.7, high_s=3.4),
        ],
        pairs=[machine_pairs(name) for name in names],
        reliability=[
            Reliability(topology=name, group=group, probability=1e-5, down_s_per_year=315, simulated_s_per_year=320)
            for name in names
            for group in ("write", "cached-read")
        ],
        machine_down=0.0018,
        repair_s=14400,
        world="real",
        engine="etcd",
        timings="fast",
        timings_s={"etcd_election": 0.1},
        pace=0.5,
        machine=Machine(system="Linux", cores=2, memory_bytes=8 << 30, python="3.11"),
        versions={"etcd": "3.5.1"},
        commit="0123456789ab",
        started="2026-01-01T00:00:00Z",
        duration_s=600,
        run_dir="/runs/x",
        repeat="uv run ha compare stacked-3 external-3 --engine etcd",
    )
