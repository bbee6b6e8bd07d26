"""Watch streams, independent of the transport."""

from __future__ import annotations

from collections.abc import Callable

import pytest
import trio
import trio.testing
from trio.testing import MockClock

from ha.model.etcd import watch_stream
from ha.model.etcd.api import (
    EmptyRequest,
    PutRequest,
    WatchCancelRequest,
    WatchCreateRequest,
    WatchRequest,
    WatchResult,
)
from ha.model.etcd.commands import encode
from ha.model.etcd.errors import EtcdError
from ha.model.etcd.service import EtcdService
from ha.model.etcd.watch import CATCH_UP_EVENTS, WatchHub
from ha.model.etcd.watch_stream import WatchStream
from tests.unit.model.etcd.replica import LocalReplica, make_service


class StreamHarness:
    """A stream and what it sent. While the stream waits for the transport, `on_sent` is called with the result."""

    def __init__(
        self,
        *requests: WatchCreateRequest | WatchRequest,
        require_leader: bool = False,
        more_requests: bool = False,
    ) -> None:
        self.service: EtcdService
        self.replica: LocalReplica
        self.service, self.replica = make_service()
        self.hub = WatchHub(self.service.machine)
        self.sent: list[WatchResult] = []
        self.on_sent: Callable[[WatchResult], None] = lambda _: None
        self.stream = WatchStream(
            self.service,
            self.hub,
            [one if isinstance(one, WatchRequest) else WatchRequest(create_request=one) for one in requests],
            more_requests=more_requests,
            progress_s=1.0,
            election_s=1.0,
            require_leader=require_leader,
        )

    def put(self, key: bytes, value: bytes = b"") -> None:
        self.service.machine.apply(1, encode(PutRequest(key, value)))

    async def send(self, result: WatchResult) -> None:
        await trio.lowlevel.checkpoint()
        self.sent.append(result)
        self.on_sent(result)

    async def run(self, for_s: float) -> None:
        with trio.move_on_after(for_s):
            await self.stream.run(self.send)


async def test_progress_is_sent_only_in_periods_without_events(autojump_clock: MockClock) -> None:
    harness = StreamHarness(WatchCreateRequest(b"a", progress_notify=True))
    async with trio.open_nursery() as nursery:
        nursery.start_soon(harness.run, 3.2)
        await trio.sleep(0.5)
        harness.put(b"a")
        await trio.sleep(0.2)
        harness.put(b"other")
    assert [len(result.events) for result in harness.sent] == [0, 1, 0, 0]
    assert [result.revision for result in harness.sent] == [1, 2, 3, 3]


async def test_progress_is_not_sent_unless_requested(autojump_clock: MockClock) -> None:
    harness = StreamHarness(WatchCreateRequest(b"a"))
    await harness.run(10)
    assert len(harness.sent) == 1


async def test_periodic_progress_never_overtakes_an_event(autojump_clock: MockClock) -> None:
    """An event for one watch arrives while the transport accepts the progress notification of the other."""
    harness = StreamHarness(
        WatchCreateRequest(b"a", progress_notify=True), WatchCreateRequest(b"b", progress_notify=True)
    )

    def on_sent(result: WatchResult) -> None:
        if len(harness.sent) == 3:
            harness.put(b"b")

    harness.on_sent = on_sent
    await harness.run(1.5)
    of_b = [result for result in harness.sent if result.watch_id == 1]
    assert [(len(result.events), result.revision) for result in of_b] == [(0, 1), (1, 2)]


async def test_slow_client_misses_nothing(autojump_clock: MockClock) -> None:
    harness = StreamHarness(WatchCreateRequest(b"a"))

    def on_sent(result: WatchResult) -> None:
        if len(harness.sent) == 2:
            for _ in range(5000):
                harness.put(b"a")

    harness.on_sent = on_sent
    async with trio.open_nursery() as nursery:
        nursery.start_soon(harness.run, 5)
        await trio.testing.wait_all_tasks_blocked()
        harness.put(b"a")
    found = [event.kv.mod_revision for result in harness.sent for event in result.events]
    assert found == list(range(2, 5003))


async def test_fast_client_does_not_starve_other_tasks(autojump_clock: MockClock) -> None:
    """A transport that accepts everything immediately never suspends the stream."""
    harness = StreamHarness(WatchCreateRequest(b"a", start_revision=1))
    seen = set()

    async def send(result: WatchResult) -> None:
        harness.sent.append(result)

    async def look() -> None:
        while True:
            seen.add(len(harness.sent))
            await trio.lowlevel.checkpoint()

    for _ in range(4 * CATCH_UP_EVENTS):
        harness.put(b"a")
    with trio.move_on_after(1):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(look)
            nursery.start_soon(harness.stream.run, send)
            while len(harness.sent) < 5:
                await trio.lowlevel.checkpoint()
            nursery.cancel_scope.cancel()
    assert seen & {2, 3, 4}


