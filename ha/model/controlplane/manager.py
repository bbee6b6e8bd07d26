"""Controllers, and the manager that runs all controllers of one process.

A controller is level-triggered. `Controller.keys` maps a change to the keys that it concerns. `Controller.reconcile`
brings one key to its desired state and looks only at the present state. The manager may call it for any key, at any
time, any number of times, and after any failure. It does so for every object when this instance becomes active. A
controller keeps in memory only what it can afford to lose, such as the time at which it first saw something.

Controllers read from shared informers. As upstream, these start when the instance becomes active. An informer may lag
behind, and another instance may already be active. So every write is conditional on a resourceVersion or a uid.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import ClassVar, TypeAlias

import trio

from ha.http import HttpError
from ha.model.kube.client import KubeClient
from ha.model.kube.custom_kinds import CustomKind, custom_kinds
from ha.model.kube.errors import ApiError, Tolerating
from ha.model.kube.events import EventRecorder
from ha.model.kube.informer import Informer
from ha.model.kube.kinds import CUSTOM_RESOURCE_DEFINITION, LEASE, PASSIVE_KINDS, PASSIVE_OWNERSHIP, Kind, Object
from ha.model.kube.meta import object_key, timestamp
from ha.model.kube.workqueue import WorkQueue, run_worker
from ha.model.metrics import Metrics
from ha.world import Host

Key: TypeAlias = tuple[str, ...]
"""What a controller reconciles at a time: namespace and name, unless a controller defines its own keys."""


@dataclass(frozen=True, slots=True)
class Context:
    """What the controllers of one process share. The manager adds the informers."""

    client: KubeClient
    events: EventRecorder
    host: Host
    informers: dict[Kind, Informer] = field(default_factory=dict)


class Controller(ABC):
    kinds: ClassVar[tuple[Kind, ...]]
    """The kinds that the controller watches."""
    watches_custom_resources: ClassVar[bool] = False
    """Also watch custom kinds, and passive kinds on demand. Needs CustomResourceDefinitions and Leases in `kinds`."""
    workers: ClassVar[int]
    """How many keys it reconciles concurrently."""

    def __init__(self, context: Context) -> None:
        self._client = context.client
        self._events = context.events
        self._host = context.host
        self._informers = context.informers

    @abstractmethod
    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:
        """Return the keys that a change concerns. Called for every change."""

    @abstractmethod
    async def reconcile(self, key: Key) -> float | None:
        """Bring one key to its desired state. Return the seconds until it must be reconciled again, or None."""

    def _now(self) -> str:
        return timestamp(self._host.wall_clock())

    async def _delete(
        self,
        kind: Kind,
        obj: Object,
        *,
        grace_period_s: int | None = None,
        propagation_policy: str | None = None,
        if_unchanged: bool = False,
    ) -> None:
        """Delete an object unless it is gone or was replaced by another one of the same name.

        `if_unchanged`: also keep it if it has changed since it was read.
        """
        meta = obj["metadata"]
        with Tolerating(404, 409):
            await self._client.delete(
                kind,
                meta["name"],
                meta.get("namespace"),
                uid=meta["uid"],
                resource_version=meta["resourceVersion"] if if_unchanged else None,
                grace_period_s=grace_period_s,
                propagation_policy=propagation_policy,
            )

    async def _patch_metadata(self, kind: Kind, obj: Object, changes: Object) -> None:
        """Change the metadata of an object, if it still exists. Raises ApiError (409) if it has changed."""
        meta = obj["metadata"]
        patch = {"metadata": {"uid": meta["uid"], "resourceVersion": meta["resourceVersion"], **changes}}
        with Tolerating(404):
            await self._client.patch(kind, meta["name"], meta.get("namespace"), patch)


class Manager:
    """Runs controllers by name. `field_selectors` restrict the informers of some kinds."""

    def __init__(
        self,
        context: Context,
        controllers: Mapping[str, Controller],
        *,
        field_selectors: Mapping[Kind, str] | None = None,
    ) -> None:
        self._client = context.client
        self._host = context.host
        self._informers = context.informers
        self._controllers = controllers
        self._queues: dict[str, WorkQueue[Key]] = {name: WorkQueue() for name in controllers}
        self._elected = trio.Event()
        self._leading = False
        self._definitions_changed = trio.Event()
        kinds = {kind for controller in controllers.values() for kind in controller.kinds}
        for kind in sorted(kinds, key=lambda k: k.qualified_plural):
            self._informers[kind] = self._make_informer(kind, (field_selectors or {}).get(kind, ""))

    def _make_informer(self, kind: Kind, field_selector: str = "") -> Informer:
        on_change = partial(self._enqueue, kind)
        return Informer(self._client, kind, host=self._host, field_selector=field_selector, on_change=on_change)

    async def run(self) -> None:
        """Wait until `lead` is called, then keep the informers up to date."""
        await self._elected.wait()
        async with trio.open_nursery() as nursery:
            for informer in self._informers.values():
                nursery.start_soon(informer.run)
            if any(controller.watches_custom_resources for controller in self._controllers.values()):
                await self._watch_custom_resources(nursery)

    async def _watch_custom_resources(self, nursery: trio.Nursery) -> None:
        """Run an informer for each custom or passive kind. When a kind is removed, its objects count as deleted."""
        scopes: dict[Kind, trio.CancelScope] = {}

        async def follow(informer: Informer, scope: trio.CancelScope) -> None:
            with scope:
                await informer.run()

        while True:
            changed = self._definitions_changed = trio.Event()
            definitions = self._informers[CUSTOM_RESOURCE_DEFINITION].list()
            declared: list[Kind] = [kind for definition in definitions for kind in custom_kinds(definition)[:1]]
            if PASSIVE_KINDS[0] in scopes or self._informers[LEASE].get(*PASSIVE_OWNERSHIP):
                declared += PASSIVE_KINDS
            for kind in [kind for kind in scopes if kind not in declared]:
                scopes.pop(kind).cancel()
                for obj in self._informers.pop(kind).list():
                    self._enqueue(kind, obj, None)
            for kind in declared:
                if kind not in scopes:
                    scopes[kind], self._informers[kind] = trio.CancelScope(), self._make_informer(kind)
                    nursery.start_soon(follow, self._informers[kind], scopes[kind])
            await changed.wait()

    async def lead(self) -> None:
        """Reconcile every object, then every change."""
        self._elected.set()
        for informer in list(self._informers.values()):
            await informer.synced.wait()
        self._leading = True
        for kind, informer in self._informers.items():
            for obj in informer.list():
                self._enqueue(kind, None, obj)
        async with trio.open_nursery() as nursery:
            for name, controller in self._controllers.items():
                for _ in range(controller.workers):
                    nursery.start_soon(self._work, name, controller)

    def add_metrics(self, metrics: Metrics) -> None:
        for name, queue in self._queues.items():
            queue.add_metrics(metrics, name)

    def _enqueue(self, kind: Kind, old: Object | None, new: Object | None) -> None:
        if kind == CUSTOM_RESOURCE_DEFINITION or (kind is LEASE and new and object_key(new) == PASSIVE_OWNERSHIP):
            self._definitions_changed.set()
        for name, controller in self._controllers.items():
            if kind in controller.kinds or (
                controller.watches_custom_resources and (isinstance(kind, CustomKind) or kind in PASSIVE_KINDS)
            ):
                for key in controller.keys(kind, old, new):
                    if self._leading:
                        self._queues[name].add(key)

    async def _work(self, name: str, controller: Controller) -> None:
        await run_worker(
            self._queues[name],
            controller.reconcile,
            transient=(ApiError, HttpError),
            on_error=partial(self._failed, name),
        )

    def _failed(self, name: str, key: Key, error: Exception, again_s: float) -> None:
        self._host.log(
            "reconciliation failed, retrying", controller=name, key="/".join(key), error=str(error), again_s=again_s
        )
