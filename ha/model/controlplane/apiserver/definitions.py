"""The life of a CustomResourceDefinition: its names are accepted, it is served, and its objects are deleted with it.

All API servers do this work. Every write is conditional on the state that it is based on, so they do not disturb each
other. Upstream: pkg/controller/status and pkg/controller/finalizer of k8s.io/apiextensions-apiserver.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

import trio

from ha.model.controlplane.apiserver.cache import WatchCache
from ha.model.controlplane.apiserver.deletion import DeleteOptions, Deletion
from ha.model.controlplane.apiserver.registry import Registry
from ha.model.controlplane.apiserver.served import ServedKinds
from ha.model.controlplane.apiserver.strategies.custom import CLEANUP
from ha.model.kube.conditions import with_condition
from ha.model.kube.custom_kinds import custom_kinds
from ha.model.kube.errors import ApiError, Tolerating
from ha.model.kube.kinds import CUSTOM_RESOURCE_DEFINITION, Object
from ha.model.kube.meta import is_deleting, name_of, timestamp, uid_of

_RETRY_S = 0.2
_ACCEPTED = {"type": "NamesAccepted", "status": "True", "reason": "NoConflicts", "message": "no conflicts found"}
_ESTABLISHED = {
    "type": "Established",
    "status": "True",
    "reason": "InitialNamesAccepted",
    "message": "the initial names have been accepted",
}
_DELETED = {
    "type": "Terminating",
    "status": "False",
    "reason": "InstanceDeletionCompleted",
    "message": "removed all instances",
}


class Definitions:
    def __init__(self, registry: Registry, cache: WatchCache, served: ServedKinds, log: Callable[..., None]) -> None:
        self._registry = registry
        self._deletion = Deletion(registry)
        self._cache = cache
        self._served = served
        self._log = log

    async def run(self) -> None:
        """Bring every definition to its state after each change, forever."""
        changes = self._cache.caches[CUSTOM_RESOURCE_DEFINITION]
        while True:
            cursor = changes.end
            self._served.refresh()
            is_done = True
            for definition in self._served.definitions():
                try:
                    if CLEANUP in (definition["metadata"].get("finalizers") or ()):
                        is_done &= await self._clean_up(definition)
                    elif not is_deleting(definition):
                        await self._accept_names(definition)
                except ApiError as error:
                    self._log("could not update definition, retrying", name=name_of(definition), error=str(error))
                    is_done = False
            if not is_done:
                await trio.sleep(_RETRY_S)
            elif changes.end == cursor:
                await changes.wait_change()

    async def _accept_names(self, definition: Object) -> None:
        """Accept the names of a definition unless another one in its group has them."""
        if self._accepted(definition) != definition.get("status"):
            await self._update(definition, lambda found: {**found, "status": self._accepted(found)})

    def _accepted(self, definition: Object) -> Object:
        """Return the status of a definition."""
        status, spec = definition.get("status") or {}, definition["spec"]
        now = timestamp(self._registry.wall_clock())
        conditions = status.get("conditions") or []
        stored = [version["name"] for version in spec["versions"] if version["storage"]]
        versions = [*dict.fromkeys([*(status.get("storedVersions") or []), *stored])]
        used = {name for other in self._served.definitions() for name in _used_names(other, definition)}
        conflicts = [name for name in _names(spec["names"]) if name in used]
        if conflicts:
            text = f'"{conflicts[0]}" is already in use'
            refused = {"type": "NamesAccepted", "status": "False", "reason": "NamesConflict", "message": text}
            conditions = with_condition(conditions, refused, now)
            return {**status, "conditions": conditions, "storedVersions": versions}
        for condition in (_ACCEPTED, _ESTABLISHED):
            conditions = with_condition(conditions, condition, now)
        return {"conditions": conditions, "acceptedNames": spec["names"], "storedVersions": versions}

    async def _clean_up(self, definition: Object) -> bool:
        """Delete the objects of a definition, then remove its finalizer. Return whether it is done."""
        for kind in custom_kinds(definition)[:1]:  # versions share their objects
            if kind not in self._registry.strategies:  # the definition changed since it was listed
                return False
            strategy, cache = self._registry.strategies[kind], self._cache.caches[kind]
            for entry in list(cache.scan()):
                namespace, _, name = entry.path.rpartition("/")
                with Tolerating(404):
                    await self._deletion.delete(strategy, namespace or None, name, DeleteOptions())
            if cache.size or self._cache.caches.get(kind) is not cache:
                return False

        def finish(found: Object) -> Object:
            if uid_of(found) != uid_of(definition):
                return found
            meta, status = found["metadata"], found.setdefault("status", {})
            meta["finalizers"] = [finalizer for finalizer in meta.get("finalizers") or () if finalizer != CLEANUP]
            status["conditions"] = with_condition(
                status.get("conditions"), _DELETED, timestamp(self._registry.wall_clock())
            )
            return found

        await self._update(definition, finish)
        return True

    async def _update(self, definition: Object, transform: Callable[[Object], Object]) -> None:
        strategy = self._registry.strategies[CUSTOM_RESOURCE_DEFINITION]
        with Tolerating(404):
            await self._registry.update(strategy, None, name_of(definition), transform, part="all")


def _names(names: Object) -> Iterator[str]:
    """Yield all names. Those of resources begin with a lower-case letter, those of kinds do not."""
    yield from (names[field] for field in ("plural", "singular", "kind", "listKind") if names.get(field))
    yield from names.get("shortNames") or ()


def _used_names(other: Object, definition: Object) -> Iterator[str]:
    """Yield the names that another definition of the same group has."""
    if other["spec"]["group"] == definition["spec"]["group"] and name_of(other) != name_of(definition):
        yield from _names((other.get("status") or {}).get("acceptedNames") or {})
