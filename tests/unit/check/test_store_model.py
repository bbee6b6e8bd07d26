from __future__ import annotations

import pytest

from ha.check.store_facts import Facts
from ha.check.store_model import violations
from ha.history import Operation
from ha.history.store import Compact, Compare, Delete, Put, Range, StoreAnswer, Txn
from tests.unit.check.store_ops import compact, delete, get, kv, put, store_op


def assert_violation(*operations: Operation, of: str, is_only_client: bool = True) -> None:
    found = list(map(str, violations(Facts.of(operations), is_only_client=is_only_client)))
    assert any(of in sentence for sentence in found), found


def assert_accepted(*operations: Operation, is_only_client: bool = True) -> None:
    assert violations(Facts.of(operations), is_only_client=is_only_client) == []


A5 = put("a", "v", 5, 0, 1)
SEEN = kv("a", "v", 5)
LATE = store_op(Put("a", "w"), 2, None)
"""A put without a response."""


def test_responses_of_a_correct_store_are_accepted() -> None:
    assert_accepted(
        A5,
        put("a", "w", 6, 1.1, 2),
        get("a", kv("a", "w", 6, 5, 2), 6, 2.1, 3),
        get("a", SEEN, 6, 2.1, 3, revision=5),
        get("a", SEEN, 5, 3.1, 4, serializable=True),
        delete("a", 8, 4, 5),
        get("a", None, 8, 5.1, 6),
        delete("a", 8, 6.1, 7, count=0),
        put("a", "x", 9, 7.1, 8),
        get("a", kv("a", "x", 9), 9, 8.1, 9),
    )


@pytest.mark.parametrize(
    ("read", "of"),
    [
        (get("a", None, 6, 2, 3), "an acknowledged write is not there at revision 6"),
        (get("a", SEEN, 4, 2, 3), "the store went back"),
        (get("a", kv("a", "zzz", 5), 5, 2, 3), "has a value that no client wrote there"),
        (get("b", kv("b", "v", 5), 5, 2, 3), "has a value that no client wrote there"),
        (get("a", kv("a", "v", 5, lease=7), 5, 2, 3), "has a value that no client wrote there"),
        (get("a", kv("a", "v", 6), 6, 2, 3), "was written at revision 5 but observed as written at 6"),
        (get("a", kv("a", "v", 5, create=4, version=2), 5, 2, 3), "version 2 after 1 puts"),
        (get("a", kv("a", "v", 5, create=4), 5, 2, 3), "contradict each other"),
        (get("a", kv("a", "v", 5, version=0), 5, 2, 3), "contradict each other"),
        (get("a", SEEN, 6, 2, 3, revision=7), "does not exist yet"),
        (get("a", SEEN, 6, 2, 3, revision=4), "shows a later one"),
        (store_op(Range("a"), 2, 3, StoreAnswer(5, kvs=[SEEN], count=2)), "do not match its count"),
    ],
)
def test_read_that_contradicts_the_model_is_a_violation(read: Operation, of: str) -> None:
    assert_violation(A5, read, of=of)


def test_serializable_read_may_be_old_but_not_wrong() -> None:
    old = get("a", None, 4, 3, 4, serializable=True)
    assert_accepted(A5, put("a", "w", 6, 1.1, 2), old)
    torn = get("a", SEEN, 6, 3, 4, serializable=True)
    assert_violation(A5, put("a", "w", 6, 1.1, 2), torn, of="an acknowledged write is not visible at revision 6")


def test_missing_write_is_found_by_revision_and_not_by_time() -> None:
    assert_violation(get("a", None, 7, 0, 1), put("a", "v", 6, 0, 2), of="an acknowledged write is not there")


def test_every_change_needs_a_new_revision() -> None:
    assert_violation(A5, put("b", "w", 5, 0, 1), of="two changes have revision 5")
    assert_violation(A5, put("b", "w", 5, 2, 3), of="a change got revision 5, which existed")
    assert_violation(A5, delete("b", 4, 2, 3, count=0), of="the store went back")
    assert_accepted(A5, delete("b", 5, 2, 3, count=0))


