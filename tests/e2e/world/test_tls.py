"""Both worlds apply the same rules of trust, and faults of links act on connections with TLS."""

from __future__ import annotations

from functools import cache
from pathlib import Path
from random import Random

import pytest
import trio
from msgspec.structs import replace

from ha.tcp import identity_of
from ha.world import EXPIRED, Address, ClockOffset, Credentials, Cut, Identity, Stream
from ha.world.real.authority import FileAuthority
from tests.e2e.world.both_worlds import WorldUnderTest, in_both_worlds, run_in

ALICE = Identity("alice", ("developers", "testers"))
PORT = 6443


async def _connect(
    world: WorldUnderTest, client: Credentials | None, server: Credentials, *, allow_anonymous: bool = False
) -> tuple[Stream, Stream]:
    """Connect a to b, and return both ends. Raises an ExceptionGroup if the server receives nothing."""
    request, ends, received = b"GET / HTTP/1.1\r\n", [], []

    async def accept() -> None:
        ends.append(await listener.accept())
        received.append(await ends[0].receive_some())

    listener = await world.host("b").net.listen(PORT, tls=server, allow_anonymous=allow_anonymous)
    async with listener, trio.open_nursery() as nursery:
        nursery.start_soon(accept)
        dialled = await world.host("a").net.dial(Address(world.address("b"), PORT), tls=client)
        await dialled.send_all(request)
    assert received == [request]
    return dialled, ends[0]


def _issue(world: WorldUnderTest, name: str = "ours", server: str = "b") -> tuple[Credentials, Credentials]:
    authority = world.authority(name)
    return authority.issue("alice", ALICE), authority.issue("server", Identity("server"), [world.address(server)])


@in_both_worlds
async def test_server_learns_the_identity_of_its_client(world: WorldUnderTest) -> None:
    alice, server = _issue(world)
    for client, identity in ((alice, ALICE), (alice.anonymous(), None)):
        _, accepted = await _connect(world, client, server, allow_anonymous=True)
        assert identity_of(accepted) == identity


@in_both_worlds
async def test_untrusted_ends_are_refused(world: WorldUnderTest) -> None:
    alice, server = _issue(world)
    stranger, elsewhere = _issue(world, "theirs", server="c")
    cases = {
        "the client trusts another authority": (replace(alice, authority=stranger.authority), server, True),
        "another authority signed the client": (replace(stranger, authority=alice.authority), server, True),
        "the server's certificate is for another address": (stranger, elsewhere, True),
        "the server has a client's certificate": (alice, alice, True),
        "the client has no certificate": (alice.anonymous(), server, False),
        "the client uses no TLS": (None, server, True),
    }
    for case, (client, listening, allow_anonymous) in cases.items():
        with pytest.raises(ExceptionGroup) as raised:
            await _connect(world, client, listening, allow_anonymous=allow_anonymous)
        assert raised.group_contains((OSError, trio.BrokenResourceError), match="TLS"), case


@in_both_worlds
async def test_data_and_its_end_pass_after_a_cut(world: WorldUnderTest) -> None:
    client, server = await _connect(world, *_issue(world))
    sent, received, cut = Random(1).randbytes(1 << 20), bytearray(), Cut((("a", "b"),))

    async def send() -> None:
        await client.send_all(sent)
        await client.send_eof()

    await world.impose(cut)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(send)
        with pytest.raises(trio.TooSlowError), trio.fail_after(world.never_s):
            await server.receive_some()
        await world.lift(cut)
        while data := await server.receive_some(10_000):
            assert len(data) <= 10_000
            received += data
    assert received == sent
    await server.send_all(b"done")
    assert await client.receive_some() == b"done"


@in_both_worlds
async def test_stream_survives_a_cancelled_send_but_not_a_reset(world: WorldUnderTest) -> None:
    client, server = await _connect(world, *_issue(world))
    with trio.CancelScope() as scope:
        scope.cancel()
        await client.send_all(b"lost")
    await client.send_all(b"kept")
    assert await server.receive_some() == b"kept"
    await world.reset([("a", "b")])
    for end in (client, server):
        with pytest.raises(trio.BrokenResourceError):
            await end.receive_some()


def test_client_that_gave_up_on_a_slow_server_resumes_the_session(tmp_path: Path) -> None:
    """Without that, etcd members on a busy machine repeated full handshakes and never connected."""

    async def test(world: WorldUnderTest) -> None:
        alice, server = _issue(world)
        listener = await world.host("b").net.listen(PORT, tls=server)
        net, address = world.host("a").net, Address(world.address("b"), PORT)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(lambda: net.dial(address, tls=alice))
            first = await listener.accept()
            await trio.lowlevel.wait_readable(first._transport.socket)
            nursery.cancel_scope.cancel()
        assert await first.receive_some() == b""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(lambda: net.dial(address, tls=alice))
            second = await listener.accept()
            await second.handshake()
        assert (second.new_session(), second.identity) == (None, ALICE)

    run_in("real", test, tmp_path)


def test_only_the_owner_can_read_keys(tmp_path: Path) -> None:
    key = Path(FileAuthority(tmp_path / "ours").issue("alice", ALICE).key)
    assert [path.stat().st_mode & 0o777 for path in (key, key.parent)] == [0o600, 0o700]


_HOUR_S = 3600


async def _assert_expired(world: WorldUnderTest, client: Credentials, server: Credentials) -> None:
    with pytest.raises(ExceptionGroup) as raised:
        await _connect(world, client, server)
    assert raised.group_contains((OSError, trio.BrokenResourceError), match="has expired")


@in_both_worlds
async def test_the_clock_of_the_verifier_decides_and_open_connections_survive(world: WorldUnderTest) -> None:
    alice, server = _issue(world)
    for credentials in (alice, server):
        world.renew(credentials, int(world.wall_clock()) + _HOUR_S)
    dialled, accepted = await _connect(world, alice, server)
    for verifier in ("a", "b"):
        await world.impose(ahead := ClockOffset(verifier, 2 * _HOUR_S))
        await _assert_expired(world, alice, server)
        if verifier == "a":
            await _connect(world, alice.lenient(), server)
        await dialled.send_all(b"more")
        assert (await accepted.receive_some(), identity_of(accepted)) == (b"more", ALICE)
        await world.lift(ahead)
    await world.impose(ClockOffset("a", -2 * _HOUR_S))
    await _connect(world, alice, server)


@in_both_worlds
async def test_a_server_that_allows_anonymous_clients_checks_the_expiry_each_time(world: WorldUnderTest) -> None:
    alice, server = _issue(world)
    world.renew(alice, int(world.wall_clock()) + _HOUR_S)
    _, before = await _connect(world, alice, server, allow_anonymous=True)
    assert identity_of(before) == ALICE
    await world.impose(ClockOffset("b", 2 * _HOUR_S))
    _, after = await _connect(world, alice, server, allow_anonymous=True)
    assert identity_of(before) is identity_of(after) is EXPIRED


@in_both_worlds
async def test_only_credentials_that_reload_use_a_renewed_certificate(world: WorldUnderTest) -> None:
    world.host = cache(world.host)  # the same processes throughout
    alice, server = _issue(world)
    reloading = replace(alice, reloads=True)
    world.renew(alice, int(world.wall_clock()) - 1)
    for client in (alice, reloading):
        await _assert_expired(world, client, server)
    world.renew(alice, int(world.wall_clock()) + _HOUR_S)
    await _assert_expired(world, alice, server)
    await _connect(world, reloading, server)
