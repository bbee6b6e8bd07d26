"""States, selection and ejection of backends."""

from __future__ import annotations

import pytest

from ha.model.balancer.backends import Backend, CheckResult, Pool, State
from ha.world import Address


def make_pool(*states: State, fall: int = 2, rise: int = 1) -> Pool:
    """A pool of the backends a, b, … in these states."""
    names = "abcdef"[: len(states)]
    pool = Pool([(name, Address("127.0.0.1", 1)) for name in names], fall=fall, rise=rise, at=0.0)
    for backend, state in zip(pool.backends, states, strict=True):
        pool.record(backend, CheckResult(state, "given"), 0.0)
    return pool


def chosen(pool: Pool, *tried: Backend) -> str | None:
    backend = pool.choose(tried)
    return backend.name if backend else None


@pytest.mark.parametrize("state", ["up", "degraded", "down"])
def test_first_check_sets_the_state(state: State) -> None:
    pool = make_pool(state, fall=9, rise=9)
    assert pool.backends[0].state == state
    assert [t.after for t in pool.transitions] == [state]


@pytest.mark.parametrize(
    ("fall", "rise", "findings", "states"),
    [
        (2, 1, ["down", "down", "up"], ["up", "down", "up"]),
        (2, 2, ["down", "up", "down", "down", "up", "up"], ["up", "up", "up", "down", "down", "up"]),
        (3, 1, ["down", "degraded", "down"], ["up", "up", "down"]),
        (1, 2, ["degraded", "down", "degraded", "degraded", "up", "up"],
         ["degraded", "down", "down", "degraded", "degraded", "up"]),
        (2, 2, ["down", "down", "degraded", "up"], ["up", "down", "down", "up"]),
    ],
)  # fmt: skip
def test_state_changes_after_enough_results_in_a_row(
    fall: int, rise: int, findings: list[State], states: list[State]
) -> None:
    pool = make_pool("up", fall=fall, rise=rise)
    backend = pool.backends[0]
    seen = []
    for finding in findings:
        pool.record(backend, CheckResult(finding, "test"), 1.0)
        seen.append(backend.state)
    assert seen == states


def test_transition_contains_states_time_and_reason() -> None:
    pool = make_pool("up", fall=1)
    transition = pool.record(pool.backends[0], CheckResult("down", "refused"), 12.5)
    assert transition is not None
    assert transition == pool.transitions[-1]
    assert (transition.before, transition.after, transition.at) == ("up", "down", 12.5)
    assert (pool.backends[0].since, pool.backends[0].reason) == (12.5, "refused")


def test_only_the_last_hundred_transitions_are_kept() -> None:
    pool = make_pool("up", fall=1)
    for i in range(200):
        pool.record(pool.backends[0], CheckResult("down" if i % 2 == 0 else "up", str(i)), float(i))
    assert len(pool.transitions) == 100
    assert pool.transitions[-1].reason == "199"


@pytest.mark.parametrize(
    ("states", "chosen_from"),
    [
        (["up", "up", "up"], "abc"),
        (["up", "degraded", "down"], "a"),
        (["degraded", "degraded", "down"], "ab"),
        (["down", "down", "down"], ""),
    ],
)
def test_only_backends_in_the_best_state_are_chosen(states: list[State], chosen_from: str) -> None:
    pool = make_pool(*states)
    assert {chosen(pool) for _ in range(6)} == (set(chosen_from) or {None})


def test_next_best_backend_is_tried_after_a_failure() -> None:
    pool = make_pool("up", "degraded", "down")
    a, b, _ = pool.backends
    assert chosen(pool, a) == "b"
    assert chosen(pool, a, b) is None


def test_unchecked_backend_is_the_last_resort() -> None:
    pool = Pool([(n, Address("127.0.0.1", 1)) for n in "ab"], fall=2, rise=1, at=0.0)
    assert {chosen(pool), chosen(pool)} == {"a", "b"}
    pool.record(pool.backends[0], CheckResult("down", "refused"), 0.0)
    assert [chosen(pool) for _ in range(3)] == ["b"] * 3
    pool.record(pool.backends[0], CheckResult("degraded", "alive"), 0.0)
    assert [chosen(pool) for _ in range(3)] == ["a"] * 3


def test_fewest_connections_win_and_ties_are_round_robin() -> None:
    pool = make_pool("up", "up", "up")
    order = []
    for _ in range(7):
        backend = pool.choose()
        assert backend is not None
        backend.sessions += 1
        order.append(backend.name)
    assert "".join(order) == "abcabca"
    pool.backends[1].sessions = 0
    assert chosen(pool) == "b"


@pytest.mark.parametrize(
    ("states", "ejected"),
    [
        (["up", "up", "up"], ""),
        (["up", "degraded", "down"], "bc"),
        (["degraded", "degraded", "down"], "c"),
        (["down", "down", "down"], "abc"),
    ],
)
def test_only_the_best_backends_keep_connections(states: list[State], ejected: str) -> None:
    assert "".join(b.name for b in make_pool(*states).ejected()) == ejected
