"""Verdicts on a recorded restore: 20 creations, of which the snapshot has 10, and 10 more afterwards."""

from __future__ import annotations

import json
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from ha.check import claims
from ha.check.causes import step_causes
from ha.check.redundancy import redundant_at_s
from ha.check.repair import measure, writes_possible_s
from ha.cli.main import main
from ha.cluster.plan import plan
from ha.cluster.system import KUBERNETES
from ha.experiment.judge import judge
from ha.experiment.recording import Recording
from ha.experiment.run import Observed
from ha.history import (
    CacheSample,
    ComponentExit,
    Event,
    MemberDigests,
    MemberHash,
    MemberSample,
    MembersChange,
    Operation,
    PodChange,
    Rollback,
    StepEvent,
)
from ha.history.jsonl import encode_line
from ha.history.result import Run, Unavailability, Window
from ha.spec import Bound, Conviction, CountBound, Expect, Experiment, Scenario, Step, Workload
from ha.spec.expect import LossBounds, RepairBounds
from ha.spec.load import load_topology
from ha.spec.steps import MACHINE_LIMIT
from tests.unit.check.ops import create, read, unknown

NODE = "control-plane-1"
OLD = [create(f"o{i}", f"o{i}", 10 + i, 1 + i / 10, 1.01 + i / 10, workload="create") for i in range(20)]
NEW = [create(f"n{i}", f"n{i}", 20 + i, 4 + i / 10, 4.01 + i / 10, workload="create") for i in range(10)]
HANGING = unknown("create", "h", "h", 3.0, 4.0, workload="create")
FINAL = [
    *(read(one.key, one.value, one.revision, 10.0, 10.1) for one in [*OLD[:10], *NEW]),
    *(read(one.key, None, 0, 10.0, 10.1) for one in OLD[10:]),
]
SAVE = StepEvent(at_s=1.95, index=0, step="save-snapshot", nodes=[NODE], took_s=0.01)
RESTORE = StepEvent(at_s=2.95, index=1, step="restore-snapshot", nodes=[NODE], took_s=1.0)
ROLLBACK = Rollback(at_s=3.0, until_s=3.1, cause="restore-snapshot", kept_revision=19)
SAMPLES = [MemberHash(at_s=11.0, member=NODE, revision=29, hash=7), CacheSample(at_s=11.0, node=NODE, objects=30)]
STALE = CacheSample(at_s=40.0, node=NODE, objects=30, behind={"o15": (25, 0)})


def judged(
    *more: Event,
    steps: Sequence[StepEvent] = (SAVE, RESTORE),
    final: Sequence[Operation] = FINAL,
    is_down: Sequence[str] = (),
    off: Sequence[str] = (),
    **expect: Any,
) -> Run:
    topology = load_topology("one-control-plane")
    experiment = Experiment(
        name="e",
        claim="It holds.",
        topologies=[topology.name],
        duration_s=4,
        workloads=[Workload(type="create")],
        faults=[],
        steps=[Step(step="save-snapshot"), Step(step="restore-snapshot")],
        expect=Expect(**expect),
    )
    recording = Recording(None)
    recording.operations += [*OLD, HANGING, *NEW, *final]
    recording.events += [*steps, ROLLBACK, *([] if is_down else SAMPLES), *more]
    nodes = {NODE: "127.0.0.1", "worker-1": "127.0.0.2", "worker-2": "127.0.0.3"}
    observed = Observed(
        nodes=plan(topology, nodes, cluster_token="t").records(),
        ready_s=0.5,
        load_start_s=1.0,
        load_end_s=5.0,
        not_recovered="it is not ready" if is_down else None,
        down=list(is_down),
        off=list(off),
        final_reads=list(final),
    )
    scenario = Scenario(name="s", topology=topology, experiment=experiment)
    started = datetime(2026, 1, 2, tzinfo=UTC)
    return judge(KUBERNETES, scenario, observed, recording, seed=7, started=started, world="sim", repeat="")


async def test_the_writes_after_the_snapshot_are_the_reported_loss() -> None:
    run = judged()
    result, repair = run.result, run.result.repair
    assert (result.verdict, result.checks.lost_writes, result.down) == ("pass", 0, [])
    assert repair is not None
    assert repair.loss is not None
    assert [write.key for write in repair.loss.shown] == [one.key for one in OLD[10:]]
    assert (repair.loss.writes, repair.loss.uncertain, repair.loss.is_verified) == (10, 0, True)
    assert (repair.loss.span_s, repair.steps_s, repair.writes_s) == pytest.approx((0.9, 1.0, 1.06))
    assert step_causes(run, "write", result.unavailability["write"].windows[0]) == [RESTORE]