async def test_stream_that_requires_a_leader_ends_after_three_election_timeouts(autojump_clock: MockClock) -> None:
    harness = StreamHarness(WatchCreateRequest(b"a"), require_leader=True)
    async with trio.open_nursery() as nursery:
        await nursery.start(harness.service.run)

        async def lose_leader() -> None:
            await trio.sleep(1)
            harness.replica.become("follower", term=2, leader=None)

        nursery.start_soon(lose_leader)
        with pytest.raises(EtcdError, match="no leader"):
            await harness.run(60)
        assert 1 + 2.9 < trio.current_time() < 1 + 4.9
        nursery.cancel_scope.cancel()


async def test_stream_that_requires_a_leader_does_not_start_without_one(autojump_clock: MockClock) -> None:
    harness = StreamHarness(WatchCreateRequest(b"a"), require_leader=True)
    async with trio.open_nursery() as nursery:
        await nursery.start(harness.service.run)
        harness.replica.become("follower", term=2, leader=None)
        await trio.sleep(0.1)
        with pytest.raises(EtcdError, match="no leader"):
            await harness.run(60)
        nursery.cancel_scope.cancel()
    assert not harness.sent


async def test_end_of_a_stream_removes_its_watchers(autojump_clock: MockClock) -> None:
    harness = StreamHarness(WatchCreateRequest(b"a"), WatchCreateRequest(b"b", b"c"))
    async with trio.open_nursery() as nursery:
        nursery.start_soon(harness.run, 5)
        await trio.testing.wait_all_tasks_blocked()
        assert len(harness.hub) == 2
    assert len(harness.hub) == 0


async def test_requested_progress_follows_all_earlier_events(autojump_clock: MockClock) -> None:
    """An event for the first watch arrives while events of the second are being sent (etcd issue 15220)."""
    harness = StreamHarness(
        WatchCreateRequest(b"a", start_revision=1, watch_id=1),
        WatchCreateRequest(b"b", start_revision=1, watch_id=2),
        WatchRequest(progress_request=EmptyRequest()),
    )
    harness.put(b"b")

    def on_sent(result: WatchResult) -> None:
        if len(harness.sent) == 3:
            harness.put(b"a")

    harness.on_sent = on_sent
    await harness.run(0.5)
    sent = [(result.watch_id, result.revision, len(result.events)) for result in harness.sent[2:]]
    assert sent == [(2, 2, 1), (1, 3, 1), (-1, 3, 0)]


async def test_client_adds_and_cancels_watches_while_the_stream_runs(autojump_clock: MockClock) -> None:
    harness = StreamHarness(more_requests=True)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(harness.run, 10)
        await trio.sleep(1)
        harness.stream.add(WatchRequest(create_request=WatchCreateRequest(b"a")))
        harness.stream.add(WatchRequest(create_request=WatchCreateRequest(b"b", watch_id=7)))
        await trio.sleep(1)
        harness.put(b"a")
        await trio.sleep(1)
        harness.stream.add(WatchRequest(cancel_request=WatchCancelRequest(0)))
        await trio.sleep(1)
        harness.put(b"a")
        harness.put(b"b")
    assert [(r.watch_id, r.created, r.canceled, len(r.events)) for r in harness.sent] == [
        (0, True, False, 0),
        (7, True, False, 0),
        (0, False, False, 1),
        (0, False, True, 0),
        (7, False, False, 1),
    ]


async def test_large_batch_is_split_only_if_the_client_asks_for_fragments(
    autojump_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watch_stream, "FRAGMENT_BYTES", 100)
    harness = StreamHarness(
        WatchCreateRequest(b"a", b"b", start_revision=1),
        WatchCreateRequest(b"a", b"b", start_revision=1, fragment=True),
    )
    for size in (10, 80, 10, 500, 30, 30):
        harness.put(b"a", b"v" * size)
    await harness.run(1)
    whole, *parts = harness.sent[2:]
    assert (len(whole.events), whole.fragment) == (6, False)
    assert [len(part.events) for part in parts] == [2, 1, 1, 2]
    assert [part.fragment for part in parts] == [True, True, True, False]
    assert [event for part in parts for event in part.events] == whole.events


async def test_late_cancellation_of_an_ended_watch_does_not_hit_a_new_one(autojump_clock: MockClock) -> None:
    create = WatchRequest(create_request=WatchCreateRequest(b"a"))
    cancel = WatchRequest(cancel_request=WatchCancelRequest(1))
    harness = StreamHarness(create, create, cancel, WatchCreateRequest(b"a", watch_id=2), create, cancel)
    await harness.run(1)
    assert [result.watch_id for result in harness.sent if result.created] == [0, 1, 2, 3]
    assert [result.watch_id for result in harness.sent if result.canceled] == [1]
