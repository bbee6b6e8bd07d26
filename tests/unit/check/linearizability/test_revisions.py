from __future__ import annotations

from random import Random

import pytest

from ha.check.linearizability import check
from tests.unit.check.ops import cas, create, op, read, unknown, write


def assert_violation(*operations, of: str, contradicts=()):
    result = check(operations)
    assert result.verdict is False
    assert of in result.explanation[0]
    assert len(result.explanation) == 1 + len(result.operations)
    for operation in contradicts:
        assert operation in result.operations
    return result


def assert_linearizable(*operations):
    result = check(operations)
    assert result.verdict is True, result.explanation
    assert result.explanation == []
    return result


def test_empty_history_is_linearizable():
    assert_linearizable()


def test_sequential_operations_are_linearizable():
    result = assert_linearizable(
        create("a", "1", 5, 0, 1),
        read("a", "1", 5, 2, 3),
        cas("a", "2", 5, 9, 4, 5),
        write("a", "3", 12, 6, 7),
        read("a", "3", 12, 8, 9),
    )
    assert result.method == "by revision"


def test_gaps_between_revisions_are_allowed():
    assert_linearizable(create("a", "1", 5, 0, 1), write("a", "2", 5000, 2, 3))


def test_stale_read_is_a_violation():
    stale = read("a", "1", 5, 4, 5)
    overwrite = write("a", "2", 7, 2, 3)
    assert_violation(create("a", "1", 5, 0, 1), overwrite, stale, of="stale read", contradicts=[stale, overwrite])


def test_read_concurrent_with_a_write_may_see_either_value():
    for seen in (read("a", "1", 5, 2.5, 5), read("a", "2", 7, 2.5, 5)):
        assert_linearizable(create("a", "1", 5, 0, 1), write("a", "2", 7, 2, 3), seen)


def test_second_read_may_not_see_an_older_value():
    assert_violation(
        create("a", "1", 5, 0, 1),
        write("a", "2", 7, 2, 9),
        read("a", "2", 7, 3, 4),
        read("a", "1", 5, 5, 6),
        of="stale read",
    )


def test_read_is_stale_if_another_key_shows_a_later_revision():
    """Revisions order the whole store: after b was read at revision 8, a may not be read at revision 5."""
    assert_violation(
        create("a", "1", 5, 0, 1),
        write("a", "2", 7, 2, 20),
        create("b", "1", 8, 2, 20),
        read("b", "1", 8, 3, 4),
        read("a", "1", 5, 5, 6),
        of="stale read",
    )


def test_lost_update_is_a_violation():
    first = cas("a", "2", 5, 7, 2, 3)
    second = cas("a", "3", 5, 9, 2, 4)
    assert_violation(create("a", "1", 5, 0, 1), first, second, of="lost update", contradicts=[first, second])


def test_cas_compares_revisions_and_not_values():
    """The value is the expected one again, but not the revision. So the cas must be refused."""
    assert_linearizable(
        create("a", "1", 5, 0, 1),
        write("a", "2", 6, 2, 3),
        write("a", "1", 7, 4, 5),
        op("cas", "a", 6, 7, "fail", value="9", expected=5),
        read("a", "1", 7, 8, 9),
    )
    assert_violation(
        create("a", "1", 5, 0, 1),
        write("a", "2", 6, 2, 3),
        write("a", "1", 7, 4, 5),
        cas("a", "9", 5, 8, 6, 7),
        of="lost update",
    )


def test_duplicate_revision_is_a_violation():
    assert_violation(create("a", "1", 5, 0, 1), create("b", "1", 5, 2, 3), of="two acknowledged writes have revision 5")


def test_revision_below_a_completed_one_is_a_violation():
    assert_violation(create("a", "1", 9, 0, 1), create("b", "1", 5, 2, 3), of="time travel")


