"""Clusters of our etcd members in the simulated world, and their clients."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import Any

from ha import http
from ha.model.etcd import member
from ha.model.etcd.client import EtcdClient
from ha.world import Address
from tests.fakes.world import FakeWorld

NAMES = ("a", "b", "c")
TIMEOUT_S = 5.0


def configs(world: FakeWorld, names: Sequence[str] = NAMES, **settings: Any) -> dict[str, member.Config]:
    """Return the configuration of each member."""
    members = {name: f"{world.address(name)}:2380" for name in names}
    urls = {name: f"{world.address(name)}:2379" for name in names}
    return {name: member.Config(name=name, members=members, client_urls=urls, **settings) for name in names}


async def start_member(world: FakeWorld, config: member.Config) -> None:
    """Run a member on the node with its name."""
    await world.start(config.name, partial(_serve, config), process="etcd")


async def _serve(config: member.Config, host: Any, *, task_status: Any) -> None:
    await member.serve(host, config, task_status=task_status)


async def start_cluster(world: FakeWorld, names: Sequence[str] = NAMES, **settings: Any) -> list[Address]:
    """Run a cluster and return the client addresses of its members."""
    cluster = configs(world, names, **settings)
    for config in cluster.values():
        await start_member(world, config)
    return [Address.parse(config.client_urls[config.name]) for config in cluster.values()]


@asynccontextmanager
async def running_cluster(
    names: Sequence[str] = NAMES, *, seed: int, **settings: Any
) -> AsyncIterator[tuple[FakeWorld, list[Address]]]:
    """Run a cluster in a new world. Yields the world and the members' client addresses."""
    async with FakeWorld(seed=seed) as world:
        yield world, await start_cluster(world, names, **settings)


def client_of(world: FakeWorld, *addresses: Address, timeout_s: float = TIMEOUT_S) -> EtcdClient:
    return EtcdClient(world.host("client").net, addresses, timeout_s=timeout_s)


async def keys_in(client: EtcdClient, key: bytes, range_end: bytes = b"") -> list[bytes]:
    return [kv.key for kv in (await client.range(key, range_end)).kvs]


async def leader_of(world: FakeWorld, addresses: list[Address]) -> str:
    """Wait for a leader and return its name."""
    client = client_of(world, *addresses)
    await client.range(b"x")
    leader = (await client.status(addresses[0])).leader
    return next(member.name for member in await client.member_list() if member.id == leader)


def others(name: str, addresses: list[Address]) -> list[Address]:
    return [address for other, address in zip(NAMES, addresses, strict=True) if other != name]


async def request(world: FakeWorld, address: Address, path: str, *, method: str = "GET") -> tuple[int, str]:
    """Send an HTTP request to a member. Returns status and body of the response."""
    client = http.Client(world.host("client").net, address)
    response = await client.request(method, path, timeout_s=10)
    return response.status, response.body.decode()
