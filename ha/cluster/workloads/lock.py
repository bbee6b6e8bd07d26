"""Locks in etcd, held with leases by competing clients.

A lock is a key. As in etcd's own recipes, a client acquires it with a transaction that puts the key, with a lease, if
the key does not exist. The create revision of the key is the client's fencing *token*. The client holds the lock until
its lease may have expired by its own clock, counted from the last successful request to renew it. Its writes are
fenced: they are transactions that succeed only if the lock still has the token.

A client releases a lock in one of three ways. It deletes the key, it revokes the lease, or it forgets both, like a
process that dies. After a request with an unknown outcome, it considers lock and lease lost.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ha.cluster.workloads.context import ClusterContext
from ha.cluster.workloads.store_driver import TTL_S, StoreDriver
from ha.history import Operation
from ha.history.store import (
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
)
from ha.world import Random

_WRITES = (2, 8, 40)
"""How often a holder writes before it releases the lock. Some hold it longer than a lease lasts without renewal."""


class LockRequests:
    """See `store_driver.RequestGenerator`. `new_value` returns a value that no other operation writes."""

    def __init__(self, locks: Sequence[str], random: Random, new_value: Callable[[], str]) -> None:
        self.kept_lease: int | None = None
        self.token: int | None = None
        """The create revision of the lock that the client holds."""
        self._locks = locks
        self._random = random
        self._new_value = new_value
        self._lease: int | None = None
        self._renewed_s = 0.0
        self._lock = locks[0]
        self._writes = 0

    def next(self, now_s: float) -> StoreRequest:
        if self._lease is not None and now_s - self._renewed_s >= TTL_S:
            self._forget()
        if self._lease is None:
            return LeaseGrant(self._random.getrandbits(62) + 1, TTL_S)
        if now_s - self._renewed_s > TTL_S / 3:
            return LeaseKeepAlive(self._lease)
        if self.token is None:
            self._lock = self._random.choice(self._locks)
            taken = Put(self._lock, self._new_value(), self._lease)
            return Txn([Compare(self._lock, "create", "equal", 0)], [taken], [Range(self._lock)])
        self._writes -= 1
        return self._write(self.token) if self._writes > 0 else self._release(self.token, self._lease)

    def update(self, operation: Operation) -> None:
        assert operation.store is not None
        request, answer = operation.store.request, operation.store.answer
        if answer is None:
            if operation.store.refusal == "lease-not-found" or not self._is_still_valid(request):
                self._forget()
            return
        match request:
            case LeaseGrant():
                self._lease, self._renewed_s = request.lease, operation.invoked_s
            case LeaseKeepAlive():
                self._renewed_s = operation.invoked_s
            case LeaseRevoke():
                self._forget()
            case Txn():
                self._update_lock(request, answer)

    def _update_lock(self, request: Txn, answer: StoreAnswer) -> None:
        if not answer.succeeded or isinstance(request.success[0], Delete):
            self.token = None
        elif self.token is None:
            self.token, self._writes = answer.revision, self._random.choice(_WRITES)

    def _is_still_valid(self, request: StoreRequest) -> bool:
        """Report whether lock and lease survive this failed request: a renewal can be repeated, a write skipped."""
        if isinstance(request, Txn):
            return self.token is not None and isinstance(request.success[0], Put)
        return isinstance(request, LeaseKeepAlive)

    def _write(self, token: int) -> Txn:
        write = Put(f"{self._lock}/guarded", self._new_value())
        return Txn([Compare(self._lock, "create", "equal", token)], [write], [Range(self._lock)])

    def _release(self, token: int, lease: int) -> StoreRequest:
        draw = self._random.random()
        if draw < 0.4:
            return Txn([Compare(self._lock, "create", "equal", token)], [Delete(self._lock)], [Range(self._lock)])
        if draw < 0.7:
            return LeaseRevoke(lease)
        self._forget()
        return LeaseGrant(self._random.getrandbits(62) + 1, TTL_S)

    def _forget(self) -> None:
        self._lease = self.token = None


def lock_driver(context: ClusterContext) -> StoreDriver:
    return StoreDriver(context, lambda client, locks: LockRequests(locks, client.random, client.new_value))
