from __future__ import annotations

from hypothesis import given, settings
from hypothesis import strategies as st

from ha.model.raft.sessions import Request, Sessions


def request(sequence: int, *, floor: int = 0, incarnation: int = 1, member: str = "a") -> Request:
    return Request(member, incarnation, sequence, floor, b"")


def test_a_request_is_admitted_once() -> None:
    sessions = Sessions()
    assert sessions.record(request(5))
    assert not sessions.record(request(5))
    assert sessions.record(request(5, member="b"))


def test_requests_may_arrive_out_of_order() -> None:
    sessions = Sessions()
    assert sessions.record(request(6))
    assert sessions.record(request(5))


def test_a_request_below_the_floor_is_rejected() -> None:
    sessions = Sessions()
    assert sessions.record(request(9, floor=8))
    assert not sessions.record(request(7))


def test_a_request_of_an_earlier_incarnation_is_rejected() -> None:
    sessions = Sessions()
    assert sessions.record(request(0, incarnation=2))
    assert not sessions.record(request(1, incarnation=1))


def test_the_table_is_bounded_by_the_pending_requests() -> None:
    sessions = Sessions()
    for sequence in range(10_000):
        sessions.record(request(sequence, floor=max(0, sequence - 9)))
    [(_, _, floor, applied)] = sessions.rows()
    assert floor == 9990
    assert len(applied) == 10


@settings(max_examples=50)
@given(
    st.lists(st.tuples(st.sampled_from("ab"), st.integers(1, 3), st.integers(0, 20), st.integers(0, 20)), max_size=30),
    st.integers(0, 30),
)
def test_no_request_is_admitted_twice_even_after_a_restore(
    requests: list[tuple[str, int, int, int]], snapshot_at: int
) -> None:
    sessions = Sessions()
    admitted: list[tuple[str, int, int]] = []
    for position, (member, incarnation, sequence, floor) in enumerate(requests):
        if position == snapshot_at:
            rows = sessions.rows()
            sessions = Sessions()
            sessions.restore(rows)
            assert sessions.rows() == rows
        if sessions.record(Request(member, incarnation, sequence, floor, b"")):
            assert sessions.has_applied(member, incarnation, sequence)
            admitted.append((member, incarnation, sequence))
    assert len(admitted) == len(set(admitted))
