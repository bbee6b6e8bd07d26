"""The real world on a network of namespaces: frames are really dropped, for any program."""

from __future__ import annotations

import json
import os
import signal
import socket
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from pathlib import Path

import orjson
import pytest
import trio

from ha.world import CLIENTS, Address, Cut, Delay, Holds, Host, NotAttestedError, ProcessInfo, Refuse
from ha.world.real.namespaces.link_disturbances import attest
from ha.world.real.network import LoopbackNetwork, actual_port
from ha.world.real.world import NamespacesWorld, RealWorld, open_world
from ha.world.real.zygote.protocol import Frames
from tests.e2e.world.in_fabric import require_namespaces
from tests.e2e.world.test_disturbed_processes import (
    CUT,
    ECHO,
    HELD_S,
    HERE,
    boot_relay,
    dialled,
    echoed,
    greeting,
    receive_soon,
    through_relay,
)
from tests.e2e.world.test_no_orphans import alive

pytestmark = pytest.mark.e2e

UDP_ECHO = """
import socket
sock = socket.socket(type=socket.SOCK_DGRAM)
sock.bind(("0.0.0.0", 53))
while True:
    sock.sendto(*sock.recvfrom(100))
"""
FACTS = """
import json, os, socket
route = any(line.split()[1] == "00000000" for line in open("/proc/net/route"))  # a default route
status = dict(line.split(":", 1) for line in open("/proc/self/status"))
capabilities = int(status["CapPrm"], 16) & ~2  # root keeps its access to files
print("facts", json.dumps([socket.gethostname(), socket.gethostbyname("alpha"), os.environ["X"], route, capabilities]))
"""


@pytest.fixture
async def world(tmp_path: Path) -> AsyncIterator[RealWorld]:
    require_namespaces()
    async with open_world(nodes=["alpha", "beta"], directory=tmp_path, path=[HERE], network="namespaces") as world:
        await boot_echo(world)
        yield world


@pytest.fixture
async def client(world: RealWorld) -> AsyncIterator[Host]:
    async with world.client("test") as host:
        async with dialled(host, echo_address(world)) as stream:
            assert await greeting(stream)
        yield host


def echo_address(world: RealWorld) -> Address:
    return Address(world.address("alpha"), ECHO)


async def boot_echo(world: RealWorld) -> None:
    await world.boot("alpha", "echo", "world_programs:echo", orjson.dumps({"port": ECHO}))


async def boot_script(world: RealWorld, node: str, text: str, **env: str) -> ProcessInfo:
    return await world.boot(node, "script", "namespace_programs:python", orjson.dumps({"text": text, "env": env}))


async def wait_until(condition: Callable[[], object]) -> None:
    with trio.fail_after(10):
        while not condition():
            await trio.sleep(0.01)


async def dial_outcome(client: Host, address: Address) -> str:
    with trio.move_on_after(HELD_S):
        try:
            await (await client.net.dial(address)).aclose()
        except ConnectionRefusedError:
            return "refused"
        return "accepted"
    return "silent"


async def test_a_program_has_the_name_of_its_node_and_no_way_out(world: RealWorld, tmp_path: Path) -> None:
    await boot_script(world, CLIENTS, FACTS, X="y")
    log = tmp_path / "logs" / CLIENTS / "script.log"
    await wait_until(lambda: "]\n" in log.read_text())
    assert json.loads(log.read_text().partition("facts ")[2]) == [CLIENTS, world.address("alpha"), "y", False, 0]


async def test_link_faults_are_attested_by_frames(world: RealWorld, client: Host) -> None:
    await boot_relay(world)
    async with through_relay(world, client) as stream:
        assert await greeting(stream) == f"{world.address('beta')}\n".encode()
        assert (await world.impose(CUT))["connections"] == 1
        await stream.send_all(b"held")
        assert await receive_soon(stream) is None
        evidence = await world.lift(CUT)
        assert evidence["frames_dropped"] >= evidence["affected"]["beta → alpha"]["dropped"] > 0
        assert await greeting(stream) == b"held"
        assert await world.reset([("beta", "alpha")]) == {"connections_reset": 1}
        assert await greeting(stream) == b""
    idle = Delay((("beta", CLIENTS),), 0.1)
    await world.impose(idle)
    with pytest.raises(NotAttestedError):
        await world.lift(idle)
    with pytest.raises(LookupError):
        await world.impose(Cut((("alpha", "observers"),)))


def test_frames_that_the_switch_lost_or_only_passed_attest_nothing() -> None:
    link = ("a", "b")
    assert attest(Frames([(link, {"dropped": 2})], 0))["frames_dropped"] == 2
    for frames in (Frames([(link, {"dropped": 2})], 1), Frames([(link, {"passed": 2})], 0)):
        with pytest.raises(NotAttestedError):
            attest(frames)


