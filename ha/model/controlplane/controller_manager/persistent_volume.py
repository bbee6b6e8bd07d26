"""Binds claims to volumes, creates volumes and reclaims them. Upstream: pkg/controller/volume/persistentvolume.

A volume refers to its claim (``claimRef``), and the claim to its volume (``volumeName``). The volume is written first,
and only if it has not changed. So two claims never get the same volume, and an interrupted binding is completed later.

The claims of a class with the binding mode ``WaitForFirstConsumer`` wait for the scheduler. It reserves a volume for a
claim, or selects the node for a new one.

A new volume is a directory on the selected node. The node's kubelet creates it with the first mount and removes it when
the volume is deleted (`ha.model.node.kubelet.volumes`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ha.model.controlplane.manager import Controller, Key
from ha.model.kube.errors import Tolerating
from ha.model.kube.kinds import PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, STORAGE_CLASS, Kind, Object
from ha.model.kube.meta import annotations_of, is_deleting, name_of, object_key, uid_of
from ha.model.kube.volumes import (
    BIND_COMPLETED,
    BOUND_BY_CONTROLLER,
    NO_PROVISIONER,
    PROVISIONED_BY,
    PROVISIONER,
    SELECTED_NODE,
    belongs_to,
    claim_reference,
    find_mismatch,
    find_reserved,
    find_smallest,
    is_bound,
    waits_for_pod,
)

_RETRY_S = 15.0
"""Delay before a claim of a missing class is retried. Upstream: the resync period."""


class PersistentVolumeController(Controller):
    """A key is (resource, namespace, name)."""

    kinds = (PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM)
    workers = 1

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:
        obj = new if new is not None else old
        assert obj is not None, "a change has an old or a new side"
        yield kind.plural, *object_key(obj)
        if kind is PERSISTENT_VOLUME:
            for key in sorted({key for side in (old, new) if side is not None for key in self._claims_for(side)}):
                yield PERSISTENT_VOLUME_CLAIM.plural, *key
        elif new is None:
            for volume in self._informers[PERSISTENT_VOLUME].list():
                if belongs_to(volume, obj):
                    yield PERSISTENT_VOLUME.plural, "", name_of(volume)

    def _claims_for(self, volume: Object) -> Iterator[tuple[str, str]]:
        """Yield the claim of a volume, or those that could get it."""
        if reference := volume["spec"].get("claimRef"):
            yield reference.get("namespace") or "", reference.get("name") or ""
            return
        for claim in self._informers[PERSISTENT_VOLUME_CLAIM].list():
            if not is_bound(claim) and find_mismatch(volume, claim) is None:
                yield object_key(claim)

    async def reconcile(self, key: Key) -> float | None:
        plural, namespace, name = key
        if plural == PERSISTENT_VOLUME.plural:
            volume = self._informers[PERSISTENT_VOLUME].get(None, name)
            if volume is not None:
                await self._sync_volume(volume)
            return None
        claim = self._informers[PERSISTENT_VOLUME_CLAIM].get(namespace, name)
        if claim is None or is_deleting(claim):
            return None
        if BIND_COMPLETED in annotations_of(claim):
            await self._sync_bound_claim(claim)
            return None
        if claim["spec"].get("volumeName"):
            await self._bind_requested_volume(claim)
            return None
        return await self._find_volume(claim)

    # --- claims

    async def _find_volume(self, claim: Object) -> float | None:
        """Bind a claim to an existing volume or a new one. Return the seconds until the next attempt, if necessary."""
        volumes = self._informers[PERSISTENT_VOLUME].list()
        class_name = claim["spec"].get("storageClassName")
        storage_class = await self._read(STORAGE_CLASS, class_name, cached=True) if class_name else None
        volume = find_reserved(claim, volumes)
        if volume is None and not waits_for_pod(storage_class):
            volume = find_smallest(claim, volumes)
        if volume is not None:
            await self._bind(volume, claim)
        elif not class_name:
            text = "no persistent volumes available for this claim and no storage class is set"
            self._events.record(PERSISTENT_VOLUME_CLAIM, claim, "FailedBinding", text)
        elif storage_class is None:
            self._report_failure(claim, f'storageclass.storage.k8s.io "{class_name}" not found')
            return _RETRY_S
        elif waits_for_pod(storage_class) and SELECTED_NODE not in annotations_of(claim):
            text = "waiting for first consumer to be created before binding"
            self._events.record(PERSISTENT_VOLUME_CLAIM, claim, "WaitForFirstConsumer", text)
        else:
            await self._provision(claim, storage_class)
        return None

    async def _provision(self, claim: Object, storage_class: Object) -> None:
        """Create a volume for a claim. The new volume enqueues the claim again."""
        provisioner, node = storage_class["provisioner"], annotations_of(claim).get(SELECTED_NODE)
        if provisioner != PROVISIONER:
            if provisioner != NO_PROVISIONER:
                text = (
                    f"Waiting for a volume to be created either by the external provisioner '{provisioner}' or "
                    "manually by the system administrator. If volume creation is delayed, please verify that the "
                    "provisioner is running and correctly registered."
                )
                self._events.record(PERSISTENT_VOLUME_CLAIM, claim, "ExternalProvisioning", text)
            return
        problem = "no node selected: the class must have volumeBindingMode WaitForFirstConsumer" if not node else ""
        if claim["spec"].get("selector"):
            problem = "claim.Spec.Selector is not supported"
        if problem:
            class_name = name_of(storage_class)
            self._report_failure(claim, f'failed to provision volume with StorageClass "{class_name}": {problem}')
            return
        volume = new_volume(claim, storage_class, str(node))
        with Tolerating("AlreadyExists"):
            await self._client.create(PERSISTENT_VOLUME, volume)
            text = f"Successfully provisioned volume {name_of(volume)}"
            self._events.record(PERSISTENT_VOLUME_CLAIM, claim, "ProvisioningSucceeded", text)

    async def _bind_requested_volume(self, claim: Object) -> None:
        """Bind a claim to the volume that its author has chosen, if that is possible."""
        volume = self._informers[PERSISTENT_VOLUME].get(None, claim["spec"]["volumeName"])
        if volume is None:
            return
        if not volume["spec"].get("claimRef") and (mismatch := find_mismatch(volume, claim)) is not None:
            text = f'Cannot bind to requested volume "{name_of(volume)}": {mismatch}'
            self._events.record(PERSISTENT_VOLUME_CLAIM, claim, "VolumeMismatch", text, type="Warning")
        elif volume["spec"].get("claimRef") and not belongs_to(volume, claim):
            text = f'volume "{name_of(volume)}" already bound to a different claim.'
            self._events.record(PERSISTENT_VOLUME_CLAIM, claim, "FailedBinding", text, type="Warning")
        else:
            await self._bind(volume, claim)

    async def _sync_bound_claim(self, claim: Object) -> None:
        """Complete a binding, or report that the volume is lost."""
        volume = None
        if name := claim["spec"].get("volumeName"):
            volume = self._informers[PERSISTENT_VOLUME].get(None, name) or await self._read(PERSISTENT_VOLUME, name)
        if volume is None:
            reason, text = "ClaimLost", "Bound claim has lost its PersistentVolume. Data on the volume is lost!"
        elif volume["spec"].get("claimRef") and not belongs_to(volume, claim):
            reason = "ClaimMisbound"
            text = "Two claims are bound to the same volume, this one is bound incorrectly"
        else:
            await self._bind(volume, claim)
            return
        if (claim.get("status") or {}).get("phase") != "Lost":
            await self._patch_claim(claim, {"status": {"phase": "Lost", "accessModes": None, "capacity": None}})
            self._events.record(PERSISTENT_VOLUME_CLAIM, claim, reason, text, type="Warning")

    async def _bind(self, volume: Object, claim: Object) -> None:
        """Make volume and claim refer to each other. Skip the steps that are already done."""
        name = name_of(volume)
        if (volume["spec"].get("claimRef") or {}).get("uid") != uid_of(claim):
            annotations = {} if belongs_to(volume, claim) else {BOUND_BY_CONTROLLER: "yes"}
            patch = {"metadata": {"annotations": annotations}, "spec": {"claimRef": claim_reference(claim)}}
            volume = await self._patch_volume(volume, patch)
        await self._set_phase(volume, "Bound")
        if not is_bound(claim):
            annotations = {BIND_COMPLETED: "yes"}
            if not claim["spec"].get("volumeName"):
                annotations[BOUND_BY_CONTROLLER] = "yes"
            await self._patch_claim(claim, {"metadata": {"annotations": annotations}, "spec": {"volumeName": name}})
        if (claim.get("status") or {}).get("phase") != "Bound":
            spec = volume["spec"]
            status = {"phase": "Bound", "accessModes": spec["accessModes"], "capacity": spec["capacity"]}
            await self._patch_claim(claim, {"status": status})

    def _report_failure(self, claim: Object, text: str) -> None:
        self._events.record(PERSISTENT_VOLUME_CLAIM, claim, "ProvisioningFailed", text, type="Warning")

    # --- volumes

    async def _sync_volume(self, volume: Object) -> None:
        """Set the phase of a volume. Reclaim it if its claim is gone. `keys` enqueues a claim that is not bound yet."""
        reference = volume["spec"].get("claimRef") or {}
        if not reference.get("uid"):
            await self._set_phase(volume, "Available")
            return
        claim = await self._find_claim(reference)
        if claim is None:
            await self._reclaim(volume)
        elif claim["spec"].get("volumeName") == name_of(volume):
            await self._set_phase(volume, "Bound")
        elif claim["spec"].get("volumeName"):
            await self._release_unused(volume)

    async def _find_claim(self, reference: Object) -> Object | None:
        """Return the claim of a volume, or None if it is gone. The cache is not enough to decide that."""
        namespace, name = reference.get("namespace") or "", reference.get("name") or ""
        claim = self._informers[PERSISTENT_VOLUME_CLAIM].get(namespace, name)
        if (claim is None or uid_of(claim) != reference["uid"]) and namespace and name:
            claim = await self._read(PERSISTENT_VOLUME_CLAIM, name, namespace)
        return claim if claim is not None and uid_of(claim) == reference["uid"] else None

    async def _release_unused(self, volume: Object) -> None:
        """Release a volume whose claim got another one."""
        annotations, policy = annotations_of(volume), volume["spec"]["persistentVolumeReclaimPolicy"]
        if PROVISIONED_BY in annotations and policy == "Delete":
            await self._reclaim(volume)
            return
        reserved_by_user = BOUND_BY_CONTROLLER not in annotations
        patch = {
            "metadata": {"annotations": {BOUND_BY_CONTROLLER: None}},
            "spec": {"claimRef": {"uid": None} if reserved_by_user else None},
        }
        await self._set_phase(await self._patch_volume(volume, patch), "Available")

    async def _reclaim(self, volume: Object) -> None:
        """Apply the reclaim policy to a released volume."""
        name, policy = name_of(volume), volume["spec"]["persistentVolumeReclaimPolicy"]
        if (volume.get("status") or {}).get("phase") not in ("Released", "Failed"):
            volume = await self._set_phase(volume, "Released")
        provisioner = annotations_of(volume).get(PROVISIONED_BY)
        if policy == "Retain" or is_deleting(volume):
            return
        if policy == "Delete" and provisioner == PROVISIONER:
            await self._delete(PERSISTENT_VOLUME, volume)
        elif provisioner is None and volume["status"]["phase"] != "Failed":
            reason, text = "VolumeFailedRecycle", "No recycler for the volume found!"
            if policy == "Delete":
                reason = "VolumeFailedDelete"
                text = f'error getting deleter volume plugin for volume "{name}": no deletable volume plugin matched'
            await self._set_phase(volume, "Failed", text)
            self._events.record(PERSISTENT_VOLUME, volume, reason, text, type="Warning")

    # --- requests

    async def _read(
        self, kind: Kind, name: str, namespace: str | None = None, *, cached: bool = False
    ) -> Object | None:
        """Return an object, or None if it does not exist. With `cached`, the server may respond from its cache."""
        with Tolerating(404):
            return await self._client.get(kind, name, namespace, resource_version="0" if cached else None)
        return None

    async def _set_phase(self, volume: Object, phase: str, message: str | None = None) -> Object:
        if (volume.get("status") or {}).get("phase") == phase:
            return volume
        status = {"phase": phase, "message": message, "lastPhaseTransitionTime": self._now()}
        return await self._patch_volume(volume, {"status": status})

    async def _patch_volume(self, volume: Object, patch: Object) -> Object:
        """Change a volume. Raises ApiError (409) if it has changed since it was read."""
        meta = {**patch.get("metadata", {}), "resourceVersion": volume["metadata"]["resourceVersion"]}
        subresource = "status" if "status" in patch else None
        patch = {**patch, "metadata": meta}
        return await self._client.patch(PERSISTENT_VOLUME, name_of(volume), None, patch, subresource=subresource)

    async def _patch_claim(self, claim: Object, patch: Object) -> None:
        """Change a claim, even if it has changed since it was read: the server never replaces its volume."""
        namespace, name = object_key(claim)
        patch = {**patch, "metadata": {**patch.get("metadata", {}), "uid": uid_of(claim)}}
        subresource = "status" if "status" in patch else None
        await self._client.patch(PERSISTENT_VOLUME_CLAIM, name, namespace, patch, subresource=subresource)


def new_volume(claim: Object, storage_class: Object, node: str) -> Object:
    """Return a volume for a claim: a directory on a node, which only Pods on that node reach."""
    name, spec = f"pvc-{uid_of(claim)}", claim["spec"]
    term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}]}
    return {
        "metadata": {"name": name, "annotations": {PROVISIONED_BY: PROVISIONER}},
        "spec": {
            "accessModes": spec["accessModes"],
            "capacity": {"storage": spec["resources"]["requests"]["storage"]},
            "claimRef": claim_reference(claim),
            "local": {"path": f"/{name}"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
            "persistentVolumeReclaimPolicy": storage_class["reclaimPolicy"],
            "storageClassName": name_of(storage_class),
            "volumeMode": spec["volumeMode"],
        },
    }
