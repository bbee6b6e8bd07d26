from __future__ import annotations

import pytest
from msgspec.structs import replace

from ha.cluster import final
from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.history.result import Result
from ha.selftest.mutants import registry
from ha.spec import Checker, Experiment, Fault, MutantName, Scenario, Target, Topology, Workload
from ha.spec.load import load_topology

VISIBLE = {"precondition-dropped"}
"""Mutants that show without a fault, because of a race between clients."""


_ETCD, _STACKED = (
    replace(shape, timings=replace(shape.timings, etcd_heartbeat=0.05, etcd_election=0.25, container_backoff_max=1.0))
    for shape in (load_topology(name, behaviour="hardened") for name in ("etcd-3", "stacked-3"))
)
_COMPACTING = replace(
    _ETCD, etcd=replace(_ETCD.etcd, snapshot_count=4), timings=replace(_ETCD.timings, client_timeout=2.0)
)
_CREATE = Workload(type="create", clients=2, rate_per_s=20)
_PUT = Workload(type="put", clients=2, rate_per_s=20)


def _run(
    mutant: MutantName | None,
    topology: Topology,
    workloads: list[Workload],
    *faults: Fault,
    seed: int = 1,
    monitors: bool = False,
    hiccups: bool = False,
    duration_s: float = 3,
) -> Result:
    experiment = Experiment(
        name="e",
        claim="c",
        topologies=[topology.name],
        duration_s=duration_s,
        workloads=workloads,
        faults=[*faults],
        observe_s=0.2,
        internals=["monitors", "hiccups"] if hiccups else ["monitors"] if monitors else [],
    )
    scenario = Scenario(name="s", topology=topology, experiment=experiment, world="sim", mutant=mutant)
    return run_scenario(KUBERNETES, scenario, seed=seed)[0].result


@pytest.mark.parametrize("name", sorted(registry().keys() - VISIBLE))
def test_a_mutant_does_not_show_without_faults(name: MutantName) -> None:
    is_of_store = registry()[name].component in ("raft", "etcd")
    result = _run(name, _ETCD if is_of_store else _STACKED, [_PUT if is_of_store else _CREATE], duration_s=1)
    assert result.verdict == "pass", result.reason


_LEADER, _ONE = Target(select="etcd-leader"), Target(select="etcd", take="one")
_STORE = [Workload(type="store", clients=24, rate_per_s=50, keys=3), Workload(type="watch", clients=3)]
_FEW = [replace(_STORE[0], clients=6), _STORE[1]]
_BURSTS = [Workload(type="put", clients=3, rate_per_s=8, batch=128), Workload(type="watch", clients=1)]
_API = [Workload(type="register", clients=24, rate_per_s=20, keys=1, reads="get-and-list")]
_CHURN = [*_API, Workload(type="churn", rate_per_s=0.1)]
_QUERY = Workload(type="query", rate_per_s=15)
_CUT = Fault(fault="partition", target=_LEADER, at_s=0.5, for_s=0.5, every_s=0.8)
_REFUSALS = [replace(_CUT, fault="refuse", target=side) for side in (_LEADER, Target(select="etcd-followers"))]
_RESET = Fault(fault="reset", target=_LEADER, at_s=0.525, every_s=0.8)
_AWAY = Fault(fault="partition", target=Target(select="etcd-1"), at_s=0.1, for_s=2.0)
_DEAF = replace(_CUT, target=_ONE, source=Target(select="etcd"), direction="inbound", for_s=1.5, every_s=None)
_SLOW = Fault(fault="delay", target=_ONE, at_s=0.1, latency_s=0.02)
_LAG = replace(_CUT, target=Target(select="etcd-followers", take="one"), at_s=0.35, for_s=0.15)
_PAUSED = Fault(fault="pause", target=Target(select="scheduler-leader"), at_s=0.3, for_s=2.6)
_SKEW = Fault(fault="clock-offset", target=Target(select="scheduler-leader"), at_s=0.1, offset_s=-30)
_POWER_CUT = Fault(fault="kill", target=_ONE, at_s=1.0, for_s=0.2)
_CONDITIONS: dict[MutantName, tuple[Checker, list[Workload], list[Fault]]] = {
    "bound-twice": ("monitors", _API, [_PAUSED]),
    "degraded-connections-kept": ("monitors", _API, [replace(_DEAF, for_s=2.4)]),
    "memory-not-summed": ("monitors", _CHURN, []),
    "relabelled-object-stays": ("monitors", [_CREATE, _QUERY], []),
    "unknown-outcome-unavailable": ("monitors", _API, [_DEAF]),
    "forget-vote": ("monitors", [_PUT], [_POWER_CUT]),
    "incarnation-not-counted": ("monitors", [_PUT], [_POWER_CUT]),
    "lease-not-extended": ("monitors", _FEW, [_CUT]),
    "skip-fsync": ("monitors", [_PUT], []),
    "stale-read": ("monitors", _FEW, []),
    "torn-tail-kept": ("monitors", [_PUT], [Fault(fault="torn-write", target=_ONE, at_s=0.5, for_s=0.2)]),
    "unsynced-entries-counted": ("monitors", [_PUT], []),
    "version-forgotten": ("monitors", _FEW, [_POWER_CUT]),
    "bound-pods-forgotten": ("pods", _CHURN, [_PAUSED]),
    "count-stops-at-limit": ("store-model", _STORE, []),
    "deposed-leader-expires": ("leases", _FEW, [_CUT]),
    "election-by-wall-clock": ("takeovers", _API, [_SKEW]),
    "inherited-lease-immortal": ("leases", _FEW, [_CUT]),
    "key-stays-attached": ("store-model", _FEW, []),
    "limit-counts-deleted-keys": ("store-model", _STORE, []),
    "list-from-stale-cache": ("linearizability", _API, [_DEAF]),
    "old-connections-kept": ("ejection", _API, [_PAUSED]),
    "read-before-first-commit": ("store-model", _STORE, [_CUT, _LAG, _SLOW]),
    "read-index-of-old-round": ("store-model", _STORE, [*_REFUSALS, _RESET]),
    "slow-watcher-skips": ("watch-guarantees", _BURSTS, [_AWAY]),
    "snapshot-forgets-lease-keys": ("convergence", _FEW, [_DEAF]),
    "snapshot-forgets-sessions": ("store-model", _STORE, [_DEAF]),
    "snapshot-skips-watchers": ("watch-guarantees", _STORE, [replace(_AWAY, fault="pause", for_s=1.6)]),
    "stale-transaction": ("store-model", _STORE, [_DEAF]),
    "unknown-outcome-refused": ("store-model", _STORE, [_DEAF]),
    "unknown-outcome-retried": ("linearizability", _API, [replace(_DEAF, for_s=0.75, every_s=1.0)]),
    "unready-endpoints": ("endpoints", _CHURN, []),
}
"""The checker that reports a mutant, and the clients and faults that it needs."""


