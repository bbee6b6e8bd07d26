"""Disturbances affect real processes: running, paused and new ones."""

from __future__ import annotations

import signal
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import orjson
import pytest
import trio

from ha.world import (
    Address,
    Bandwidth,
    BitFlip,
    ClockOffset,
    Cut,
    Delay,
    DiskError,
    Host,
    NotAttestedError,
    Stream,
    TornWrite,
)
from ha.world.real.world import RealWorld, open_world

HERE = str(Path(__file__).parent)
LINKS = (("alpha", "beta"), ("beta", "alpha"))
CUT = Cut(LINKS)
ECHO, RELAY = 6443, 7100
HELD_S = 0.2


@pytest.fixture
async def world(tmp_path: Path) -> AsyncIterator[RealWorld]:
    nodes = ["alpha", "beta", "gamma"]
    async with open_world(nodes=nodes, directory=tmp_path, preload=["world_programs"], path=[HERE], seed=7) as world:
        await world.boot("alpha", "echo", "world_programs:echo", orjson.dumps({"port": ECHO}))
        yield world


@pytest.fixture
async def client(world: RealWorld) -> AsyncIterator[Host]:
    async with world.client("test") as host:
        async with dialled(host, Address(world.address("alpha"), ECHO)) as stream:
            assert await greeting(stream)  # `echo` listens, so relays can dial it
        yield host


async def boot_relay(world: RealWorld, name: str = "relay", port: int = RELAY) -> None:
    config = {"port": port, "to": str(Address(world.address("alpha"), ECHO))}
    await world.boot("beta", name, "world_programs:relay", orjson.dumps(config))


@asynccontextmanager
async def dialled(client: Host, address: Address) -> AsyncIterator[Stream]:
    with trio.fail_after(5):
        while True:
            try:
                stream = await client.net.dial(address)
            except ConnectionRefusedError:
                await trio.sleep(0.005)
            else:
                break
    async with stream:
        yield stream


@asynccontextmanager
async def through_relay(world: RealWorld, client: Host, port: int = RELAY) -> AsyncIterator[Stream]:
    """A connection from the test through the relay on beta to `echo` on alpha."""
    async with dialled(client, Address(world.address("beta"), port)) as stream:
        yield stream


async def greeting(stream: Stream) -> bytes:
    with trio.fail_after(5):
        return await stream.receive_some()


async def echoed(stream: Stream, data: bytes = b"ping") -> bytes:
    """Send data, and return as much as is received."""
    await stream.send_all(data)
    received = b""
    with trio.fail_after(5):
        while len(received) < len(data):
            received += await stream.receive_some()
    return received


async def receive_soon(stream: Stream) -> bytes | None:
    """Data that arrives within `HELD_S`, or None."""
    with trio.move_on_after(HELD_S):
        return await stream.receive_some()
    return None


async def test_a_cut_affects_traffic_between_nodes_but_not_clients(world: RealWorld, client: Host) -> None:
    await boot_relay(world)
    async with through_relay(world, client) as stream:
        await greeting(stream)
        assert await echoed(stream) == b"ping"
        evidence = await world.impose(CUT)
        assert (evidence["processes"], evidence["connections"]) == (2, 1)
        await stream.send_all(b"held")
        assert await receive_soon(stream) is None
        async with dialled(client, Address(world.address("alpha"), ECHO)) as direct:
            await greeting(direct)
            assert await echoed(direct) == b"ping"
        assert (await world.lift(CUT))["bytes_held"] == 4
        assert await greeting(stream) == b"held"
        assert await echoed(stream) == b"ping"


async def test_a_new_process_begins_with_the_disturbances_in_force(world: RealWorld, client: Host) -> None:
    assert (await world.impose(CUT))["processes"] == 1
    await boot_relay(world)
    async with through_relay(world, client) as stream:
        assert await receive_soon(stream) is None
        assert (await world.lift(CUT))["connections_held"] == 2  # one dial, which both directions hold
        assert await greeting(stream) == f"{world.address('beta')}\n".encode()


