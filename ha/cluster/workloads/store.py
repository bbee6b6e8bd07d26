"""All of etcd's API: puts, deletes, transactions over several keys, reads of every kind, compactions and leases.

The generator of a client remembers the latest revisions, the last value of each key, and its leases. So the conditions
of transactions are often true, and reads of old revisions often succeed. Each compaction is tested at once: the
compacted revision can be read, the one before it cannot, and the same compaction is refused.

One lease is kept. It is renewed after a third of its time to live, when the client has its turn. Every other lease gets
a key, and is then revoked or abandoned. Some keys are detached from their lease before that, and must outlive it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from functools import partial

from ha.cluster.workloads.clients import StoreClient
from ha.cluster.workloads.context import ClusterContext, for_each, retry, share
from ha.cluster.workloads.store_driver import TTL_S, StoreDriver, all_keys
from ha.history import Operation
from ha.history.store import (
    Compact,
    Compare,
    Delete,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseRevoke,
    Put,
    Range,
    StoreAnswer,
    StoreRequest,
    Txn,
    TxnOp,
)
from ha.workload import NotSetUpError
from ha.world import Random

_REMEMBERED_REVISIONS = 16
_ABSENT = (0, "")
"""Revision and value of a key that does not exist."""


class Store(StoreDriver):
    def __init__(self, context: ClusterContext) -> None:
        super().__init__(
            context,
            lambda client, keys: StoreRequests(context.name, client.number, keys, client.random, client.new_value),
        )

    async def set_up(self) -> None:
        """Put every key. After a put with an unknown outcome, the next attempt has another value."""

        async def work(client: StoreClient) -> str | None:
            for key in share(self._keys, client, self._clients):
                error = await retry(client, partial(_put, client, key), patience_s=self._context.patience_s)
                if error:
                    return error
            return None

        if error := await for_each(self._clients, work):
            raise NotSetUpError(f"workload {self._context.name}: {error}")


async def _put(client: StoreClient, key: str) -> str | None:
    operation = await client.invoke(Put(key, client.new_value()))
    return None if operation.outcome == "ok" else f"{key}: {operation.error}"


class StoreRequests:
    """See `store_driver.RequestGenerator`. `new_value` returns a value that no other operation writes."""

    def __init__(
        self, workload: str, number: int, keys: Sequence[str], random: Random, new_value: Callable[[], str]
    ) -> None:
        self.kept_lease: int | None = None
        self._workload = workload
        self._number = number
        self._keys = keys
        self._random = random
        self._new_value = new_value
        self._todo: deque[StoreRequest] = deque()
        self._revisions: deque[int] = deque([1], maxlen=_REMEMBERED_REVISIONS)
        self._known: dict[str, tuple[int, str]] = {}
        self._to_keep: int | None = None
        self._renewed_s = 0.0
        self._leases = 0
        self._weights: dict[Callable[[], StoreRequest], int] = {
            self._put: 22,
            self._delete: 8,
            self._txn: 22,
            self._read: 10,
            self._page: 4,
            self._read_txn: 4,
            self._stale_read: 8,
            self._old_read: 10,
            self._compact: 2,
            self._lease: 10,
        }

    def next(self, now_s: float) -> StoreRequest:
        if self.kept_lease is not None and now_s - self._renewed_s > TTL_S / 3:
            return LeaseKeepAlive(self.kept_lease)
        if self._todo:
            return self._todo.popleft()
        return self._random.choices(list(self._weights), list(self._weights.values()))[0]()

    def update(self, operation: Operation) -> None:
        assert operation.store is not None
        request, answer = operation.store.request, operation.store.answer
        if operation.store.refusal == "lease-not-found" and isinstance(request, LeaseKeepAlive):
            self.kept_lease = None
        if answer is None:
            return
        if answer.revision:
            self._revisions.append(answer.revision)
        match request:
            case Range(revision=0, serializable=False, limit=0) | Put() | Delete():
                self._see(request, answer, answer.revision)
            case Txn():
                ops = request.success if answer.succeeded else request.failure
                for op, response in zip(ops, answer.responses, strict=False):
                    self._see(op, response, answer.revision)
            case Compact():
                whole = all_keys(self._workload)
                at = (request.revision, request.revision - 1)
                self._todo += [*(Range(whole.key, whole.range_end, revision) for revision in at), request]
            case LeaseGrant():
                self._granted(request.lease, operation.invoked_s)
            case LeaseKeepAlive():
                self._renewed_s = operation.invoked_s

    def _see(self, request: TxnOp, answer: StoreAnswer, revision: int) -> None:
        match request:
            case Range():
                self._forget(request)
                self._known |= {kv.key: (kv.mod_revision, kv.value) for kv in answer.kvs}
            case Put():
                self._known[request.key] = (revision, request.value)
            case Delete():
                self._forget(request)

    def _forget(self, request: Range | Delete) -> None:
        for key in self._keys:
            if key == request.key or request.key <= key < request.range_end:
                self._known[key] = _ABSENT

    def _granted(self, lease: int, now_s: float) -> None:
        self._leases += 1
        key = f"{self._workload}/leased-{self._number}-{self._leases}"
        self._todo.append(Put(key, self._new_value(), lease))
        if lease == self._to_keep:
            self.kept_lease, self._to_keep, self._renewed_s = lease, None, now_s
            return
        if self._random.random() < 0.3:
            self._todo.append(Put(key, self._new_value()))
        if self._random.random() < 0.5:
            self._todo.append(LeaseRevoke(lease))

    def _put(self) -> StoreRequest:
        return Put(self._random.choice(self._keys), self._new_value(), prev_kv=self._random.random() < 0.5)

    def _delete(self) -> StoreRequest:
        first, second = self._two_keys()
        if second is None or self._random.random() < 0.7:
            return Delete(first, prev_kv=True)
        return Delete(min(first, second), max(first, second), prev_kv=True)

    def _read(self) -> StoreRequest:
        if self._random.random() < 0.5:
            return Range(self._random.choice(self._keys))
        return all_keys(self._workload)

    def _page(self) -> StoreRequest:
        revision = self._random.choice([0, self._random.choice(self._revisions)])
        first, end = self._random.choice(self._keys), all_keys(self._workload).range_end
        return Range(first, end, revision, limit=self._random.randint(1, 4))

    def _read_txn(self) -> StoreRequest:
        """Return a transaction without writes, which members do not put into the log."""
        key = self._random.choice(self._keys)
        return Txn([self._condition(key)], [Range(key)], [Range(key)])

    def _stale_read(self) -> StoreRequest:
        whole = all_keys(self._workload)
        return Range(whole.key, whole.range_end, serializable=True)

    def _old_read(self) -> StoreRequest:
        whole, serializable = all_keys(self._workload), self._random.random() < 0.3
        return Range(whole.key, whole.range_end, self._random.choice(self._revisions), serializable)

    def _compact(self) -> StoreRequest:
        """Compact at the oldest known revision. A new client uses a recent one, so that short runs compact too."""
        if len(self._revisions) == _REMEMBERED_REVISIONS:
            return Compact(self._revisions[0])
        return Compact(self._revisions[-2]) if len(self._revisions) > 2 else self._read()

    def _lease(self) -> StoreRequest:
        lease = self._random.getrandbits(62) + 1
        if self.kept_lease is None:
            self._to_keep = lease
        return LeaseGrant(lease, TTL_S)

    def _txn(self) -> StoreRequest:
        first, second = self._two_keys()
        success: list[TxnOp] = [Put(first, self._new_value(), prev_kv=True)]
        failure: list[TxnOp] = [Range(first)]
        if second is not None:
            others: list[TxnOp] = [Put(second, self._new_value()), Delete(second, prev_kv=True), Range(second)]
            success.append(self._random.choice(others))
            others = [Put(second, self._new_value()), Range(second)]
            failure.append(self._random.choice(others))
        compared = [first] if self._random.random() < 0.7 else [first, second or first]
        return Txn([self._condition(key) for key in compared], success, failure)

    def _condition(self, key: str) -> Compare:
        mod, value = self._known.get(key, _ABSENT)
        conditions = [
            Compare(key, "mod", "equal", mod),
            Compare(key, "mod", "less", self._random.choice(self._revisions) + 1),
            Compare(key, "version", "greater", self._random.randrange(4)),
            Compare(key, "create", "not_equal", 0),
            Compare(key, "value", "equal", value),
        ]
        return self._random.choice(conditions)

    def _two_keys(self) -> tuple[str, str | None]:
        if len(self._keys) == 1:
            return self._keys[0], None
        first, second = self._random.sample(self._keys, 2)
        return first, second