@pytest.mark.parametrize("name", _CONDITIONS)
def test_a_checker_reports_a_mutant(name: MutantName, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(final, "LIMIT_S", 1.0)
    checker, workloads, faults = _CONDITIONS[name]
    topology = _STACKED if workloads[0] in (*_API, _CREATE) else _ETCD if workloads == _BURSTS else _COMPACTING
    for seed in range(40):  # the first or second one usually shows it
        result = _run(name, topology, workloads, *faults, seed=seed, monitors=checker == "monitors")
        if checker in result.convicted_by:
            return
    pytest.fail(f"not reported by {checker}: {result.reason}")


@pytest.mark.parametrize(
    ("name", "workloads", "faults"),
    [
        ("count-stops-at-limit", [_PUT, _QUERY], []),
        ("read-before-first-commit", _STORE, [_CUT, _SLOW]),
        ("unready-endpoints", _CHURN, []),
        ("proxy-uses-unready", _CHURN, []),
        ("expired-lease-renewed", [_PUT, replace(_QUERY, clients=12, rate_per_s=40)], []),
    ],
)
def test_a_monitor_also_reports_a_mutant(
    name: MutantName, workloads: list[Workload], faults: list[Fault], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(final, "LIMIT_S", 1.0)
    result = _run(name, _STACKED if workloads == _CHURN else _ETCD, workloads, *faults, monitors=True)
    assert "monitors" in result.convicted_by


@pytest.mark.parametrize("mutant", [None, "skip-fsync", "stale-read"])
def test_the_monitors_also_check_the_upstream_behaviour(mutant: MutantName | None) -> None:
    restart = Fault(fault="restart", target=_LEADER, at_s=1.2)
    topology = replace(_ETCD, behaviour="upstream")
    result = _run(mutant, topology, _FEW, replace(_CUT, every_s=None), restart, monitors=True, duration_s=2)
    assert "monitors" in result.convicted_by if mutant else result.verdict == "pass", result.reason


@pytest.mark.parametrize("mutant", [None, "binding-forgotten", "list-after-cache-timeout"])
def test_hiccups_show_only_a_mutant(mutant: MutantName | None) -> None:
    result = _run(mutant, _STACKED, _CHURN, hiccups=True, duration_s=1)
    assert "monitors" in result.convicted_by if mutant else result.verdict == "pass", result.reason


def test_no_checker_reports_churn_and_lists_without_a_mutant() -> None:
    result = _run(None, _STACKED, [*_API, _CREATE, _QUERY, Workload(type="churn")], _PAUSED, monitors=True)
    assert result.verdict == "pass", result.reason


@pytest.mark.parametrize(("mutant", "checkers"), [(None, []), ("eviction-never-comes", ["monitors"])])
def test_a_monitor_reports_an_eviction_that_is_never_planned(mutant: MutantName | None, checkers: list[str]) -> None:
    lost = Fault(fault="kill", target=Target(select="worker-1"), at_s=0.1, for_s=6.5)
    result = _run(mutant, _STACKED, [Workload(type="deployment", replicas=3)], lost, monitors=True, duration_s=7)
    assert result.convicted_by == checkers, result.reason
