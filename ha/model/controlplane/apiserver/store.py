"""The store as the API server uses it: conditional transactions on plain keys and values.

`Store` is a thin layer over `ha.model.etcd.client.EtcdClient`.

* A change of an object is one transaction of *checks* and *writes*. It succeeds only if every key that it depends on is
  still at the revision that was read.
* Errors of the store become API errors: 503 if the store certainly did nothing, 504 or 500 if the outcome is unknown.
  The API server never retries a write of unknown outcome, because only the client knows whether a repetition is
  harmless.
* For ``/readyz`` and the metrics, it records failures and the time of the last linearizable request.

`LeasePool` and `compact_periodically` follow upstream's lease manager and compactor
(k8s.io/apiserver/pkg/storage/etcd3).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager
from typing import Protocol, TypeVar

import msgspec
import trio

from ha.model.etcd.api import (
    Compare,
    DeleteRangeRequest,
    KeyValue,
    LeaseGrantResult,
    Op,
    PutRequest,
    RangeRequest,
    RangeResult,
    TxnResult,
    WatchBatch,
    prefix_end,
)
from ha.model.etcd.errors import NO_SPACE, CompactedError, EtcdError, EtcdTimeoutError, FutureRevisionError
from ha.model.kube import errors
from ha.model.kube.errors import ApiError

_HEALTH_KEY = b"/registry/health"
"""The key that probes read, as upstream. It does not exist."""
_COMPACTION_KEY = b"compact_rev_key"
"""Upstream's key. Its version counts compactions and its value is the revision of the last one."""
COMPACTION_BYTES = 64 << 20
_LEASE_KEYS_MAX = 1000
_LEASE_REUSE_SHARE = 0.05
_LEASE_REUSE_MAX_S = 60.0

T = TypeVar("T")


class StoreClient(Protocol):
    """The methods of `ha.model.etcd.client.EtcdClient` that the API server uses."""

    async def range(
        self,
        key: bytes,
        range_end: bytes = b"",
        *,
        revision: int = 0,
        limit: int = 0,
        count_only: bool = False,
    ) -> RangeResult: ...

    async def txn(self, compare: Sequence[Compare], success: Sequence[Op], failure: Sequence[Op] = ()) -> TxnResult: ...

    async def compact(self, revision: int) -> object: ...

    async def lease_grant(self, ttl_s: int) -> LeaseGrantResult: ...

    def watch(
        self, key: bytes, range_end: bytes = b"", *, start_revision: int = 0
    ) -> AbstractAsyncContextManager[AsyncIterator[WatchBatch]]: ...


class Stored(msgspec.Struct, frozen=True, gc=False):
    """A key with its value. `revision` is that of the last write: the resourceVersion of the object."""

    key: str
    value: bytes
    revision: int


class Check(msgspec.Struct, frozen=True, gc=False):
    """A condition of a commit: the last write of the key was at `revision`. 0: the key does not exist."""

    key: str
    revision: int


class Write(msgspec.Struct, frozen=True, gc=False):
    """One write of a commit. The value None deletes the key. Lease 0 is no lease."""

    key: str
    value: bytes | None
    lease: int = 0


class CommitResult(msgspec.Struct, frozen=True):
    """The result of a commit. If a check failed, `current` has every checked key that exists."""

    succeeded: bool
    revision: int
    current: dict[str, Stored] = {}


class Page(msgspec.Struct, frozen=True):
    """A part of a range at `revision`, sorted by key. `remaining` is the number of keys after it."""

    items: list[Stored]
    remaining: int
    revision: int


