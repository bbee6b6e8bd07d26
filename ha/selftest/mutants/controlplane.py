"""Mutants of the API server, the load balancer, the scheduler, the controllers and the proxy."""
# ruff: noqa: SLF001  (mutants patch private code)

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Any

import trio

from ha.model.balancer.backends import Backend, CheckResult, Pool, Transition
from ha.model.balancer.balancer import _Balancer
from ha.model.controlplane.apiserver import store, subresources
from ha.model.controlplane.apiserver.cache import Change, WatchCache
from ha.model.controlplane.apiserver.reading import Reader
from ha.model.controlplane.apiserver.store import Check, CommitResult, Store, Write
from ha.model.controlplane.apiserver.watching import Watcher
from ha.model.controlplane.controller_manager import endpoints
from ha.model.controlplane.controller_manager.node_lifecycle import NodeLifecycleController
from ha.model.controlplane.controller_manager.taint_eviction import TaintEvictionController
from ha.model.controlplane.scheduler.cache import Cache, PodInfo, Resources
from ha.model.controlplane.scheduler.scheduler import Scheduler
from ha.model.etcd.errors import EtcdError
from ha.model.kube.election import LeaderElector
from ha.model.kube.errors import ApiError, service_unavailable
from ha.model.kube.kinds import Object
from ha.model.node.proxy import table
from ha.selftest.mutants import Patch, after, mutant
from ha.world import Stream


@mutant("watch-cache-stuck", "kube-apiserver", "the watch cache does not reopen a lost watch")
def _watch_cache_stuck() -> Sequence[Patch]:
    async def run(self: WatchCache, *, retry_s: float = 0.1) -> None:
        while True:
            try:
                await self._read_all()
                await self._follow()
            except (ApiError, EtcdError) as error:
                self._log("lost watch of the store, reopening", error=str(error), revision=self.revision)
                if self.synced:
                    await trio.sleep_forever()
            await trio.sleep(retry_s)

    return [(WatchCache, "run", run)]


@mutant("precondition-dropped", "kube-apiserver", "an update overwrites concurrent changes of the object")
def _precondition_dropped() -> Sequence[Patch]:
    original = Store.commit

    async def commit(self: Store, checks: Sequence[Check], writes: Sequence[Write]) -> CommitResult:
        return await original(self, [check for check in checks if not check.revision], writes)

    return [(Store, "commit", commit)]


@mutant("dead-backend-kept", "load-balancer", "a dead backend stays in the pool, and connections try only one backend")
def _dead_backend_kept() -> Sequence[Patch]:
    original = Backend.record

    def record(self: Backend, result: CheckResult, at: float, *, fall: int, rise: int) -> Transition | None:
        if result.state != "up" and self.state == "up":
            return None
        return original(self, result, at, fall=fall, rise=rise)

    async def try_backends(self: _Balancer, client: Stream) -> None:
        backend = self.pool.choose()
        if backend is not None:
            await self._relay_through(backend, client)

    return [(Backend, "record", record), (_Balancer, "_try_backends", try_backends)]


@mutant(
    "bound-twice",
    "kube-scheduler",
    "a scheduler stays active without its Lease, and the API server binds a Pod again",
)
def _bound_twice() -> Sequence[Patch]:
    original_renew = LeaderElector._renew_until_lost
    original_holds_lease = LeaderElector.holds_lease

    def require_unassigned(_pod: Object, _name: str) -> None:
        pass

    def holds_lease(self: LeaderElector) -> bool:
        return self.leading if self._name == "kube-scheduler" else original_holds_lease(self)

    async def renew_until_lost(self: LeaderElector) -> None:
        await original_renew(self)
        if self._name == "kube-scheduler":
            await trio.sleep_forever()

    return [
        (subresources, "_require_unassigned", require_unassigned),
        (LeaderElector, "holds_lease", holds_lease),
        (LeaderElector, "_renew_until_lost", renew_until_lost),
    ]


@mutant("eviction-never-comes", "kube-controller-manager", "Pods are never evicted from a dead node")
def _eviction_never_comes() -> Sequence[Patch]:
    async def reconcile(_self: TaintEvictionController, _key: Any) -> float | None:  # noqa: ANN401
        await trio.lowlevel.checkpoint()
        return None

    return [(TaintEvictionController, "reconcile", reconcile)]


@mutant("two-active", "kube-scheduler", "any candidate takes a Lease after three missed renewals, before it expires")
def _two_active() -> Sequence[Patch]:
    def observe(self: LeaderElector, *_: object) -> None:
        if self.holder != self._identity:
            self._observed_at -= self._lease_duration_s - 3 * self._retry_period_s

    return [after(LeaderElector, "_observe", observe)]


