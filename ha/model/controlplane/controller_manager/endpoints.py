"""Endpoints and EndpointSlices: the Pods behind each Service that has a selector.

Upstream: pkg/controller/endpoint and pkg/controller/endpointslice. Upstream gives slices random names and moves as few
endpoints between slices as possible. Here the name of a slice derives from its Service, its ports and its number. So
all controller-managers write the same objects, and Pods with other ports do not change the existing slices.

The slices of a Service without a selector mirror the Endpoints that a user has written.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from hashlib import blake2b
from typing import TypeAlias

from ha.model.controlplane.manager import Controller, Key
from ha.model.kube.conditions import condition_status
from ha.model.kube.errors import Tolerating
from ha.model.kube.kinds import ENDPOINT_SLICE, ENDPOINTS, POD, SERVICE, Kind, Object
from ha.model.kube.meta import annotations_of, is_deleting, labels_of, object_key, owner_reference

_SERVICE_NAME = "kubernetes.io/service-name"
_MANAGED_BY = "endpointslice.kubernetes.io/managed-by"
_MANAGER = "endpointslice-controller.k8s.io"
_LEADER = "control-plane.alpha.kubernetes.io/leader"
_SLICE_ENDPOINTS_MAX = 100

_Ports: TypeAlias = tuple[tuple[str, str, int], ...]
"""Name, protocol and number of each port."""


@dataclass(frozen=True, slots=True)
class _Endpoint:
    """A Pod behind a Service.

    `serving` is its Ready condition. It is `ready` if it serves and is not terminating, or if the Service publishes
    addresses that are not ready.
    """

    pod: Object
    ready: bool
    serving: bool
    terminating: bool
    ports: _Ports
    hostname: Object
    """``{"hostname": …}`` if the Pod's subdomain is this Service, otherwise empty."""

    @property
    def address(self) -> str:
        return str(self.pod["status"]["podIP"])

    @property
    def node(self) -> str:
        return str(self.pod["spec"].get("nodeName", ""))

    @property
    def target(self) -> Object:
        meta = self.pod["metadata"]
        return {"kind": "Pod", "namespace": meta["namespace"], "name": meta["name"], "uid": meta["uid"]}


class EndpointsController(Controller):
    kinds = (SERVICE, POD, ENDPOINTS)
    workers = 2

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:
        objects = [o for o in (old, new) if o is not None]
        if kind is SERVICE:
            return [object_key(objects[0])]
        if kind is ENDPOINTS:
            key = object_key(objects[0])
            return [key] if self._informers[SERVICE].get(*key) is not None else []
        return _services_selecting(objects, self._informers[SERVICE].list())

    async def reconcile(self, key: Key) -> None:
        namespace, name = key
        service = self._informers[SERVICE].get(namespace, name)
        shown = self._informers[ENDPOINTS].get(namespace, name)
        if service is None:
            await self._delete_leftover(namespace, name)
            return
        if not service["spec"].get("selector") or _is_alias(service) or is_deleting(service):
            return
        labels, subsets = labels_of(service), _subsets(_endpoints_of(service, self._informers[POD].list()))
        if service["spec"].get("clusterIP") == "None":
            labels = {**labels, "service.kubernetes.io/headless": ""}
        if shown is None:
            wanted = {"metadata": {"name": name, "namespace": namespace, "labels": labels}, "subsets": subsets}
            await self._client.create(ENDPOINTS, wanted)
        elif (shown.get("subsets") or []) != subsets or labels_of(shown) != labels:
            changed = {**shown, "subsets": subsets, "metadata": {**shown["metadata"], "labels": labels}}
            await self._client.update(ENDPOINTS, changed)

    async def _delete_leftover(self, namespace: str, name: str) -> None:
        """The API server deletes Endpoints with their Service, but this controller may just have created them again."""
        with Tolerating(404):
            stored = await self._client.get(ENDPOINTS, name, namespace)
            if _LEADER not in annotations_of(stored):  # those belong to a leader election
                await self._delete(ENDPOINTS, stored)


