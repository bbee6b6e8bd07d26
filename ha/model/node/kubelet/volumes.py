"""The PersistentVolumes of a node: directories on the kubelet's disk.

The path of a ``local`` or ``hostPath`` volume is relative to ``volumes`` on that disk.

Before the first mount of a volume that the cluster has created, the kubelet gives it a finalizer. So a deleted volume
stays in the API until its node has removed the data, even if that node is down at first. A kubelet watches the volumes
only if it has mounted one of these.
"""

from __future__ import annotations

from collections.abc import Callable

import trio

from ha.http import HttpError
from ha.model.kube.client import KubeClient
from ha.model.kube.errors import ApiError
from ha.model.kube.informer import Informer
from ha.model.kube.kinds import PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, Kind, Object
from ha.model.kube.meta import annotations_of, is_deleting, labels_of, name_of, object_key
from ha.model.kube.volumes import (
    DATA_PROTECTION,
    PROVISIONED_BY,
    PROVISIONER,
    VOLUME_PROTECTION,
    is_bound,
    is_reachable,
)
from ha.model.kube.workqueue import Key, WorkQueue, run_worker
from ha.model.node.kubelet.inputs import InputError, node_directory
from ha.world import Host

_HELD = "held-volumes"
"""A directory with a file for each volume whose data this node must remove."""


class NodeVolumes:
    def __init__(self, client: KubeClient, *, host: Host, node: Callable[[], Object | None], watch_s: float) -> None:
        self._client, self._host, self._node = client, host, node
        self._holds_data = trio.Event()
        self._queue: WorkQueue[Key] = WorkQueue()
        self._volumes = Informer(client, PERSISTENT_VOLUME, host=host, on_change=self._changed, watch_s=watch_s)

    async def find_directory(self, namespace: str, claim_name: str) -> str:
        """Return the directory of a claim's volume on the disk. Raises InputError, ApiError, HttpError, OSError."""
        claim = await self._read(PERSISTENT_VOLUME_CLAIM, claim_name, namespace)
        if not is_bound(claim):
            raise InputError(f"error processing PVC {namespace}/{claim_name}: PVC is not bound")
        volume, node = await self._read(PERSISTENT_VOLUME, claim["spec"]["volumeName"]), self._node()
        if node is None or not is_reachable(volume, name_of(node), labels_of(node)):
            raise InputError(f'MountVolume.NodeAffinity check failed for volume "{name_of(volume)}"')
        directory = _directory_of(volume)
        if annotations_of(volume).get(PROVISIONED_BY) == PROVISIONER:
            await self._hold(volume)
        return directory

    async def _read(self, kind: Kind, name: str, namespace: str | None = None) -> Object:
        try:
            return await self._client.get(kind, name, namespace)
        except ApiError as error:
            if error.status != 404:
                raise
            raise InputError(f'{kind.singular} "{name}" not found') from error

    async def _hold(self, volume: Object) -> None:
        """Keep a volume in the API until its data is removed here."""
        name, finalizers = name_of(volume), volume["metadata"].get("finalizers") or []
        if name not in self._host.disk.list(_HELD):
            await self._host.disk.replace(f"{_HELD}/{name}", b"")
        self._holds_data.set()
        if DATA_PROTECTION not in finalizers:
            await self._set_finalizers(volume, [*finalizers, DATA_PROTECTION])

    async def run(self) -> None:
        """Remove the data of each volume that is deleted."""
        if not self._host.disk.list(_HELD):
            await self._holds_data.wait()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._volumes.run)
            await run_worker(
                self._queue, self._remove_data, transient=(ApiError, HttpError, OSError), on_error=self._failed
            )

    def _changed(self, _old: Object | None, new: Object | None) -> None:
        if new is not None and is_deleting(new):
            self._queue.add(object_key(new))

    async def _remove_data(self, key: Key) -> None:
        """Remove the data of a deleted volume that is no longer bound. The policy ``Retain`` keeps it."""
        volume = self._volumes.get(*key)
        if volume is None:
            return
        name, finalizers = name_of(volume), volume["metadata"].get("finalizers") or []
        if name not in self._host.disk.list(_HELD) or VOLUME_PROTECTION in finalizers:
            return
        if volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete":
            self._host.disk.remove(_directory_of(volume))
        if DATA_PROTECTION in finalizers:
            await self._set_finalizers(volume, [f for f in finalizers if f != DATA_PROTECTION])
        self._host.disk.remove(f"{_HELD}/{name}")

    async def _set_finalizers(self, volume: Object, finalizers: list[str]) -> None:
        meta = {"resourceVersion": volume["metadata"]["resourceVersion"], "finalizers": finalizers}
        await self._client.patch(PERSISTENT_VOLUME, name_of(volume), None, {"metadata": meta})

    def _failed(self, key: Key, error: Exception, again_s: float) -> None:
        self._host.log("cannot remove the data of a volume, retrying", volume=key[1], error=str(error), again_s=again_s)


def _directory_of(volume: Object) -> str:
    """Return the directory of a volume on the disk. Raises InputError."""
    spec = volume["spec"]
    path = (spec.get("local") or spec.get("hostPath") or {}).get("path")
    if path is None:
        raise InputError(f'volume "{name_of(volume)}" has an unsupported type; supported types: hostPath, local')
    return node_directory(path)
