"""Enforces ResourceQuotas when objects are written. Upstream: the ResourceQuota admission plugin.

The transaction that creates an object also adds its usage to `status.used` of each quota, provided that the quota has
not changed since it was read. So concurrent writes cannot exceed a quota, and a failed write uses nothing. Upstream
updates the quota in a separate write, before it creates the object.

The controller-manager recounts after deletions. As upstream, a new quota limits nothing until the first count.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from fractions import Fraction

from ha.model.controlplane.apiserver.codec import codec_of
from ha.model.controlplane.apiserver.store import Check, Store, Stored, Write
from ha.model.kube import errors
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import PERSISTENT_VOLUME_CLAIM, POD, RESOURCE_QUOTA, SERVICE, Kind, Object
from ha.model.kube.quantity import parse_quantity
from ha.model.kube.quota import counted_plural, format_amount, is_in_scope, missing_resources, usage_of

_GROWING = frozenset({PERSISTENT_VOLUME_CLAIM, SERVICE})
"""Kinds whose objects may use more after an update."""
_CODEC = codec_of(RESOURCE_QUOTA)


class Quotas:
    """The quotas that may limit one write. `stored`: from the cache, so possibly outdated."""

    def __init__(self, store: Store, kind: Kind, stored: Iterable[Stored], now_s: float) -> None:
        self._store = store
        self._kind = kind
        self._now_s = now_s
        self._stored = {quota.key: quota for quota in stored}

    async def charge(self, new: Object, old: Object | None = None) -> tuple[list[Check], list[Write]]:
        """Return the quota checks and updates for the transaction of an object. Raises ApiError (403).

        Before it raises, it reads the current quotas from the store.
        """
        if not self._stored or (old is not None and self._kind not in _GROWING):
            return [], []
        try:
            return self._charge(new, old)
        except ApiError:
            current = [await self._store.get(key) for key in self._stored]
            self._stored = {quota.key: quota for quota in current if quota is not None}
            return self._charge(new, old)

    def update(self, checks: Iterable[Check], current: Mapping[str, Stored]) -> bool:
        """Refresh the quotas that made a transaction fail. Return whether there are any."""
        outdated = [c.key for c in checks if c.key in self._stored and _revision(current.get(c.key)) != c.revision]
        for key in outdated:
            del self._stored[key]
            if key in current:
                self._stored[key] = current[key]
        return bool(outdated)

    def _charge(self, new: Object, old: Object | None) -> tuple[list[Check], list[Write]]:
        checks: list[Check] = []
        writes: list[Write] = []
        for stored in self._stored.values():
            quota = _CODEC.decode(stored.value, stored.revision)
            if added := self._add_usage(quota, new, old):
                quota["status"]["used"] |= added
                checks.append(Check(stored.key, stored.revision))
                writes.append(Write(stored.key, _CODEC.encode(quota)))
        return checks, writes

    def _add_usage(self, quota: Object, new: Object, old: Object | None) -> dict[str, str]:
        """Return the new values in `status.used`. Raises ApiError (403)."""
        kind, status, name = self._kind, quota.get("status") or {}, quota["metadata"]["name"]
        hard, used = status.get("hard") or {}, status.get("used") or {}
        resources = [resource for resource in sorted(hard) if counted_plural(resource) == kind.qualified_plural]
        if not resources or not is_in_scope(quota, kind, new):
            return {}
        if kind == POD and (missing := missing_resources(new, resources)):
            listed = "; ".join(f"{resource} for: {','.join(names)}" for resource, names in missing.items())
            raise self._forbidden(new, f"failed quota: {name}: must specify {listed}")
        if not used.keys() >= set(resources):
            raise self._forbidden(new, f"status unknown for quota: {name}, resources: {','.join(resources)}")
        after, before = usage_of(kind, new, self._now_s), usage_of(kind, old, self._now_s) if old is not None else {}
        requested = {resource: after.get(resource, 0) - before.get(resource, 0) for resource in resources}
        requested = {resource: amount for resource, amount in requested.items() if amount > 0}
        total = {resource: parse_quantity(used[resource]) + amount for resource, amount in requested.items()}
        if exceeded := [resource for resource in requested if total[resource] > parse_quantity(hard[resource])]:
            texts = [
                ",".join(f"{resource}={amounts[resource]}" for resource in exceeded)
                for amounts in (_format(requested), used, hard)
            ]
            text = "exceeded quota: {}, requested: {}, used: {}, limited: {}".format(name, *texts)
            raise self._forbidden(new, text)
        return _format(total)

    def _forbidden(self, obj: Object, why: str) -> ApiError:
        return errors.forbidden(self._kind, obj["metadata"]["name"], why)


def _format(amounts: Mapping[str, int | Fraction]) -> dict[str, str]:
    return {resource: format_amount(resource, Fraction(amount)) for resource, amount in amounts.items()}


def _revision(stored: Stored | None) -> int:
    return stored.revision if stored is not None else 0