class EndpointSliceController(Controller):
    kinds = (SERVICE, POD, ENDPOINTS, ENDPOINT_SLICE)
    workers = 2

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:
        objects = [o for o in (old, new) if o is not None]
        if kind is ENDPOINTS:
            service = self._informers[SERVICE].get(*object_key(objects[0]))
            return [] if service is None or service["spec"].get("selector") else [object_key(service)]
        if kind is SERVICE:
            return [object_key(objects[0])]
        if kind is ENDPOINT_SLICE:
            ours = [o for o in objects if labels_of(o).get(_MANAGED_BY) == _MANAGER]
            return [(o["metadata"]["namespace"], labels_of(o).get(_SERVICE_NAME, "")) for o in ours[:1]]
        return _services_selecting(objects, self._informers[SERVICE].list())

    async def reconcile(self, key: Key) -> None:
        namespace, name = key
        service = self._informers[SERVICE].get(namespace, name)
        if service is None or _is_alias(service):
            wanted = {}
        elif is_deleting(service):
            return
        elif service["spec"].get("selector"):
            wanted = _slices(service, _endpoints_of(service, self._informers[POD].list()))
        else:
            wanted = _mirrored_slices(service, self._informers[ENDPOINTS].get(namespace, name) or {})
        shown = {
            s["metadata"]["name"]: s
            for s in self._informers[ENDPOINT_SLICE].list()
            if s["metadata"]["namespace"] == namespace
            and labels_of(s).get(_SERVICE_NAME) == name
            and labels_of(s).get(_MANAGED_BY) == _MANAGER
        }
        for slice_name, slice_ in wanted.items():
            await self._write(shown.pop(slice_name, None), slice_)
        for obsolete in shown.values():
            await self._delete(ENDPOINT_SLICE, obsolete)

    async def _write(self, shown: Object | None, wanted: Object) -> None:
        if shown is None:
            await self._client.create(ENDPOINT_SLICE, wanted)
        elif any((shown.get(k) or []) != wanted[k] for k in ("endpoints", "ports")):
            changed = {**shown, "endpoints": wanted["endpoints"], "ports": wanted["ports"]}
            await self._client.update(ENDPOINT_SLICE, changed)


def _selects(service: Object, pod: Object) -> bool:
    selector: dict[str, str] = service["spec"].get("selector") or {}
    same_namespace = service["metadata"]["namespace"] == pod["metadata"]["namespace"]
    return bool(selector) and same_namespace and selector.items() <= labels_of(pod).items()


def _is_alias(service: Object) -> bool:
    """Report whether a Service is only a DNS name. It has no endpoints, even with a selector."""
    return bool(service["spec"].get("type") == "ExternalName")


def _services_selecting(pods: Sequence[Object], services: Iterable[Object]) -> list[Key]:
    """Return the keys of the Services that select any of the Pods."""
    return [object_key(service) for service in services if any(_selects(service, pod) for pod in pods)]


def _endpoints_of(service: Object, pods: Iterable[Object]) -> list[_Endpoint]:
    """Return the Pods behind a Service that have an address and have not finished, sorted by name."""
    publishes_unready = bool(service["spec"].get("publishNotReadyAddresses"))
    endpoints = []
    for pod in sorted(pods, key=object_key):
        status = pod.get("status") or {}
        if _selects(service, pod) and status.get("podIP") and status.get("phase") not in ("Succeeded", "Failed"):
            serving, terminating = condition_status(pod, "Ready") == "True", is_deleting(pod)
            ready = publishes_unready or (serving and not terminating)
            spec = pod["spec"]
            is_named = spec.get("hostname") and spec.get("subdomain") == service["metadata"]["name"]
            hostname = {"hostname": spec["hostname"]} if is_named else {}
            endpoints.append(_Endpoint(pod, ready, serving, terminating, _ports(service, pod), hostname))
    return endpoints


def _ports(service: Object, pod: Object) -> _Ports:
    """Return the ports of a Service with the numbers that they have on a Pod."""
    ports = []
    for port in service["spec"].get("ports") or []:
        protocol = port.get("protocol") or "TCP"
        target = port.get("targetPort", port["port"])
        number = target if isinstance(target, int) else _container_port(pod, target, protocol)
        if number is not None:
            ports.append((port.get("name") or "", protocol, number))
    return tuple(ports)