class Store:
    """Every method raises ApiError if the store fails."""

    def __init__(self, client: StoreClient) -> None:
        self._client = client
        self.served_at_s = float("-inf")
        """When the last linearizable request succeeded, on trio's clock."""
        self.failures: Counter[str] = Counter()
        self._written_bytes = 0
        self._grown = trio.Event()

    async def get(self, key: str) -> Stored | None:
        """Read one key, linearizably."""
        result = await self._read(self._client.range(key.encode()))
        return _stored(result.kvs[0]) if result.kvs else None

    async def page(self, prefix: str, start: str = "", *, limit: int = 0, revision: int = 0) -> Page:
        """Read keys with a prefix, from ``prefix + start`` on. Limit 0: no limit. Revision 0: linearizable.

        Raises CompactedError and FutureRevisionError, because their API error depends on the request.
        """
        low, high = (prefix + start).encode(), prefix_end(prefix.encode())
        result = await self._read(self._client.range(low, high, revision=revision, limit=limit))
        items = [_stored(kv) for kv in result.kvs]
        return Page(items, result.count - len(items), revision or result.revision)

    async def revision(self) -> int:
        """Return the current revision, linearizably. It includes every write acknowledged before the call."""
        return (await self._read(self._client.range(_HEALTH_KEY, count_only=True))).revision

    async def commit(self, checks: Sequence[Check], writes: Sequence[Write]) -> CommitResult:
        """Do all writes if every check holds, else none. After an ApiError 504 or 500 the outcome is unknown."""
        compare = [Compare(c.key.encode(), "MOD", mod_revision=c.revision) for c in checks]
        success: list[Op] = [
            DeleteRangeRequest(w.key.encode()) if w.value is None else PutRequest(w.key.encode(), w.value, w.lease)
            for w in writes
        ]
        failure = [RangeRequest(c.key.encode()) for c in checks]
        result = await self._write(self._client.txn(compare, success, failure))
        if result.succeeded:
            self._written_bytes += sum(len(w.value) for w in writes if w.value)
            if self._written_bytes > COMPACTION_BYTES:
                self._grown.set()
            return CommitResult(succeeded=True, revision=result.revision)
        found = [_stored(kv) for r in result.responses if isinstance(r, RangeResult) for kv in r.kvs]
        return CommitResult(succeeded=False, revision=result.revision, current={s.key: s for s in found})

    async def wait_grown(self) -> None:
        """Wait until this server has written another `COMPACTION_BYTES`."""
        self._written_bytes, self._grown = 0, trio.Event()
        await self._grown.wait()

    async def grant_lease(self, ttl_s: int) -> int:
        """Return the id of a new lease."""
        return (await self._write(self._client.lease_grant(ttl_s))).id

    async def compact(self, known_version: int, revision: int) -> tuple[int, int]:
        """Do one turn of `compact_periodically`. Return the version of the key and the current revision."""
        put, read = PutRequest(_COMPACTION_KEY, str(revision).encode()), RangeRequest(_COMPACTION_KEY)
        guard = Compare(_COMPACTION_KEY, "VERSION", version=known_version)
        result = await self._write(self._client.txn([guard], [put], [read]))
        if not result.succeeded:
            response = result.responses[0]
            assert isinstance(response, RangeResult), "the response to a range request"
            return (response.kvs[0].version if response.kvs else 0), result.revision
        if revision:
            await self._write(self._client.compact(revision))
        return known_version + 1, result.revision

    def watch(self, start_revision: int) -> AbstractAsyncContextManager[AsyncIterator[WatchBatch]]:
        """Watch all keys from a revision on.

        With all keys, not only those below ``/registry/``, every revision produces an event. So a reader can wait until
        the watch reaches a revision.
        """
        return self._client.watch(b"\0", b"\0", start_revision=start_revision)

    async def _read(self, call: Awaitable[T]) -> T:
        return await self._call(call, may_have_effect=False)

    async def _write(self, call: Awaitable[T]) -> T:
        return await self._call(call, may_have_effect=True)

    async def _call(self, call: Awaitable[T], *, may_have_effect: bool) -> T:
        """Await a request and record its result. Turn errors into ApiError, except those that `page` lists."""
        try:
            result = await call
        except EtcdError as error:
            if not may_have_effect and isinstance(error, CompactedError | FutureRevisionError):
                self.served_at_s = trio.current_time()
                raise
            self.failures[type(error).__name__] += 1
            raise _api_error(error, may_have_effect=may_have_effect) from error
        self.served_at_s = trio.current_time()
        return result


def _api_error(error: EtcdError, *, may_have_effect: bool) -> ApiError:
    if error.message == "etcdserver: request is too large":
        return errors.request_entity_too_large(error.message)
    if error.message == NO_SPACE.message:
        return ApiError(500, "", error.message)  # as upstream: the bare message, and the write may have been applied
    if error.definite or not may_have_effect:
        return errors.service_unavailable(error.message)
    if isinstance(error, EtcdTimeoutError):
        return errors.store_timeout(f"request did not complete within requested timeout - {error.message}")
    return errors.internal_error(error.message)


def _stored(kv: KeyValue) -> Stored:
    return Stored(kv.key.decode(), kv.value, kv.mod_revision)


class _Lease(msgspec.Struct):
    id: int
    reusable_until_s: float
    keys: int = 0


class LeasePool:
    """Leases for objects that expire, such as Events.

    A burst of Events shares one lease. Sharing may lengthen the life of a key by the time for which a lease is reused,
    and never shortens it.
    """

    def __init__(self, store: Store) -> None:
        self._store = store
        self._leases: dict[int, _Lease] = {}  # by time to live

    async def get(self, ttl_s: int) -> int:
        """Return the id of a lease that expires in `ttl_s` or a little later."""
        lease = self._leases.get(ttl_s)
        if lease is None or trio.current_time() >= lease.reusable_until_s or lease.keys >= _LEASE_KEYS_MAX:
            reuse_s = min(ttl_s * _LEASE_REUSE_SHARE, _LEASE_REUSE_MAX_S)
            reusable_until_s = trio.current_time() + reuse_s
            lease = _Lease(await self._store.grant_lease(ttl_s + round(reuse_s)), reusable_until_s)
            self._leases[ttl_s] = lease
        lease.keys += 1
        return lease.id


async def compact_periodically(store: Store, interval_s: float, log: Callable[..., None]) -> None:
    """Compact the store, in turns with the other API servers.

    After each interval, every server tries to increment the version of one key. The server that succeeds compacts to
    the revision of its *previous* turn and remembers the current one. The others learn the new version. So the store
    keeps the history of one to two intervals, even while servers start and stop. The next turn makes up for a
    failed one.

    Unlike upstream, an interval ends early after heavy writes, because our store keeps its history in memory.
    """
    version, revision = 0, 0
    while True:
        with trio.move_on_after(interval_s):
            await store.wait_grown()
        try:
            version, revision = await store.compact(version, revision)
        except ApiError as error:
            log("could not compact the store", revision=revision, error=str(error))
