"""Objects that the server computes when a client reads them: ComponentStatuses, APIServices, and resource usage.

A component counts as healthy while its active instance renews its Lease. Upstream requests the health of the instance
on the same machine.

Each served group has a local APIService, which is read-only. Lists also contain the APIServices that clients store.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

import orjson

from ha.http import Request, Response
from ha.model.controlplane.apiserver.codec import codec_of
from ha.model.controlplane.apiserver.health import Health
from ha.model.controlplane.apiserver.list_options import ListOptions, parse_list_options, parse_selection
from ha.model.controlplane.apiserver.negotiation import json_response, negotiate
from ha.model.controlplane.apiserver.reading import Reader
from ha.model.controlplane.apiserver.registry import Registry
from ha.model.controlplane.apiserver.representation import make_representation
from ha.model.controlplane.apiserver.resource_metrics import ResourceMetrics
from ha.model.controlplane.apiserver.routing import Route
from ha.model.kube import errors
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import API_SERVICE, COMPONENT_STATUS, LEASE, NAMESPACE, Kind, Object
from ha.model.kube.meta import labels_of, name_of, parse_time
from ha.world import Dialler

_COMPONENTS = {"controller-manager": "kube-controller-manager", "scheduler": "kube-scheduler"}
"""The Lease of each ComponentStatus."""


class _StoredObjects:
    """Implements `resource_metrics.Objects`."""

    def __init__(self, registry: Registry, reader: Reader) -> None:
        self._registry, self._reader = registry, reader

    async def read(self, kind: Kind, namespace: str | None, name: str) -> Object:
        return await self._reader.read(kind, namespace, name)

    async def list(self, kind: Kind, namespace: str | None, options: ListOptions) -> list[Object]:
        strategy = self._registry.strategies[kind]
        listed = await self._reader.list(strategy, namespace, options)
        return [strategy.codec.decode(entry.raw, entry.revision) for entry in listed.entries]


class ComputedObjects:
    def __init__(self, registry: Registry, reader: Reader, health: Health, net: Dialler) -> None:
        self._registry, self._reader, self._health = registry, reader, health
        self._resource_metrics = ResourceMetrics(_StoredObjects(registry, reader), net, registry.wall_clock)

    async def respond(self, request: Request, route: Route, verb: str) -> Response:
        """Raises ApiError."""
        if verb == "WATCH":
            raise errors.method_not_allowed()
        metadata: Object = {}
        if route.kind == COMPONENT_STATUS:
            items = await self._component_statuses()
        elif route.kind == API_SERVICE:
            items, metadata = await self._api_services(request)
        else:
            items = await self._resource_metrics.measure(route, request.query)
        return computed_response(request, route, items, metadata, self._registry.wall_clock)

    async def _component_statuses(self) -> list[Object]:
        failures = {name: await self._find_failure(lease) for name, lease in _COMPONENTS.items()}
        failures["etcd-0"] = "" if self._health.store_serves else "the store does not respond"
        return [_component_status(name, failure) for name, failure in sorted(failures.items())]

    async def _find_failure(self, lease_name: str) -> str:
        """Return why a component is not healthy, or an empty string."""
        try:
            spec = (await self._reader.read(LEASE, "kube-system", lease_name))["spec"]
        except ApiError as error:
            return error.message
        age_s = self._registry.wall_clock() - parse_time(spec.get("renewTime") or "1970-01-01T00:00:00Z")
        return "" if age_s <= spec.get("leaseDurationSeconds", 0) else f"no active instance for {age_s:.0f} s"

    async def _api_services(self, request: Request) -> tuple[list[Object], Object]:
        """Return the selected APIServices on one page, and the metadata of their list."""
        strategy = self._registry.strategies[API_SERVICE]
        selection = parse_selection(strategy, None, parse_list_options(request.query))
        created = (await self._reader.read(NAMESPACE, None, "kube-system"))["metadata"]["creationTimestamp"]
        stored = await self._reader.list(strategy, None, ListOptions())
        services = {name_of(service): service for service in _local_services(self._registry.strategies, created)}
        services |= {entry.path: strategy.codec.decode(entry.raw, entry.revision) for entry in stored.entries}
        selected = [
            service
            for _, service in sorted(services.items())
            if selection.labels.matches(labels_of(service))
            and selection.fields.matches(strategy.selectable_fields(service))
        ]
        return selected, stored.metadata


def computed_response(
    request: Request, route: Route, items: list[Object], metadata: Object, wall_clock: Callable[[], float]
) -> Response:
    """Return the list, or the item that the path names, in the form that the client prefers. Raises ApiError."""
    form = negotiate(request, is_list=route.name is None)
    representation = make_representation(form, codec_of(route.kind), wall_clock)
    if route.name is None:
        return json_response(request, orjson.dumps(representation.convert_list(items, metadata)))
    item = next((item for item in items if item["metadata"]["name"] == route.name), None)
    if item is None:
        raise errors.not_found(route.kind, route.name)
    head = {"kind": route.kind.kind, "apiVersion": route.kind.api_version}
    return json_response(request, orjson.dumps(representation.convert({**head, **item})))


def _component_status(name: str, failure: str) -> Object:
    healthy = {"type": "Healthy", "status": "True", "message": "ok"}
    unhealthy = {"type": "Healthy", "status": "False", "message": failure, "error": failure}
    return {"metadata": {"name": name}, "conditions": [unhealthy if failure else healthy]}


def _local_services(kinds: Iterable[Kind], created: str) -> list[Object]:
    """Return an APIService for each group and version."""
    condition = {
        "type": "Available",
        "status": "True",
        "reason": "Local",
        "message": "Local APIServices are always available",
        "lastTransitionTime": created,
    }
    return [
        {
            "metadata": {"name": f"{version}.{group}", "creationTimestamp": created},
            "spec": {"group": group, "version": version, "groupPriorityMinimum": 1000, "versionPriority": 15},
            "status": {"conditions": [condition]},
        }
        for group, version in sorted({(kind.group, kind.version) for kind in kinds})
    ]
