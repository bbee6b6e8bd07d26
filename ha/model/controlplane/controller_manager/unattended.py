"""Reports objects on which nothing acts.

The API server stores them, so that manifests and charts for other clusters can be applied. An Event says what will not
happen, and ``kubectl describe`` prints it. Kinds that only limit other objects have warnings instead (`Strategy.warn`).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from ha.model.controlplane.manager import Controller, Key
from ha.model.kube.conditions import with_condition
from ha.model.kube.kinds import (
    HORIZONTAL_POD_AUTOSCALER,
    INGRESS,
    NETWORK_POLICY,
    Kind,
    Object,
)
from ha.model.kube.meta import object_key

_MISSING: Mapping[Kind, str] = {
    HORIZONTAL_POD_AUTOSCALER: "no autoscaler: the number of replicas will not change",
    INGRESS: "no ingress controller: the hosts and paths are not reachable",
    NETWORK_POLICY: "no network plugin with policies: all connections are allowed",
}


class UnattendedController(Controller):
    """A key is (resource, namespace, name). A new active instance reports each object again."""

    kinds = tuple(_MISSING)
    workers = 1

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:
        return [(kind.plural, *object_key(new))] if old is None and new is not None else []

    async def reconcile(self, key: Key) -> float | None:
        plural, namespace, name = key
        kind = next(kind for kind in _MISSING if kind.plural == plural)
        if obj := self._informers[kind].get(namespace, name):
            self._events.record(kind, obj, "NotSupported", _MISSING[kind], type="Warning")
            if kind == HORIZONTAL_POD_AUTOSCALER:  # the others have no conditions
                inactive = {"type": "ScalingActive", "status": "False", "reason": "NotSupported"}
                conditions = with_condition(None, {**inactive, "message": _MISSING[kind]}, self._now())
                status = {"conditions": conditions, "desiredReplicas": 0}
                await self._client.patch(kind, name, namespace, {"status": status}, subresource="status")
        return None
