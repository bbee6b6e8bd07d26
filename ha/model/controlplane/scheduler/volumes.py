"""Finds nodes that reach the volumes of a Pod, and binds its claims. Upstream: plugins/volumebinding.

The claims of a class with the binding mode ``WaitForFirstConsumer`` get no volume before the scheduler has chosen a
node for their Pod. Then the scheduler reserves an existing volume for the claim, or names the node in the annotation
``selected-node``. The volume controller completes the binding.

The informers start with the first Pod that has a claim, because most clusters have none.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

import trio

from ha.model.controlplane.scheduler.cache import NodeInfo
from ha.model.kube.client import KubeClient
from ha.model.kube.informer import Informer
from ha.model.kube.kinds import PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, STORAGE_CLASS, Object
from ha.model.kube.meta import annotations_of, is_controlled_by, is_deleting, name_of, object_key
from ha.model.kube.volumes import (
    BOUND_BY_CONTROLLER,
    NO_PROVISIONER,
    SELECTED_NODE,
    belongs_to,
    claim_names,
    claim_reference,
    ephemeral_claims,
    find_reserved,
    find_smallest,
    is_bound,
    is_reachable,
    waits_for_pod,
)
from ha.world import Host


@dataclass(frozen=True, slots=True)
class UnboundClaim:
    """A claim that gets a volume when the node of its Pod is known."""

    claim: Object
    provisioner: str


@dataclass(frozen=True, slots=True)
class PodVolumes:
    """What the claims of a Pod require of its node."""

    problem: str = ""
    """Why no node can run the Pod."""
    bound: tuple[Object, ...] = ()
    """The volumes of the bound claims."""
    unbound: tuple[UnboundClaim, ...] = ()
    existing: tuple[Object, ...] = ()
    """All volumes of the cluster, if there are unbound claims."""

    def find_conflicts(self, node: NodeInfo) -> list[str]:
        """Return the reasons to exclude a node, in upstream's words."""
        if self.problem:
            return [self.problem]
        conflicts = []
        if not all(is_reachable(volume, node.name, node.labels) for volume in self.bound):
            conflicts.append("node(s) had volume node affinity conflict")
        if self.choose(node) is None:
            conflicts.append("node(s) didn't find available persistent volumes to bind")
        return conflicts

    def choose(self, node: NodeInfo) -> list[tuple[Object, Object | None]] | None:
        """Return each unbound claim with its existing volume on a node, or with None for a new one.

        Return None instead if a claim can get no volume on this node.
        """
        chosen: list[tuple[Object, Object | None]] = []
        free = [volume for volume in self.existing if is_reachable(volume, node.name, node.labels)]
        for unbound in self.unbound:
            claim, volume = unbound.claim, find_reserved(unbound.claim, self.existing)
            selected = annotations_of(claim).get(SELECTED_NODE)
            if volume is None and selected is None:
                volume = find_smallest(claim, free)
            if volume is not None and volume not in free:
                return None
            if volume is None and (unbound.provisioner == NO_PROVISIONER or selected not in (None, node.name)):
                return None
            if volume is not None:
                free.remove(volume)
            chosen.append((claim, volume))
        return chosen


NO_VOLUMES = PodVolumes()


class VolumeBinder:
    """`on_change` is called when a volume, a claim or a class has changed."""

    def __init__(self, client: KubeClient, *, host: Host, on_change: Callable[[], None]) -> None:
        def notify(_old: Object | None, _new: Object | None) -> None:
            on_change()

        self._client = client
        self._needed = trio.Event()
        self._volumes = Informer(client, PERSISTENT_VOLUME, host=host, on_change=notify)
        self._claims = Informer(client, PERSISTENT_VOLUME_CLAIM, host=host, on_change=notify)
        self._classes = Informer(client, STORAGE_CLASS, host=host, on_change=notify)

    async def run(self) -> None:
        """Keep the informers up to date, from the first call of `wait_synced` on."""
        await self._needed.wait()
        async with trio.open_nursery() as nursery:
            for informer in (self._volumes, self._claims, self._classes):
                nursery.start_soon(informer.run)

    async def wait_synced(self) -> None:
        self._needed.set()
        for informer in (self._volumes, self._claims, self._classes):
            await informer.synced.wait()

    def find(self, pod: Object) -> PodVolumes:
        """Return what the claims of a Pod require of its node."""
        bound: list[Object] = []
        unbound: list[UnboundClaim] = []
        for name in claim_names(pod):
            claim = self._claims.get(pod["metadata"]["namespace"], name)
            if claim is None:
                return PodVolumes(f'persistentvolumeclaim "{name}" not found')
            if is_deleting(claim):
                return PodVolumes(f'persistentvolumeclaim "{name}" is being deleted')
            if name in ephemeral_claims(pod) and not is_controlled_by(claim, pod):
                return PodVolumes(f'persistentvolumeclaim "{name}" was not created for this pod')
            storage_class = self._classes.get(None, claim["spec"].get("storageClassName") or "")
            if is_bound(claim):
                volume_name = claim["spec"]["volumeName"]
                volume = self._volumes.get(None, volume_name)
                if volume is None:
                    text = f'persistentvolumeclaim "{name}" bound to non-existent persistentvolume "{volume_name}"'
                    return PodVolumes(text)
                bound.append(volume)
            elif storage_class is not None and waits_for_pod(storage_class) and not claim["spec"].get("volumeName"):
                unbound.append(UnboundClaim(claim, storage_class["provisioner"]))
            else:
                return PodVolumes("pod has unbound immediate PersistentVolumeClaims")
        return PodVolumes("", tuple(bound), tuple(unbound), tuple(self._volumes.list()) if unbound else ())

    async def bind(self, volumes: PodVolumes, node: NodeInfo) -> None:
        """Reserve existing volumes of a node for the unbound claims, or select the node for new ones.

        Raises ApiError (409) if a claim or volume has changed.
        """
        for claim, volume in volumes.choose(node) or ():
            if volume is None:
                if SELECTED_NODE not in annotations_of(claim):
                    patch = {"metadata": _annotate(claim, {SELECTED_NODE: node.name})}
                    namespace, name = object_key(claim)
                    await self._client.patch(PERSISTENT_VOLUME_CLAIM, name, namespace, patch)
            elif not belongs_to(volume, claim):
                meta = _annotate(volume, {BOUND_BY_CONTROLLER: "yes"})
                patch = {"metadata": meta, "spec": {"claimRef": claim_reference(claim)}}
                await self._client.patch(PERSISTENT_VOLUME, name_of(volume), None, patch)


def _annotate(obj: Object, annotations: dict[str, str]) -> Object:
    """Return a metadata patch that adds annotations, and fails if the object has changed."""
    return {"resourceVersion": obj["metadata"]["resourceVersion"], "annotations": annotations}
