"""A cluster of replicas in a `FakeWorld`, with a simple state machine.

async with running_cluster("abc") as cluster:
leader = await cluster.leader()
await cluster.replicas[leader].propose(b"command")
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Iterator
from contextlib import asynccontextmanager
from functools import partial

import msgspec
import trio

from ha.model.raft import ENGINES, Engine, Status
from ha.world import Address
from tests.fakes.world import FakeHost, FakeWorld

TOKEN = "secret"
PORT = 2380


class ListMachine:
    """Appends each command to a list, and returns the new length."""

    def __init__(self) -> None:
        self.commands: list[bytes] = []

    @property
    def size_bytes(self) -> int:
        return sum(map(len, self.commands))

    def apply(self, _index: int, command: bytes) -> object:
        self.commands.append(command)
        return len(self.commands)

    def snapshot(self) -> Iterator[bytes]:
        return iter([msgspec.msgpack.encode(self.commands)])

    def restore(self, parts: Iterator[bytes]) -> None:
        self.commands = msgspec.msgpack.decode(next(parts), type=list[bytes])


def new_replica(world: FakeWorld, names: str, engine: str = "pysyncobj") -> Engine:
    """Return the first of these members. It runs outside of the world's processes, once the test calls `run`."""
    peers = {name: Address(world.address(name), PORT) for name in names}
    return ENGINES[engine](
        world.host(names[0]),
        name=names[0],
        peers=peers,
        machine=ListMachine(),
        heartbeat_s=0.1,
        election_s=1.0,
        cluster_token=TOKEN,
    )


class Cluster:
    """Members by name. Each is a process on a node of the same name."""

    def __init__(
        self,
        world: FakeWorld,
        names: str,
        *,
        engine="pysyncobj",
        heartbeat_s=0.1,
        election_s=1.0,
        snapshot_every=10_000,
        token=TOKEN,
        **options,
    ) -> None:
        self.world, self.names, self.engine = world, list(names), engine
        self.addresses = {name: Address(world.address(name), PORT) for name in self.names}
        self.options = {"heartbeat_s": heartbeat_s, "election_s": election_s, "snapshot_every": snapshot_every}
        self.options |= options
        self.tokens = dict.fromkeys(self.names, token)
        self.replicas: dict[str, Engine] = {}
        self.machines: dict[str, ListMachine] = {}

    async def start(self, *names: str) -> None:
        for name in names or self.names:
            await self.world.start(name, partial(self._serve, name))

    async def _serve(self, name: str, host: FakeHost, *, task_status: trio.TaskStatus[None]) -> None:
        machine = self.machines[name] = ListMachine()
        replica = self.replicas[name] = ENGINES[self.engine](
            host,
            name=name,
            peers=self.addresses,
            machine=machine,
            cluster_token=self.tokens[name],
            peer_port=PORT,
            **self.options,
        )
        try:
            await replica.run(task_status=task_status)
        finally:
            if self.replicas.get(name) is replica:
                del self.replicas[name]

    async def propose_all(self, name: str, commands: Iterable[bytes]) -> list[object]:
        """Propose all commands at once. Return the results in the order of completion."""
        results: list[object] = []

        async def propose(command: bytes) -> None:
            results.append(await self.replicas[name].propose(command))

        async with trio.open_nursery() as nursery:
            for command in commands:
                nursery.start_soon(propose, command)
        return results

    def leaders(self) -> list[str]:
        return [name for name in self.names if name in self.replicas and self.status(name).role == "leader"]

    def status(self, name: str) -> Status:
        return self.replicas[name].status

    async def leader(self, among: str | None = None) -> str:
        """Wait for a leader, and return the one of the highest term."""
        with trio.fail_after(60):
            while True:
                found = [name for name in self.leaders() if among is None or name in among]
                if found:
                    return max(found, key=lambda name: self.status(name).term)
                await trio.sleep(0.01)

    def followers(self) -> list[str]:
        return [name for name in self.names if name in self.replicas and self.status(name).role != "leader"]

    async def settle(self) -> None:
        """Wait until every member has applied the leader's whole log."""
        leader = await self.leader()
        with trio.fail_after(60):
            while True:
                indexes = {self.status(name).applied_index for name in self.names}
                if indexes == {self.status(leader).last_log_index}:
                    return
                await trio.sleep(0.01)


@asynccontextmanager
async def running_cluster(names: str, *, seed: int = 0, **options) -> AsyncIterator[Cluster]:
    """Start a cluster in a new world."""
    async with FakeWorld(seed=seed) as world:
        cluster = Cluster(world, names, **options)
        await cluster.start()
        yield cluster
