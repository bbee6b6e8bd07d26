"""Deletes objects whose owners are gone, and releases owners that wait for their dependents.

An object is garbage when none of its owners exists under the uid in its owner reference. An informer is enough to show
that an owner exists. Before the collector deletes anything, the API server must confirm that the owner is absent.

There are three ways to delete an owner:

* background: the owner goes at once and its dependents follow;
* foreground: the finalizer ``foregroundDeletion`` holds the owner until its dependents are gone;
* orphan: the finalizer ``orphan`` holds the owner until its dependents no longer refer to it.

The collector watches all kinds but Events, which the API server deletes without it. Clients may write ConfigMaps and
other data thousands of times per second. Of these kinds it watches only objects that have owners or wait for their
dependents. So it does not notice when an owner of such a kind is deleted, and checks again after `_RECHECK_S`. Upstream
watches the metadata of all objects (pkg/controller/garbagecollector).

It watches `PASSIVE_KINDS` only once the Lease `PASSIVE_OWNERSHIP` exists. The API server creates that Lease in the
same transaction as the first object that needs these watches. Most clusters never need them.
"""

from __future__ import annotations

from collections.abc import Iterable

from ha.model.controlplane.manager import Context, Controller, Key
from ha.model.kube.custom_kinds import custom_kinds
from ha.model.kube.errors import Tolerating
from ha.model.kube.kinds import (
    CONFIG_MAP,
    CUSTOM_RESOURCE_DEFINITION,
    EVENT,
    EVENT_V1,
    HORIZONTAL_POD_AUTOSCALER_V1,
    KINDS,
    PASSIVE_KINDS,
    SECRET,
    SERVICE_ACCOUNT,
    Kind,
    Object,
)
from ha.model.kube.meta import FOREGROUND, ORPHAN, is_deleting, object_key, propagation_of, uid_of

DATA_KINDS = (CONFIG_MAP, SECRET, SERVICE_ACCOUNT)
_PARTLY_WATCHED = frozenset(kind.kind for kind in (*DATA_KINDS, *PASSIVE_KINDS))
"""An owner of these kinds may be deleted before an informer has seen it."""
_RECHECK_S = 10.0
_SYNC_S = 0.2
_BY_TYPE = {(k.api_version, k.kind): k for k in KINDS}


