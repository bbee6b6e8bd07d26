"""Failover and watches of the client, against fake members on an in-memory network."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial

import orjson
import pytest
import trio
import trio.testing

from ha import http
from ha.http import Request, Response, Send, StreamingResponse
from ha.model.etcd.api import Compare, PutRequest, RangeRequest, WatchBatch
from ha.model.etcd.client import EtcdClient
from ha.model.etcd.errors import CompactedError, EtcdError, EtcdTimeoutError, EtcdUnavailableError
from ha.model.etcd.wire import PROGRESS_HEADER, encode_error, encode_stream_error
from ha.world import Address, Stream
from tests.fakes.world import FakeWorld

TIMEOUT_S = 4.0
ATTEMPT_S = TIMEOUT_S / 4
"""Time of one attempt with three members."""
Handler = Callable[[Request], Awaitable[Response | StreamingResponse]]


def ok(revision: int = 5) -> Response:
    return Response(200, orjson.dumps({"header": {"revision": str(revision)}}))


def error(code: int, message: str) -> Response:
    return Response(*encode_error(code, message))


NO_LEADER = error(14, "etcdserver: no leader")


class FakeMembers:
    """Fake members. Each responds with its handler, and its requests are recorded."""

    def __init__(self, world: FakeWorld, nursery: trio.Nursery) -> None:
        self._world, self._nursery = world, nursery
        self.requests: dict[str, list[str]] = {}
        self.handlers: dict[str, Handler] = {}
        self.addresses: list[Address] = []
        self._started_s = trio.current_time()

    @property
    def elapsed_s(self) -> float:
        """Seconds since the start of the test."""
        return trio.current_time() - self._started_s

    async def add(self, **handlers: Handler) -> None:
        """Start members, which are named by their keywords."""
        for name, handler in handlers.items():
            self.requests[name], self.handlers[name] = [], handler
            listener = await self._world.host(name).net.listen(2379)
            self.addresses.append(Address(self._world.address(name), 2379))
            await self._nursery.start(partial(http.serve, listener, partial(self._handle, name)))

    def client(self, *names: str) -> EtcdClient:
        addresses = [Address(self._world.address(name), 2379) for name in names]
        return EtcdClient(self._world.host("client").net, addresses, timeout_s=TIMEOUT_S)

    def writes(self, name: str) -> int:
        return self.requests[name].count("/v3/kv/put")

    async def _handle(self, name: str, request: Request) -> Response | StreamingResponse:
        self.requests[name].append(request.path)
        return await self.handlers[name](request)


@pytest.fixture
async def members() -> AsyncIterator[FakeMembers]:
    async with FakeWorld(seed=3) as world, trio.open_nursery() as nursery:
        yield FakeMembers(world, nursery)
        nursery.cancel_scope.cancel()


async def respond_ok(request: Request) -> Response:
    return ok()


async def never_respond(request: Request) -> Response:
    await trio.sleep_forever()
    raise AssertionError


async def wait_for_election(request: Request) -> Response:
    """Alive, but without consensus."""
    return ok() if request.path == "/version" else await never_respond(request)


async def respond_no_leader(request: Request) -> Response:
    return NO_LEADER


async def test_client_tries_the_next_member_if_one_refuses_connections(
    members: FakeMembers, autojump_clock: trio.abc.Clock
) -> None:
    await members.add(b=respond_ok)
    client = members.client("a", "b")
    assert await client.put(b"k", b"v") == 5
    assert await client.put(b"k", b"v") == 5
    assert members.elapsed_s < ATTEMPT_S


async def test_attempts_get_longer_if_all_connections_are_slow(autojump_clock: trio.abc.Clock) -> None:
    async with FakeWorld(seed=3) as world, trio.open_nursery() as nursery:

        class SlowHandshakes:
            async def dial(self, address: Address) -> Stream:
                await trio.sleep(1.1 * ATTEMPT_S)
                return await world.host("client").net.dial(address)

        members = FakeMembers(world, nursery)
        await members.add(a=respond_ok, b=respond_ok, c=respond_ok)
        assert await EtcdClient(SlowHandshakes(), members.addresses, timeout_s=TIMEOUT_S).put(b"k", b"v") == 5
        nursery.cancel_scope.cancel()


async def test_attempts_get_longer_if_all_reads_are_slow(members: FakeMembers, autojump_clock: trio.abc.Clock) -> None:
    async def ask_distant_leader(request: Request) -> Response:
        await trio.sleep(0 if request.path == "/version" else 2 * ATTEMPT_S)
        return ok()

    await members.add(a=ask_distant_leader, b=ask_distant_leader, c=ask_distant_leader)
    client = members.client("a", "b", "c")
    with pytest.raises(EtcdTimeoutError):
        await client.range(b"k")
    assert (await client.range(b"k")).revision == 5


async def test_write_is_retried_if_a_member_has_no_leader(members: FakeMembers, autojump_clock: trio.abc.Clock) -> None:
    await members.add(a=respond_no_leader, b=respond_ok)
    assert await members.client("a", "b").put(b"k", b"v") == 5
    assert (members.writes("a"), members.writes("b")) == (1, 1)


async def test_write_waits_for_an_election(members: FakeMembers, autojump_clock: trio.abc.Clock) -> None:
    elected_s = 1.3

    async def elect_later(request: Request) -> Response:
        return ok() if members.elapsed_s > elected_s else NO_LEADER

    await members.add(a=elect_later, b=elect_later, c=elect_later)
    assert await members.client("a", "b", "c").put(b"k", b"v") == 5
    assert members.elapsed_s < elected_s + 0.2


async def test_write_without_a_leader_fails_definitely_at_the_timeout(
    members: FakeMembers, autojump_clock: trio.abc.Clock
) -> None:
    await members.add(a=respond_no_leader)
    with pytest.raises(EtcdUnavailableError) as caught:
        await members.client("a", "b").put(b"k", b"v")
    assert caught.value.definite
    assert TIMEOUT_S - 0.2 < members.elapsed_s <= TIMEOUT_S


async def test_read_leaves_a_paused_member_after_one_attempt(
    members: FakeMembers, autojump_clock: trio.abc.Clock
) -> None:
    await members.add(a=never_respond, b=respond_ok)
    client = members.client("a", "b", "c")
    await client.range(b"k")
    assert members.elapsed_s < 2 * ATTEMPT_S
    started_s = trio.current_time()
    await client.range(b"k")
    assert trio.current_time() - started_s < 0.1
    assert members.requests["a"].count("/v3/kv/range") == 1


async def test_quiet_member_is_probed_before_a_write(members: FakeMembers, autojump_clock: trio.abc.Clock) -> None:
    await members.add(a=respond_ok, b=respond_ok)
    client = members.client("a", "b", "c")
    await client.put(b"k", b"v")
    await trio.sleep(2 * ATTEMPT_S)
    members.handlers["a"] = never_respond
    started_s = trio.current_time()
    await client.put(b"k", b"v")
    assert trio.current_time() - started_s < ATTEMPT_S
    assert (members.writes("a"), members.writes("b")) == (1, 1)


async def test_write_with_unknown_outcome_is_not_retried(members: FakeMembers, autojump_clock: trio.abc.Clock) -> None:
    await members.add(a=respond_ok, b=respond_ok)
    client = members.client("a", "b")
    await client.put(b"k", b"v")
    members.handlers["a"] = wait_for_election
    with pytest.raises(EtcdTimeoutError) as caught:
        await client.put(b"k", b"v")
    assert not caught.value.definite
    assert (members.writes("a"), members.writes("b")) == (2, 0)


async def test_probing_does_not_exceed_the_timeout_of_a_write(
    members: FakeMembers, autojump_clock: trio.abc.Clock
) -> None:
    await members.add(a=respond_ok)
    client = members.client("a", "b", "c")
    await client.put(b"k", b"v")
    members.handlers["a"] = never_respond
    started_s = trio.current_time()
    with pytest.raises(EtcdTimeoutError) as caught:
        await client.put(b"k", b"v")
    assert not caught.value.definite
    assert trio.current_time() - started_s <= TIMEOUT_S


async def test_write_is_not_sent_if_no_member_is_alive(members: FakeMembers, autojump_clock: trio.abc.Clock) -> None:
    await members.add(a=never_respond, b=never_respond, c=never_respond)
    client = members.client("a", "b", "c")
    with pytest.raises(EtcdUnavailableError) as caught:
        await client.put(b"k", b"v")
    assert caught.value.definite
    assert TIMEOUT_S - ATTEMPT_S < members.elapsed_s <= TIMEOUT_S
    assert "/v3/kv/put" not in members.requests["a"]


async def test_lost_connection_leaves_a_write_with_unknown_outcome(
    members: FakeMembers, autojump_clock: trio.abc.Clock
) -> None:
    async def dying(request: Request) -> StreamingResponse:
        async def cut(send: Send) -> None:
            raise ConnectionAbortedError

        return StreamingResponse(200, cut)

    await members.add(a=dying, b=respond_ok)
    client = members.client("a")
    with pytest.raises(EtcdUnavailableError) as caught:
        await client.put(b"k", b"v")
    assert not caught.value.definite


async def test_after_a_server_timeout_only_reads_are_retried(
    members: FakeMembers, autojump_clock: trio.abc.Clock
) -> None:
    async def timing_out(request: Request) -> Response:
        return ok() if request.path == "/version" else error(14, "etcdserver: request timed out")

    await members.add(a=timing_out, b=respond_ok)
    with pytest.raises(EtcdTimeoutError):
        await members.client("a", "b").put(b"k", b"v")
    assert members.writes("b") == 0
    await members.client("a", "b").range(b"k")


async def test_invalid_request_is_not_retried(members: FakeMembers, autojump_clock: trio.abc.Clock) -> None:
    async def refusing(request: Request) -> Response:
        return ok() if request.path == "/version" else error(3, "etcdserver: key is not provided")

    await members.add(a=refusing, b=respond_ok)
    with pytest.raises(EtcdError, match="key is not provided") as caught:
        await members.client("a", "b").put(b"", b"v")
    assert caught.value.definite
    assert members.requests["b"] == []


async def test_unresponsive_member_releases_all_waiting_requests(
    members: FakeMembers, autojump_clock: trio.abc.Clock
) -> None:
    await members.add(a=respond_ok, b=respond_ok)
    client = members.client("a", "b", "c")
    await client.put(b"k", b"v")
    members.handlers["a"] = never_respond
    ended: dict[str, float] = {}

    async def write(name: str) -> None:
        with pytest.raises(EtcdUnavailableError) as caught:
            await client.put(b"k", b"v")
        assert not caught.value.definite
        ended[name] = trio.current_time()

    async def read() -> None:
        await client.range(b"k")
        ended["read"] = trio.current_time()

    started_s = trio.current_time()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(write, "one")
        nursery.start_soon(write, "other")
        nursery.start_soon(read)
    assert max(ended.values()) - started_s < 2 * ATTEMPT_S


async def test_background_probe_ends_a_write_to_a_paused_member_early(
    members: FakeMembers, autojump_clock: trio.abc.Clock
) -> None:
    await members.add(a=respond_ok, b=respond_ok)
    client = members.client("a", "b", "c")
    await client.put(b"k", b"v")
    members.handlers["a"] = never_respond
    started_s = trio.current_time()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(client.run)
        with pytest.raises(EtcdUnavailableError) as caught:
            await client.put(b"k", b"v")
        assert not caught.value.definite
        assert trio.current_time() - started_s <= 2.5 * ATTEMPT_S
        await client.put(b"k", b"v")
        nursery.cancel_scope.cancel()
    assert members.writes("b") == 1


async def test_background_probe_does_not_end_a_write_that_waits_for_an_election(
    members: FakeMembers, autojump_clock: trio.abc.Clock
) -> None:
    async def slow(request: Request) -> Response:
        if request.path != "/version":
            await trio.sleep(3 * ATTEMPT_S)
        return ok(9)

    await members.add(a=slow, b=respond_ok)
    client = members.client("a", "b", "c")
    async with trio.open_nursery() as nursery:
        nursery.start_soon(client.run)
        assert await client.put(b"k", b"v") == 9
        nursery.cancel_scope.cancel()


async def test_member_in_a_long_election_keeps_its_requests(
    members: FakeMembers, autojump_clock: trio.abc.Clock
) -> None:
    """The member is alive, so a write can wait for consensus."""
    await members.add(a=respond_ok, b=respond_ok)
    client = members.client("a", "b", "c")
    await client.put(b"k", b"v")
    elected_s = trio.current_time() + 2.5 * ATTEMPT_S

    async def electing_for_a_while(request: Request) -> Response:
        if request.path != "/version":
            await trio.sleep_until(elected_s)
        return ok(9)

    members.handlers["a"] = electing_for_a_while
    async with trio.open_nursery() as nursery:
        nursery.start_soon(client.range, b"k")
        assert await client.put(b"k", b"v") == 9


async def test_read_only_transactions_are_retried(members: FakeMembers, autojump_clock: trio.abc.Clock) -> None:
    await members.add(a=wait_for_election, b=respond_ok)
    client = members.client("a", "b")
    answer = await client.txn([Compare(b"a")], [RangeRequest(b"a")])
    assert answer.revision == 5
    with pytest.raises(EtcdTimeoutError):
        await members.client("a").txn([], [PutRequest(b"a")])


async def test_renewing_a_missing_lease_raises_not_found(members: FakeMembers, autojump_clock: trio.abc.Clock) -> None:
    async def gone(request: Request) -> Response:
        return Response(200, b'{"result":{"header":{"revision":"1"},"ID":"7"}}\n')

    await members.add(a=gone)
    with pytest.raises(EtcdError, match="lease not found"):
        await members.client("a").lease_keepalive(7)


async def test_status_is_requested_from_the_given_member_only(
    members: FakeMembers, autojump_clock: trio.abc.Clock
) -> None:
    await members.add(a=respond_ok)
    client = members.client("a", "b")
    assert (await client.status(members.addresses[0])).revision == 5
    with pytest.raises(EtcdUnavailableError) as caught:
        await client.status(Address(members._world.address("b"), 2379))
    assert caught.value.definite
    with pytest.raises(LookupError):
        await client.status(Address("10.9.9.9", 2379))


# Watches


def line(**result: object) -> bytes:
    return orjson.dumps({"result": result}) + b"\n"


CREATED = line(header={"revision": "7"}, created=True)


def event(revision: int) -> dict[str, object]:
    return {"kv": {"key": "YQ==", "create_revision": "2", "mod_revision": str(revision), "version": "1"}}


def streaming(*pieces: bytes, period_s: float = 0, then_silent: bool = True) -> Handler:
    """Return a handler whose watches send `pieces`. `period_s` 0: like a real etcd, without a known period."""

    async def source(send: Send) -> None:
        for piece in pieces:
            await send(piece)
        if then_silent:
            await trio.sleep_forever()

    async def handler(request: Request) -> Response | StreamingResponse:
        if request.path != "/v3/watch":
            return ok()
        return StreamingResponse(200, source, headers={PROGRESS_HEADER: f"{period_s}"} if period_s else {})

    return handler


async def test_events_may_be_split_over_pieces_anywhere(members: FakeMembers, autojump_clock: trio.abc.Clock) -> None:
    data = CREATED + line(header={"revision": "9"}, events=[event(8), event(9)]) + line(events=[event(12)])
    await members.add(a=streaming(*(data[i : i + 7] for i in range(0, len(data), 7))))
    async with members.client("a").watch(b"a") as reader:
        assert reader.created_revision == 7
        batches = [await anext(reader), await anext(reader)]
    assert [batch.revision for batch in batches] == [9, 12]
    assert [kv.kv.mod_revision for kv in batches[0].events] == [8, 9]


async def test_revision_of_a_batch_is_that_of_its_last_event(
    members: FakeMembers, autojump_clock: trio.abc.Clock
) -> None:
    """The header is no help: real etcd puts the store's current revision there, also while catching up."""
    await members.add(a=streaming(CREATED, line(header={"revision": "99"}, events=[event(8)])))
    async with members.client("a").watch(b"a") as reader:
        assert (await anext(reader)).revision == 8