async def test_faults_reach_the_clients_of_a_load_but_no_others(world: RealWorld, client: Host) -> None:
    links = ((CLIENTS, "alpha"),)
    async with world.client("load", is_load=True) as load:
        for disturbance, outcome in ((Cut(links), "silent"), (Refuse(links), "refused")):
            await world.impose(disturbance)
            with trio.fail_after(5):
                while await dial_outcome(load, echo_address(world)) != outcome:  # a busy switch refuses late
                    pass
            async with dialled(client, echo_address(world)) as stream:
                assert await greeting(stream)
            await world.lift(disturbance)
        async with dialled(load, echo_address(world)) as stream:
            assert await greeting(stream) == f"{world.address(CLIENTS)}\n".encode()


async def test_a_killed_node_is_silent_and_boots_with_a_fresh_stack(world: RealWorld, client: Host) -> None:
    async with dialled(client, echo_address(world)) as stream:
        await greeting(stream)
        await world.signal("alpha", "kill")
        assert await receive_soon(stream) is None
        assert await dial_outcome(client, echo_address(world)) == "silent"
        await boot_echo(world)
        with pytest.raises(trio.BrokenResourceError):
            await echoed(stream)
    async with dialled(client, echo_address(world)) as stream:
        assert await greeting(stream)


async def test_a_node_refuses_without_its_process_and_is_silent_after_a_shutdown(
    world: RealWorld, client: Host
) -> None:
    await world.signal("alpha", "kill", process="echo")
    with pytest.raises(ConnectionRefusedError), trio.fail_after(5):
        await client.net.dial(echo_address(world))
    await boot_echo(world)
    await world.signal("alpha", "terminate")
    assert await dial_outcome(client, echo_address(world)) == "silent"
    await world.set_holds("beta", Holds().added("down", None))
    assert await dial_outcome(client, Address(world.address("beta"), ECHO)) == "silent"


async def test_a_cancelled_request_leaves_no_socket_of_an_old_stack(world: NamespacesWorld, client: Host) -> None:
    async def take() -> None:
        (await world._sockets.take("alpha")).close()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(take)
        while not world._sockets._fetching.locked():
            await trio.lowlevel.checkpoint()
        for _ in range(3):  # until the request is sent
            await trio.lowlevel.checkpoint()
        nursery.cancel_scope.cancel()
    await world.signal("alpha", "kill")
    await boot_echo(world)
    (await world._sockets.take(CLIENTS, socket.SOCK_DGRAM)).close()  # receives all sockets that are under way
    with await world._sockets.take("alpha") as sock:
        await sock.bind((world.address("alpha"), 0))  # an old stack has lost its address


async def test_pids_are_those_of_the_machine(world: RealWorld, client: Host) -> None:
    (echo,) = await world.processes("alpha")
    assert await trio.Path(f"/proc/{echo.pid}/comm").read_text() == "echo\n"
    assert {"alpha/echo", "world/zygote", "world/switch"} <= (await world.memory_bytes()).keys()
    exits = world.exits()
    evidence = await world.signal("alpha", "kill")
    assert (evidence["exited"], evidence["process_group"]) == ({"echo": echo.pid}, echo.pid)
    assert (await anext(exits))[1].pid == echo.pid


async def test_a_daemon_is_paused_and_killed_with_its_process(world: RealWorld, tmp_path: Path) -> None:
    mark = f"MARK={tmp_path}"
    await world.boot("beta", "script", "namespace_programs:daemonises", orjson.dumps({"env": {"MARK": str(tmp_path)}}))
    await wait_until(lambda: "daemon\n" in (tmp_path / "logs/beta/script.log").read_text() and len(alive(mark)) == 2)
    await world.signal("beta", "pause")
    await wait_until(lambda: [process[-1] for process in alive(mark)] == ["T", "T"])
    os.kill((await world.processes("beta"))[0].pid, signal.SIGKILL)  # as if it had crashed
    await wait_until(lambda: not alive(mark))


async def test_ports_are_open_on_loopback_while_they_are_open_inside(world: RealWorld, client: Host) -> None:
    machine = LoopbackNetwork("127.0.0.1")
    published = Address(world.outside(world.address("alpha")), ECHO)
    async with dialled(client, published) as stream:
        await greeting(stream)
        assert await echoed(stream, bytes(100_000)) == bytes(100_000)
    await boot_script(world, "beta", UDP_ECHO)
    with trio.socket.socket(type=socket.SOCK_DGRAM) as sock, trio.fail_after(10):
        response = None
        while response is None:
            await sock.sendto(b"ping", (world.outside(world.address("beta")), actual_port(53)))
            with trio.move_on_after(0.1):
                response = await sock.recv(100)
    assert response == b"ping"
    await world.signal("alpha", "kill")
    with pytest.raises(ConnectionRefusedError), trio.fail_after(5):  # noqa: PT012  (until the next poll)
        while True:
            with suppress(ConnectionResetError):  # the port closed during the dial
                await (await machine.dial(published)).aclose()
            await trio.sleep(0.01)
