"""The history of the Pod templates of DaemonSets and StatefulSets. Upstream: pkg/controller/history.

Each version of a template is a ControllerRevision. Its name derives from the template, so two controller-managers never
create two of them. `kubectl rollout undo` applies the data of a revision to its owner as a strategic merge patch.
"""

from __future__ import annotations

from collections.abc import Collection
from hashlib import blake2b
from typing import Any

import orjson

from ha.model.controlplane.controller_manager.pod_owner import PodOwnerController
from ha.model.kube.errors import ApiError, Tolerating
from ha.model.kube.kinds import CONTROLLER_REVISION, Kind, Object
from ha.model.kube.meta import annotations_of, controller_of, is_controlled_by, owner_reference

HASH = "controller-revision-hash"
"""The label of Pods with their revision."""
_HASH_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"


def template_hash(*values: Any) -> str:  # noqa: ANN401  (any JSON value)
    """Return ten characters that derive from a template and whatever else tells versions apart."""
    digest = blake2b(orjson.dumps(values, option=orjson.OPT_SORT_KEYS), digest_size=10).digest()
    return "".join(_HASH_ALPHABET[byte % len(_HASH_ALPHABET)] for byte in digest)


def _sort(data: Object) -> Object:
    """Return the data with sorted keys. kubectl skips a rollback if these bytes equal those that it makes itself."""
    ordered: Object = orjson.loads(orjson.dumps(data, option=orjson.OPT_SORT_KEYS))
    return ordered


class RevisionedController(PodOwnerController):
    """A controller whose objects keep a history of their Pod template."""

    def other_keys(self, kind: Kind, old: Object | None, new: Object | None) -> list[tuple[str, ...]]:
        """Return the owner of a revision."""
        revision = new if new is not None else old
        owner = controller_of(revision) if revision is not None and kind is CONTROLLER_REVISION else None
        if revision is None or owner is None or owner.get("kind") != self.owner_kind.kind:
            return []
        return [(revision["metadata"]["namespace"], owner["name"])]

    def _revisions_of(self, owner: Object) -> list[Object]:
        """Return the revisions that the informer shows, oldest first."""
        found = [r for r in self._informers[CONTROLLER_REVISION].list() if is_controlled_by(r, owner)]
        return sorted(found, key=lambda r: (r.get("revision", 0), r["metadata"]["name"]))

    async def _update_revision(self, owner: Object) -> Object:
        """Return the revision of the present template. Create it, or make it the latest one after a rollback."""
        revisions = self._revisions_of(owner)
        data = _sort({"spec": {"template": {**owner["spec"]["template"], "$patch": "replace"}}})
        latest = revisions[-1].get("revision", 0) if revisions else 0
        for revision in revisions:
            if revision.get("data") == data:
                if revision["revision"] == latest:
                    return revision
                meta, patch = revision["metadata"], {"revision": latest + 1}
                return await self._client.patch(CONTROLLER_REVISION, meta["name"], meta["namespace"], patch)
        return await self._create_revision(owner, data, latest + 1)

    async def _create_revision(self, owner: Object, data: Object, number: int) -> Object:
        meta, template_meta = owner["metadata"], owner["spec"]["template"].get("metadata") or {}
        digest = template_hash(data, (owner.get("status") or {}).get("collisionCount") or 0)
        revision: Object = {
            "metadata": {
                "name": f"{meta['name']}-{digest}",
                "namespace": meta["namespace"],
                "labels": {**(template_meta.get("labels") or {}), HASH: digest},
                "annotations": annotations_of(owner),
                "ownerReferences": [owner_reference(owner, self.owner_kind)],
            },
            "data": data,
            "revision": number,
        }
        with Tolerating(409):
            return await self._client.create(CONTROLLER_REVISION, revision)
        existing = await self._client.get(CONTROLLER_REVISION, revision["metadata"]["name"], meta["namespace"])
        if controller_of(existing) is None and existing.get("data") == data:  # an earlier owner has orphaned it
            adopted = {**existing["metadata"], "ownerReferences": revision["metadata"]["ownerReferences"]}
            return await self._client.update(CONTROLLER_REVISION, {**existing, "metadata": adopted})
        if is_controlled_by(existing, owner) and existing.get("data") == data:
            return existing  # the informer did not show it yet
        status = owner.get("status") or {}
        status = {**status, "collisionCount": (status.get("collisionCount") or 0) + 1}
        await self._client.update(self.owner_kind, {**owner, "status": status}, subresource="status")
        raise ApiError(409, "AlreadyExists", f"hash collision of revisions: {revision['metadata']['name']}")

    async def _delete_history(self, owner: Object, used: Collection[str]) -> None:
        """Delete the oldest revisions beyond the history limit, except those with a name that is used."""
        unused = [r for r in self._revisions_of(owner) if r["metadata"]["name"] not in used]
        for revision in unused[: max(0, len(unused) - int(owner["spec"].get("revisionHistoryLimit", 10)))]:
            await self._delete(CONTROLLER_REVISION, revision)