async def test_progress_notifications_are_optional(members: FakeMembers, autojump_clock: trio.abc.Clock) -> None:
    pieces = (CREATED, line(header={"revision": "10"}), line(header={"revision": "11"}, events=[event(11)]))
    await members.add(a=streaming(*pieces))
    async with members.client("a").watch(b"a", progress_notify=True) as reader:
        assert await anext(reader) == WatchBatch(10, [])
        assert (await anext(reader)).revision == 11
    async with members.client("a").watch(b"a") as reader:
        assert (await anext(reader)).revision == 11


async def test_progress_is_never_before_the_start_revision(
    members: FakeMembers, autojump_clock: trio.abc.Clock
) -> None:
    """A lagging member may not have reached the revision from which the watch resumes."""
    await members.add(a=streaming(CREATED, line(header={"revision": "7"})))
    async with members.client("a").watch(b"a", start_revision=50, progress_notify=True) as reader:
        assert (await anext(reader)).revision == 49


async def test_silent_watch_of_our_member_ends(members: FakeMembers, autojump_clock: trio.abc.Clock) -> None:
    await members.add(a=streaming(CREATED, line(header={"revision": "8"}), period_s=0.5))
    async with members.client("a").watch(b"a") as reader:
        with pytest.raises(EtcdUnavailableError, match="watch is silent"):
            await anext(reader)
    assert members.elapsed_s < 2.5