def _container_port(pod: Object, name: object, protocol: str) -> int | None:
    for container in pod["spec"].get("containers") or []:
        for port in container.get("ports") or []:
            if port.get("name") == name and (port.get("protocol") or "TCP") == protocol:
                return int(port["containerPort"])
    return None


def _by_ports(endpoints: Iterable[_Endpoint]) -> list[tuple[_Ports, list[_Endpoint]]]:
    """Group endpoints that serve the same ports."""
    groups: dict[_Ports, list[_Endpoint]] = {}
    for endpoint in endpoints:
        groups.setdefault(endpoint.ports, []).append(endpoint)
    return sorted(groups.items())


def _subsets(endpoints: list[_Endpoint]) -> list[Object]:
    """Return the subsets of an Endpoints object. Terminating Pods are left out unless the Service publishes them."""
    subsets = []
    for ports, members in _by_ports(e for e in endpoints if e.ready or not e.terminating):
        subset: Object = {}
        for field, ready in (("addresses", True), ("notReadyAddresses", False)):
            selected = [e for e in members if e.ready == ready]
            if selected:
                subset[field] = [
                    {"ip": e.address, **e.hostname, "nodeName": e.node, "targetRef": e.target} for e in selected
                ]
        subset["ports"] = [
            {**({"name": name} if name else {}), "port": number, "protocol": protocol}
            for name, protocol, number in ports
        ]
        subsets.append(subset)
    return subsets


def _slices(service: Object, endpoints: list[_Endpoint]) -> dict[str, Object]:
    """Return the slices of a Service by name. A Service without Pods has one empty slice, as upstream."""
    slices: dict[str, Object] = {}
    for ports, members in _by_ports(endpoints) or [(_ports(service, {"spec": {}}), [])]:
        for number, start in enumerate(range(0, len(members), _SLICE_ENDPOINTS_MAX) or [0]):
            slice_ = _slice(service, number, ports, members[start : start + _SLICE_ENDPOINTS_MAX])
            slices[slice_["metadata"]["name"]] = slice_
    return slices


def _mirrored_slices(service: Object, endpoints: Object) -> dict[str, Object]:
    """Return one slice for each subset of an Endpoints object, by name."""
    if endpoints and labels_of(endpoints).get("endpointslice.kubernetes.io/skip-mirror") == "true":
        return {}
    slices = {}
    for number, subset in enumerate(endpoints.get("subsets") or ()):
        slice_ = _slice(service, number, (), [])
        slice_["ports"] = [{"name": "", "protocol": "TCP", **port} for port in subset.get("ports") or ()]
        slice_["endpoints"] = [
            {
                "addresses": [address.get("ip", "")],
                "conditions": {"ready": field == "addresses"},
                **{name: value for name, value in address.items() if name != "ip"},
            }
            for field in ("addresses", "notReadyAddresses")
            for address in subset.get(field) or ()
        ]
        slices[slice_["metadata"]["name"]] = slice_
    return slices


def _slice(service: Object, number: int, ports: _Ports, members: list[_Endpoint]) -> Object:
    meta = service["metadata"]
    suffix = blake2b(f"{meta['uid']}/{ports}/{number}".encode(), digest_size=3).hexdigest()
    return {
        "metadata": {
            "name": f"{meta['name'][:56]}-{suffix}",
            "namespace": meta["namespace"],
            "labels": {**labels_of(service), _SERVICE_NAME: meta["name"], _MANAGED_BY: _MANAGER},
            "ownerReferences": [owner_reference(service, SERVICE)],
        },
        "addressType": "IPv4",
        "endpoints": [
            {
                "addresses": [e.address],
                **e.hostname,
                "conditions": {"ready": e.ready, "serving": e.serving, "terminating": e.terminating},
                "nodeName": e.node,
                "targetRef": e.target,
            }
            for e in members
        ],
        "ports": [{"name": name, "port": port, "protocol": protocol} for name, protocol, port in ports if members],
    }
