"""Keeps deleted volumes and claims until they are no longer in use.

The API server gives each of them a finalizer. This controller removes the finalizer of a deleted claim when no Pod on a
node uses the claim, and that of a deleted volume when no claim is bound to it. Upstream: pkg/controller/volume/
pvcprotection and pvprotection.
"""

from __future__ import annotations

from collections.abc import Iterable

from ha.model.controlplane.manager import Controller, Key
from ha.model.kube.kinds import PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, POD, Kind, Object
from ha.model.kube.meta import is_deleting, object_key
from ha.model.kube.volumes import CLAIM_PROTECTION, VOLUME_PROTECTION, claim_names


class VolumeProtectionController(Controller):
    """A key is (resource, namespace, name)."""

    kinds = (PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, POD)
    workers = 1

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:
        if kind is not POD:
            return [(kind.plural, *object_key(new))] if new is not None and is_deleting(new) else []
        if new is not None or old is None:
            return []
        return [(PERSISTENT_VOLUME_CLAIM.plural, old["metadata"]["namespace"], name) for name in claim_names(old)]

    async def reconcile(self, key: Key) -> float | None:
        plural, namespace, name = key
        if plural == PERSISTENT_VOLUME.plural:
            volume = self._informers[PERSISTENT_VOLUME].get(None, name)
            if volume is not None and (volume.get("status") or {}).get("phase") != "Bound":
                await self._release(PERSISTENT_VOLUME, volume, VOLUME_PROTECTION)
            return None
        claim = self._informers[PERSISTENT_VOLUME_CLAIM].get(namespace, name)
        if claim is not None and is_deleting(claim) and not await self._is_used(namespace, name):
            await self._release(PERSISTENT_VOLUME_CLAIM, claim, CLAIM_PROTECTION)
        return None

    async def _is_used(self, namespace: str, claim: str) -> bool:
        """Whether a Pod on a node uses a claim. Also reads from the API, because the informer may lag behind."""
        if any(_uses(pod, namespace, claim) for pod in self._informers[POD].list()):
            return True
        return any(_uses(pod, namespace, claim) for pod in (await self._client.list(POD, namespace)).items)

    async def _release(self, kind: Kind, obj: Object, finalizer: str) -> None:
        finalizers = obj["metadata"].get("finalizers") or []
        if is_deleting(obj) and finalizer in finalizers:
            await self._patch_metadata(kind, obj, {"finalizers": [f for f in finalizers if f != finalizer]})


def _uses(pod: Object, namespace: str, claim: str) -> bool:
    spec = pod["spec"]
    return bool(spec.get("nodeName")) and pod["metadata"]["namespace"] == namespace and claim in claim_names(pod)