async def test_silent_watch_of_real_etcd_lasts_while_the_member_responds(
    members: FakeMembers, autojump_clock: trio.abc.Clock
) -> None:
    silent = streaming(CREATED)
    await members.add(a=silent)

    async def pausing(request: Request) -> Response | StreamingResponse:
        return await (never_respond if members.elapsed_s > 30 else silent)(request)

    members.handlers["a"] = pausing
    async with members.client("a").watch(b"a") as reader:
        with pytest.raises(EtcdUnavailableError, match="watch is silent"):
            await anext(reader)
    assert 30 < members.elapsed_s < 36


async def test_watch_ends_when_the_member_closes_the_stream(
    members: FakeMembers, autojump_clock: trio.abc.Clock
) -> None:
    await members.add(a=streaming(CREATED, then_silent=False))
    async with members.client("a").watch(b"a") as reader:
        with pytest.raises(EtcdUnavailableError, match="ended the watch"):
            await anext(reader)


async def test_next_watch_avoids_a_member_without_a_leader(
    members: FakeMembers, autojump_clock: trio.abc.Clock
) -> None:
    await members.add(a=streaming(CREATED, encode_stream_error(14, "etcdserver: no leader")), b=streaming(CREATED))
    client = members.client("a", "b")
    async with client.watch(b"a") as reader:
        assert reader.address == members.addresses[0]
        with pytest.raises(EtcdUnavailableError, match="no leader"):
            await anext(reader)
    async with client.watch(b"a") as reader:
        assert reader.address == members.addresses[1]


