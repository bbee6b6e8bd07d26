"""The real world with real processes: every guarantee of `ha.world.World` and `ha.world.Host`."""

# ruff: noqa: ASYNC240, PT012  (reading /proc does not block; what raises is a context with a body)

import os
import re
import signal
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from pathlib import Path

import msgspec
import orjson
import pytest
import trio

from ha.world import Address, Host, NotAttestedError, ProcessInfo, Stream
from ha.world.real.world import RealWorld, open_world
from ha.world.real.zygote.client import WorldLostError

HERE = str(Path(__file__).parent)
NODES = ["alpha", "beta"]


def program(name: str) -> str:
    return f"world_programs:{name}"


def opened(directory: Path, **options: object) -> AbstractAsyncContextManager[RealWorld]:
    return open_world(
        **{"nodes": NODES, "directory": directory, "preload": ["world_programs"], "path": [HERE], "seed": 7} | options
    )


@pytest.fixture
async def world(tmp_path: Path) -> AsyncIterator[RealWorld]:
    async with opened(tmp_path) as world:
        yield world


@asynccontextmanager
async def reports(world: RealWorld) -> AsyncIterator[tuple[str, trio.MemoryReceiveChannel[dict]]]:
    """Listen for reports of `small_kubelet`. Yields the address and the received lines."""
    send, receive = trio.open_memory_channel[dict](100)

    async def take(stream: trio.SocketStream) -> None:
        buffer = b""
        async with stream:
            async for data in stream:
                *lines, buffer = (buffer + data).split(b"\n")
                for line in lines:
                    await send.send(orjson.loads(line))

    async with world.client("reports") as host, trio.open_nursery() as nursery, send, receive:
        listener = await host.net.listen(7000)
        nursery.start_soon(trio.serve_listeners, take, [listener])
        yield f"{host.address}:7000", receive
        nursery.cancel_scope.cancel()


async def wait_exit(world: RealWorld, name: str, exits: AsyncIterator) -> tuple[int | None, int | None]:
    with trio.fail_after(5):
        async for _, exited in exits:
            if exited.name == name:
                return exited.code, exited.signal
    raise AssertionError("the world ended")


async def wait_running(world: RealWorld, count: int) -> None:
    while len(await world.processes("alpha")) < count:
        await trio.sleep(0.001)


def descriptors(process: int | str) -> list[str]:
    """The open files of a process."""
    return [str(held.readlink()) for held in Path(f"/proc/{process}/fd").iterdir() if held.is_symlink()]


def read_log(directory: Path, node: str, process: str) -> str:
    return (directory / "logs" / node / f"{process}.log").read_text()


async def test_a_program_that_returns_exits_with_0_and_logs_its_output(world: RealWorld, tmp_path: Path) -> None:
    exits = world.exits()
    await world.boot("alpha", "it", program("done"), b"{}")
    assert await wait_exit(world, "it", exits) == (0, None)
    assert "a line on stdout" in read_log(tmp_path, "alpha", "it")


async def test_a_program_that_raises_exits_with_1_and_logs_its_traceback(world: RealWorld, tmp_path: Path) -> None:
    exits = world.exits()
    await world.boot("alpha", "it", program("crash"), b"{}")
    assert await wait_exit(world, "it", exits) == (1, None)
    log = read_log(tmp_path, "alpha", "it")
    assert "RuntimeError: the reason of the crash" in log
    assert "in _raise" in log


async def test_terminate_cancels_the_program_even_while_it_starts(world: RealWorld, tmp_path: Path) -> None:
    for _ in range(5):
        exits = world.exits()
        info = await world.boot("alpha", "it", program("idle"), b"{}")
        evidence = await world.signal("alpha", "terminate", process="it")
        assert evidence == {"signal": "SIGTERM", "exited": {"it": info.pid}}
        assert await wait_exit(world, "it", exits) == (0, None)
    assert "process ended code=0 terminated=True" in read_log(tmp_path, "alpha", "it")


async def test_killing_a_node_kills_all_its_processes(world: RealWorld) -> None:
    pids = {name: (await world.boot("alpha", name, program("idle"), b"{}")).pid for name in ("one", "three", "two")}
    other = await world.boot("beta", "other", program("idle"), b"{}")
    evidence = await world.signal("alpha", "kill")
    assert evidence == {"signal": "SIGKILL", "exited": pids, "process_group": pids["one"]}
    assert not any(Path(f"/proc/{pid}").exists() for pid in pids.values())
    assert await world.processes("alpha") == []
    assert await world.processes("beta") == [other]


