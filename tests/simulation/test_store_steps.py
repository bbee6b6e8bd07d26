"""The steps for backups and the quota, under monitors, with and without their mutants."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from ha.cluster import final
from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.history import StepEvent
from ha.history.result import Result
from ha.spec import Conviction, Expect, Experiment, MutantName, Scenario, Target, Workload
from ha.spec.kubernetes.engine_fields import EtcdSettings
from ha.spec.load import load_topology
from ha.spec.steps import Step

_ETCD = load_topology("etcd-3")
_ETCD = replace(_ETCD, etcd=replace(_ETCD.etcd, snapshot_count=4))
_PUT = Workload(type="put", clients=2, rate_per_s=20)
_STORE = Workload(type="store", clients=6, rate_per_s=60, keys=3)
_ALL, _FIRST = Target(select="etcd"), Target(select="etcd-1")
_WAIT, _COMPACT, _DISARM = Step(step="wait"), Step(step="compact"), Step(step="disarm-alarm")
_SAVE, _FILL = Step(step="save-snapshot", after_s=0.8), Step(step="fill-store", at_s=0.2)
_RESTORE = Step(step="restore-snapshot", after_s=0.3, timeout_s=5)
_BUMP = replace(_RESTORE, bump_revision=10**9)
_RESTART = Step(step="restart", target=replace(_FIRST, component="etcd"), after_s=0.5)
_DEFRAGMENT = Step(step="defragment", target=_ALL, after_s=0.5)


def _run(
    workload: Workload, steps: list[Step], mutant: MutantName | None = None, violation: Conviction | None = None
) -> tuple[Result, list[StepEvent]]:
    experiment = Experiment(
        name="e",
        claim="c",
        topologies=[_ETCD.name],
        duration_s=1,
        workloads=[workload],
        faults=[],
        steps=steps,
        etcd=EtcdSettings(quota_bytes=500_000),
        observe_s=0.2,
        internals=["monitors"],
        expect=Expect(violation=violation),
    )
    scenario = Scenario(name="s", topology=_ETCD, experiment=experiment, world="sim", mutant=mutant)
    run = run_scenario(KUBERNETES, scenario, seed=1)[0]
    return run.result, [event for event in run.events if isinstance(event, StepEvent)]


@pytest.mark.parametrize("restore", [_RESTORE, _BUMP])
def test_a_restore_loses_only_the_writes_since_its_snapshot(restore: Step) -> None:
    result, (save, restored, _) = _run(_PUT, [_SAVE, restore, _WAIT])
    assert result.verdict == "pass", result.reason
    assert result.repair is not None
    assert result.repair.loss is not None
    assert "abandoned-history" not in [claim.checker for claim in result.claims]  # puts cannot show it
    (rollback,) = result.repair.rollbacks
    assert [one["revision"] for one in save.evidence.values()] == [rollback.kept_revision]  # type: ignore[index]
    assert min(write.revision for write in result.repair.loss.shown) == rollback.kept_revision + 1
    revision = rollback.kept_revision + (restore.bump_revision or 0)
    assert restored.evidence["new cluster"] == {"members": _ETCD.names("etcd"), "revision": revision}


def test_an_abandoned_history_that_no_workload_can_show_is_inconclusive() -> None:
    result, _ = _run(_PUT, [_SAVE, _RESTORE], violation=Conviction(by="abandoned-history"))
    assert result.verdict == "inconclusive", result.reason


def test_a_snapshot_of_an_abandoned_history_can_be_restored() -> None:
    saves = [replace(_SAVE, name=name, after_s=0.3) for name in ("first", "second")]
    restores = [replace(_RESTORE, snapshot=name) for name in ("first", "second")]
    result, _ = _run(_PUT, [*saves, *restores, _WAIT])
    assert result.verdict == "pass", result.reason


def test_the_monitors_follow_a_cluster_that_is_forced_from_a_member_that_is_behind() -> None:
    stop = Step(step="stop", target=replace(_FIRST, component="etcd"), at_s=0.3)
    others = [Step(step="stop", target=Target(select=node), after_s=0.2) for node in ("etcd-2", "etcd-3")]
    force = Step(step="force-new-cluster", target=_FIRST)
    lead = Step(step="move-leader", target=Target(select="etcd-2"))  # an election would leave no time for a write
    result, _ = _run(_PUT, [lead, stop, *others, replace(stop, step="start"), force])
    assert result.verdict == "pass", result.reason
    assert result.repair is not None
    assert result.repair.loss is not None
    assert result.repair.loss.writes > 0


def test_writes_resume_after_the_repair_of_a_full_store() -> None:
    result, (fill, *_) = _run(_PUT, [_FILL, _RESTART, _COMPACT, _DEFRAGMENT, _DISARM, _WAIT])
    assert result.verdict == "pass", result.reason
    assert "NOSPACE" in str(fill.evidence)


def test_the_alarm_returns_without_a_defragmentation() -> None:
    result, _ = _run(_PUT, [_FILL, _COMPACT, _DISARM, replace(_WAIT, after_s=0.5, timeout_s=1)])
    assert result.verdict == "fail"
    assert "database space exceeded" in result.reason


def test_more_data_than_the_quota_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(final, "LIMIT_S", 1.0)
    result, (event,) = _run(_PUT, [replace(_FILL, size_bytes=600_000)])
    assert result.verdict == "fail"
    assert "database space exceeded" in (event.error or "")


_ONE_STAYS_FULL = [replace(_DEFRAGMENT, target=Target(select=node), after_s=0) for node in ("etcd-1", "etcd-2")]
_LARGE_WRITE = replace(_FILL, target=_FIRST, size_bytes=140_000)
_CONDITIONS: dict[MutantName, tuple[Workload, list[Step]]] = {
    "restore-revives-deleted-keys": (_PUT, [_SAVE, _BUMP]),  # the check of readiness has deleted a key
    "restore-forgets-ttls": (_STORE, [_SAVE, _RESTORE]),
    "snapshot-forgets-alarms": (_PUT, [_FILL, _COMPACT, _DEFRAGMENT, _RESTART, replace(_DISARM, after_s=2)]),
    "full-member-skips-writes": (_PUT, [_FILL, _COMPACT, *_ONE_STAYS_FULL, _DISARM, _LARGE_WRITE]),
}


@pytest.mark.parametrize("name", _CONDITIONS)
def test_a_monitor_reports_a_mutant(name: MutantName, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(final, "LIMIT_S", 1.0)
    assert "monitors" in _run(*_CONDITIONS[name], name)[0].convicted_by