def test_deletion_is_visible_and_its_count_is_right() -> None:
    gone = delete("a", 6, 2, 3)
    assert_violation(A5, gone, get("a", SEEN, 7, 4, 5), of="a deletion is not visible")
    assert_violation(A5, delete("a", 6, 2, 3, count=0), of="an acknowledged write is not there at revision 6")
    alive = get("a", kv("a", "w", 7, 5, 2), 7, 4, 5)
    assert_violation(A5, gone, put("a", "w", 7, 3, 4), alive, of="deleted at revision 6, but kept")


def test_previous_version_in_a_response_is_checked() -> None:
    def over(*before: object) -> Operation:
        return store_op(Put("a", "w", prev_kv=True), 2, 3, StoreAnswer(6, kvs=list(before)))

    assert_accepted(A5, over(SEEN))
    assert_violation(A5, over(), of="an acknowledged write is not there at revision 5")
    assert_violation(A5, over(kv("a", "v", 5, 3, 3)), of="version 3 after 1 puts")


def test_key_must_not_be_created_again_without_a_deletion() -> None:
    assert_violation(
        A5, put("a", "w", 6, 1, 2), get("a", kv("a", "w", 6), 6, 3, 4), of="although no client had deleted it"
    )


def test_version_with_two_contents_is_a_violation() -> None:
    both = get("a", kv("a", "v", 5, 4, 2), 5, 3, 4)
    assert_violation(
        A5, store_op(Put("a", "u"), 0, None), get("a", SEEN, 5, 2, 3), both, of="seen with two different contents"
    )


# ---- unknown outcomes


def test_unknown_put_may_take_effect_now_later_or_never() -> None:
    assert_accepted(A5, LATE, get("a", SEEN, 9, 8, 9))
    assert_accepted(A5, LATE, get("a", SEEN, 9, 8, 9), get("a", kv("a", "w", 10, 5, 2), 10, 10, 11))
    assert_accepted(A5, LATE, get("a", kv("a", "w", 7, 5, 2), 9, 8, 9))


def test_unknown_put_takes_effect_at_most_once() -> None:
    first, second = get("a", kv("a", "w", 7, 5, 2), 7, 8, 9), get("a", kv("a", "w", 8, 5, 3), 8, 10, 11)
    assert_violation(A5, LATE, first, second, of="took effect twice")
    assert_violation(A5, LATE, get("a", kv("a", "w", 8, 5, 3), 8, 8, 9), of="version 3 after 2 puts")


def test_unknown_put_stays_once_it_was_observed() -> None:
    seen = get("a", kv("a", "w", 7, 5, 2), 7, 8, 9)
    assert_violation(A5, LATE, seen, get("a", SEEN, 9, 10, 11), of="an acknowledged write is not visible at revision 9")


def test_unknown_put_takes_effect_after_its_request() -> None:
    """Revision 8 existed before the put was requested."""
    other = put("b", "x", 8, 0, 1)
    assert_violation(
        A5, other, LATE, get("a", kv("a", "w", 7, 5, 2), 9, 8, 9), of="which existed before it was requested"
    )


def test_refused_put_has_no_effect() -> None:
    refused = store_op(Put("a", "w"), 2, 3, refusal="other")
    assert_violation(A5, refused, get("a", kv("a", "w", 6, 5, 2), 6, 4, 5), of="has the value of a refused write")


def test_unknown_deletion_explains_a_missing_key() -> None:
    assert_accepted(A5, store_op(Delete("a"), 2, None), get("a", None, 9, 3, 4))
    assert_accepted(A5, store_op(Delete("a"), 2, None), put("a", "w", 7, 3, 4), get("a", kv("a", "w", 7), 7, 5, 6))


def test_unknown_deletion_takes_effect_after_its_request() -> None:
    """Revision 6 existed before the deletion was requested."""
    late = store_op(Delete("a"), 2, None)
    assert_violation(A5, put("b", "x", 6, 0, 1), late, get("a", None, 6, 3, 4), of="is not there at revision 6")


def test_key_with_a_lease_may_vanish() -> None:
    assert_accepted(put("a", "v", 5, 0, 1, lease=7), get("a", None, 6, 2, 3))


# ---- transactions


