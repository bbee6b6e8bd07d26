"""Rolls out Deployments: one ReplicaSet per version of the Pod template. Upstream: pkg/controller/deployment.

The ReplicaSet with the Deployment's present template is the new one. Its name and its label ``pod-template-hash``
derive from the template, so two controller-managers never create two of them. `rollout` calculates the sizes of a
rolling update. The strategy ``Recreate`` removes all old Pods first. A paused Deployment is scaled but not rolled out.
"""

from __future__ import annotations

from collections.abc import Iterable

from ha.model.controlplane.controller_manager.replica_set import wanted_replicas
from ha.model.controlplane.controller_manager.revisions import template_hash
from ha.model.controlplane.controller_manager.rollout import Size, conditions, limits, next_sizes, replica_counts
from ha.model.controlplane.manager import Controller, Key
from ha.model.kube.errors import ApiError, Tolerating
from ha.model.kube.kinds import DEPLOYMENT, POD, REPLICA_SET, Kind, Object
from ha.model.kube.meta import (
    annotations_of,
    controller_of,
    is_controlled_by,
    is_deleting,
    is_terminal,
    labels_of,
    object_key,
    owner_reference,
    uid_of,
)
from ha.model.kube.selectors import selector_of

_HASH = "pod-template-hash"
_REVISION = "deployment.kubernetes.io/revision"
_HISTORY = "deployment.kubernetes.io/revision-history"
"""The earlier revisions of a ReplicaSet to which a rollback returned."""
_DESIRED = "deployment.kubernetes.io/desired-replicas"
_MAX = "deployment.kubernetes.io/max-replicas"