@pytest.mark.parametrize(
    ("expect", "failed"),
    [
        ({"lost": LossBounds(writes=CountBound(at_least=10, at_most=10), span=Bound(at_most_s=1))}, []),
        ({"lost": LossBounds(writes=CountBound(at_most=9))}, ["loss"]),
        ({"lost": LossBounds(span=Bound(at_least_s=1))}, ["loss"]),
        ({"repair": RepairBounds(steps=Bound(at_most_s=1.01), writes=Bound(at_most_s=2))}, []),
        ({"repair": RepairBounds(writes=Bound(at_most_s=1.01))}, ["repair"]),
    ],
)
async def test_limits_of_the_repair(expect: dict[str, Any], failed: list[str]) -> None:
    result = judged(**expect).result
    assert (result.verdict, result.convicted_by) == ("fail" if failed else "pass", failed)


@pytest.mark.parametrize("key", ["o9", "n3"])
async def test_any_other_loss_is_a_violation(key: str) -> None:
    result = judged(final=[read(key, None, 0, 10.0, 10.1) if one.key == key else one for one in FINAL]).result
    assert (result.verdict, result.convicted_by) == ("fail", ["linearizability", "durability"])
    assert result.checks.lost_writes == 1


@pytest.mark.parametrize(("second_s", "failed"), [(4.0, []), (2.5, ["leaders", "committed", "pods"])])
async def test_terms_logs_and_bindings_begin_again_after_a_rollback(second_s: float, failed: list[str]) -> None:
    events: list[Event] = []
    for at_s, name in ((2.0, "worker-1"), (second_s, "worker-2")):
        events += [
            MemberSample(at_s=at_s, member=name, node=name, reachable=True, term=2, leader=name),
            MemberDigests(at_s=at_s, member=NODE, digests={5: int(10 * at_s)}),
            PodChange(at_s=at_s, namespace="n", name="p", uid="u", node=name, phase="Running", ready=True),
        ]
    assert judged(*events).result.convicted_by == failed


@pytest.mark.parametrize(("at_s", "failed"), [(3.0, []), (1.955, ["crash"]), (6.0, ["crash"])])
async def test_only_a_step_that_stops_processes_explains_an_exit(at_s: float, failed: list[str]) -> None:
    end = ComponentExit(at_s=at_s, node=NODE, process="etcd", pid=1, code=1, signal=None, cause="")
    assert judged(end).result.convicted_by == failed


async def test_an_added_member_must_converge() -> None:
    assert judged(MembersChange(at_s=4.0, voters=[NODE, "etcd-4"])).result.verdict == "inconclusive"
    assert judged(MembersChange(at_s=4.0, voters=[NODE], learners=["etcd-4"])).result.verdict == "pass"


def test_a_removed_member_no_longer_costs_redundancy() -> None:
    dead = MemberSample(at_s=1.0, member="b", node="b", reachable=False)
    assert redundant_at_s([MembersChange(at_s=0.0, voters=["a", "b"]), dead], 0.0) is None
    assert redundant_at_s([dead, MembersChange(at_s=5.0, voters=["a"])], 0.0) == 5.0


async def test_a_wrong_procedure_passes_only_with_its_damage_and_all_its_steps() -> None:
    violation = Conviction(by="abandoned-history")
    assert judged(STALE).result.convicted_by == ["abandoned-history", "watch-cache"]
    assert judged(STALE, violation=violation).result.verdict == "pass"
    assert judged(STALE, conviction=violation).result.verdict == "pass"
    assert judged(violation=violation).result.verdict == "fail"
    failed = replace(RESTORE, outcome="timeout", error="no leader")
    assert judged(STALE, steps=[SAVE, failed], violation=violation).result.verdict == "fail"
    assert judged(STALE, steps=[SAVE], violation=violation).result.verdict == "inconclusive"
    assert judged(STALE, violation=violation, lost=LossBounds(writes=CountBound(at_most=0))).result.verdict == "fail"


@pytest.mark.parametrize(
    ("expected", "down", "verdict"),
    [
        (["cluster"], ["cluster", f"{NODE}/etcd"], "pass"),
        (["cluster"], [], "fail"),
        (["cluster"], ["worker-1/kubelet"], "fail"),
        (["kubelet"], ["worker-1/kubelet", "worker-2/kubelet"], "pass"),
        (["worker-1"], ["worker-1/kubelet", "worker-2/kubelet"], "fail"),
        ([], ["cluster"], "fail"),
    ],
)
async def test_what_stays_down_must_be_what_is_expected(expected: list[str], down: list[str], verdict: str) -> None:
    result = judged(is_down=down, down=expected, final=[] if "cluster" in down else FINAL).result
    assert (result.verdict, result.down) == (verdict, down)


