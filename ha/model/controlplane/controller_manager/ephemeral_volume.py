"""Creates a claim for each ``ephemeral`` volume of a Pod. Upstream: pkg/controller/volume/ephemeral.

The Pod owns the claim, so the garbage collector deletes it after the Pod. The claim must not block the deletion of its
owner, because it is protected for as long as the Pod exists.
"""

from __future__ import annotations

from collections.abc import Iterable

from ha.model.controlplane.manager import Controller, Key
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import PERSISTENT_VOLUME_CLAIM, POD, Kind, Object
from ha.model.kube.meta import is_deleting, name_of, object_key, owner_reference
from ha.model.kube.volumes import ephemeral_claims


class EphemeralVolumeController(Controller):
    kinds = (PERSISTENT_VOLUME_CLAIM, POD)
    workers = 1

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:
        """Return new Pods with ephemeral volumes, and Pods that need the name of a deleted claim."""
        if kind is POD:
            return [object_key(new)] if old is None and new is not None and ephemeral_claims(new) else []
        if old is None or new is not None:
            return []
        return [object_key(pod) for pod in self._informers[POD].list() if name_of(old) in ephemeral_claims(pod)]

    async def reconcile(self, key: Key) -> float | None:
        pod = self._informers[POD].get(*key)
        if pod is None or is_deleting(pod):
            return None
        owners = [{**owner_reference(pod, POD), "blockOwnerDeletion": False}]
        for name, template in ephemeral_claims(pod).items():
            if self._informers[PERSISTENT_VOLUME_CLAIM].get(key[0], name) is not None:
                continue
            copied = {k: v for k, v in template.get("metadata", {}).items() if k in ("annotations", "labels")}
            claim = {**template, "metadata": {**copied, "name": name, "ownerReferences": owners}}
            try:
                await self._client.create(PERSISTENT_VOLUME_CLAIM, claim, key[0])
            except ApiError as error:
                if error.status != 409:  # 409: the claim exists, but the informer has not seen it yet
                    self._events.record(POD, pod, "FailedBinding", f"cannot create {name}: {error}", type="Warning")
                raise
        return None
