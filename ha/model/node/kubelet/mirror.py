"""Mirror pods: copies of the static pods in the API, so that people and controllers can see them.

They are read-only. Deleting a mirror pod does not stop the static pod, and the kubelet creates the mirror again. It
replaces a mirror of an older manifest and removes one whose manifest is gone.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from ha.http import HttpError
from ha.model.kube.client import KubeClient
from ha.model.kube.errors import ApiError, Tolerating
from ha.model.kube.informer import Informer
from ha.model.kube.kinds import POD, Object
from ha.model.kube.workqueue import Key, WorkQueue, run_worker
from ha.model.node.kubelet.pods import HASH, MIRROR, is_mirror
from ha.model.node.kubelet.status_manager import delete_pod
from ha.world import Host


class MirrorPods:
    """Keeps one mirror pod per static pod. `node` returns the Node, which owns them, once it is registered."""

    def __init__(
        self,
        client: KubeClient,
        pods: Informer,
        static_pods: Mapping[Key, Object],
        *,
        host: Host,
        node: Callable[[], Object | None],
    ) -> None:
        self._client = client
        self._pods = pods
        self._static_pods = static_pods
        self._host = host
        self._node = node
        self._queue: WorkQueue[Key] = WorkQueue(retry_base_s=0.1, retry_max_s=2.0)

    def pod_changed(self, key: Key) -> None:
        """Handle a change of a mirror pod, or of another pod with the name of a static pod."""
        self._queue.add(key)

    async def run(self) -> None:
        """Sync until cancelled. Start it after the pods were listed and the node was registered."""
        for key in self._static_pods:
            self._queue.add(key)
        await run_worker(self._queue, self._sync, transient=(ApiError, HttpError), on_error=self._log_error)

    def _log_error(self, key: Key, error: Exception, again_s: float) -> None:
        self._host.log("mirror pod not written", pod="/".join(key), error=str(error), again_s=again_s)

    async def _sync(self, key: Key) -> None:
        static, mirror = self._static_pods.get(key), self._pods.get(*key)
        if mirror is not None:
            if static is None or not _is_current(mirror, static):
                await delete_pod(self._client, mirror)
            return  # the deletion triggers the next sync
        if static is None:
            return
        with Tolerating(409):  # it exists, and the watch will show it
            await self._client.create(POD, _mirror_of(static, self._node()))


def _is_current(mirror: Object, static: Object) -> bool:
    """Whether a pod in the API mirrors this version of a static pod."""
    meta = mirror["metadata"]
    same = is_mirror(mirror) and meta["annotations"][MIRROR] == static["metadata"]["annotations"][HASH]
    return same and not meta.get("deletionTimestamp")


def _mirror_of(static: Object, node: Object | None) -> Object:
    meta = static["metadata"]
    mirror_meta: Object = {
        "name": meta["name"],
        "namespace": meta["namespace"],
        "labels": meta.get("labels") or {},
        "annotations": {**meta["annotations"], MIRROR: meta["annotations"][HASH]},
    }
    if node is not None:
        mirror_meta["ownerReferences"] = [
            {
                "apiVersion": "v1",
                "kind": "Node",
                "name": node["metadata"]["name"],
                "uid": node["metadata"]["uid"],
                "controller": True,
            }
        ]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": mirror_meta, "spec": static["spec"]}
