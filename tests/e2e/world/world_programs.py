"""Small programs for tests of the real world."""

from __future__ import annotations

import os
import random
import sys
import time
import uuid
from pathlib import Path

import msgspec
import orjson
import trio

from ha.world import Address, Host, Stream


class Nothing(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """An empty configuration."""


class Echo(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    port: int


class SmallKubelet(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """`start`: programs by process name. `report`: address for reports."""

    start: dict[str, str] = {}
    report: str = ""


async def idle(host: Host, config: Nothing) -> None:
    try:
        await trio.sleep_forever()
    finally:
        host.log("cancelled")


async def ignores_cancellation(host: Host, config: Nothing) -> None:
    host.log("ignores cancellation")
    with trio.CancelScope(shield=True):
        await trio.sleep_forever()


async def blocks_forever(host: Host, config: Nothing) -> None:
    time.sleep(3600)  # noqa: ASYNC251  (blocks the event loop on purpose)


async def spins(host: Host, config: Nothing) -> None:
    while True:
        await trio.lowlevel.checkpoint()


async def done(host: Host, config: Nothing) -> None:
    sys.stdout.write("a line on stdout\n")


async def crash(host: Host, config: Nothing) -> None:
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_raise)


async def _raise() -> None:
    raise RuntimeError("the reason of the crash")


async def echo(host: Host, config: Echo) -> None:
    """Sends each client its address, and then its own data back."""
    listener = await host.net.listen(config.port)

    async def serve(stream: trio.SocketStream) -> None:
        async with stream:
            await stream.send_all(f"{stream.socket.getpeername()[0]}\n".encode())
            async for data in stream:
                await stream.send_all(data)

    await trio.serve_listeners(serve, [listener])


async def report_facts(host: Host, config: Nothing) -> None:
    """Writes facts about its process to its disk."""
    facts = {
        "random": host.random.random(),
        "module_random": random.random(),
        "uuid": str(uuid.uuid4()),
        "descriptors": _descriptors(),
        "group": os.getpgid(0),
        "address": host.address,
        "argv": sys.argv,
    }
    await host.disk.replace(f"facts-{os.getpid()}", orjson.dumps(facts))


def _descriptors() -> list[str]:
    """Open files other than the standard streams."""
    paths = [path for path in list(Path("/proc/self/fd").iterdir()) if int(path.name) > 2 and path.is_symlink()]
    return sorted(str(path.readlink()) for path in paths)


async def small_kubelet(host: Host, config: SmallKubelet) -> None:
    """Adopts or starts its processes. Reports the process table, and then every exit, as JSON lines."""
    exits = host.processes.exits()
    running = {process.name: process for process in await host.processes.list()}
    adopted = sorted(running.keys() & config.start.keys())
    for name, program in config.start.items():
        if name not in running:
            running[name] = await host.processes.start(name, program, b"{}", labels={"kubelet": host.process})
    if not config.report:
        await trio.sleep_forever()
    async with await host.net.dial(Address.parse(config.report)) as stream:
        listing = await host.processes.list()
        await stream.send_all(msgspec.json.encode({"adopted": adopted, "listing": listing}) + b"\n")
        async for exited in exits:
            await stream.send_all(msgspec.json.encode(exited) + b"\n")


async def kills_elsewhere(host: Host, config: Nothing) -> None:
    """Tries to kill a process of another node."""
    try:
        await host.processes.signal("victim", "kill")
    except LookupError as error:
        await host.disk.replace("refused", str(error).encode())


async def sends_garbage(host: Host, config: Nothing) -> None:
    """Sends garbage to the zygote."""
    await host.processes._zygote._stream.send_all(b"\0\0\0\x04evil")
    await trio.sleep_forever()


async def closes_world(host: Host, config: Nothing) -> None:
    """Sends a request that only the supervisor may send."""
    await host.processes._zygote.close()


async def spawner(host: Host, config: Nothing) -> None:
    """Starts processes as fast as it can."""
    number = 0
    while True:
        number += 1
        await host.processes.start(f"spawned-{number}", f"{__name__}:idle", b"{}")


async def starts_with_addresses(host: Host, config: Nothing) -> None:
    """Starts processes with their own addresses: two in the subnet of the node, and one outside, which is rejected."""
    first, _, _ = host.subnet.rpartition(".")
    for name, last in (("one", 1), ("two", 2)):
        await host.processes.start(name, f"{__name__}:echo", b'{"port": 7000}', address=f"{first}.{last}")
    try:
        await host.processes.start("three", f"{__name__}:echo", b'{"port": 7000}', address=host.address)
    except ValueError as error:
        await host.disk.replace("refused", str(error).encode())


class Relay(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    port: int
    to: str


async def relay(host: Host, config: Relay) -> None:
    """Relays connections to another node."""
    listener = await host.net.listen(config.port)

    async def serve(client: trio.SocketStream) -> None:
        async with client, await host.net.dial(Address.parse(config.to)) as server, trio.open_nursery() as nursery:
            nursery.start_soon(copy, client, server, nursery.cancel_scope)
            nursery.start_soon(copy, server, client, nursery.cancel_scope)

    async def copy(source: Stream, sink: Stream, scope: trio.CancelScope) -> None:
        try:
            async for data in source:
                await sink.send_all(data)
        except trio.BrokenResourceError:
            pass
        scope.cancel()

    await trio.serve_listeners(serve, [listener])


_FACTS_SCRIPT = """
import json, os, signal
facts = {
    "pid": os.getpid(),
    "cwd": os.getcwd(),
    "environment": sorted(set(os.environ) - {"LC_CTYPE"}),
    "descriptors": sorted(int(fd) for fd in os.listdir("/proc/self/fd") if os.path.exists("/proc/self/fd/" + fd)),
}
open("facts.tmp", "w").write(json.dumps(facts))
os.rename("facts.tmp", "facts")
print("the executed program runs", flush=True)
while True:
    signal.pause()
"""


async def executes_python(host: Host, config: Nothing) -> None:
    """Executes a program that writes facts about its process to its disk."""
    host.processes.execute([sys.executable, "-I", "-S", "-c", _FACTS_SCRIPT])


async def executes_grep(host: Host, config: Nothing) -> None:
    host.processes.execute(["/bin/grep", "^Sig", "/proc/self/status"])


async def executes_missing(host: Host, config: Nothing) -> None:
    host.processes.execute(["/nowhere/to-be-found"])


class Dial(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    to: str


_DIAL_SCRIPT = """
import socket, sys, time
ip, port = sys.argv[1].split(":")
connection = socket.create_connection((ip, int(port)))
with open("received", "ab", buffering=0) as received:
    while True:
        connection.sendall(b"x")
        received.write(connection.recv(100))
        time.sleep(0.005)
"""


async def executes_dialler(host: Host, config: Dial) -> None:
    """Executes a program that dials, sends a letter again and again, and writes each response to its disk."""
    host.processes.execute([sys.executable, "-I", "-S", "-c", _DIAL_SCRIPT, config.to])


async def keeps_syncing(host: Host, config: Nothing) -> None:
    """Appends and syncs until its disk fails."""
    file = host.disk.open("journal")
    while True:
        file.append(b"news")
        await file.sync()
        await trio.sleep(0.005)


async def clock(host: Host, config: Echo) -> None:
    """Sends each client the time on its wall clock."""
    listener = await host.net.listen(config.port)

    async def serve(stream: trio.SocketStream) -> None:
        async with stream:
            await stream.send_all(repr(host.wall_clock()).encode())

    await trio.serve_listeners(serve, [listener])