class GarbageCollector(Controller):
    """A key is (resource, namespace, name)."""

    kinds = tuple(
        k for k in KINDS if k.storable and k not in (*PASSIVE_KINDS, EVENT, EVENT_V1, HORIZONTAL_POD_AUTOSCALER_V1)
    )
    watches_custom_resources = True
    workers = 5

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._key_by_uid: dict[str, Key] = {}  # every object in the informers
        self._dependents: dict[str, dict[Key, None]] = {}  # by uid of the owner
        self._kinds: dict[str, Kind] = {}  # by qualified plural

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:
        """Return objects without an owner, dependents of an owner that is gone, and owners that wait."""
        obj = new if new is not None else old
        assert obj is not None, "a change has an old or a new side"
        self._kinds[kind.qualified_plural] = kind
        key = (kind.qualified_plural, *object_key(obj))
        uid = uid_of(obj)
        if old is not None:
            for owner in _owners(old):
                self._dependents.get(owner["uid"], {}).pop(key, None)
        if new is None:
            self._key_by_uid.pop(uid, None)
            return [*self._dependents.get(uid, {}), *self._waiting_owners(obj)]
        self._key_by_uid[uid] = key
        for owner in _owners(new):
            self._dependents.setdefault(owner["uid"], {})[key] = None
        lacks_owner = any(owner["uid"] not in self._key_by_uid for owner in _owners(new))
        return [key] if lacks_owner or _waits(new) or self._waiting_owners(new) else []

    async def reconcile(self, key: Key) -> float | None:
        obj = self._find(key)
        if obj is None:
            return None
        kind = self._kinds[key[0]]
        if _waits(obj):
            if not all(informer.synced.is_set() for informer in self._informers.values()):
                return _SYNC_S  # an informer that has just started may find more dependents
            await self._release(kind, obj)
        elif _owners(obj) and not is_deleting(obj):
            await self._collect(kind, obj)
            if any(o["uid"] not in self._key_by_uid and o["kind"] in _PARTLY_WATCHED for o in _owners(obj)):
                return _RECHECK_S
        return None

    def _find(self, key: Key) -> Object | None:
        informer = self._informers.get(self._kinds[key[0]])
        return informer.get(key[1], key[2]) if informer else None

    def _find_owner(self, owner: Object) -> Object | None:
        key = self._key_by_uid.get(owner["uid"])
        return self._find(key) if key is not None else None

    def _waiting_owners(self, obj: Object) -> list[Key]:
        found = []
        for owner in _owners(obj):
            shown = self._find_owner(owner)
            if shown is not None and _waits(shown):
                found.append(self._key_by_uid[owner["uid"]])
        return found

    async def _collect(self, kind: Kind, obj: Object) -> None:
        """Delete an object, unless it has an owner that exists and does not wait for its deletion.

        Such an object stays. It only loses its references to owners that are gone.
        """
        meta = obj["metadata"]
        existing = [o for o in _owners(obj) if await self._exists(o, meta.get("namespace"))]
        waiting = [o for o in existing if self._waits_in_foreground(o)]
        if len(existing) > len(waiting):
            if len(existing) < len(_owners(obj)):
                await self._set_owners(kind, obj, [o for o in existing if o not in waiting])
            return
        self._host.log("deleting object without owner", kind=kind.kind, name=meta["name"])
        holds_owner = bool(waiting) and bool(self._dependents.get(uid_of(obj)))
        policy = "Foreground" if holds_owner else propagation_of(obj) or "Background"
        # The informer may show that the owner is gone before it shows that the owner has orphaned this object.
        await self._delete(kind, obj, propagation_policy=policy, if_unchanged=True)

    async def _exists(self, owner: Object, namespace: str | None) -> bool:
        if owner["uid"] in self._key_by_uid:
            return True
        kind = self._kind_of(owner)
        if kind is None:
            return True  # an unknown kind: never delete its dependents
        with Tolerating(404):
            shown = await self._client.get(kind, owner["name"], namespace if kind.namespaced else None)
            return uid_of(shown) == str(owner["uid"])
        return False

    def _kind_of(self, owner: Object) -> Kind | None:
        """Return the kind of an owner reference, or None if it is unknown."""
        type_ = owner.get("apiVersion", ""), owner.get("kind", "")
        definitions = self._informers[CUSTOM_RESOURCE_DEFINITION].list()
        declared = (kind for definition in definitions for kind in custom_kinds(definition))
        return _BY_TYPE.get(type_) or next((k for k in declared if (k.api_version, k.kind) == type_), None)

    def _waits_in_foreground(self, owner: Object) -> bool:
        shown = self._find_owner(owner)
        return shown is not None and _waits(shown) and FOREGROUND in _finalizers(shown)

    async def _release(self, kind: Kind, owner: Object) -> None:
        """Delete or orphan the dependents of a waiting owner, then remove its finalizer."""
        uid, finalizers = uid_of(owner), _finalizers(owner)
        dependents = sorted(self._dependents.get(uid, {}))
        for key in dependents:
            dependent = self._find(key)
            if dependent is None:
                continue
            if ORPHAN in finalizers:
                owners = [o for o in _owners(dependent) if o["uid"] != uid]
                await self._set_owners(self._kinds[key[0]], dependent, owners)
            elif not is_deleting(dependent):
                await self._collect(self._kinds[key[0]], dependent)
        if ORPHAN not in finalizers and any(self._blocks(key, uid) for key in dependents):
            return  # the deletion of the last dependent enqueues the owner again
        remaining = [f for f in finalizers if f not in (FOREGROUND, ORPHAN)]
        await self._patch_metadata(kind, owner, {"finalizers": remaining})

    def _blocks(self, key: Key, owner_uid: str) -> bool:
        dependent = self._find(key)
        return dependent is not None and any(
            o["uid"] == owner_uid and o.get("blockOwnerDeletion") for o in _owners(dependent)
        )

    async def _set_owners(self, kind: Kind, obj: Object, owners: list[Object]) -> None:
        await self._patch_metadata(kind, obj, {"ownerReferences": owners or None})


def _owners(obj: Object) -> list[Object]:
    return obj["metadata"].get("ownerReferences") or []


def _finalizers(obj: Object) -> list[str]:
    return obj["metadata"].get("finalizers") or []


def _waits(obj: Object) -> bool:
    """Whether the object is an owner that waits for its dependents."""
    return is_deleting(obj) and any(f in (FOREGROUND, ORPHAN) for f in _finalizers(obj))