@pytest.mark.parametrize(("expected", "verdict"), [("worker-1", "pass"), ("worker-2", "fail"), ("kubelet", "fail")])
async def test_a_node_that_is_off_is_down_only_by_its_name(expected: str, verdict: str) -> None:
    assert judged(off=["worker-1"], down=[expected]).result.verdict == verdict


async def test_a_cluster_that_serves_must_be_read_back() -> None:
    assert judged(is_down=["worker-1/kubelet"], down=["worker-1"], final=[]).result.verdict == "inconclusive"


async def test_expected_damage_excuses_no_further_component_that_is_down() -> None:
    down, violation = ["worker-1/kubelet", "worker-2/kubelet"], Conviction(by="abandoned-history")
    assert judged(STALE, is_down=down, down=["kubelet"], violation=violation).result.verdict == "pass"
    assert judged(STALE, is_down=down, down=["worker-1"], violation=violation).result.verdict == "fail"


@pytest.mark.parametrize(("pause", "held"), [((2.0, 6.0), None), ((0.0, 2.0), True), ((5.0, 9.0), True)])
def test_a_repair_without_a_due_write_does_not_keep_a_limit(pause: tuple[float, float], *, held: bool | None) -> None:
    writes = Unavailability(longest_s=0.0, total_s=0.0, unobserved=[Window(*pause)])
    found = measure([SAVE, RESTORE], 2, [], writes, [], is_verified=True)
    expect = Expect(repair=RepairBounds(writes=Bound(at_most_s=0.1)))
    assert [one.held for one in claims.evaluate_repair(expect, found, 0.0, writes_possible_s(found, writes))] == [held]


@pytest.mark.parametrize(("fault_s", "steps_s"), [(0.96, 1.0), (3.0, 0.01)])
def test_a_fault_after_the_last_step_does_not_begin_the_repair(fault_s: float, steps_s: float) -> None:
    found = measure([SAVE], 1, [fault_s], None, [], is_verified=True)
    assert found is not None
    assert found.steps_s == pytest.approx(steps_s)


async def test_what_could_not_be_read_is_not_observed() -> None:
    result = judged(is_down=["cluster"], down=["cluster"], final=[]).result
    unobserved = {claim.checker for claim in result.claims if claim.held is None}
    assert unobserved == {"abandoned-history", "convergence", "watch-cache", "pods"}
    assert result.checks.lost_writes is None
    assert "Not observed: durability" in result.reason
    limited = judged(is_down=["cluster"], down=["cluster"], final=[], lost=LossBounds(writes=CountBound(at_most=99)))
    assert limited.result.verdict == "inconclusive"


@pytest.mark.parametrize(
    ("events", "code"),
    [
        (encode_line(SAVE) + encode_line(ROLLBACK), 0),
        (encode_line(replace(ROLLBACK, kept_revision=21)), 1),
        (b"", 1),
        (b'{"event": "rollback", "at_s": "soon"}\n', 2),
    ],
)
def test_ha_check_reads_the_rollbacks_of_the_run(
    events: bytes, code: int, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    history = [replace(one, client=number) for number, one in enumerate([*OLD, HANGING, *NEW, *FINAL])]
    (tmp_path / "history.jsonl").write_bytes(b"".join(map(encode_line, history)))
    (tmp_path / "events.jsonl").write_bytes(events)
    assert main(["check", str(tmp_path / "history.jsonl"), "--json", "--svg", str(tmp_path / "x.svg")]) == code
    assert len(json.loads(capsys.readouterr().out)["histories"]) == (code != 2)


async def test_expected_damage_does_not_excuse_what_else_is_down() -> None:
    violation, down = Conviction(by="abandoned-history"), ["worker-1/kubelet", "worker-2/kubelet"]
    assert judged(STALE, is_down=down, down=["kubelet"], violation=violation).result.verdict == "pass"
    assert judged(STALE, is_down=down, down=["worker-1"], violation=violation).result.verdict == "fail"


async def test_a_limit_of_the_machine_leaves_only_violations_of_safety() -> None:
    steps = [SAVE, replace(RESTORE, outcome="failed", error="it is mounted noexec", evidence={MACHINE_LIMIT: ""})]
    assert judged(steps=steps, final=[], is_down=["cluster"]).result.verdict == "inconclusive"
    result = judged(steps=steps, final=[read("o1", None, 0, 1.5, 1.6)], is_down=["cluster"]).result
    assert (result.verdict, result.convicted_by[0]) == ("fail", "linearizability")
    assert {"repair", "ready"}.isdisjoint(result.convicted_by)
    assert any("noexec" in note for note in result.notes)
