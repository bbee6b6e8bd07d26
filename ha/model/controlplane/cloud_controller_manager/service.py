"""Services of type LoadBalancer get an ingress. Upstream: k8s.io/cloud-provider/controllers/service.

The ingress is the address of every ready Node, except those labelled ``exclude-from-external-load-balancers``. If
several Services use the same port, the oldest one gets an ingress and the others wait until the port is free. The cloud
holds no state about Services, so they need no finalizer.
"""

from __future__ import annotations

from collections.abc import Iterable

from ha.model.controlplane.cloud_controller_manager.cloud import CloudController
from ha.model.controlplane.manager import Key
from ha.model.kube.conditions import condition_status
from ha.model.kube.kinds import NODE, SERVICE, Kind, Object
from ha.model.kube.meta import is_deleting, labels_of, object_key

_EXCLUDED = "node.kubernetes.io/exclude-from-external-load-balancers"


class ServiceController(CloudController):
    kinds = (SERVICE, NODE)
    workers = 1

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:
        """Return a changed Service. Return all LoadBalancer Services if the change may affect them."""
        objects = [o for o in (old, new) if o is not None]
        if kind is NODE:
            before, after = (o is not None and self._can_be_ingress(o) for o in (old, new))
            return self._load_balancers() if before != after else []
        if any(_is_load_balancer(o) for o in objects):
            return [object_key(objects[-1]), *self._load_balancers()]
        return [object_key(objects[-1])] if new is not None and _ingress(new) else []

    async def reconcile(self, key: Key) -> None:
        service = self._informers[SERVICE].get(*key)
        if service is None or is_deleting(service) or service["spec"].get("loadBalancerClass"):
            return
        wanted = self._wanted_ingress(service)
        if wanted == _ingress(service):
            return
        status = {**(service.get("status") or {}), "loadBalancer": {"ingress": wanted} if wanted else {}}
        await self._client.update(SERVICE, {**service, "status": status}, subresource="status")
        self._host.log("updated ingress of service", service="/".join(key), ingress=[one["ip"] for one in wanted])
        if wanted:
            self._events.record(SERVICE, service, "EnsuredLoadBalancer", "Ensured load balancer")

    def _wanted_ingress(self, service: Object) -> list[Object]:
        if not _is_load_balancer(service):
            return []
        older = [s for s in self._informers[SERVICE].list() if _is_load_balancer(s) and _age(s) < _age(service)]
        taken = _ports(service) & {port for other in older for port in _ports(other)}
        if taken:
            message = f"Error syncing load balancer: port {min(taken)} is taken by another service"
            self._events.record(SERVICE, service, "SyncLoadBalancerFailed", message, type="Warning")
            return []
        nodes = [node for node in self._informers[NODE].list() if self._can_be_ingress(node)]
        return [{"ip": self._cloud.machines[n["metadata"]["name"]].address, "ipMode": "VIP"} for n in nodes]

    def _can_be_ingress(self, node: Object) -> bool:
        has_machine = node["metadata"]["name"] in self._cloud.machines
        ready = condition_status(node, "Ready") == "True" and not is_deleting(node)
        return has_machine and ready and _EXCLUDED not in labels_of(node)

    def _load_balancers(self) -> list[Key]:
        return [object_key(s) for s in self._informers[SERVICE].list() if _is_load_balancer(s)]


def _is_load_balancer(service: Object) -> bool:
    spec = service.get("spec") or {}
    return spec.get("type") == "LoadBalancer" and not spec.get("loadBalancerClass") and not is_deleting(service)


def _ingress(service: Object) -> list[Object]:
    return ((service.get("status") or {}).get("loadBalancer") or {}).get("ingress") or []


def _ports(service: Object) -> set[int]:
    return {port["port"] for port in service["spec"].get("ports") or []}


def _age(service: Object) -> tuple[str, str, str]:
    """A sort key that puts the oldest Service first."""
    meta = service["metadata"]
    return meta.get("creationTimestamp") or "", meta["namespace"], meta["name"]
