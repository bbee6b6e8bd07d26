"""Creates and deletes the volumes of the StorageClass ``standard`` for a real control plane.

Our controller-manager does that itself. The real one leaves it to an external provisioner, and only binds.
"""

from __future__ import annotations

from ha.model.controlplane.controller_manager.persistent_volume import PersistentVolumeController
from ha.model.controlplane.manager import Key
from ha.model.kube.kinds import PERSISTENT_VOLUME, STORAGE_CLASS, Object
from ha.model.kube.meta import annotations_of
from ha.model.kube.volumes import PROVISIONED_BY, PROVISIONER, SELECTED_NODE

_REQUESTED_FROM = "volume.kubernetes.io/storage-provisioner"
"""The annotation with which the real controller-manager passes a claim to a provisioner."""


class Provisioner(PersistentVolumeController):
    async def reconcile(self, key: Key) -> float | None:
        plural, namespace, name = key
        kind = next(kind for kind in self.kinds if kind.plural == plural)
        found = self._informers[kind].get(namespace or None, name)
        if found is not None:
            await (self._delete_released(found) if kind is PERSISTENT_VOLUME else self._provision_requested(found))
        return None

    async def _provision_requested(self, claim: Object) -> None:
        annotations = annotations_of(claim)
        if annotations.get(_REQUESTED_FROM) == PROVISIONER and not claim["spec"].get("volumeName"):
            storage_class = await self._read(STORAGE_CLASS, claim["spec"]["storageClassName"], cached=True)
            if storage_class is not None and SELECTED_NODE in annotations:
                await self._provision(claim, storage_class)

    async def _delete_released(self, volume: Object) -> None:
        is_released = (volume.get("status") or {}).get("phase") == "Released"
        if is_released and annotations_of(volume).get(PROVISIONED_BY) == PROVISIONER:
            await self._reclaim(volume)