def txn(then: bool, revision: int, *compare: Compare, start_s: float = 2) -> Operation:  # noqa: FBT001
    request = Txn(list(compare), [Put("a", f"t{revision}")], [Range("b")])
    answer = StoreAnswer(revision, succeeded=then, responses=[StoreAnswer()])
    return store_op(request, start_s, start_s + 0.5, answer)


TRUE = [
    Compare("a", "mod", "equal", 5),
    Compare("a", "mod", "less", 6),
    Compare("a", "value", "equal", "v"),
    Compare("a", "value", "not_equal", "w"),
    Compare("b", "version", "equal", 0),
]
FALSE = [Compare("a", "mod", "greater", 5), Compare("a", "value", "equal", "w"), Compare("b", "value", "not_equal", "")]


@pytest.mark.parametrize("compare", TRUE)
def test_transaction_succeeds_if_its_condition_is_true(compare: Compare) -> None:
    assert_accepted(A5, txn(True, 6, compare))
    assert_violation(A5, txn(False, 5, compare), of="although every condition is true")


@pytest.mark.parametrize("compare", FALSE)
def test_transaction_fails_if_a_condition_is_false(compare: Compare) -> None:
    assert_accepted(A5, txn(False, 5, TRUE[0], compare))
    assert_violation(A5, txn(True, 6, TRUE[0], compare), of="although a condition is false")


@pytest.mark.parametrize(
    ("compare", "holds"),
    [
        (Compare("a", "version", "equal", 2), True),
        (Compare("a", "create", "less", 6), True),
        (Compare("a", "version", "greater", 2), False),
    ],
)
def test_conditions_use_versions_observed_by_other_reads(compare: Compare, holds: bool) -> None:  # noqa: FBT001
    known = A5, put("a", "w", 6, 1.1, 2), get("a", kv("a", "w", 6, 5, 2), 6, 3, 4)
    revision = 7 if holds else 6
    assert_accepted(*known, txn(holds, revision, compare, start_s=5))
    assert_violation(*known, txn(not holds, 13 - revision, compare, start_s=5), of="condition")


def test_condition_on_an_uncertain_state_is_not_checked() -> None:
    unseen = store_op(Put("a", "w"), 0.5, None)
    for then, revision in ((True, 6), (False, 5)):
        assert_accepted(A5, unseen, txn(then, revision, TRUE[0]))


def test_later_read_can_settle_the_state_for_a_condition() -> None:
    """A read at revision 9 shows that the unknown put had not taken effect."""
    unseen, read = store_op(Put("a", "w"), 0.5, None), get("a", SEEN, 9, 3, 4)
    assert_violation(A5, unseen, txn(False, 8, TRUE[0]), read, of="although every condition is true")


def test_transaction_has_one_revision_and_sees_its_own_changes() -> None:
    request = Txn([], [Put("a", "w"), Range("a"), Delete("b"), Range("b")], [])
    mine = StoreAnswer(kvs=[kv("a", "w", 6, 5, 2)], count=1)

    def answered(*responses: StoreAnswer) -> Operation:
        return store_op(request, 2, 3, StoreAnswer(6, succeeded=True, responses=list(responses)))

    assert_accepted(A5, answered(StoreAnswer(), mine, StoreAnswer(), StoreAnswer()))
    old = StoreAnswer(kvs=[SEEN], count=1)
    assert_violation(A5, answered(StoreAnswer(), old, StoreAnswer(), StoreAnswer()), of="does not see its own change")
    assert_violation(A5, answered(StoreAnswer(), mine), of="a transaction with 4 operations got 2 responses")


def test_unknown_transaction_takes_one_branch() -> None:
    unknown = store_op(Txn([], [Put("a", "t"), Put("b", "u")], [Put("b", "f")]), 2, None)
    a, b = kv("a", "t", 6, 5, 2), kv("b", "u", 6)
    assert_accepted(A5, unknown, get("a", a, 6, 3, 4), get("b", b, 6, 3, 4))
    assert_violation(A5, unknown, get("a", a, 6, 3, 4), get("b", None, 6, 3, 4), of="is not there at revision 6")
    assert_violation(A5, unknown, get("a", a, 6, 3, 4), get("b", kv("b", "f", 6), 6, 3, 4), of="took effect twice")
    assert_violation(A5, unknown, get("a", a, 6, 3, 4), get("b", kv("b", "u", 7), 7, 3, 4), of="took effect twice")


