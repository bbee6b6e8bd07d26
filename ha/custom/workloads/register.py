"""Registers: each client alternates between writing a unique value and reading, at random keys.

A replica may lag by less than the time between two arrivals. So each node has one more client, and after an
acknowledged write one of these reads the key at once, on another node. These reads come on top of the rate.

A write of unknown outcome may take effect at any later time, which makes the search for an order harder. So a key is
retired after a few of them. Nothing overwrites a retired key, and the final reads show whether it kept its value.
After an outage, all keys in use may be new. So reads also return to the key of the last acknowledged write.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

import trio

from ha.concurrency import gather
from ha.custom.workloads.base import SystemDriver
from ha.custom.workloads.sessions import Deployment, Session
from ha.history import Operation
from ha.workload import Arrivals, Context
from ha.workload.pacing import Backoff

_UNKNOWN_MAX = 8
_WRITES_MAX = 100
"""A short history is also quick to shrink to a counterexample."""


@dataclass
class _Key:
    name: str
    writes: int = 0
    unknown: int = 0
    is_acknowledged: bool = False


class RegisterDriver(SystemDriver):
    def __init__(self, context: Context, deployment: Deployment) -> None:
        super().__init__(context, deployment)
        self._keys: list[_Key] = []
        self._active = [self._new_key() for _ in range(context.spec.keys)]
        self._last_acknowledged: _Key | None = None
        self._has_written: set[int] = set()
        """The clients whose last operation was a write."""
        self._idle: dict[str, trio.MemorySendChannel[str]] = {}
        """By node: the reader that waits for a key."""

    async def _try_out(self) -> None:
        await self._try_out_registers()

    async def run(self, arrivals: Arrivals, until: trio.Event) -> None:
        numbers = range(self._client_count, self._client_count + self._node_count)
        async with self._sessions(numbers) as readers, trio.open_nursery() as nursery:
            for reader in readers:
                nursery.start_soon(self._read_after_writes, reader, until)
            await super().run(arrivals, until)
            for channel in self._idle.values():
                channel.close()

    async def _turn(self, session: Session, late_s: float) -> Operation:
        key = self._random.choice(self._active)
        self._has_written ^= {session.number}
        if session.number not in self._has_written:
            if not key.is_acknowledged and self._last_acknowledged is not None:
                key = self._random.choice([key, self._last_acknowledged])
            return await self._read(session, key.name, late_s)
        value = f"value-{next(self._values)}"
        begun = self._begin_write(session, key.name, value, late_s)
        write = self._complete(begun, await session.call("write", key.name, value))
        key.writes += write.outcome != "fail"
        key.unknown += write.outcome == "info"
        if key in self._active and (key.unknown >= _UNKNOWN_MAX or key.writes >= _WRITES_MAX):
            self._active[self._active.index(key)] = self._new_key()
        if write.outcome == "ok":
            key.is_acknowledged, self._last_acknowledged = True, key
            if others := [node for node in self._idle if node != session.node]:
                self._idle.pop(others[0]).send_nowait(key.name)
        return write

    async def _read_after_writes(self, session: Session, until: trio.Event) -> None:
        backoff = Backoff(self._random)
        send, receive = trio.open_memory_channel[str](1)
        while not until.is_set():
            self._idle[session.node] = send
            try:
                key = await receive.receive()
            except trio.EndOfChannel:
                return
            if (await self._read(session, key)).outcome == "ok":
                backoff.reset()
            else:
                await backoff.pause(until)

    async def read_back(self) -> Sequence[Operation]:
        """Read every key that was written. Any node will do, since all promise to be up to date."""
        deadline = trio.current_time() + self._context.patience_s
        keys = [key.name for key in self._keys if key.is_acknowledged]
        final: list[Operation] = []

        async def read(key: str, session: Session) -> Operation | None:
            operation = await self._read(session, key)
            return operation if operation.outcome == "ok" else None

        async def work(first: int) -> None:
            """Begin at the node with this number."""
            numbers = [first * self._node_count + (first + i) % self._node_count for i in range(self._node_count)]
            async with self._sessions(numbers) as sessions:
                while keys and (found := await self._at_any_node(sessions, partial(read, keys.pop()), deadline)):
                    final.append(found)

        await gather(work, range(self._node_count))
        return final

    def _new_key(self) -> _Key:
        self._keys.append(_Key(f"{self._prefix}-{len(self._keys)}"))
        return self._keys[-1]