class DeploymentController(Controller):
    kinds = (DEPLOYMENT, REPLICA_SET, POD)
    workers = 5

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:
        """Return the Deployment that an object belongs to. Pods count only when they are gone, for ``Recreate``."""
        if kind is POD:
            return self._deployment_of_pod(old) if new is None and old is not None else []
        obj = new if new is not None else old
        assert obj is not None, "a change has an old or a new side"
        if kind is DEPLOYMENT:
            return [object_key(obj)]
        owner = controller_of(obj)
        if owner is None:
            return [object_key(d) for d in self._informers[DEPLOYMENT].list() if _may_adopt(d, obj)]
        if owner.get("kind") != DEPLOYMENT.kind:
            return []
        return [(obj["metadata"]["namespace"], owner["name"])]

    async def reconcile(self, key: Key) -> float | None:
        """Do one step of the rollout, then write the status."""
        deployment = self._informers[DEPLOYMENT].get(*key)
        if deployment is None or is_deleting(deployment) or await self._adopt(deployment):
            return None
        owned = self._owned(deployment)
        new = next((r for r in owned if _template(r) == _template(deployment)), None)
        old = [r for r in owned if r is not new]
        if not deployment["spec"].get("paused"):
            if new is None:
                new = await self._create_replica_set(deployment, old)
            new = await self._update_revision(deployment, new, old)
            await self._roll(deployment, new, old)
            await self._delete_history(deployment, old)
        elif new is not None or old:
            await self._scale_paused(deployment, new, old)
        return await self._update_status(deployment, new, old)

    async def _adopt(self, deployment: Object) -> bool:
        """Adopt matching orphaned ReplicaSets, which queues the Deployment again. Return whether there are any."""
        orphans = [r for r in self._informers[REPLICA_SET].list() if _may_adopt(deployment, r)]
        if not orphans:
            return False
        namespace, name = object_key(deployment)
        current = await self._client.get(DEPLOYMENT, name, namespace)  # its own deletion may have orphaned them
        if uid_of(current) == uid_of(deployment) and not is_deleting(current):
            for orphan in orphans:
                references = [*(orphan["metadata"].get("ownerReferences") or ()), owner_reference(current, DEPLOYMENT)]
                await self._patch_metadata(REPLICA_SET, orphan, {"ownerReferences": references})
        return True

    def _owned(self, deployment: Object) -> list[Object]:
        """Return the ReplicaSets of a Deployment, oldest revision first."""
        namespace = deployment["metadata"]["namespace"]
        owned = [
            r
            for r in self._informers[REPLICA_SET].list()
            if r["metadata"]["namespace"] == namespace and is_controlled_by(r, deployment)
        ]
        return sorted(owned, key=lambda r: (_revision(r), r["metadata"].get("creationTimestamp") or ""))

    def _deployment_of_pod(self, pod: Object) -> list[Key]:
        owner = controller_of(pod)
        if owner is None or owner.get("kind") != REPLICA_SET.kind:
            return []
        replica_set = self._informers[REPLICA_SET].get(pod["metadata"]["namespace"], owner["name"])
        return list(self.keys(REPLICA_SET, replica_set, replica_set)) if replica_set is not None else []

    async def _create_replica_set(self, deployment: Object, old: list[Object]) -> Object:
        meta, spec = deployment["metadata"], deployment["spec"]
        digest = template_hash(spec["template"], (deployment.get("status") or {}).get("collisionCount") or 0)
        template = {**spec["template"]}
        template_meta = template.get("metadata") or {}
        labels = {**(template_meta.get("labels") or {}), _HASH: digest}
        template["metadata"] = {**template_meta, "labels": labels}
        selector = spec.get("selector") or {}
        replica_set = {
            "metadata": {
                "name": f"{meta['name']}-{digest}",
                "namespace": meta["namespace"],
                "labels": labels,
                "annotations": {**_inherited_annotations(deployment), _REVISION: str(_next_revision(old))},
                "ownerReferences": [owner_reference(deployment, DEPLOYMENT)],
            },
            "spec": {
                "replicas": 0,
                "minReadySeconds": spec.get("minReadySeconds") or 0,
                "selector": {**selector, "matchLabels": {**(selector.get("matchLabels") or {}), _HASH: digest}},
                "template": template,
            },
        }
        with Tolerating(409):
            return await self._client.create(REPLICA_SET, replica_set)
        return await self._resolve_collision(deployment, replica_set)

    async def _resolve_collision(self, deployment: Object, replica_set: Object) -> Object:
        """Return the existing ReplicaSet if it has the wanted template. Else change the hash and raise ApiError.

        The informer may not show a ReplicaSet yet that this controller created.
        """
        meta = replica_set["metadata"]
        existing = await self._client.get(REPLICA_SET, meta["name"], meta["namespace"])
        if is_controlled_by(existing, deployment) and _template(existing) == _template(deployment):
            return existing
        status = deployment.get("status") or {}
        status = {**status, "collisionCount": (status.get("collisionCount") or 0) + 1}
        await self._client.update(DEPLOYMENT, {**deployment, "status": status}, subresource="status")
        raise ApiError(409, "AlreadyExists", f"pod template hash collision: {meta['name']}")

    async def _update_revision(self, deployment: Object, new: Object, old: list[Object]) -> Object:
        """Give the new ReplicaSet the highest revision. After a rollback it is an old ReplicaSet."""
        if _revision(new) < _next_revision(old):
            earlier = [annotations_of(new)[name] for name in (_HISTORY, _REVISION) if annotations_of(new).get(name)]
            annotations = {_REVISION: str(_next_revision(old)), **({_HISTORY: ",".join(earlier)} if earlier else {})}
            new = await self._annotate(REPLICA_SET, new, annotations)
        if not (inherited := _inherited_annotations(deployment)).items() <= annotations_of(new).items():
            new = await self._annotate(REPLICA_SET, new, inherited)
        if annotations_of(deployment).get(_REVISION) != str(_revision(new)):
            # A write to the status does not increment the generation.
            await self._annotate(DEPLOYMENT, deployment, {_REVISION: str(_revision(new))}, "status")
        return new

    async def _annotate(
        self, kind: Kind, obj: Object, annotations: dict[str, str], subresource: str | None = None
    ) -> Object:
        meta = obj["metadata"]
        return await self._client.patch(
            kind, meta["name"], meta["namespace"], {"metadata": {"annotations": annotations}}, subresource=subresource
        )

    async def _roll(self, deployment: Object, new: Object, old: list[Object]) -> None:
        replicas = wanted_replicas(deployment)
        if (deployment["spec"].get("strategy") or {}).get("type") == "Recreate":
            await self._recreate(deployment, new, old, replicas)
            return
        bounds = limits(deployment)
        by_name = {r["metadata"]["name"]: r for r in old}
        grown, shrunk = next_sizes(_size(new), {n: _size(r) for n, r in by_name.items()}, replicas, bounds)
        await self._resize(deployment, new, grown, replicas + bounds.surge)
        for name, size in shrunk.items():
            await self._resize(deployment, by_name[name], size, replicas + bounds.surge)

    async def _recreate(self, deployment: Object, new: Object, old: list[Object], replicas: int) -> None:
        for replica_set in old:
            await self._resize(deployment, replica_set, 0, replicas)
        namespace, uids = deployment["metadata"]["namespace"], {r["metadata"]["uid"] for r in old}
        running = any(
            (controller_of(p) or {}).get("uid") in uids and not is_terminal(p)
            for p in self._informers[POD].list()
            if p["metadata"]["namespace"] == namespace
        )
        if not running:
            await self._resize(deployment, new, replicas, replicas)

    async def _scale_paused(self, deployment: Object, new: Object | None, old: list[Object]) -> None:
        """Scale the only ReplicaSet that has Pods, or the newest one if none has."""
        replica_sets = old if new is None else [*old, new]
        active = [r for r in replica_sets if wanted_replicas(r)] or replica_sets[-1:]
        if len(active) == 1:
            replicas = wanted_replicas(deployment)
            await self._resize(deployment, active[0], replicas, replicas)

    async def _resize(self, deployment: Object, replica_set: Object, replicas: int, max_replicas: int) -> None:
        before = wanted_replicas(replica_set)
        if before == replicas:
            return
        meta = replica_set["metadata"]
        wanted = wanted_replicas(deployment)
        annotations = {_DESIRED: str(wanted), _MAX: str(max_replicas)}
        patch = {
            "metadata": {"resourceVersion": meta["resourceVersion"], "annotations": annotations},
            "spec": {"replicas": replicas},
        }
        await self._client.patch(REPLICA_SET, meta["name"], meta["namespace"], patch)
        verb = "up" if replicas > before else "down"
        message = f"Scaled {verb} replica set {meta['name']} from {before} to {replicas}"
        self._events.record(DEPLOYMENT, deployment, "ScalingReplicaSet", message)

    async def _delete_history(self, deployment: Object, old: list[Object]) -> None:
        """Delete the oldest empty ReplicaSets beyond the history limit."""
        limit = int(deployment["spec"].get("revisionHistoryLimit", 10))
        empty = [
            r
            for r in old
            if not r["spec"].get("replicas") and not (r.get("status") or {}).get("replicas") and not is_deleting(r)
        ]
        for replica_set in empty[: max(0, len(old) - limit)]:
            await self._delete(REPLICA_SET, replica_set)

    async def _update_status(self, deployment: Object, new: Object | None, old: list[Object]) -> float | None:
        """Write the status if it changed. Return the seconds until the progress deadline must be checked.

        The counts and `observedGeneration` are of the Deployment that was rolled out. They replace those of the newest
        Deployment that the informer shows.
        """
        counts = replica_counts(deployment, new, old)
        deployment = self._informers[DEPLOYMENT].get(*object_key(deployment)) or deployment
        new_conditions, check_in_s = conditions(deployment, counts, new, old, wall_s=self._host.wall_clock())
        shown = deployment.get("status") or {}
        wanted = {**counts, "conditions": new_conditions}
        if any(shown.get(k, 0) != v for k, v in wanted.items()):
            changed = {**deployment, "status": {k: v for k, v in (shown | wanted).items() if v}}
            await self._client.update(DEPLOYMENT, changed, subresource="status")
        return check_in_s


