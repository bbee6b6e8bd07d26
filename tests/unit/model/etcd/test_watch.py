"""The watch hub."""

import pytest

from ha.model.etcd import watch
from ha.model.etcd.api import (
    CompactionRequest,
    DeleteRangeRequest,
    PutRequest,
    TxnRequest,
    WatchBatch,
    WatchCreateRequest,
    request_ops,
)
from ha.model.etcd.commands import Request, encode
from ha.model.etcd.machine import EtcdMachine
from ha.model.etcd.watch import Compacted, Watcher, WatchHub


class HubHarness:
    def __init__(self) -> None:
        self.machine = EtcdMachine()
        self.hub = WatchHub(self.machine)
        self.wakes = 0

    def apply(self, *requests: Request) -> None:
        for request in requests:
            self.machine.apply(1, encode(request))

    def put(self, *keys: bytes) -> None:
        self.apply(*(PutRequest(key) for key in keys))

    def add(self, key: bytes, range_end: bytes = b"", **more: object) -> Watcher:
        return self.hub.add(WatchCreateRequest(key, range_end, **more), self.wake)  # type: ignore[arg-type]

    def wake(self) -> None:
        self.wakes += 1


@pytest.fixture
def harness() -> HubHarness:
    return HubHarness()


def revisions(batch: WatchBatch | Compacted | None) -> list[int]:
    assert isinstance(batch, WatchBatch)
    return [event.kv.mod_revision for event in batch.events]


def take_all(watcher: Watcher) -> list[int]:
    """Take everything, and return the revisions."""
    found: list[int] = []
    while (batch := watcher.take()) is not None or not watcher.caught_up:
        if batch is not None:
            found += revisions(batch)
    return found


def test_watch_without_start_revision_receives_only_later_events(harness: HubHarness) -> None:
    harness.put(b"a")
    watcher = harness.add(b"a")
    assert watcher.take() is None
    harness.put(b"b", b"a")
    assert harness.wakes == 1
    assert revisions(watcher.take()) == [4]


def test_watch_from_a_past_revision_catches_up_from_the_log(harness: HubHarness) -> None:
    harness.put(b"a", b"b", b"a")
    watcher = harness.add(b"a", start_revision=2)
    assert not watcher.caught_up
    assert revisions(watcher.take()) == [2, 4]
    assert watcher.caught_up
    harness.put(b"a")
    assert revisions(watcher.take()) == [5]


def test_watch_from_a_future_revision_receives_nothing_before_it(harness: HubHarness) -> None:
    watcher = harness.add(b"a", start_revision=4)
    harness.put(b"a", b"a")
    assert (harness.wakes, watcher.take()) == (0, None)
    harness.put(b"a")
    assert revisions(watcher.take()) == [4]


def test_slow_reader_has_a_bounded_buffer_and_misses_nothing(harness: HubHarness) -> None:
    watcher = harness.add(b"a", b"\0")
    count = 3 * watch.BUFFERED_EVENTS_MAX
    harness.put(*[b"a"] * count)
    first = revisions(watcher.take())
    assert len(first) == watch.BUFFERED_EVENTS_MAX
    assert not watcher.caught_up
    assert first + take_all(watcher) == list(range(2, count + 2))
    harness.put(b"a")
    assert take_all(watcher) == [count + 2]


def test_revision_is_never_split_over_batches(harness: HubHarness) -> None:
    watcher = harness.add(b"a", b"\0")
    keys = [b"k%d" % i for i in range(100)]
    for _ in range(15):
        harness.apply(TxnRequest(success=request_ops([PutRequest(key) for key in keys])))
    seen: list[int] = []
    while (batch := watcher.take()) is not None or not watcher.caught_up:
        if batch is not None:
            batch_revisions = revisions(batch)
            assert all(batch_revisions.count(revision) == 100 for revision in batch_revisions)
            seen += batch_revisions
    assert seen == sorted(seen)
    assert len(seen) == 1500


