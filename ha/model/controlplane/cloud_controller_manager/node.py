"""Nodes and their machines. Upstream: k8s.io/cloud-provider/controllers/node and nodelifecycle.

The machines of this cloud never change, so a Node that is initialized needs no periodic check.
"""

from __future__ import annotations

from collections.abc import Iterable

from ha.model.controlplane.cloud_controller_manager.cloud import CloudController
from ha.model.controlplane.manager import Key
from ha.model.kube.conditions import condition_status
from ha.model.kube.kinds import NODE, Kind, Object
from ha.model.kube.meta import is_deleting, labels_of
from ha.model.kube.taints import UNINITIALIZED, has_taint

_REGION, _ZONE = "topology.kubernetes.io/region", "topology.kubernetes.io/zone"


class NodeController(CloudController):
    """Initializes Nodes.

    One write sets the provider's id, the region and the zone, and removes the taint. Then the addresses are set to
    those of the cloud; the host name stays as the kubelet reports it. A Node without a machine keeps the taint.
    """

    kinds = (NODE,)
    workers = 5

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:  # noqa: ARG002  (one kind)
        return [("", new["metadata"]["name"])] if new is not None else []

    async def reconcile(self, key: Key) -> None:
        node, machine = self._informers[NODE].get(None, key[1]), self._cloud.machines.get(key[1])
        if node is None or machine is None:
            return
        if has_taint(node, UNINITIALIZED):
            node = await self._client.update(NODE, self._initialized(node))
            self._host.log("initialized node", node=key[1], provider_id=node["spec"]["providerID"])
            self._events.record(NODE, node, "Synced", "Node synced successfully")
        status = node.get("status") or {}
        hostnames = [a for a in status.get("addresses") or [] if a.get("type") == "Hostname"]
        addresses = [{"type": "InternalIP", "address": machine.address}, *hostnames]
        if status.get("addresses") != addresses:
            changed = {**node, "status": {**status, "addresses": addresses}}
            await self._client.update(NODE, changed, subresource="status")

    def _initialized(self, node: Object) -> Object:
        meta, spec = node["metadata"], node["spec"]
        name = meta["name"]
        taints = [taint for taint in spec["taints"] if taint.get("key") != UNINITIALIZED]
        topology = {_REGION: self._cloud.region, _ZONE: self._cloud.machines[name].zone}
        return {
            **node,
            "metadata": {**meta, "labels": {**labels_of(node), **topology}},
            "spec": {"providerID": self._cloud.provider_id(name), **spec, "taints": taints},
        }


class NodeLifecycleController(CloudController):
    """Removes a Node that is not ready and whose machine is gone. A silent machine still exists, so its Node stays.

    A Node without a `providerID` was created by hand and never had a machine. It stays, although upstream removes it.
    """

    kinds = (NODE,)
    workers = 1

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:  # noqa: ARG002  (one kind)
        return [("", new["metadata"]["name"])] if new is not None and self._is_gone(new) else []

    async def reconcile(self, key: Key) -> float | None:
        node = self._informers[NODE].get(None, key[1])
        if node is None or not self._is_gone(node):
            return None
        self._host.log("deleting node without machine", node=key[1])
        message = f"Deleting node {key[1]} because it does not exist in the cloud provider"
        self._events.record(NODE, node, "DeletingNode", message)
        await self._delete(NODE, node)
        return None

    def _is_gone(self, node: Object) -> bool:
        had_machine = bool((node.get("spec") or {}).get("providerID"))
        has_machine = node["metadata"]["name"] in self._cloud.machines
        return had_machine and not has_machine and not is_deleting(node) and condition_status(node, "Ready") != "True"
