"""Gives every Namespace the objects that clients expect in it.

These are the ServiceAccount ``default`` and the ConfigMap ``kube-root-ca.crt``.
Upstream: pkg/controller/serviceaccount and pkg/controller/certificates/rootcacertpublisher.
"""

from __future__ import annotations

from collections.abc import Iterable

from ha.model.controlplane.manager import Context, Controller, Key
from ha.model.kube.errors import Tolerating
from ha.model.kube.kinds import CONFIG_MAP, NAMESPACE, SERVICE_ACCOUNT, Kind, Object
from ha.model.kube.meta import is_deleting

_RECHECK_S = 30.0
"""How soon a deleted object is restored."""


class NamespaceDefaultsController(Controller):
    kinds = (NAMESPACE,)
    workers = 1

    def __init__(self, context: Context, *, root_ca: str) -> None:
        super().__init__(context)
        self._defaults: list[tuple[Kind, Object]] = [
            (SERVICE_ACCOUNT, {"metadata": {"name": "default"}}),
            (CONFIG_MAP, {"metadata": {"name": "kube-root-ca.crt"}, "data": {"ca.crt": root_ca}}),
        ]

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:  # noqa: ARG002  (one kind)
        return [("", new["metadata"]["name"])] if old is None and new is not None else []

    async def reconcile(self, key: Key) -> float | None:
        name = key[1]
        namespace = self._informers[NAMESPACE].get(None, name)
        if namespace is None or is_deleting(namespace):
            return None
        for kind, obj in self._defaults:
            await self._ensure(kind, obj, name)
        return _RECHECK_S

    async def _ensure(self, kind: Kind, obj: Object, namespace: str) -> None:
        """Create an object unless it exists. The API server may answer the first request from its cache."""
        with Tolerating(404):
            await self._client.get(kind, obj["metadata"]["name"], namespace, resource_version="0")
            return
        with Tolerating("AlreadyExists"):
            await self._client.create(kind, obj, namespace)
