from __future__ import annotations

from ha.cluster.merged_watch import MergedWatch


def pod(uid, version):
    return {"metadata": {"namespace": "default", "name": "web", "uid": uid, "resourceVersion": str(version)}}


CHANGES = [(None, pod("a", 1)), (pod("a", 1), pod("a", 2)), (pod("a", 2), None), (None, pod("b", 4))]


def merged(reports):
    seen = []
    watch = MergedWatch(lambda old, new: seen.append((old, new)))
    for report in reports:
        watch.update(*report)
    return seen


def test_a_server_that_lags_behind_repeats_nothing():
    for lag in range(len(CHANGES) + 1):
        assert merged([*CHANGES[:lag], *CHANGES, *CHANGES[lag:]]) == CHANGES


def test_a_new_object_of_the_same_name_deletes_the_old_one():
    assert merged([*CHANGES[:2], CHANGES[3], CHANGES[2]]) == CHANGES


def test_a_predecessor_that_only_a_lagging_server_reports_does_not_delete_its_successor():
    assert merged([CHANGES[3], *CHANGES, (pod("b", 4), pod("b", 5))]) == [CHANGES[3], (pod("b", 4), pod("b", 5))]


def test_an_object_is_replaced_after_the_store_lost_its_revisions():
    assert merged([CHANGES[3], (pod("b", 4), pod("c", 1))]) == [CHANGES[3], (pod("b", 4), None), (None, pod("c", 1))]


def test_a_rollback_brings_back_older_versions_and_a_stale_cache_does_not_undo_it():
    seen = []
    watch = MergedWatch(lambda _old, new: seen.append(new))
    for version in (1, 8, 9):
        watch.update(None, pod("a", version))
    watch.update(pod("a", 9), None)
    watch.update(None, pod("b", 11))
    watch.roll_back(5)
    seen.clear()
    for version in (1, 8, 6, 1):
        watch.update(None, pod("a", version))
    assert seen == [None, pod("a", 1), pod("a", 6)]