async def test_a_paused_node_is_stopped_and_resumes(world: RealWorld) -> None:
    infos = [await world.boot("alpha", name, program("idle"), b"{}") for name in ("one", "two")]
    pids = {info.name: info.pid for info in infos}
    evidence = await world.signal("alpha", "pause")
    assert evidence["stopped"] == pids
    assert all(" T " in Path(f"/proc/{pid}/stat").read_text() for pid in pids.values())
    assert await world.processes("alpha") == infos
    assert (await world.signal("alpha", "pause"))["stopped"] == pids
    assert (await world.signal("alpha", "resume"))["running"] == pids
    assert not any(" T " in Path(f"/proc/{pid}/stat").read_text() for pid in pids.values())
    assert (await world.signal("alpha", "resume"))["running"] == pids


async def test_a_paused_process_can_be_killed(world: RealWorld) -> None:
    info = await world.boot("alpha", "it", program("idle"), b"{}")
    await world.signal("alpha", "pause", process="it")
    assert (await world.signal("alpha", "kill"))["exited"] == {"it": info.pid}


async def test_a_signal_without_effect_is_not_attested(
    world: RealWorld, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ha.world.real.world._SIGNAL_S", 0.5)
    await world.boot("alpha", "it", program("ignores_cancellation"), b"{}")
    with pytest.raises(NotAttestedError, match="terminate of it on alpha"):
        await world.signal("alpha", "terminate", process="it")
    assert [process.name for process in await world.processes("alpha")] == ["it"]


async def test_signals_to_missing_processes_raise_lookup_error(world: RealWorld) -> None:
    with pytest.raises(LookupError, match="no process runs on node alpha"):
        await world.signal("alpha", "kill")
    with pytest.raises(LookupError, match="no node 'gamma'"):
        await world.signal("gamma", "kill")
    await world.boot("alpha", "it", program("idle"), b"{}")
    with pytest.raises(LookupError, match="no process 'that'"):
        await world.signal("alpha", "pause", process="that")


async def test_a_start_that_cannot_succeed_is_rejected_with_the_reason(world: RealWorld) -> None:
    await world.boot("alpha", "it", program("idle"), b"{}")
    for name, what, config, reason in [
        ("it", program("idle"), b"{}", "'it' runs on node alpha already"),
        ("a/b", program("idle"), b"{}", "not a process name"),
        ("x", "nonsense", b"{}", "not a program"),
        ("x", "no.such.module:serve", b"{}", "cannot import no.such.module"),
        ("x", program("missing"), b"{}", "no async function missing"),
        ("x", program("HERE"), b"{}", "no async function"),
        ("x", program("idle"), b'{"unknown": 1}', "unknown field `unknown`"),
        ("x", program("echo"), b"{", "truncated"),
    ]:
        with pytest.raises(ValueError, match=reason):
            await world.boot("alpha", name, what, config)
    with pytest.raises(LookupError, match="no node"):
        await world.boot("gamma", "x", program("idle"), b"{}")


async def test_a_process_sees_exits_on_its_own_node_only(world: RealWorld) -> None:
    config = {"start": {"child": program("idle")}}
    async with reports(world) as (place, lines):
        await world.boot("alpha", "kubelet", program("small_kubelet"), orjson.dumps(config | {"report": place}))
        with trio.fail_after(5):
            first = await lines.receive()
        assert first["adopted"] == []
        assert [(p["name"], p["labels"]) for p in first["listing"]] == [
            ("child", {"kubelet": "kubelet"}),
            ("kubelet", {}),
        ]
        await world.boot("beta", "child", program("idle"), b"{}")
        await world.signal("beta", "kill")
        evidence = await world.signal("alpha", "kill", process="child")
        with trio.fail_after(5):
            seen = await lines.receive()
        assert seen == {"name": "child", "pid": evidence["exited"]["child"], "code": None, "signal": signal.SIGKILL}


async def test_a_restarted_process_finds_the_other_processes_of_its_node(world: RealWorld) -> None:
    async with reports(world) as (place, lines):
        config = orjson.dumps({"start": {"child": program("idle")}, "report": place})
        first = await world.boot("alpha", "kubelet", program("small_kubelet"), config)
        with trio.fail_after(5):
            await lines.receive()
        await world.signal("alpha", "kill", process="kubelet")
        (child,) = await world.processes("alpha")
        assert os.getpgid(child.pid) == first.pid

        second = await world.boot("alpha", "kubelet", program("small_kubelet"), config)
        with trio.fail_after(5):
            report = await lines.receive()
        assert report["adopted"] == ["child"]
        assert report["listing"][0] == msgspec.to_builtins(child)
        assert os.getpgid(second.pid) == first.pid
        evidence = await world.signal("alpha", "kill")
        assert evidence["exited"] == {"child": child.pid, "kubelet": second.pid}


async def test_a_process_has_no_authority_over_another_node(world: RealWorld, tmp_path: Path) -> None:
    exits = world.exits()
    victim = await world.boot("beta", "victim", program("idle"), b"{}")
    await world.boot("alpha", "it", program("kills_elsewhere"), b"{}")
    assert await wait_exit(world, "it", exits) == (0, None)
    assert "runs on node alpha" in (tmp_path / "disks/alpha/it/refused").read_text()
    assert await world.processes("beta") == [victim]


@pytest.mark.parametrize("name", ["sends_garbage", "closes_world"])
async def test_only_the_process_that_violates_the_protocol_ends(world: RealWorld, name: str) -> None:
    exits = world.exits()
    other = await world.boot("alpha", "other", program("idle"), b"{}")
    await world.boot("alpha", "it", program(name), b"{}")
    assert await wait_exit(world, "it", exits) == (1, None)
    assert await world.processes("alpha") == [other]


@pytest.mark.parametrize("delay_s", [0.005, 0.02, 0.05])
async def test_killing_a_node_kills_processes_that_are_just_starting(world: RealWorld, delay_s: float) -> None:
    info = await world.boot("alpha", "spawner", program("spawner"), b"{}")
    await wait_running(world, 2)
    await trio.sleep(delay_s)
    evidence = await world.signal("alpha", "kill")
    assert len(evidence["exited"]) > 1
    with pytest.raises(ProcessLookupError):
        os.killpg(info.pid, 0)
    assert await world.processes("alpha") == []


async def test_a_paused_node_starts_nothing(world: RealWorld) -> None:
    await world.boot("alpha", "spawner", program("spawner"), b"{}")
    await wait_running(world, 2)
    evidence = await world.signal("alpha", "pause")
    await trio.sleep(0.05)
    assert {process.name for process in await world.processes("alpha")} == set(evidence["stopped"])
    await world.signal("alpha", "resume", process="spawner")
    with trio.fail_after(2):
        await wait_running(world, len(evidence["stopped"]) + 1)


async def test_a_killed_node_boots_again_with_its_disk_and_log(world: RealWorld, tmp_path: Path) -> None:
    exits = world.exits()
    for _ in range(2):
        await world.boot("alpha", "it", program("report_facts"), b"{}")
        assert await wait_exit(world, "it", exits) == (0, None)
        await world.boot("alpha", "idle", program("idle"), b"{}")
        await world.signal("alpha", "kill")
    assert len(list((tmp_path / "disks/alpha/it").iterdir())) == 2
    assert read_log(tmp_path, "alpha", "it").count("process started") == 2


async def facts_of(world: RealWorld, directory: Path, node: str, name: str) -> dict:
    exits = world.exits()
    info = await world.boot(node, name, program("report_facts"), b"{}")
    assert await wait_exit(world, name, exits) == (0, None)
    return orjson.loads((directory / f"disks/{node}/{name}/facts-{info.pid}").read_bytes()) | {"pid": info.pid}


async def test_a_process_inherits_nothing_from_the_zygote(world: RealWorld, tmp_path: Path) -> None:
    await world.boot("beta", "other", program("idle"), b"{}")
    facts = await facts_of(world, tmp_path, "alpha", "it")
    sockets = {name for name in facts["descriptors"] if name.startswith("socket:")}
    assert not sockets & set(descriptors(world._process.pid))
    assert len(facts["descriptors"]) <= 6, facts["descriptors"]  # the link, and trio's own
    assert facts["group"] == facts["pid"]
    assert facts["address"] == world.address("alpha")


async def test_random_numbers_depend_on_seed_node_process_and_incarnation(tmp_path: Path) -> None:
    runs = []
    for number in range(2):
        directory = tmp_path / str(number)
        async with opened(directory) as world:
            runs.append(
                [
                    await facts_of(world, directory, "alpha", "x"),
                    await facts_of(world, directory, "alpha", "x"),
                    await facts_of(world, directory, "alpha", "y"),
                    await facts_of(world, directory, "beta", "x"),
                ]
            )
    for key in ("random", "module_random"):
        first, second = ([facts[key] for facts in run] for run in runs)
        assert first == second
        assert len(set(first)) == 4
    assert len({facts["uuid"] for run in runs for facts in run}) == 8


async def test_peers_see_the_address_of_the_node(world: RealWorld) -> None:
    assert world.address("alpha") != world.address("beta")
    await world.boot("alpha", "echo", program("echo"), b'{"port": 6443}')
    await world.boot("beta", "echo", program("echo"), b'{"port": 6443}')
    async with world.client("c") as client:
        for node in NODES:
            async with await dial_soon(client, Address(world.address(node), 6443)) as stream:
                assert await stream.receive_some(100) == f"{client.address}\n".encode()
                await stream.send_all(b"ping")
                assert await stream.receive_some(100) == b"ping"


async def test_every_client_has_its_own_address_and_no_processes(world: RealWorld) -> None:
    async with world.client("a") as a, world.client("b") as b:
        assert len({a.address, b.address, *map(world.address, NODES)}) == 4
        assert a.random.random() != b.random.random()
        listener = await a.net.listen(7001)
        stream = await b.net.dial(Address(a.address, 7001))
        accepted = await listener.accept()
        assert accepted.socket.getpeername()[0] == b.address
        for end in (stream, accepted, listener):
            await end.aclose()
        with pytest.raises(ConnectionRefusedError):
            await b.net.dial(Address(a.address, 7001))
        assert await a.processes.list() == []
        with pytest.raises(ValueError, match="a client is no node"):
            await a.processes.start("x", program("idle"), b"{}")
        with pytest.raises(OSError, match="a client is no node"):
            a.processes.execute(["/bin/true"])


async def test_listening_on_a_taken_port_raises_oserror(world: RealWorld) -> None:
    async with world.client("a") as a:
        listener = await a.net.listen(7002)
        with pytest.raises(OSError, match="in use"):
            await a.net.listen(7002)
        await listener.aclose()


async def test_concurrent_worlds_do_not_share_a_subnet(tmp_path: Path) -> None:
    async with opened(tmp_path / "1") as one, opened(tmp_path / "2") as two:
        assert one.address("alpha").rpartition(".")[0] != two.address("alpha").rpartition(".")[0]
        for world in (one, two):
            await world.boot("alpha", "echo", program("echo"), b'{"port": 6443}')
        assert await one.processes("alpha") != await two.processes("alpha")


async def test_processes_can_have_their_own_address_in_the_subnet_of_their_node(
    world: RealWorld, tmp_path: Path
) -> None:
    exits = world.exits()
    await world.boot("beta", "it", program("starts_with_addresses"), b"{}")
    assert await wait_exit(world, "it", exits) == (0, None)
    network = world.address("beta").split(".")[1]
    async with world.client("caller") as host:
        for last in (1, 2):
            stream = await dial_soon(host, Address(f"127.{network}.2.{last}", 7000))
            assert await stream.receive_some() == f"{host.address}\n".encode()
            await stream.aclose()
    refused = (tmp_path / "disks" / "beta" / "it" / "refused").read_text()
    assert refused == f"{world.address('beta')} is not of 127.{network}.2.0/24, the subnet of beta"


async def dial_soon(host: Host, address: Address) -> Stream:
    """Dial until the port is open."""
    with trio.fail_after(5):
        while True:
            try:
                return await host.net.dial(address)
            except ConnectionRefusedError:
                await trio.sleep(0.005)


async def boot_executed(world: RealWorld, directory: Path, node: str = "alpha") -> tuple[ProcessInfo, dict]:
    info = await world.boot(node, "it", program("executes_python"), b"{}")
    facts = directory / "disks" / node / "it" / "facts"
    with trio.fail_after(5):
        while not facts.exists():
            await trio.sleep(0.005)
    return info, orjson.loads(facts.read_bytes())


async def test_execute_keeps_the_pid_and_the_log(world: RealWorld, tmp_path: Path) -> None:
    info, facts = await boot_executed(world, tmp_path)
    assert facts["pid"] == info.pid
    assert facts["cwd"] == str(tmp_path / "disks" / "alpha" / "it")
    assert (facts["environment"], set(facts["descriptors"])) == ([], {0, 1, 2})
    assert await world.processes("alpha") == [info]
    with trio.fail_after(5):
        while "the executed program runs" not in read_log(tmp_path, "alpha", "it"):
            await trio.sleep(0.005)
    assert "process started" in read_log(tmp_path, "alpha", "it")


async def test_execute_leaves_no_signal_pending_blocked_or_ignored(world: RealWorld, tmp_path: Path) -> None:
    exits = world.exits()
    await world.boot("alpha", "it", program("executes_grep"), b"{}")
    assert await wait_exit(world, "it", exits) == (0, None)
    lines = dict(re.findall(r"^(Sig\w+):\s(\w+)$", read_log(tmp_path, "alpha", "it"), re.MULTILINE))
    assert [int(lines[name], 16) for name in ("SigPnd", "SigBlk", "SigIgn")] == [0, 0, 0]


async def test_an_executed_program_can_be_signalled_like_any_process(world: RealWorld, tmp_path: Path) -> None:
    info, _ = await boot_executed(world, tmp_path)
    mate = await world.boot("alpha", "mate", program("idle"), b"{}")
    assert (await world.signal("alpha", "pause", process="it"))["stopped"] == {"it": info.pid}
    assert (await world.signal("alpha", "resume", process="it"))["running"] == {"it": info.pid}
    assert (await world.signal("alpha", "terminate", process="it"))["exited"] == {"it": info.pid}
    (tmp_path / "disks" / "alpha" / "it" / "facts").unlink()
    again, _ = await boot_executed(world, tmp_path)
    assert (await world.signal("alpha", "kill"))["exited"] == {"it": again.pid, "mate": mate.pid}


async def test_a_process_joins_its_group_before_it_can_call_execute(tmp_path: Path) -> None:
    """After execve(2) the zygote may no longer change the process group."""
    async with opened(tmp_path, preload=["world_programs", "slow_zygote"]) as world:
        info, _ = await boot_executed(world, tmp_path)
        assert os.getpgid(info.pid) == info.pid
        assert (await world.signal("alpha", "kill"))["exited"] == {"it": info.pid}


async def test_an_executed_program_dies_with_the_zygote(tmp_path: Path) -> None:
    with pytest.raises(WorldLostError):
        async with opened(tmp_path) as world:
            info, _ = await boot_executed(world, tmp_path)
            os.kill(world._process.pid, signal.SIGKILL)
            with trio.fail_after(5):
                await trio.sleep_forever()
    with trio.fail_after(2):
        while Path(f"/proc/{info.pid}").exists():
            await trio.sleep(0.005)


async def test_a_missing_executable_is_logged(world: RealWorld, tmp_path: Path) -> None:
    exits = world.exits()
    await world.boot("alpha", "it", program("executes_missing"), b"{}")
    assert await wait_exit(world, "it", exits) == (1, None)
    assert "/nowhere/to-be-found" in read_log(tmp_path, "alpha", "it")


async def test_memory_is_reported_per_process(world: RealWorld) -> None:
    await world.boot("alpha", "it", program("idle"), b"{}")
    sizes = await world.memory_bytes()
    assert sizes.keys() == {"alpha/it", "world/supervisor", "world/zygote"}
    assert 1 << 20 < sizes["alpha/it"] < 100 << 20


async def test_concurrent_requests_get_their_own_replies(world: RealWorld) -> None:
    names = [f"p{i}" for i in range(12)]
    started = {}

    async def one(name: str, node: str) -> None:
        info = await world.boot(node, name, program("idle"), b"{}")
        assert info.name == name
        started[name] = info.pid
        assert name in {process.name for process in await world.processes(node)}

    async with trio.open_nursery() as nursery:
        for i, name in enumerate(names):
            nursery.start_soon(one, name, NODES[i % 2])
    listed = {process.name: process.pid for node in NODES for process in await world.processes(node)}
    assert listed == started


async def test_a_cancelled_request_does_not_affect_the_next(world: RealWorld) -> None:
    for _ in range(20):
        with trio.move_on_after(0.0001):
            await world.processes("alpha")
    with trio.CancelScope() as scope:
        scope.cancel()
        await world.boot("alpha", "it", program("idle"), b"{}")
    await world.boot("alpha", "that", program("idle"), b"{}")
    assert "that" in {process.name for process in await world.processes("alpha")}


async def test_an_unread_exit_stream_does_not_block_others(world: RealWorld) -> None:
    ignored = world.exits()
    exits = world.exits()
    del ignored
    await world.boot("alpha", "it", program("done"), b"{}")
    assert await wait_exit(world, "it", exits) == (0, None)


def session(world: RealWorld) -> list[int]:
    return world._process._leftovers()


async def test_no_process_survives_the_end_of_the_context(tmp_path: Path) -> None:
    async with opened(tmp_path) as world:
        exits = world.exits()
        for node in NODES:
            for number in range(3):
                await world.boot(node, f"p{number}", program("idle"), b"{}")
        await world.signal("beta", "pause")
        assert len(session(world)) == 7
    assert session(world) == []
    assert [_ async for _ in exits] == []
    with pytest.raises(WorldLostError, match="closed"):
        await world.processes("alpha")
    await world.aclose()


async def test_an_exception_in_the_body_propagates_and_no_process_survives(tmp_path: Path) -> None:
    with pytest.raises(KeyError, match="mine"):
        async with opened(tmp_path) as world:
            await world.boot("alpha", "it", program("idle"), b"{}")
            raise KeyError("mine")
    assert session(world) == []


@pytest.mark.parametrize("delay_s", [0.0, 0.01, 0.1, 0.3])
async def test_no_process_survives_a_cancellation_at_any_moment(tmp_path: Path, delay_s: float) -> None:
    started = trio.current_time()
    with trio.move_on_after(delay_s):
        async with opened(tmp_path) as world:
            while True:
                for node in NODES:
                    await world.boot(node, "it", program("ignores_cancellation"), b"{}")
                    await world.signal(node, "kill")
    assert trio.current_time() - started < delay_s + 2
    assert not (tmp_path / "logs/world/zygote.log").read_text()


async def test_the_death_of_the_zygote_ends_the_world(tmp_path: Path) -> None:
    with pytest.raises(WorldLostError, match=r"zygote\.log"), trio.fail_after(5):
        async with opened(tmp_path) as world:
            await world.boot("alpha", "it", program("ignores_cancellation"), b"{}")
            await world.signal("alpha", "pause")
            os.kill(world._process.pid, signal.SIGKILL)
            await trio.sleep_forever()
    assert session(world) == []


async def test_a_pending_request_fails_when_the_zygote_dies(tmp_path: Path) -> None:
    with pytest.raises(WorldLostError):
        async with opened(tmp_path) as world:
            os.kill(world._process.pid, signal.SIGSTOP)
            async with trio.open_nursery() as nursery:
                nursery.start_soon(world.processes, "alpha")
                await trio.testing.wait_all_tasks_blocked()
                os.kill(world._process.pid, signal.SIGKILL)


async def test_exit_streams_raise_when_the_zygote_dies(tmp_path: Path) -> None:
    with pytest.raises(WorldLostError):
        async with opened(tmp_path) as world:
            exits = world.exits()
            with trio.CancelScope(shield=True), trio.fail_after(5):
                os.kill(world._process.pid, signal.SIGKILL)
                with pytest.raises(WorldLostError):
                    await anext(exits)


async def test_a_failing_preload_is_reported_by_name(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match=r"cannot import no\.such\.module"):
        async with opened(tmp_path, preload=["no.such.module"]):
            raise AssertionError("never opened")


async def test_a_preload_that_starts_a_thread_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "threaded.py").write_text(
        "import threading\nthreading.Thread(target=threading.Event().wait, daemon=True).start()\n"
    )
    with pytest.raises(ValueError, match="threaded started a thread"):
        async with opened(tmp_path, preload=["threaded"], path=[str(tmp_path)]):
            raise AssertionError("never opened")


async def test_a_world_leaks_no_descriptors(tmp_path: Path) -> None:
    async def visit() -> None:
        async with opened(tmp_path) as world, world.client("c"):
            await world.boot("alpha", "it", program("idle"), b"{}")
            await world.signal("alpha", "kill")

    await visit()
    before = len(descriptors("self"))
    await visit()
    assert len(descriptors("self")) == before


async def test_the_zygote_closes_the_connections_of_dead_processes(world: RealWorld) -> None:
    def held() -> int:
        return len(descriptors(world._process.pid))

    await world.processes("alpha")  # it serves now
    before = held()
    for _ in range(3):
        await world.boot("alpha", "it", program("idle"), b"{}")
        await world.signal("alpha", "kill")
    assert held() == before


async def test_too_many_nodes_are_rejected(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="more than"):
        async with opened(tmp_path, nodes=[f"n{i}" for i in range(300)]):
            raise AssertionError("never opened")
