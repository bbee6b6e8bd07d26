"""Leader election with a Lease object, as in client-go (tools/leaderelection).

A candidate reads the Lease. It takes the Lease if it has no holder, or if the holder has not renewed it for
`lease_duration_s`. Each candidate measures that with its own monotonic clock, from when it first read the current
record. Nothing compares the times written in the Lease, so wall clocks may differ. Only the *rates* of the clocks
matter; they must differ by less than the ratio of lease duration and renew deadline.

The leader renews the Lease every `retry_period_s`. If that fails for `renew_deadline_s`, which is shorter than the
lease duration, another candidate may lead soon. Then `lead` is cancelled and `LostLeaseError` raised. The process must
exit and restart, because its state in memory is outdated.

As upstream, the election has no fencing: a leader that was paused past its lease can still send some requests before it
notices. Guard writes with resourceVersion, or with `LeaderElector.holds_lease`.

Deviation: `leaseDurationSeconds` holds whole seconds, so it is rounded up. Each candidate uses its own configured
duration, which may be a fraction, as client-go did until 1.27.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from math import ceil

import trio

from ha.http import HttpError
from ha.model.kube.client import KubeClient
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import LEASE, Object
from ha.model.kube.meta import micro_time
from ha.world import Host

_NAMESPACE = "kube-system"
_START_S, _START_RETRY_S = 4.0, 0.2
"""Unlike upstream, a new candidate retries quickly until it sees a holder. Its API server may still be starting."""
_JITTER = 1.2


class LostLeaseError(Exception):
    """The Lease was not renewed in time, so another candidate may lead. This process must not lead again."""


class LeaderElector:
    """One candidate for one Lease in kube-system.

    The timeout of `client` should be a fraction of `renew_deadline_s` (upstream: half). Otherwise one lost response
    costs the leadership.

    `renews_optimistically`: as in client-go since 1.30, the leader updates the Lease without reading it, and reads it
    only if that fails. The retry period then counts from the start of a failed attempt.
    """

    def __init__(
        self,
        client: KubeClient,
        lease_name: str,
        identity: str,
        *,
        host: Host,
        lease_duration_s: float = 15.0,
        renew_deadline_s: float = 10.0,
        retry_period_s: float = 2.0,
        renews_optimistically: bool = False,
    ) -> None:
        if not lease_duration_s > renew_deadline_s > retry_period_s * _JITTER > 0:
            raise ValueError("leader election: lease duration > renew deadline > 1.2 x retry period must hold")
        self.leading = False
        self.holder = ""
        self.observed = trio.Event()
        """Set after the first read or write of the Lease, which shows that the API server works."""
        self._client = client
        self._name = lease_name
        self._identity = identity
        self._host = host
        self._lease_duration_s = lease_duration_s
        self._renew_deadline_s = renew_deadline_s
        self._retry_period_s = retry_period_s
        self._renews_optimistically = renews_optimistically
        self._observed_meta: Object = {}
        self._observed: Object = {}
        self._observed_at = -float("inf")
        self._renewed_at = -float("inf")

    def holds_lease(self) -> bool:
        """Report whether this process certainly leads: its lease is valid for at least another `retry_period_s`.

        Until then no other candidate takes the Lease, unless clock rates differ. The margin covers writes in flight. A
        leader that renews in time never sees this become false. Use it as `KubeClient.may_write`: a paused process
        notices its lost lease only at the next renewal, and client-go, which has no such fence, lets it write until
        then.
        """
        return self.leading and trio.current_time() < self._renewed_at + self._lease_duration_s - self._retry_period_s

    async def run(self, lead: Callable[[], Awaitable[None]]) -> None:
        """Wait for the Lease, then run `lead` while holding it. Raises LostLeaseError if the Lease is lost."""
        await self._acquire()
        self._host.log("became leader", lease=self._name, identity=self._identity)
        lost = False
        async with trio.open_nursery() as nursery:

            async def renew() -> None:
                nonlocal lost
                await self._renew_until_lost()
                lost = True
                nursery.cancel_scope.cancel()

            nursery.start_soon(renew)
            await lead()
            nursery.cancel_scope.cancel()
        self.leading = False
        if lost:
            raise LostLeaseError(f"lease {self._name}: not renewed for {self._renew_deadline_s} s")

    async def _acquire(self) -> None:
        started_s = trio.current_time()
        while True:
            with trio.move_on_after(self._renew_deadline_s):
                if await self._try(self._acquire_or_renew):
                    self.leading = True
                    return
            is_starting = not self.holder and trio.current_time() - started_s < _START_S
            period_s = min(self._retry_period_s, _START_RETRY_S) if is_starting else self._retry_period_s
            await trio.sleep(period_s * self._host.random.uniform(1.0, 1.0 + _JITTER))

    async def _renew_until_lost(self) -> None:
        while True:
            with trio.move_on_after(self._renew_deadline_s) as scope:
                await self._renew()
            if scope.cancelled_caught:
                return
            await trio.sleep(self._retry_period_s)

    async def _renew(self) -> None:
        while True:
            begun_s = trio.current_time()
            if self._renews_optimistically and self.holder == self._identity and await self._try(self._update):
                return
            if await self._try(self._acquire_or_renew):
                return
            since_s = begun_s if self._renews_optimistically else trio.current_time()
            await trio.sleep_until(since_s + self._retry_period_s)

    async def _update(self) -> bool:
        requested_at = trio.current_time()
        self._observe(await self._client.update(LEASE, self._lease(self._observed_meta, self._observed)))
        self._renewed_at = requested_at
        return True

    async def _try(self, attempt: Callable[[], Awaitable[bool]]) -> bool:
        try:
            return await attempt()
        except (ApiError, HttpError) as error:
            self._host.log("leader election: request failed", lease=self._name, error=str(error))
            return False

    async def _acquire_or_renew(self) -> bool:
        requested_at = trio.current_time()
        try:
            lease = await self._client.get(LEASE, self._name, _NAMESPACE)
        except ApiError as error:
            if error.status != 404:
                raise
            self._observe(await self._client.create(LEASE, self._lease({}, {}), _NAMESPACE))
            self._renewed_at = requested_at
            return True
        spec: Object = lease.get("spec") or {}
        if spec != self._observed:
            self._observe(lease)
        holder = spec.get("holderIdentity") or ""
        valid = trio.current_time() < self._observed_at + self._lease_duration_s
        if holder and holder != self._identity and valid:
            return False
        self._observe(await self._client.update(LEASE, self._lease(lease["metadata"], spec)))
        self._renewed_at = requested_at
        return True

    def _observe(self, lease: Object) -> None:
        self._observed_meta, self._observed = lease["metadata"], lease.get("spec") or {}
        self._observed_at = trio.current_time()
        self.observed.set()
        self.holder = self._observed.get("holderIdentity") or ""

    def _lease(self, meta: Object, spec: Object) -> Object:
        now = micro_time(self._host.wall_clock())
        renewal = spec.get("holderIdentity") == self._identity
        is_new_holder = bool(spec) and not renewal
        return {
            "apiVersion": LEASE.api_version,
            "kind": LEASE.kind,
            "metadata": meta or {"name": self._name, "namespace": _NAMESPACE},
            "spec": {
                "holderIdentity": self._identity,
                "leaseDurationSeconds": max(1, ceil(self._lease_duration_s)),
                "acquireTime": spec.get("acquireTime", now) if renewal else now,
                "renewTime": now,
                "leaseTransitions": int(spec.get("leaseTransitions") or 0) + is_new_holder,
            },
        }