def test_absent_key_proves_that_its_deletion_took_effect():
    """After a was seen absent, b may not be read as it was before the deletion of a."""
    earlier = [create("b", "1", 3, 0, 1), create("a", "1", 5, 0, 1), op("delete", "a", 1, 99, revision=7)]
    earlier += [write("b", "2", 6, 1, 99)]
    absent = read("a", None, 0, 2, 3)
    assert_linearizable(*earlier, absent, read("b", "2", 6, 4, 5))
    assert_violation(*earlier, absent, read("b", "1", 3, 4, 5), of="stale read", contradicts=[absent])


def test_lost_write_is_a_violation():
    assert_violation(create("a", "1", 5, 0, 1), read("a", None, 0, 2, 3), of="lost")


def test_value_without_a_writer_is_a_violation():
    phantom = read("a", "x", 7, 2, 3)
    assert_violation(create("a", "1", 5, 0, 1), phantom, of="phantom", contradicts=[phantom])


def test_value_of_another_revision_is_a_violation():
    assert_violation(create("a", "1", 5, 0, 1), read("a", "x", 5, 2, 3), of="not the one written there")


def test_refused_write_must_not_take_effect():
    assert_violation(
        create("a", "1", 5, 0, 1),
        op("write", "a", 2, 3, "fail", value="2"),
        read("a", "2", 6, 4, 5),
        of="phantom",
    )


def test_unknown_write_may_take_effect_long_after_its_client_gave_up():
    assert_linearizable(
        create("a", "1", 5, 0, 1),
        unknown("write", "a", "2", 2, 3),
        write("a", "3", 6, 4, 5),
        read("a", "3", 6, 6, 7),
        read("a", "2", 9, 8, 9),
    )


def test_unknown_write_may_never_take_effect():
    assert_linearizable(create("a", "1", 5, 0, 1), unknown("write", "a", "2", 2), read("a", "1", 5, 8, 9))


def test_unknown_write_may_not_take_effect_before_its_invocation():
    assert_violation(
        create("a", "1", 5, 0, 1),
        read("a", "2", 6, 2, 3),
        unknown("write", "a", "2", 4),
        of="time travel",
    )


def test_unknown_write_may_not_take_effect_twice():
    assert_violation(
        create("a", "1", 5, 0, 1),
        unknown("write", "a", "2", 2),
        read("a", "2", 6, 3, 4),
        write("a", "3", 7, 5, 6),
        read("a", "2", 8, 7, 8),
        of="applied twice",
    )


def test_unknown_cas_may_take_effect_only_over_its_revision():
    base = [create("a", "1", 5, 0, 1), write("a", "2", 6, 2, 3)]
    late = unknown("cas", "a", "3", 2, expected=5)
    assert_linearizable(*base, late)
    assert_violation(*base, late, read("a", "3", 7, 4, 5), of="lost update", contradicts=[late])


def test_deleted_key_can_be_created_again():
    assert_linearizable(
        create("a", "1", 5, 0, 1),
        op("delete", "a", 2, 3, revision=6),
        read("a", None, 0, 4, 5),
        create("a", "2", 7, 6, 7),
        read("a", "2", 7, 8, 9),
    )


def test_creating_an_existing_key_is_a_violation():
    assert_violation(create("a", "1", 5, 0, 1), create("a", "2", 7, 2, 3), of="created a key that already existed")


def test_deleting_an_absent_key_is_a_violation():
    assert_violation(op("delete", "a", 0, 1, revision=5), of="deleted a key that did not exist")


def test_creation_after_an_unknown_deletion_needs_a_search():
    result = assert_linearizable(
        create("a", "1", 5, 0, 1), unknown("delete", "a", None, 2), read("a", "1", 5, 3, 4), create("a", "2", 7, 5, 6)
    )
    assert "search" in result.method


def test_deletion_without_a_revision_needs_a_search():
    base = [create("a", "1", 5, 0, 1), op("delete", "a", 2, 3)]
    assert_linearizable(*base, read("a", None, 0, 4, 5))
    assert_violation(*base, read("a", "1", 5, 4, 5), of="no order explains a")