async def test_a_paused_process_applies_disturbances_when_it_resumes(world: RealWorld, client: Host) -> None:
    await boot_relay(world)
    async with through_relay(world, client) as stream:
        await greeting(stream)
        await world.signal("beta", "pause")
        assert (await world.impose(CUT))["processes"] == 1
        await world.signal("beta", "resume")
        await world.impose(Delay(LINKS, 0.0))  # disturbances are applied in order, so the cut is in force, too
        await stream.send_all(b"held")
        assert await receive_soon(stream) is None
        await world.lift(CUT)
        assert await greeting(stream) == b"held"


async def test_a_disturbance_without_effect_is_lifted_but_not_attested(world: RealWorld, client: Host) -> None:
    await boot_relay(world)
    async with through_relay(world, client) as stream:
        await greeting(stream)
        await world.impose(CUT)
        with pytest.raises(NotAttestedError):
            await world.lift(CUT)
        assert await echoed(stream) == b"ping"
        with pytest.raises(LookupError, match="not in force"):
            await world.lift(CUT)


async def test_lifting_does_not_wait_for_dead_processes(world: RealWorld, client: Host) -> None:
    await boot_relay(world)
    async with through_relay(world, client) as stream:
        await greeting(stream)
        await world.impose(CUT)
        await stream.send_all(b"held")
        assert await receive_soon(stream) is None
        await world.signal("alpha", "kill")
        assert await receive_soon(stream) is None  # the end of the connection is held, too
        assert (await world.lift(CUT))["bytes_held"] == 4
        assert await greeting(stream) == b""


