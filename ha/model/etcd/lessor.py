"""The lessor: expires leases, on the leader only.

The replicated state holds the granted leases, but not their remaining time, because clocks differ between members. The
leader measures the time and proposes the revocation of expired leases. A new leader does not know when a lease was last
renewed. So it grants each lease its full TTL again, plus one election timeout for the time without a leader. A lease
therefore lives at least as long as promised to its holder, and longer after a change of leader.

Sans-IO, with an injected monotonic clock (seconds). Expiries are in a heap; stale entries are skipped when they reach
the top.
"""

from __future__ import annotations

from collections.abc import Callable
from heapq import heapify, heappop, heappush
from math import inf

from ha.model.etcd.machine import EtcdMachine, Observer


class Lessor(Observer):
    """Expiry of leases while this member leads. Calls `changed` when the next expiry may have moved forward."""

    def __init__(self, machine: EtcdMachine, *, clock: Callable[[], float], changed: Callable[[], None]) -> None:
        self.term: int | None = None
        """The term in which this member expires leases, or None if it does not lead."""
        self._machine = machine
        self._clock = clock
        self._changed = changed
        self._expiry_s: dict[int, float] = {}
        self._heap: list[tuple[float, int]] = []
        self._expiring: set[int] = set()
        machine.observers.append(self)

    def promote(self, term: int, *, extend_s: float) -> None:
        """Start as the leader of `term`: every lease expires after its full TTL plus `extend_s`."""
        start_s = self._clock() + extend_s
        self.term = term
        self._expiring.clear()
        self._expiry_s = {lease: start_s + ttl_s for lease, ttl_s in self._machine.leases.ttls_s.items()}
        self._heap = [(at_s, lease) for lease, at_s in self._expiry_s.items()]
        heapify(self._heap)
        self._changed()

    def demote(self) -> None:
        self.term = None
        self._expiry_s.clear()
        self._heap.clear()
        self._expiring.clear()

    def renew(self, lease: int) -> int | None:
        """Restart the TTL of a lease and return it. Returns None if the lease does not exist or has expired."""
        assert self.term is not None, "only the leader renews"
        if self._expiry_s.get(lease, -inf) <= self._clock():
            return None
        ttl_s = self._machine.leases.ttls_s[lease]
        self._set_expiry(lease, self._clock() + ttl_s)
        return ttl_s

    def remaining_s(self, lease: int) -> float | None:
        """Return the remaining time of a lease, at least 0, or None if it does not exist."""
        at_s = self._expiry_s.get(lease)
        return None if at_s is None else max(at_s - self._clock(), 0.0)

    @property
    def next_expiry_s(self) -> float:
        """Clock time at which the next lease expires; `inf` if none will."""
        while self._heap and self._is_stale(*self._heap[0]):
            heappop(self._heap)
        return self._heap[0][0] if self._heap else inf

    def expire(self) -> list[int]:
        """Return the leases that expired since the last call. They can no longer be renewed and must be revoked."""
        now_s, expired = self._clock(), []
        while self.next_expiry_s <= now_s:
            _, lease = heappop(self._heap)
            self._expiring.add(lease)
            expired.append(lease)
        return expired

    def is_expiring(self, lease: int) -> bool:
        """Report whether a lease has expired and awaits its revocation."""
        return lease in self._expiring

    def lease_granted(self, lease: int, ttl_s: int) -> None:
        if self.term is not None:
            self._set_expiry(lease, self._clock() + ttl_s)
            self._changed()

    def lease_removed(self, lease: int) -> None:
        self._expiry_s.pop(lease, None)
        self._expiring.discard(lease)

    def restored(self) -> None:
        """Demote: only followers receive snapshots."""
        self.demote()

    def _set_expiry(self, lease: int, at_s: float) -> None:
        self._expiry_s[lease] = at_s
        heappush(self._heap, (at_s, lease))

    def _is_stale(self, at_s: float, lease: int) -> bool:
        return self._expiry_s.get(lease) != at_s or lease in self._expiring