def test_branch_not_taken_has_no_effect() -> None:
    done = store_op(
        Txn([], [Put("a", "t")], [Put("a", "f")]), 2, 3, StoreAnswer(6, succeeded=True, responses=[StoreAnswer()])
    )
    assert_violation(
        A5, done, get("a", kv("a", "f", 6, 5, 2), 6, 4, 5), of="the branch that a transaction did not take"
    )


# ---- compaction


REFUSED = store_op(Range("a", revision=5), 5, 6, refusal="compacted")


def test_compacted_revision_itself_stays_readable() -> None:
    other = put("a", "w", 6, 1.1, 2)
    assert_accepted(A5, other, compact(5, 3, 4), get("a", SEEN, 50, 5, 6, revision=5))
    assert_violation(A5, other, compact(5, 3, 4), REFUSED, of="refused as compacted, but no client compacted it")
    assert_accepted(A5, other, compact(6, 3, 4), REFUSED)
    assert_accepted(A5, other, store_op(Compact(6), 3, None), REFUSED)
    assert_accepted(A5, other, compact(5, 3, 4), REFUSED, is_only_client=False)


def test_compacted_revisions_must_not_be_served() -> None:
    assert_violation(
        A5, compact(6, 3, 4), get("a", SEEN, 50, 5, 6, revision=5), of="served although it had been compacted"
    )
    assert_accepted(A5, compact(6, 3, 4), get("a", SEEN, 50, 5, 6, revision=5, serializable=True))
    assert_accepted(A5, compact(6, 3, 6), get("a", SEEN, 50, 5, 6, revision=5))


def test_revision_is_compacted_only_once_and_in_order() -> None:
    assert_violation(compact(6, 1, 2), compact(6, 1, 2), of="compacted twice")
    assert_violation(compact(6, 1, 2), compact(5, 3, 4), of="served although")
    again = store_op(Compact(6), 3, 4, refusal="compacted")
    assert_accepted(compact(6, 1, 2), again)
    assert_violation(compact(5, 1, 2), again, of="no client compacted it")


def test_existing_revision_must_not_be_refused_as_future() -> None:
    assert_violation(
        A5, store_op(Range("a", revision=5), 2, 3, refusal="future"), of="refused as a future one, but 5 existed"
    )
    assert_accepted(A5, store_op(Range("a", revision=6), 2, 3, refusal="future"))
    assert_accepted(A5, store_op(Range("a", revision=5, serializable=True), 2, 3, refusal="future"))


def test_history_with_duplicate_values_is_rejected() -> None:
    with pytest.raises(ValueError, match="written twice"):
        Facts.of([A5, put("b", "v", 6, 2, 3)])


def test_violation_describes_the_operations() -> None:
    (sentence,) = map(str, violations(Facts.of([A5, get("a", None, 6, 2, 3)]), is_only_client=True))
    assert "store client 0 at etcd-1: range a -> revision 6, 0 keys [2.000000 s to 3.000000 s]" in sentence
    assert "put a = 'v' -> revision 5" in sentence


@pytest.mark.parametrize(
    ("answer", "of"),
    [
        (StoreAnswer(7, kvs=[SEEN], count=3, more=True), None),
        (StoreAnswer(7, kvs=[SEEN], count=2, more=True), "counted 2 keys"),
        (StoreAnswer(7, kvs=[SEEN], count=4, more=True), "counted 4 keys"),
        (StoreAnswer(7, kvs=[SEEN], count=3), "more=False"),
        (StoreAnswer(7, kvs=[SEEN, kv("b", "w", 6)], count=3, more=True), "do not match its count"),
        (StoreAnswer(7, kvs=[kv("b", "w", 6)], count=3, more=True), "a: an acknowledged write is not there"),
    ],
)
def test_range_with_a_limit_returns_the_first_keys_and_counts_all(answer: StoreAnswer, of: str | None) -> None:
    history = [A5, put("b", "w", 6, 2, 3), put("c", "x", 7, 4, 5), store_op(Range("a", "z", limit=1), 6, 7, answer)]
    if of is None:
        assert_accepted(*history)
    else:
        assert_violation(*history, of=of)
