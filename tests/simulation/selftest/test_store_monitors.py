"""Each rule about the store and about causes in consensus reports a generated bug, in a case without a search."""

from __future__ import annotations

import pytest

from ha.compare.pool import call_in_fork
from ha.fuzz import tree, trial
from ha.fuzz.cases import draw_root
from ha.fuzz.drills import draw_drills
from ha.fuzz.paths import Path
from ha.fuzz.tasks import BROAD, REPAIR, Space
from ha.selftest.mutants.generated import mutated, mutations
from ha.spec.load import load_topology
from ha.world.sim import watchdog

_SPACE = Space(topology=load_topology("etcd-3"), behaviour="hardened")


def _drills(position: int) -> list[Path]:
    return list(draw_drills(draw_root(_SPACE, 50 + position)))


def test_the_store_passes_its_drills() -> None:
    (queries,), repairs = _drills(BROAD), _drills(REPAIR)
    assert trial.heal(None, queries).kinds == []
    assert {trial.heal(None, repair).verdict for repair in repairs} == {"pass"}


def test_drills_do_not_count_as_healed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tree, "_BUDGET", 0)
    explored = call_in_fork(lambda: tree.explore(draw_root(_SPACE, 50 + BROAD), 0, lambda: False))
    assert (len(explored.cases), explored.healed, explored.inconclusive) == (2, 0, 0)


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("etcd/service.py:EtcdService.put:drop:1", "PutRequest"),
        ("etcd/txn.py:_is_satisfied:bound:1", "with the result"),
        ("etcd/mvcc.py:Store._trim:drop:4", "wrong versions"),
        ("etcd/service.py:EtcdService.lease_time_to_live:negate:2", "LeaseInfo"),
        ("etcd/watch_stream.py:_results:negate:1", "split"),
        ("raft/elections.py:Elections.draw_election_timeout:negate:1", "election timeout"),
        ("raft/replica.py:Replica.propose:drop:5", "caller is gone"),
        ("raft/replica.py:Replica.read_barrier:drop:3", "without any fault"),
        ("etcd/watch_stream.py:WatchStream.run:drop:3", "never waits"),
    ],
)
def test_the_query_drill_reports_a_generated_bug(name: str, reason: str) -> None:
    with mutated(mutations()[name]):
        result = trial.heal(None, *_drills(BROAD))
    assert result.kinds
    assert reason in result.reason


def test_a_step_that_never_ends_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    def run() -> str:
        watchdog.watch_steps()
        with mutated(mutations()["etcd/watch_stream.py:WatchStream._create:negate:6"]):
            return trial.heal(None, *_drills(BROAD)).reason

    monkeypatch.setattr(watchdog, "_PERIOD_S", 0.2)
    assert "does not end" in call_in_fork(run)