def test_catch_up_step_is_bounded_even_without_matches(harness: HubHarness) -> None:
    harness.put(*[b"other"] * (2 * watch.CATCH_UP_EVENTS), b"a")
    watcher = harness.add(b"a", start_revision=2)
    assert (watcher.take(), watcher.take(), watcher.caught_up) == (None, None, False)
    assert revisions(watcher.take()) == [2 * watch.CATCH_UP_EVENTS + 2]
    assert watcher.caught_up


def test_watch_ends_if_its_next_revision_is_compacted(harness: HubHarness) -> None:
    harness.put(b"a", b"a", b"a")
    watcher = harness.add(b"a", start_revision=2)
    harness.apply(CompactionRequest(4))
    assert watcher.take() == Compacted(4)


def test_buffered_event_survives_compaction(harness: HubHarness) -> None:
    watcher = harness.add(b"a")
    harness.put(b"a", b"a", b"a")
    harness.apply(CompactionRequest(4))
    assert revisions(watcher.take()) == [2, 3, 4]


def test_filters_omit_puts_or_deletes(harness: HubHarness) -> None:
    no_put, no_delete = harness.add(b"a", filters=["NOPUT"]), harness.add(b"a", filters=["NODELETE"])
    harness.apply(PutRequest(b"a"), DeleteRangeRequest(b"a"))
    assert (take_all(no_put), take_all(no_delete)) == ([3], [2])


def test_previous_versions_are_optional(harness: HubHarness) -> None:
    with_previous, without = harness.add(b"a", prev_kv=True), harness.add(b"a")
    harness.apply(PutRequest(b"a", b"1"), PutRequest(b"a", b"2"), DeleteRangeRequest(b"a"))
    batch = with_previous.take()
    assert isinstance(batch, WatchBatch)
    assert [event.prev_kv.value if event.prev_kv else None for event in batch.events] == [None, b"1", b"2"]
    assert [event.type for event in batch.events] == ["PUT", "PUT", "DELETE"]
    batch = without.take()
    assert isinstance(batch, WatchBatch)
    assert all(event.prev_kv is None for event in batch.events)


def test_watchers_catch_up_after_a_snapshot_without_a_gap(harness: HubHarness) -> None:
    ahead = HubHarness()
    ahead.put(*[b"a"] * 9)
    harness.put(b"a", b"a")
    buffered, drained = harness.add(b"a"), harness.add(b"a", b"\0")
    harness.put(b"a")
    assert revisions(drained.take()) == [4]
    harness.machine.restore(ahead.machine.snapshot())
    assert take_all(buffered) == [4, 5, 6, 7, 8, 9, 10]
    assert take_all(drained) == [5, 6, 7, 8, 9, 10]


def test_snapshot_compacted_beyond_a_reader_ends_its_watch(harness: HubHarness) -> None:
    ahead = HubHarness()
    ahead.put(*[b"a"] * 9)
    ahead.apply(CompactionRequest(8))
    harness.put(b"a", b"a")
    watcher = harness.add(b"a")
    harness.machine.restore(ahead.machine.snapshot())
    assert watcher.take() == Compacted(8)


def test_removed_watcher_receives_nothing(harness: HubHarness) -> None:
    one, other = harness.add(b"a"), harness.add(b"a", b"\0")
    assert len(harness.hub) == 2
    harness.hub.remove(one)
    harness.hub.remove(other)
    harness.put(b"a")
    assert (len(harness.hub), harness.wakes) == (0, 0)


def test_watch_from_a_future_revision_ignores_an_older_snapshot() -> None:
    """A watch can resume on a member that lags behind, which then catches up in two steps."""
    ahead, behind = HubHarness(), HubHarness()
    ahead.put(b"a", b"b")
    watcher = behind.add(b"a", start_revision=6)
    behind.machine.restore(ahead.machine.snapshot())
    assert take_all(watcher) == []
    behind.put(b"a", b"a", b"a")
    assert take_all(watcher) == [6]
