"""The kinds that the server serves: its own, and those that CustomResourceDefinitions declare."""

from __future__ import annotations

from collections.abc import Sequence

from ha.model.controlplane.apiserver.cache import WatchCache
from ha.model.controlplane.apiserver.discovery import Discovery
from ha.model.controlplane.apiserver.openapi import OpenApi
from ha.model.controlplane.apiserver.routing import Router
from ha.model.controlplane.apiserver.strategies.custom import custom_resources
from ha.model.controlplane.apiserver.strategy import Strategy
from ha.model.kube.custom_kinds import CustomKind, custom_kinds
from ha.model.kube.kinds import CUSTOM_RESOURCE_DEFINITION, KINDS, NODE_METRICS, POD_METRICS, Kind, Object


class ServedKinds:
    """Router, discovery and OpenAPI documents for the present kinds.

    `refresh` follows the watch cache. It costs nothing while no definition changes, so every request calls it.
    """

    def __init__(self, strategies: dict[Kind, Strategy], cache: WatchCache, *, address: str) -> None:
        self._strategies = strategies
        self._cache = cache
        self._address = address
        self._definitions = cache.caches[CUSTOM_RESOURCE_DEFINITION]
        self._cursor = -1
        self._custom: dict[CustomKind, Strategy] = {}
        self._publish(KINDS)

    def definitions(self) -> list[Object]:
        """Return all CustomResourceDefinitions in the cache, sorted by name."""
        return self._definitions.objects()

    def refresh(self) -> None:
        """Serve what the definitions in the cache declare."""
        if self._cursor == self._definitions.end:
            return
        self._cursor = self._definitions.end
        declared = {
            kind: custom_resources(kind, terminating="deletionTimestamp" in definition["metadata"])
            for definition in self.definitions()
            for kind in custom_kinds(definition)
        }
        for kind in self._custom.keys() - declared.keys():
            self._cache.remove(kind)
            del self._strategies[kind]
        for kind, strategy in declared.items():
            self._strategies[kind] = strategy
            if kind not in self._custom:
                self._cache.add(strategy)
        changed = self._custom.keys() != declared.keys()
        self._custom = declared
        if changed:
            self._publish([*KINDS, *declared])

    def _publish(self, kinds: Sequence[Kind]) -> None:
        self._kinds, self._routed = kinds, [*kinds, NODE_METRICS, POD_METRICS]
        self.router = Router(self._routed)
        self._discovery: Discovery | None = None  # built on demand: no component reads these documents
        self._openapi: OpenApi | None = None

    @property
    def discovery(self) -> Discovery:
        self._discovery = self._discovery or Discovery(self._routed, self._address)
        return self._discovery

    @property
    def openapi(self) -> OpenApi:
        self._openapi = self._openapi or OpenApi(self._kinds)
        return self._openapi
