"""A client of a store in memory: the state machine of `ha.model.etcd` behind the methods that the API server uses.

Faults: `unavailable` refuses every request, `silent` lets every request time out, `lose_next_response` applies the next
write and loses the response, `drop_watches` ends every watch, `watches_stalled` delays all events, `read_delay_s`
delays the responses to reads.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import aclosing, asynccontextmanager

import trio

from ha.model.etcd.api import (
    CommandResult,
    CompactionRequest,
    Compare,
    GrpcStatus,
    LeaseGrantRequest,
    LeaseGrantResult,
    Op,
    RangeRequest,
    RangeResult,
    TxnRequest,
    TxnResult,
    WatchBatch,
    WatchCreateRequest,
    request_ops,
)
from ha.model.etcd.commands import Request, encode
from ha.model.etcd.errors import COMPACTED, CompactedError, EtcdTimeoutError, EtcdUnavailableError, error_of
from ha.model.etcd.machine import EtcdMachine
from ha.model.etcd.watch import Compacted, WatchHub


class FakeEtcd:
    """Implements `ha.model.controlplane.apiserver.store.StoreClient`. Several clients may share one `machine`."""

    def __init__(self, machine: EtcdMachine | None = None, *, timeout_s: float = 5.0) -> None:
        self.machine = machine or EtcdMachine()
        self.hub = WatchHub(self.machine)
        self.timeout_s = timeout_s
        self.unavailable = False
        self.silent = False
        self.lose_next_response = False
        self.watches_stalled = False
        self.read_delay_s = 0.0
        self.requests = 0
        self._drop = trio.Event()
        self._leases = 0

    async def range(
        self,
        key: bytes,
        range_end: bytes = b"",
        *,
        revision: int = 0,
        limit: int = 0,
        count_only: bool = False,
    ) -> RangeResult:
        await self._reach()
        request = RangeRequest(key, range_end, limit=limit, revision=revision, count_only=count_only)
        result = self.machine.store.range(request)
        if self.read_delay_s:
            await trio.sleep(self.read_delay_s)
        if isinstance(result, GrpcStatus):
            raise error_of(result)
        return result

    async def txn(self, compare: Sequence[Compare], success: Sequence[Op], failure: Sequence[Op] = ()) -> TxnResult:
        result = await self._apply(TxnRequest(list(compare), request_ops(success), request_ops(failure)))
        assert isinstance(result, TxnResult)
        return result

    async def compact(self, revision: int) -> object:
        return await self._apply(CompactionRequest(revision))

    async def lease_grant(self, ttl_s: int) -> LeaseGrantResult:
        self._leases += 1
        result = await self._apply(LeaseGrantRequest(ttl_s, self._leases))
        assert isinstance(result, LeaseGrantResult)
        return result

    @asynccontextmanager
    async def watch(
        self, key: bytes, range_end: bytes = b"", *, start_revision: int = 0
    ) -> AsyncIterator[AsyncIterator[WatchBatch]]:
        await self._reach()
        async with aclosing(self._batches(WatchCreateRequest(key, range_end, start_revision))) as batches:
            yield batches

    def drop_watches(self) -> None:
        """End every watch, like a lost connection."""
        self._drop.set()
        self._drop = trio.Event()

    async def _batches(self, request: WatchCreateRequest) -> AsyncGenerator[WatchBatch, None]:
        dropped, woken = self._drop, trio.Event()
        watcher = self.hub.add(request, lambda: woken.set())  # noqa: PLW0108  (`woken` is replaced below)
        try:
            while not dropped.is_set():
                taken = None if self.watches_stalled else watcher.take()
                if isinstance(taken, Compacted):
                    raise CompactedError(COMPACTED.code, COMPACTED.message, definite=True)
                if taken is not None:
                    yield taken
                elif self.watches_stalled or watcher.caught_up:
                    await _either(dropped, woken)
                    woken = trio.Event()
            raise EtcdUnavailableError(14, "connection lost", definite=True)
        finally:
            self.hub.remove(watcher)

    async def _apply(self, request: Request) -> CommandResult:
        await self._reach()
        result = self.machine.apply(0, encode(request))
        if self.lose_next_response:
            self.lose_next_response = False
            raise EtcdTimeoutError(4, "context deadline exceeded", definite=False)
        if isinstance(result, GrpcStatus):
            raise error_of(result)
        return result

    async def _reach(self) -> None:
        self.requests += 1
        await trio.lowlevel.checkpoint()
        if self.silent:
            await trio.sleep(self.timeout_s)
            raise EtcdTimeoutError(4, "context deadline exceeded", definite=False)
        if self.unavailable:
            raise EtcdUnavailableError(14, "etcdserver: no leader", definite=True)


async def _either(*events: trio.Event) -> None:
    async with trio.open_nursery() as nursery:

        async def wait(event: trio.Event) -> None:
            await event.wait()
            nursery.cancel_scope.cancel()

        for event in events:
            nursery.start_soon(wait, event)