async def test_watch_skips_a_paused_member(members: FakeMembers, autojump_clock: trio.abc.Clock) -> None:
    await members.add(a=never_respond, b=streaming(CREATED))
    async with members.client("a", "b", "c").watch(b"a") as reader:
        assert reader.address == members.addresses[1]
    assert members.elapsed_s < 2 * ATTEMPT_S


async def test_watch_reports_the_compacted_revision(members: FakeMembers, autojump_clock: trio.abc.Clock) -> None:
    await members.add(a=streaming(CREATED, line(canceled=True, compact_revision="30")))
    async with members.client("a").watch(b"a", start_revision=3) as reader:
        with pytest.raises(CompactedError) as caught:
            await anext(reader)
    assert caught.value.compact_revision == 30


async def test_rejected_watch_raises(members: FakeMembers, autojump_clock: trio.abc.Clock) -> None:
    await members.add(a=streaming(line(created=True, canceled=True, cancel_reason="mvcc: watcher range is empty")))
    with pytest.raises(EtcdError, match="range is empty"):
        async with members.client("a").watch(b"b", b"a"):
            pass


async def test_closing_a_watch_closes_its_connection(members: FakeMembers, autojump_clock: trio.abc.Clock) -> None:
    gone = trio.Event()

    async def source(send: Send) -> None:
        try:
            await send(CREATED)
            await trio.sleep_forever()
        finally:
            gone.set()

    async def handler(request: Request) -> StreamingResponse:
        return StreamingResponse(200, source)

    await members.add(a=handler)
    async with members.client("a").watch(b"a"):
        pass
    with trio.fail_after(1):
        await gone.wait()
