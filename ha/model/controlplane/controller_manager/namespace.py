"""Empties a Namespace that is being deleted, then removes the finalizer that holds it.

Upstream: pkg/controller/namespace (deletion/namespaced_resources_deleter.go).
"""

from __future__ import annotations

from collections.abc import Iterable

from ha.model.controlplane.manager import Controller, Key
from ha.model.kube.custom_kinds import custom_kinds
from ha.model.kube.errors import Tolerating
from ha.model.kube.kinds import CUSTOM_RESOURCE_DEFINITION, KINDS, NAMESPACE, Kind, Object
from ha.model.kube.meta import is_deleting

_FINALIZER = "kubernetes"
_RETRY_S = 1.0
"""Some objects take time to disappear, such as Pods in their grace period."""


class NamespaceController(Controller):
    kinds = (NAMESPACE, CUSTOM_RESOURCE_DEFINITION)
    workers = 2

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:  # noqa: ARG002  (one state suffices)
        return [("", new["metadata"]["name"])] if kind == NAMESPACE and new is not None and is_deleting(new) else []

    async def reconcile(self, key: Key) -> float | None:
        name = key[1]
        namespace = self._informers[NAMESPACE].get(None, name)
        if namespace is None or not is_deleting(namespace):
            return None
        definitions = self._informers[CUSTOM_RESOURCE_DEFINITION].list()
        kinds = [*KINDS, *(kind for definition in definitions for kind in custom_kinds(definition)[:1])]
        remaining = [k for k in kinds if k.namespaced and k.storable and not await self._empty(k, name)]
        if remaining:
            return _RETRY_S
        spec = namespace.get("spec") or {}
        finalizers = spec.get("finalizers") or []
        if _FINALIZER not in finalizers:
            return None
        spec = {**spec, "finalizers": [f for f in finalizers if f != _FINALIZER]}
        with Tolerating(404):
            await self._client.update(NAMESPACE, {**namespace, "spec": spec}, subresource="finalize")
        return None

    async def _empty(self, kind: Kind, namespace: str) -> bool:
        """Delete all objects of a kind. Return whether none is left."""
        if not (await self._client.list(kind, namespace, limit=1)).items:
            return True
        await self._client.delete_collection(kind, namespace)
        return not (await self._client.list(kind, namespace, limit=1)).items