def test_undecided_keys_are_also_searched_together():
    """Each key alone has an order. But a was deleted below revision 10 and b above 31, so a was deleted first."""
    creations = [create("a", "1", 4, 0, 99), create("a", "2", 10, 0, 99)]
    creations += [create("b", "1", 31, 0, 99), create("b", "2", 35, 0, 99)]
    assert_linearizable(*creations, op("delete", "a", 10, 11), op("delete", "b", 12, 13))
    assert_violation(*creations, op("delete", "a", 12, 13), op("delete", "b", 10, 11), of="no order explains a, b")


def test_search_distinguishes_unknown_writes_of_the_same_value():
    base = [create("a", "1", 5, 0, 1), unknown("write", "a", "2", 2), unknown("write", "a", "2", 6)]
    assert_linearizable(*base, read("a", "2", 7, 3, 4), write("a", "3", 8, 5, 6), read("a", "2", 9, 7, 8))
    assert_violation(
        *base, read("a", "2", 7, 3, 4), write("a", "3", 8, 4.5, 5), read("a", "2", 9, 5.2, 5.5), of="no order"
    )


def test_each_unattributed_revision_needs_its_own_writer():
    """Two writes of one value explain two revisions, in any order, but not three."""
    base = [create("a", "1", 5, 0, 1), unknown("write", "a", "2", 2), unknown("write", "a", "2", 2)]
    seen = [op("cas", "a", 3 + i, 3.5 + i, "fail", value="9", expected=4, revision=6 + i) for i in range(3)]
    assert assert_linearizable(*base, *seen[:2]).method == "by revision"
    assert_violation(*base, *seen, of="no order explains a")


def test_unattributed_revision_needs_a_writer_invoked_before_it_was_seen():
    base = [create("a", "1", 5, 0, 1), unknown("write", "a", "2", 2), unknown("write", "a", "2", 6)]
    assert assert_linearizable(*base, read("a", "2", 7, 3, 4), read("a", "2", 8, 7, 8)).method == "by revision"
    assert_violation(*base, read("a", "2", 7, 3, 4), read("a", "2", 8, 4.5, 5), of="no order explains a")


def test_unattributed_revision_needs_a_writer_of_its_value():
    base = [create("a", "1", 5, 0, 1), *(unknown("write", "a", value, 2) for value in ("2", "2", "3"))]
    seen = [read("a", "2", 6 + i, 3 + i, 3.5 + i) for i in range(3)]
    assert assert_linearizable(*base, *seen[:2]).method == "by revision"
    assert_violation(*base, *seen, of="no order explains a")


def test_refusal_with_the_current_revision_counts_as_a_read():
    stale = op("cas", "a", 4, 5, "fail", value="9", expected=3, revision=5)
    assert_violation(create("a", "1", 5, 0, 1), write("a", "2", 6, 2, 3), stale, of="stale read", contradicts=[stale])


def test_cas_refused_at_its_expected_revision_is_a_violation():
    assert_violation(
        create("a", "1", 5, 0, 1), op("cas", "a", 2, 3, "fail", value="2", expected=5, revision=5), of="refused"
    )


def test_refusal_without_a_revision_is_ignored():
    assert_linearizable(create("a", "1", 5, 0, 1), op("cas", "a", 2, 3, "fail", value="2", expected=5))


def test_exhausted_budget_gives_no_verdict():
    operations = [create("a", "0", 5, 0, 1)]
    operations += [unknown("write", "a", "x", 2) for _ in range(6)]
    operations += [op("read", "a", 3 + i, 3.5 + i, value="x", revision=10 + i) for i in range(6)]
    operations += [unknown("delete", "a", None, 9), read("a", None, 0, 10, 11)]
    result = check(operations, budget=3)
    assert result.verdict is None
    assert "undecided after" in result.explanation[0]
    assert check(operations).verdict is True


def test_operation_that_ends_before_it_begins_is_rejected():
    with pytest.raises(ValueError, match="ends before it begins"):
        check([read("a", "1", 5, 3, 2)])


