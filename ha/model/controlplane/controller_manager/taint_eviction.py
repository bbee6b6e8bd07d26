"""Evicts Pods from nodes with a NoExecute taint that they do not tolerate. Upstream: pkg/controller/tainteviction.

A toleration may have a limit, after which the Pod is evicted. A Pod without a toleration for unreachable nodes stays
for `default_toleration_s`. The limit counts from when this process first saw the taint, so a takeover restarts it, as
upstream. A Pod is deleted with its grace period. On an unreachable node it stays Terminating until the kubelet confirms
that it stopped; its owner replaces it at once.
"""

from __future__ import annotations

from collections.abc import Iterable

import trio

from ha.model.controlplane.manager import Context, Controller, Key
from ha.model.kube.kinds import NODE, POD, Kind, Object
from ha.model.kube.meta import is_deleting, object_key
from ha.model.kube.taints import NOT_READY, UNREACHABLE, tolerates


class TaintEvictionController(Controller):
    kinds = (NODE, POD)
    workers = 8

    def __init__(self, context: Context, *, default_toleration_s: float) -> None:
        super().__init__(context)
        self._default_toleration_s = default_toleration_s
        self._since_s: dict[str, float] = {}  # by pod uid: when the taint was first seen

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:
        if kind is POD:
            if new is None:
                assert old is not None, "a change has an old or a new side"
                self._since_s.pop(old["metadata"]["uid"], None)
                return []
            return [object_key(new)] if old is None or old.get("spec") != new.get("spec") else []
        if _evicting_taints(old) == _evicting_taints(new):
            return []
        node = new if new is not None else old
        assert node is not None, "a change has an old or a new side"
        name = node["metadata"]["name"]
        return [object_key(p) for p in self._informers[POD].list() if p["spec"].get("nodeName") == name]

    async def reconcile(self, key: Key) -> float | None:
        """Evict one Pod, or return the seconds until its eviction."""
        pod = self._informers[POD].get(*key)
        if pod is None or is_deleting(pod) or not pod["spec"].get("nodeName"):
            return None
        uid = pod["metadata"]["uid"]
        taints = _evicting_taints(self._informers[NODE].get(None, pod["spec"]["nodeName"]))
        toleration_s = _toleration_s(pod["spec"].get("tolerations") or [], taints, self._default_toleration_s)
        if toleration_s is None:
            if self._since_s.pop(uid, None) is not None:
                message = f"Cancelling deletion of Pod {'/'.join(key)}"
                self._events.record(POD, pod, "TaintManagerEviction", message)
            return None
        due_s = self._since_s.setdefault(uid, trio.current_time()) + toleration_s
        if (left_s := due_s - trio.current_time()) > 0:
            return left_s
        self._events.record(POD, pod, "TaintManagerEviction", f"Marking for deletion Pod {'/'.join(key)}")
        self._host.log("evicting pod", pod="/".join(key), node=pod["spec"]["nodeName"], toleration_s=toleration_s)
        await self._delete(POD, pod)
        return None


def _toleration_s(tolerations: list[Object], taints: Iterable[Object], default_s: float) -> float | None:
    """Return how long a Pod stays on a node with these NoExecute taints. None: forever."""
    shortest_s: float | None = None
    for taint in taints:
        matching = [t for t in tolerations if tolerates(t, taint)]
        if matching:
            limits = [float(t["tolerationSeconds"]) for t in matching if t.get("tolerationSeconds") is not None]
            if not limits:
                continue
            stays_s = max(0.0, min(limits))
        else:
            stays_s = default_s if taint.get("key") in (NOT_READY, UNREACHABLE) else 0.0
        shortest_s = stays_s if shortest_s is None else min(shortest_s, stays_s)
    return shortest_s


def _evicting_taints(node: Object | None) -> list[Object]:
    taints = ((node or {}).get("spec") or {}).get("taints") or []
    keys = [(t.get("key"), t.get("value") or "") for t in taints if t.get("effect") == "NoExecute"]
    return [{"key": key, "value": value, "effect": "NoExecute"} for key, value in sorted(keys)]
