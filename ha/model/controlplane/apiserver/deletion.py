"""Deletes objects: preconditions, grace period, finalizers, removal.

An object without a grace period and without finalizers is removed at once. Only Pods on a node have a grace period.
Otherwise the deletion sets ``deletionTimestamp``. Then the kubelet deletes the Pod again with a grace period of 0, or
controllers remove their finalizers. The write that removes the last obstacle also removes the object.

The garbage collector handles dependents. With the policies ``Orphan`` and ``Foreground``, the finalizers ``orphan`` and
``foregroundDeletion`` hold the object until the garbage collector is done.
"""

from __future__ import annotations

from typing import Literal

import msgspec

from ha.model.controlplane.apiserver.priority import SYSTEM_CLASSES
from ha.model.controlplane.apiserver.registry import Admit, Registry, WriteResult
from ha.model.controlplane.apiserver.store import Check, Stored, Write
from ha.model.controlplane.apiserver.strategies.system import UNDELETABLE_NAMESPACES
from ha.model.controlplane.apiserver.strategy import Strategy
from ha.model.kube import errors
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import JOB, NAMESPACE, PRIORITY_CLASS, REPLICATION_CONTROLLER, Object
from ha.model.kube.meta import FOREGROUND, ORPHAN, is_deleting, propagation_of, timestamp

_GRACE_PERIOD_MAX_S = 2**32
"""Keeps ``deletionTimestamp`` below the year 9999, the limit of `datetime`."""


class Preconditions(msgspec.Struct, frozen=True, rename="camel"):
    uid: str | None = None
    resource_version: str | None = None


class DeleteOptions(msgspec.Struct, frozen=True, rename="camel"):
    """The supported part of ``metav1.DeleteOptions``."""

    grace_period_seconds: int | None = None
    preconditions: Preconditions = Preconditions()
    propagation_policy: Literal["Background", "Foreground", "Orphan"] | None = None
    orphan_dependents: bool | None = None
    """The older form of the propagation policy."""
    dry_run: list[str] = []

    @property
    def policy(self) -> str | None:
        if self.orphan_dependents is None:
            return self.propagation_policy
        return "Orphan" if self.orphan_dependents else "Background"


class Deletion:
    def __init__(self, registry: Registry) -> None:
        self._registry = registry
        self._store = registry.store

    async def delete(
        self, strategy: Strategy, namespace: str | None, name: str, options: DeleteOptions, admit: Admit | None = None
    ) -> WriteResult:
        """Remove an object, or mark it as being deleted. Raises ApiError.

        The first attempt uses the object in the cache, which may be old. If that gives an error or changes nothing, the
        object is read from the store.
        """
        if strategy.kind == NAMESPACE and name in UNDELETABLE_NAMESPACES:
            raise errors.forbidden(NAMESPACE, name, "this namespace may not be deleted")
        if strategy.kind == PRIORITY_CLASS and name in SYSTEM_CLASSES:
            raise errors.forbidden(PRIORITY_CLASS, name, "this is a system priority class and cannot be deleted")
        key = strategy.kind.key(namespace, name)
        current, from_cache = await self._registry.find(strategy, key)
        while True:
            try:
                if current is None:
                    raise errors.not_found(strategy.kind, name)
                old = strategy.codec.decode(current.value, current.revision)
                _check_preconditions(strategy, old, options.preconditions)
                if admit is not None:
                    admit(None, old)
            except ApiError:
                if not from_cache:
                    raise
                current, from_cache = await self._store.get(key), False
                continue
            new = self._next_state(strategy, old, options)
            if new == old and from_cache:
                current, from_cache = await self._store.get(key), False
                continue
            result = await self._commit(strategy, current, old, new, dry_run=bool(options.dry_run))
            if isinstance(result, WriteResult):
                return result
            current, from_cache = result.get(key), False

    async def _commit(
        self, strategy: Strategy, current: Stored, old: Object, new: Object | None, *, dry_run: bool
    ) -> WriteResult | dict[str, Stored]:
        """Write the new state (None: remove). Return the stored object instead if it has changed since it was read."""
        uid = old["metadata"]["uid"]
        raw = strategy.codec.encode(new or old)
        if new == old or dry_run:
            return WriteResult(raw, current.revision, uid, deleted=new is None)
        if new is None:
            writes = [Write(one, None) for one in (current.key, *strategy.claims(old), *strategy.deleted_with(old))]
        else:
            writes = [Write(current.key, raw), *self._registry.collector_writes(new)]
        commit = await self._store.commit([Check(current.key, current.revision)], writes)
        return WriteResult(raw, commit.revision, uid, deleted=new is None) if commit.succeeded else commit.current

    def _next_state(self, strategy: Strategy, old: Object, options: DeleteOptions) -> Object | None:
        """Return the object after the request. None: it is removed."""
        meta = old["metadata"]
        requested_s = options.grace_period_seconds
        grace_period_s = strategy.grace_period_s(old, requested_s) if strategy.grace_period_s else 0
        policy = options.policy
        if policy is None and strategy.kind in (JOB, REPLICATION_CONTROLLER) and not is_deleting(old):
            policy = propagation_of(old) or "Orphan"  # upstream keeps this old default for these two kinds
        if strategy.ttl_s:
            policy = None  # the garbage collector would not remove the finalizer
        finalizers = _finalizers(meta.get("finalizers") or [], policy)
        if grace_period_s == 0 and not finalizers and not strategy.is_held(old):
            return None
        new = {**old, "metadata": {**meta, "finalizers": finalizers}}
        if not finalizers:
            del new["metadata"]["finalizers"]
        shortened = strategy.grace_period_s is not None and grace_period_s < meta.get("deletionGracePeriodSeconds", 0)
        if not meta.get("deletionTimestamp") or shortened:
            self._mark_deleted(strategy, new, grace_period_s)
        return new

    def _mark_deleted(self, strategy: Strategy, obj: Object, grace_period_s: int) -> None:
        meta = obj["metadata"]
        meta["deletionTimestamp"] = timestamp(self._registry.wall_clock() + min(grace_period_s, _GRACE_PERIOD_MAX_S))
        meta["deletionGracePeriodSeconds"] = grace_period_s
        if strategy.generation:
            meta["generation"] = meta.get("generation", 0) + 1
        strategy.mark_deleted(obj)


def _finalizers(present: list[str], policy: str | None) -> list[str]:
    """Return the finalizers after a request with a propagation policy."""
    if policy is None:
        return present
    kept = [f for f in present if f not in {FOREGROUND, ORPHAN}]
    if policy == "Foreground":
        return [*kept, FOREGROUND]
    return [*kept, ORPHAN] if policy == "Orphan" else kept


def _check_preconditions(strategy: Strategy, obj: Object, wanted: Preconditions) -> None:
    meta, name = obj["metadata"], obj["metadata"]["name"]
    if wanted.uid is not None and wanted.uid != meta["uid"]:
        why = (
            f"the UID in the precondition ({wanted.uid}) does not match the UID in record ({meta['uid']}). "
            "The object might have been deleted and then recreated"
        )
        raise errors.conflict(strategy.kind, name, why, as_kind=True)
    if wanted.resource_version is not None and wanted.resource_version != meta["resourceVersion"]:
        why = (
            f"the ResourceVersion in the precondition ({wanted.resource_version}) does not match the ResourceVersion "
            f"in record ({meta['resourceVersion']}). The object might have been modified"
        )
        raise errors.conflict(strategy.kind, name, why, as_kind=True)
