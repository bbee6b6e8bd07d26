"""The checkers against a store that is restored from snapshots: a dictionary, and copies of it.

The model knows which acknowledged writes each restore abandons. Requests overlap the restores, some get no response,
and a snapshot may come from a history that was abandoned since.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from random import Random

import pytest
from msgspec.structs import replace

from ha.check import data, repair, store_model
from ha.check.epochs import split
from ha.check.recorded_history import check_history
from ha.history import Operation, Rollback
from ha.history.columns import Columns
from ha.history.formats import History
from ha.history.store import Put, Range, StoreAnswer, Version
from tests.unit.check.ops import op
from tests.unit.check.store_ops import store_op

SEEDS = range(120)
DAMAGES = ("older snapshot", "kept write gone", "abandoned write stays", "later write gone")


@dataclass
class State:
    revision: int = 1
    keys: dict[str, Version] = field(default_factory=dict)
    writes: frozenset[str] = frozenset()
    """The values of all writes of its history."""

    def copy(self) -> State:
        return State(self.revision, dict(self.keys), self.writes)


class Model:
    def __init__(self, seed: int, *, is_store: bool, damage: str = "") -> None:
        self.random, self.is_store = Random(seed), is_store
        self.state, self.now_s = State(), 10.0
        self.operations: list[Operation] = []
        self.rollbacks: list[Rollback] = []
        self.acknowledged: set[str] = set()
        self.keys = {"a", "b"}
        self.snapshots: list[tuple[float, State, str]] = []
        """Each with its time, and the key of its last write."""
        rounds = self.random.randint(1, 3)
        for number in range(1, rounds + 1):
            self.load()
            key = self.marker()
            self.snapshots.append((self.now_s, self.state.copy(), key))
            abandoned = self.state.keys[self.marker()] if damage or self.random.random() < 0.7 else None
            self.load()
            self.restore(damage if number == rounds else "", abandoned)
        self.load()
        key = self.marker()
        if damage == "later write gone":
            del self.state.keys[key]
        self.now_s += 10
        self.final = [self.read(key) for key in sorted(self.keys)]

    def load(self) -> None:
        for _ in range(self.random.choice([0, 3, 15])):
            key = self.random.choice(["a", "b", f"k{len(self.operations)}"])
            if self.random.random() < 0.4:
                self.read(key)
            else:
                self.write(key, is_known=self.random.random() < 0.8)

    def marker(self) -> str:
        """Write a key once, far from any restore."""
        self.now_s += 10
        self.write(key := f"m{len(self.operations)}", is_known=True)
        self.now_s += 10
        return key

    def times(self) -> tuple[float, float]:
        self.now_s += 0.1
        before_s, after_s = (self.random.choice([0.01, 0.01, 0.3, 2.0]) * self.random.random() for _ in range(2))
        return self.now_s - before_s, self.now_s + after_s

    def write(self, key: str, *, is_known: bool) -> None:
        state, value, (start_s, end_s) = self.state, f"v{len(self.operations)}", self.times()
        self.keys.add(key)
        if is_known or self.random.random() < 0.5:
            state.revision += self.random.randint(1, 2)  # others write too
            old = state.keys.get(key, Version(key, "", state.revision, 0, 0))
            state.keys[key] = replace(old, value=value, mod_revision=state.revision, version=old.version + 1)
            state.writes |= {value}
        self.acknowledged |= {value} if is_known else set()
        if self.is_store:
            made = store_op(Put(key, value), start_s, end_s, StoreAnswer(state.revision) if is_known else None)
        else:
            outcome, revision = ("ok", state.revision) if is_known else ("info", None)
            made = op("write", key, start_s, end_s, outcome, value=value, revision=revision)
        self.operations.append(replace(made, client=len(self.operations)))

    def read(self, key: str) -> Operation:
        found, (start_s, end_s) = self.state.keys.get(key), self.times()
        if self.is_store:
            answer = StoreAnswer(self.state.revision, kvs=[found] if found else [], count=int(bool(found)))
            made = store_op(Range(key), start_s, end_s, answer)
        else:
            made = op(
                "read", key, start_s, end_s, value=found and found.value, revision=found.mod_revision if found else 0
            )
        self.operations.append(replace(made, client=len(self.operations)))
        return self.operations[-1]

    def restore(self, damage: str, abandoned: Version | None) -> None:
        saved_s, snapshot, last_key = self.random.choice(self.snapshots)
        self.state, bump = snapshot.copy(), self.random.choice([0, 0, 3, 10**6])
        self.state.revision += bump
        if damage == "older snapshot":
            self.state.revision -= 1
        if damage in ("older snapshot", "kept write gone"):
            del self.state.keys[last_key]
        if damage == "abandoned write stays":
            assert abandoned is not None
            self.state.keys[abandoned.key] = abandoned
        self.now_s += 0.1
        self.rollbacks.append(
            Rollback(
                at_s=self.now_s - self.random.choice([0.0, 1.0]),
                until_s=self.now_s + self.random.choice([0.0, 1.0]),
                cause="restore-snapshot",
                kept_revision=snapshot.revision,
                first_revision=snapshot.revision + bump if bump else 0,
                saved_s=saved_s,
            )
        )

    def saved_verdict(self) -> bool | None:
        """The verdict of ``ha check``."""
        store, columns = (self.operations, None) if self.is_store else ([], Columns.of(self.operations))
        return check_history(History(store=store, columns=columns, rollbacks=self.rollbacks)).verdict


@pytest.mark.parametrize("is_store", [False, True], ids=["objects", "store"])
def test_a_correct_restore_is_no_violation_and_its_loss_is_counted(*, is_store: bool) -> None:
    exact = 0
    for seed in SEEDS:
        model = Model(seed, is_store=is_store)
        epochs = split(model.operations, model.rollbacks)
        assert data.linearizability(epochs)[0].explanation == [], seed
        assert [one for epoch in epochs for one in store_model.violations(epoch.facts, is_only_client=True)] == [], seed
        assert (data.lost_writes(epochs, model.final), data.unverified_keys(epochs, model.final)) == ([], []), seed
        assert model.saved_verdict() is True, seed
        loss, lost = repair.loss(epochs, is_verified=True), model.acknowledged - model.state.writes
        assert {write.value for write in loss.shown} <= lost, seed
        assert loss.writes <= len(lost) <= loss.writes + loss.uncertain, seed
        exact += not loss.uncertain
    assert exact > len(SEEDS) / 2


@pytest.mark.parametrize("damage", DAMAGES)
@pytest.mark.parametrize("is_store", [False, True], ids=["objects", "store"])
def test_any_other_state_after_a_restore_is_a_violation(*, is_store: bool, damage: str) -> None:
    for seed in SEEDS[:40]:
        model = Model(seed, is_store=is_store, damage=damage)
        assert model.saved_verdict() is False, seed
        if damage != "abandoned write stays":
            assert data.lost_writes(split(model.operations, model.rollbacks), model.final), seed
