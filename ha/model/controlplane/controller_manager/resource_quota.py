"""Counts the usage of ResourceQuotas. Upstream: pkg/controller/resourcequota.

The API server adds the usage of new objects to `status.used`. This controller recounts when an object is gone or uses
less, and after `_RESYNC_S`, as upstream. It does not miss new objects: each creation changes the quota, so an update
that is based on an older quota fails.

In two cases it recounts after `_RECHECK_S`:

* The limits are new. Objects that were created before all API servers knew them may be missing.
* The quota counts objects that this controller does not watch, such as ConfigMaps. One request returns their number.
"""

from __future__ import annotations

from collections.abc import Iterable
from fractions import Fraction

from ha.model.controlplane.manager import Controller, Key
from ha.model.kube.custom_kinds import custom_kinds
from ha.model.kube.kinds import (
    CRON_JOB,
    CUSTOM_RESOURCE_DEFINITION,
    DEPLOYMENT,
    JOB,
    KINDS,
    PERSISTENT_VOLUME_CLAIM,
    POD,
    REPLICA_SET,
    REPLICATION_CONTROLLER,
    RESOURCE_QUOTA,
    SERVICE,
    STATEFUL_SET,
    Kind,
    Object,
)
from ha.model.kube.meta import namespace_of, object_key
from ha.model.kube.quota import counted_plural, format_amount, is_in_scope, usage_of

_MEASURED = (PERSISTENT_VOLUME_CLAIM, POD, SERVICE)
"""Kinds whose usage depends on the object."""
_RECHECK_S = 5.0
_RESYNC_S = 300.0


class ResourceQuotaController(Controller):
    kinds = (
        RESOURCE_QUOTA,
        CUSTOM_RESOURCE_DEFINITION,
        CRON_JOB,
        DEPLOYMENT,
        JOB,
        REPLICA_SET,
        REPLICATION_CONTROLLER,
        STATEFUL_SET,
        *_MEASURED,
    )
    workers = 2

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:
        """Return a quota with a new specification, or the quotas of an object that is gone or uses less."""
        if kind is RESOURCE_QUOTA and new is not None:
            return [object_key(new)] if old is None or old["spec"] != new["spec"] else []
        quotas = self._informers[RESOURCE_QUOTA].objects
        if old is None or not quotas:
            return []
        namespace, plural = namespace_of(old), kind.qualified_plural
        found = [key for key, quota in quotas.items() if key[0] == namespace and plural in _counted_plurals(quota)]
        is_less = new is None or (bool(found) and self._usage(kind, old) != self._usage(kind, new))
        return found if is_less else []

    def _usage(self, kind: Kind, obj: Object) -> dict[str, Fraction]:
        return usage_of(kind, obj, self._host.wall_clock()) if kind in _MEASURED else {}

    async def reconcile(self, key: Key) -> float | None:
        quota = self._informers[RESOURCE_QUOTA].get(*key)
        if quota is None:
            return None
        hard, plurals = quota["spec"].get("hard") or {}, _counted_plurals(quota)
        kinds = [kind for kind in self._known_kinds() if kind.qualified_plural in plurals]
        used: dict[str, Fraction] = {}
        for kind in kinds:
            used |= await self._count(kind, quota)
        shown = {name: format_amount(name, used.get(name, Fraction())) for name in hard if _counts(name, kinds)}
        before, status = quota.get("status") or {}, {"hard": hard, "used": shown}
        if status != before:
            await self._client.update(RESOURCE_QUOTA, {**quota, "status": status}, subresource="status")
        is_watched = all(kind in self.kinds for kind in kinds)
        return _RESYNC_S if is_watched and before.get("hard") == hard else _RECHECK_S

    def _known_kinds(self) -> list[Kind]:
        """Return all namespaced kinds, each in one version."""
        definitions = self._informers[CUSTOM_RESOURCE_DEFINITION].list()
        declared = [kind for definition in definitions for kind in custom_kinds(definition)]
        stored = [kind for kind in (*KINDS, *declared) if kind.namespaced and kind.storable]
        return list({kind.qualified_plural: kind for kind in stored}.values())

    async def _count(self, kind: Kind, quota: Object) -> dict[str, Fraction]:
        """Return the usage of all objects of a kind that the quota limits."""
        namespace, total = namespace_of(quota), dict[str, Fraction]()
        if kind in _MEASURED:
            for obj in (await self._client.list(kind, namespace)).items:
                if is_in_scope(quota, kind, obj):
                    for name, amount in self._usage(kind, obj).items():
                        total[name] = total.get(name, Fraction()) + amount
            return total
        listed = await self._client.list(kind, namespace, limit=1)
        if not listed.items or not is_in_scope(quota, kind, listed.items[0]):
            return total
        number = len(listed.items) + listed.remaining
        return {name: amount * number for name, amount in usage_of(kind, listed.items[0], 0).items()}


def _counted_plurals(quota: Object) -> set[str]:
    return {counted_plural(name) for name in quota["spec"].get("hard") or {}}


def _counts(resource: str, kinds: Iterable[Kind]) -> bool:
    return any(kind.qualified_plural == counted_plural(resource) for kind in kinds)