def _may_adopt(deployment: Object, replica_set: Object) -> bool:
    return (
        controller_of(replica_set) is None
        and not is_deleting(replica_set)
        and replica_set["metadata"]["namespace"] == deployment["metadata"]["namespace"]
        and selector_of(deployment).matches(labels_of(replica_set))
    )


def _template(obj: Object) -> Object:
    """Return the Pod template without the hash label, to compare versions."""
    template: Object = obj["spec"].get("template") or {}
    meta = template.get("metadata") or {}
    labels = {k: v for k, v in (meta.get("labels") or {}).items() if k != _HASH}
    annotations = meta.get("annotations") or {}
    return {"labels": labels, "annotations": annotations, "spec": template.get("spec") or {}}


def _size(replica_set: Object) -> Size:
    return Size(wanted_replicas(replica_set), (replica_set.get("status") or {}).get("availableReplicas", 0))


def _revision(obj: Object) -> int:
    text = annotations_of(obj).get(_REVISION, "0")
    return int(text) if text.isdecimal() and len(text) < 19 else 0


def _next_revision(old: list[Object]) -> int:
    return max((_revision(r) for r in old), default=0) + 1


def _inherited_annotations(deployment: Object) -> dict[str, str]:
    skipped = ("kubectl.kubernetes.io/last-applied-configuration", _REVISION, _HISTORY, _DESIRED, _MAX)
    return {k: v for k, v in annotations_of(deployment).items() if k not in skipped}