async def test_a_disturbance_that_a_process_does_not_apply_is_not_attested(
    world: RealWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ha.world.real.disturbances._APPLY_S", HELD_S)
    await world.boot("gamma", "it", "world_programs:blocks_forever", b"{}")
    await trio.sleep(0.05)
    with pytest.raises(NotAttestedError, match="not all processes of alpha, gamma"):
        await world.impose(Cut((("gamma", "alpha"),)))
    await world.signal("gamma", "kill")
    await world.impose(CUT)  # later changes work


async def test_bandwidth_is_shared_by_the_processes_of_a_node(world: RealWorld, client: Host) -> None:
    limit = Bandwidth((("beta", "alpha"),), bytes_per_s=5000)
    for i in range(2):
        await boot_relay(world, f"relay-{i}", RELAY + i)
    async with through_relay(world, client) as one, through_relay(world, client, RELAY + 1) as two:
        await greeting(one)
        await greeting(two)
        await world.impose(limit)
        began = trio.current_time()
        async with trio.open_nursery() as nursery:
            for stream in (one, two):
                nursery.start_soon(echoed, stream, bytes(1000))
        assert 0.4 <= trio.current_time() - began < 0.8
        assert (await world.lift(limit))["bytes_held"] == 2000


async def test_a_reset_breaks_connections_of_processes(world: RealWorld, client: Host) -> None:
    await boot_relay(world)
    async with through_relay(world, client) as stream:
        await greeting(stream)
        with pytest.raises(NotAttestedError):
            await world.reset([("alpha", "beta")])
        assert await world.reset([("beta", "alpha")]) == {"connections_reset": 1}
        assert await greeting(stream) == b""


async def test_a_cut_affects_an_external_program_that_dials_another(
    world: RealWorld, client: Host, tmp_path: Path
) -> None:
    """A relay in front of the other one finds out from which node each connection comes."""
    relayed = Address(world.address("alpha"), RELAY)
    config = {"port": RELAY, "member": str(Address(world.address("alpha"), ECHO))}
    await world.boot("alpha", "relay", "ha.model.etcd.peer_relay:serve", orjson.dumps(config))
    async with dialled(client, relayed) as stream:
        assert await greeting(stream) == b"", "no node dialled this connection"
    for node in ("alpha", "beta"):
        await world.boot(node, "it", "world_programs:executes_dialler", orjson.dumps({"to": str(relayed)}))

    def received(node: str) -> int:
        file = tmp_path / "disks" / node / "it" / "received"
        return file.stat().st_size if file.exists() else 0

    async def receives_more(node: str) -> bool:
        before = received(node)
        with trio.move_on_after(2 * HELD_S):
            while received(node) < before + 10:
                await trio.sleep(0.005)
        return received(node) >= before + 10

    assert [await receives_more("alpha"), await receives_more("beta")] == [True, True]
    assert (await world.impose(CUT))["connections"] == 1
    assert [await receives_more("alpha"), await receives_more("beta")] == [True, False]
    assert (await world.lift(CUT))["bytes_held"]
    assert await receives_more("beta")


async def test_evidence_outlives_the_process_that_a_disk_error_ended(world: RealWorld) -> None:
    exits = world.exits()
    await world.boot("gamma", "it", "world_programs:keeps_syncing", b"{}")
    failing = DiskError("gamma", "it")
    assert (await world.impose(failing))["processes"] == 1
    with trio.fail_after(5):
        assert (await anext(exits))[1].code == 1
    assert (await world.lift(failing))["refused"] == 1


async def test_a_torn_write_kills_the_process_and_leaves_a_part(world: RealWorld, tmp_path: Path) -> None:
    tearing = TornWrite("gamma", "it")
    await world.impose(tearing)
    exits = world.exits()
    await world.boot("gamma", "it", "world_programs:keeps_syncing", b"{}")
    with trio.fail_after(5):
        node, gone = await anext(exits)
    assert (node, gone.name, gone.signal) == ("gamma", "it", signal.SIGKILL)
    assert len((tmp_path / "disks" / "gamma" / "it" / "journal").read_bytes()) < len(b"news")
    assert (await world.lift(tearing))["torn"] == 1


async def test_a_bit_flips_in_a_file_of_a_process(world: RealWorld, tmp_path: Path) -> None:
    with pytest.raises(NotAttestedError, match="nothing durable"):
        await world.impose(BitFlip("gamma", "it"))
    await world.boot("gamma", "it", "world_programs:keeps_syncing", b"{}")
    journal = tmp_path / "disks" / "gamma" / "it" / "journal"
    with trio.fail_after(5):
        while not (journal.exists() and journal.read_bytes().startswith(b"newsnewsnews")):
            await trio.sleep(0.005)
    evidence = await world.impose(BitFlip("gamma", "it"))
    assert evidence["file"] == "it/journal"
    changed = journal.read_bytes()
    assert changed[evidence["byte"]] ^ 1 << evidence["bit"] == b"news"[evidence["byte"] % 4]
    assert (await world.lift(BitFlip("gamma", "it")))["bit"] == "repaired"
    assert set(journal.read_bytes().rstrip(b"\0").split(b"news")) == {b""}


async def test_a_clock_offset_affects_running_and_new_processes_of_the_node(world: RealWorld, client: Host) -> None:
    async def shown(node: str, port: int) -> float:
        async with dialled(client, Address(world.address(node), port)) as stream:
            return float(await greeting(stream)) - time.time()

    with pytest.raises(NotAttestedError, match="no process on gamma"):
        await world.impose(ClockOffset("gamma", 60.0))
    await world.lift(ClockOffset("gamma", 60.0))
    await world.boot("gamma", "one", "world_programs:clock", orjson.dumps({"port": 7001}))
    await world.boot("beta", "other", "world_programs:clock", orjson.dumps({"port": 7001}))
    evidence = await world.impose(ClockOffset("gamma", -3600.0))
    assert evidence["clock_after"] - evidence["clock_before"] == pytest.approx(-3600, abs=1)
    await world.boot("gamma", "two", "world_programs:clock", orjson.dumps({"port": 7002}))
    assert await shown("gamma", 7001) == pytest.approx(-3600, abs=1)
    assert await shown("gamma", 7002) == pytest.approx(-3600, abs=1)
    assert await shown("beta", 7001) == pytest.approx(0, abs=1)
    await world.lift(ClockOffset("gamma", -3600.0))
    assert await shown("gamma", 7001) == pytest.approx(0, abs=1)


async def test_unknown_nodes_are_refused(world: RealWorld) -> None:
    with pytest.raises(LookupError, match="no node 'zeta'"):
        await world.impose(Cut((("alpha", "zeta"),)))
    with pytest.raises(LookupError, match="no node 'zeta'"):
        await world.reset([("alpha", "zeta")])