@mutant(
    "election-by-wall-clock", "kube-scheduler", "a candidate compares the renewal time of a Lease with its own clock"
)
def _election_by_wall_clock() -> Sequence[Patch]:
    def observe(self: LeaderElector, lease: Object) -> None:
        self._observed_at -= self._host.wall_clock() - datetime.fromisoformat(lease["spec"]["renewTime"]).timestamp()

    return [after(LeaderElector, "_observe", observe)]


@mutant("list-from-stale-cache", "kube-apiserver", "a consistent list does not wait until the cache is current")
def _list_from_stale_cache() -> Sequence[Patch]:
    async def catch_up(self: Reader) -> bool:
        await trio.lowlevel.checkpoint()
        return self._cache.synced

    return [(Reader, "catch_up", catch_up)]


@mutant("unknown-outcome-retried", "kube-apiserver", "a write with an unknown outcome is sent to the store again")
def _unknown_outcome_retried() -> Sequence[Patch]:
    original = Store.commit

    async def commit(self: Store, checks: Sequence[Check], writes: Sequence[Write]) -> CommitResult:
        try:
            return await original(self, checks, writes)
        except ApiError:
            return await original(self, checks, writes)

    return [(Store, "commit", commit)]


@mutant("old-connections-kept", "load-balancer", "connections to an ejected backend stay open")
def _old_connections_kept() -> Sequence[Patch]:
    return [(Pool, "ejected", lambda _self: [])]


@mutant("bound-pods-forgotten", "kube-scheduler", "a scheduler counts only the Pods that it has bound itself")
def _bound_pods_forgotten() -> Sequence[Patch]:
    original = Cache.update_pod

    def update_pod(self: Cache, old: Object | None, new: Object | None) -> bool:
        if new is not None and new["spec"].get("nodeName") and new["metadata"]["uid"] not in self._node_of:
            return False
        return original(self, old, new)

    return [(Cache, "update_pod", update_pod)]


@mutant("unready-endpoints", "kube-controller-manager", "Pods that are not ready stay endpoints of their Service")
def _unready_endpoints() -> Sequence[Patch]:
    return [(endpoints, "condition_status", lambda _pod, _type: "True")]


@mutant("dead-pods-stay-ready", "kube-controller-manager", "the Pods of a lost node stay ready, and so stay endpoints")
def _dead_pods_stay_ready() -> Sequence[Patch]:
    async def mark_pods_unready(_self: NodeLifecycleController, _node: str) -> None:
        await trio.lowlevel.checkpoint()

    return [(NodeLifecycleController, "_mark_pods_unready", mark_pods_unready)]


@mutant("degraded-connections-kept", "load-balancer", "connections to an API server without a store stay open")
def _degraded_connections_kept() -> Sequence[Patch]:
    original = Pool.ejected
    return [(Pool, "ejected", lambda self: [backend for backend in original(self) if backend.state == "down"])]


@mutant("memory-not-summed", "kube-scheduler", "the memory that Pods request on a node is not added up")
def _memory_not_summed() -> Sequence[Patch]:
    return [(Resources, "__add__", lambda self, other: Resources(self.cpu_m + other.cpu_m, other.memory_bytes))]


@mutant("relabelled-object-stays", "kube-apiserver", "a watch sends no event when an object leaves its selector")
def _relabelled_object_stays() -> Sequence[Patch]:
    original = Watcher._convert

    def convert(self: Watcher, change: Change) -> bytes:
        return b"" if change.new and not self._matches(change.new) else original(self, change)

    return [(Watcher, "_convert", convert)]


@mutant("unknown-outcome-unavailable", "kube-apiserver", "a write with an unknown outcome is refused with 503")
def _unknown_outcome_unavailable() -> Sequence[Patch]:
    return [(store, "_api_error", lambda error, **_: service_unavailable(error.message))]


@mutant(
    "list-after-cache-timeout", "kube-apiserver", "a consistent list uses the cache even if the wait for it timed out"
)
def _list_after_cache_timeout() -> Sequence[Patch]:
    original = Reader.catch_up

    async def catch_up(self: Reader) -> bool:
        return await original(self) or self._cache.synced

    return [(Reader, "catch_up", catch_up)]


@mutant("binding-forgotten", "kube-scheduler", "a Pod takes no room between its binding and the watch event of it")
def _binding_forgotten() -> Sequence[Patch]:
    original = Scheduler._bind

    async def bind(self: Scheduler, pod: Object, info: PodInfo, node: str, begun_s: float) -> None:
        await original(self, pod, info, node, begun_s)
        self._cache.forget(info.uid)

    return [(Scheduler, "_bind", bind)]


@mutant("proxy-uses-unready", "kube-proxy", "connections also go to endpoints that are not ready")
def _proxy_uses_unready() -> Sequence[Patch]:
    return [(table, "_usable", lambda found, _node, **_: [one for one in found if not one.terminating])]
