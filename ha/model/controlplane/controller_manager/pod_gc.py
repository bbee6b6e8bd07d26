"""Removes Pods that no kubelet will ever remove. Upstream: pkg/controller/podgc.

Such a Pod is bound to a Node that does not exist, or was deleted before it was bound. A missing Node has `node_grace_s`
to appear. Then the API server, not the informer, decides whether it exists.
"""

from __future__ import annotations

from collections.abc import Iterable

import trio

from ha.model.controlplane.manager import Context, Controller, Key
from ha.model.kube.errors import Tolerating
from ha.model.kube.kinds import NODE, POD, Kind, Object
from ha.model.kube.meta import is_deleting, object_key


class PodGarbageCollector(Controller):
    kinds = (NODE, POD)
    workers = 2

    def __init__(self, context: Context, *, node_grace_s: float) -> None:
        super().__init__(context)
        self._node_grace_s = node_grace_s
        self._missing_since_s: dict[str, float] = {}  # by node

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:
        if kind is POD:
            return [object_key(new)] if new is not None and self._is_orphaned(new) else []
        if new is not None or old is None:
            return []
        name = old["metadata"]["name"]
        return [object_key(p) for p in self._informers[POD].list() if p["spec"].get("nodeName") == name]

    async def reconcile(self, key: Key) -> float | None:
        pod = self._informers[POD].get(*key)
        if pod is None or not self._is_orphaned(pod):
            return None
        node = pod["spec"].get("nodeName")
        if node:
            since_s = self._missing_since_s.setdefault(node, trio.current_time())
            left_s = since_s + self._node_grace_s - trio.current_time()
            if left_s > 0:
                return left_s
            if await self._exists(node):
                return self._node_grace_s
        self._host.log("deleting pod without node", pod="/".join(key), node=node or "")
        await self._delete(POD, pod, grace_period_s=0)
        return None

    def _is_orphaned(self, pod: Object) -> bool:
        node = pod["spec"].get("nodeName")
        if not node:
            return is_deleting(pod)
        if self._informers[NODE].get(None, node) is not None:
            self._missing_since_s.pop(node, None)
            return False
        return True

    async def _exists(self, node: str) -> bool:
        with Tolerating(404):
            await self._client.get(NODE, node)
            return True
        return False
