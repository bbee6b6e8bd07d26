"""A real etcd, and one of our members on loopback in real time."""

from __future__ import annotations

import functools
import re
import socket
import subprocess
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from random import Random
from typing import Any

import trio

from ha import http
from ha.model.etcd import member
from ha.model.etcd.real_etcd import Config, arguments
from ha.world import Address
from ha.world.real.disk import RealDisk
from ha.world.real.external_programs import find_program
from ha.world.real.host import Log, NoProcesses, RealHost
from ha.world.real.network import LoopbackNetwork, Subnet
from tests.programs import require

LOOPBACK = LoopbackNetwork("127.0.0.1")


@asynccontextmanager
async def our_member(directory: Path, **settings: Any) -> AsyncIterator[Address]:
    """Run one of our members in this process, on loopback and in real time. Yields its client address."""
    subnet = Subnet.claim()
    ip = subnet.node(0)
    try:
        host = RealHost(
            node="a",
            process="etcd",
            address=ip,
            subnet="",
            net=LoopbackNetwork(ip),
            disk=RealDisk(directory / "ours"),
            processes=NoProcesses(),
            random=Random(1),
            log=Log(2),
        )
        address = Address(ip, 2379)
        config = member.Config(name="a", members={"a": f"{ip}:2380"}, client_urls={"a": str(address)}, **settings)
        async with trio.open_nursery() as nursery:
            await nursery.start(member.serve, host, config)
            yield address
            nursery.cancel_scope.cancel()
    finally:
        subnet.release()


@functools.cache
def etcd_binary() -> str:
    return str(require("etcd"))


@functools.cache
def etcd_version() -> tuple[int, ...]:
    return tuple(map(int, re.findall(r"\d+", find_program("etcd", etcd_binary()).version)[:3]))


def free_ports(count: int) -> list[int]:
    """Return unused ports on loopback."""
    sockets = [socket.socket() for _ in range(count)]
    for each in sockets:
        each.bind(("127.0.0.1", 0))
    ports = [each.getsockname()[1] for each in sockets]
    for each in sockets:
        each.close()
    return ports


def start_real_etcd(directory: Path, name: str, peers: Mapping[str, int], client_port: int) -> subprocess.Popen[bytes]:
    """Start one member of a real cluster. `peers` are the peer ports of its members."""
    config = Config(
        binary=etcd_binary(),
        name=name,
        members={peer: f"127.0.0.1:{port}" for peer, port in peers.items()},
        client_url=f"127.0.0.1:{client_port}",
        cluster_token="test",
        heartbeat_s=0.02,
        election_s=0.2,
        snapshot_count=10_000,
        progress_s=0.2,
    )
    command = [*arguments(config, etcd_version()), "--unsafe-no-fsync", "--log-level=fatal"]
    (directory / name).mkdir(exist_ok=True)
    with (directory / f"{name}.log").open("wb") as log:
        return subprocess.Popen(command, stdout=log, stderr=log, cwd=directory / name)


@asynccontextmanager
async def real_etcd(directory: Path) -> AsyncIterator[Address]:
    """Run a real etcd with one member. Yields its client address."""
    peer_port, client_port = free_ports(2)
    process = start_real_etcd(directory, "a", {"a": peer_port}, client_port)
    address = Address("127.0.0.1", client_port)
    try:
        await wait_healthy(address)
        yield address
    finally:
        process.kill()
        process.wait()


async def wait_healthy(address: Address) -> None:
    """Wait until a real member is healthy."""
    client = http.Client(LOOPBACK, address)
    with trio.fail_after(20):
        while True:
            try:
                if (await client.request("GET", "/health", timeout_s=2)).status == 200:
                    break
            except http.HttpError:
                pass
            await trio.sleep(0.02)
    await client.aclose()
