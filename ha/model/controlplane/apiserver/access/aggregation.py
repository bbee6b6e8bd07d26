"""ClusterRoles with an ``aggregationRule`` get the rules of the ClusterRoles that it selects.

All API servers do this work, with conditional writes. Upstream has a controller for it, which would cost every
controller-manager another watch.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

import trio

from ha.model.controlplane.apiserver.cache import ResourceCache
from ha.model.controlplane.apiserver.registry import Registry
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import Object
from ha.model.kube.meta import labels_of, name_of
from ha.model.kube.selectors import from_label_selector

_RETRY_S = 0.2


def aggregate(role: Object, roles: Sequence[Object]) -> Object:
    """Return a role with the rules that it selects, also through other aggregated roles. They may form a cycle."""
    if "aggregationRule" not in role:
        return role
    reached, pending = {name_of(role): role}, [role]
    while pending:
        found = {name_of(other): other for other in _select(pending.pop(), roles) if name_of(other) not in reached}
        reached |= found
        pending += found.values()
    sources = [reached[name] for name in sorted(reached) if "aggregationRule" not in reached[name]]
    rules = {repr(rule): rule for source in sources for rule in source.get("rules", ())}
    return {**role, "rules": list(rules.values())}


def _select(role: Object, roles: Sequence[Object]) -> Iterator[Object]:
    for selector in map(from_label_selector, role.get("aggregationRule", {}).get("clusterRoleSelectors", ())):
        yield from (other for other in roles if selector.matches(labels_of(other)))


async def keep_aggregated(registry: Registry, cache: ResourceCache, log: Callable[..., None]) -> None:
    """Update the aggregated roles after each change in the cache of ClusterRoles, forever."""

    async def update(role: Object) -> None:
        await registry.update(cache.strategy, None, name_of(role), lambda _old: role)

    while True:
        cursor, roles = cache.end, cache.objects()
        for role in roles:
            try:
                if (wanted := aggregate(role, roles)).get("rules", []) != role.get("rules", []):
                    await update(wanted)
            except ApiError as error:
                log("could not aggregate ClusterRole", name=name_of(role), error=str(error))
                if error.status >= 500:  # other errors need another change of the roles
                    await trio.sleep(_RETRY_S)
                    cursor = -1
        if cache.end == cursor:
            await cache.wait_change()