def test_order_of_the_records_does_not_matter():
    operations = [create("a", "1", 5, 0, 1), write("a", "2", 7, 2, 3), read("a", "1", 5, 4, 5), read("a", "2", 7, 4, 5)]
    for seed in range(10):
        Random(seed).shuffle(operations)
        assert check(operations).verdict is False
        assert check([o for o in operations if o.revision != 5 or o.type != "read"]).verdict is True


def _long_history(length: int) -> list:
    """Overlapping operations on 50 keys. Every 100th write has no response, and half of those took effect."""
    random = Random(length)
    held, revision, operations = {}, 1, []
    for moment in range(length):
        key = f"k{random.randrange(50)}"
        times = (float(moment), moment + random.random() * 8)
        if random.random() < 0.5 and key in held:
            operations.append(read(key, *held[key], *times))
        elif random.random() < 0.01:
            if random.random() < 0.5 and key in held:
                revision += 1
                held[key] = (f"v{moment}", revision)
            operations.append(unknown("write", key, f"v{moment}", *times))
        else:
            revision += random.randint(1, 3)
            type_ = "write" if key in held else "create"
            held[key] = (f"v{moment}", revision)
            operations.append(op(type_, key, *times, value=f"v{moment}", revision=revision))
    return operations


def test_long_history_with_unknown_outcomes_needs_no_search():
    operations = _long_history(5_000)
    assert check(operations) == check([])
    stale = next(o for o in operations if o.type == "read" and o.revision)
    late = read(stale.key, stale.value, stale.revision, 30_000.0, 30_001.0)
    assert late in check([*operations, late]).operations


def test_completed_reads_constrain_the_writers_of_other_keys():
    """The read of a completed before b was written, so b must be above revision 9."""
    assert_violation(
        write("a", "x", 9, 0, 10),
        op("read", "a", 1, 2, value="x"),
        unknown("write", "b", "z", 3),
        unknown("write", "b", "z", 3),
        read("b", "z", 5, 4, 11),
        of="no order explains a, b",
    )
    assert_violation(
        write("a", "y", 4, 0, 10),
        op("cas", "a", 1, 2, value="w", expected=4),
        unknown("write", "b", "z", 3),
        unknown("write", "b", "z", 3),
        read("b", "z", 1, 4, 5),
        of="no order explains a, b",
    )


def test_absent_key_with_several_possible_intervals_constrains_other_keys():
    """The read of a is at revision 3 or later. So c was absent from 6 on, and b was written after that."""
    assert_violation(
        write("a", "x", 3, 0, 20),
        op("read", "a", 1, 2, value="x"),
        write("d", "1", 4, 3, 20),
        create("c", "1", 1, 0, 20),
        op("delete", "c", 0, 20, revision=6),
        create("c", "2", 8, 0, 20),
        read("c", None, 0, 4, 5),
        unknown("write", "b", "z", 6),
        unknown("write", "b", "z", 6),
        read("b", "z", 5, 7, 8),
        of="no order explains a, c, b",
    )


def test_revision_has_one_value_even_if_the_value_written_is_unknown():
    seen = read("a", "x", 3, 2, 3), read("a", "y", 3, 4, 5)
    assert_violation(create("a", None, 3, 0, 1), *seen, of="seen with two different contents", contradicts=seen)
    assert_linearizable(create("a", None, 3, 0, 1), *seen[:1], read("a", "x", 3, 4, 5))
    assert_violation(op("write", "a", 0, 1), *seen, of="seen with two different contents")


def test_value_does_not_change_without_a_write():
    assert_violation(
        create("b", "z", 7, 0, 1),
        op("write", "a", 0, 1),
        op("read", "a", 2, 3, value="x"),
        op("read", "a", 4, 5, value="y"),
        of="no order explains a",
    )


def test_highest_possible_revision_is_supported():
    highest = (1 << 63) - 2
    assert_linearizable(write("a", "x", highest, 0, 1), read("a", "x", highest, 2, 3))
