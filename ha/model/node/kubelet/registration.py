"""Registers the Node object and reports its status.

The kubelet computes the status every `node_status_update_s`. It writes the status when it differs from the API's, for
example because the node lifecycle controller has marked the Node Unknown. It writes an unchanged status only every
`node_status_report_s`, because the Lease is the heartbeat.
"""

from __future__ import annotations

import trio

import ha
from ha.http import HttpError
from ha.model.kube.client import KubeClient
from ha.model.kube.conditions import condition, with_condition
from ha.model.kube.errors import ApiError, Tolerating
from ha.model.kube.kinds import NODE, Object
from ha.model.kube.meta import timestamp
from ha.model.kube.quantity import canonical_quantity
from ha.model.kube.taints import UNINITIALIZED
from ha.model.node.images import IMAGES
from ha.model.node.kubelet.config import Config
from ha.world import Host

_VERSION = "v1.32.0+ha"
"""The release whose protocols this kubelet speaks. The suffix shows that it is not upstream's program."""
_RETRY_MIN_S = 0.1
_RETRY_MAX_S = 2.0
_START_S = 4.0
"""How long a new kubelet retries without backing off. The API servers may still be starting."""
_CONDITIONS = (
    ("MemoryPressure", "False", "KubeletHasSufficientMemory", "kubelet has sufficient memory available"),
    ("DiskPressure", "False", "KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
    ("PIDPressure", "False", "KubeletHasSufficientPID", "kubelet has sufficient PID available"),
    ("Ready", "True", "KubeletReady", "kubelet is posting ready status"),
)


class NodeRegistration:
    """Registers one node and reports its status. `node` is the Node object as last read, None before registration."""

    def __init__(self, client: KubeClient, config: Config, *, host: Host) -> None:
        self.registered = trio.Event()
        self.node: Object | None = None
        self._client = client
        self._config = config
        self._host = host
        self._reported_s = -float("inf")
        self._system = host.system

    async def run(self) -> None:
        """Register, then report until cancelled."""
        retry_s, started_s = _RETRY_MIN_S, trio.current_time()
        while True:
            try:
                await self._sync()
            except (ApiError, HttpError) as error:
                self._host.log("node status not reported", error=str(error))
                await trio.sleep(retry_s * self._host.random.uniform(0.5, 1.0))
                if trio.current_time() - started_s > _START_S:
                    retry_s = min(retry_s * 2, _RETRY_MAX_S)
            else:
                retry_s = _RETRY_MIN_S
                await trio.sleep(self._config.node_status_update_s)

    async def _sync(self) -> None:
        if self.registered.is_set():
            node = await self._get_or_create(resource_version="0")
        else:
            node = await self._update_labels(await self._get_or_create(resource_version=None))
        status = self._status(node)
        stale = trio.current_time() - self._reported_s >= self._config.node_status_report_s
        if stale or _differs(node.get("status") or {}, status):
            name, shown = self._config.node_name, (node.get("status") or {}).get("allocatable") or {}
            status["allocatable"] = dict.fromkeys(shown) | status["allocatable"]  # null removes a resource
            node = await self._client.patch(NODE, name, None, {"status": status}, subresource="status")
            self._reported_s = trio.current_time()
        self.node = node
        self.registered.set()

    async def _get_or_create(self, *, resource_version: str | None) -> Object:
        with Tolerating(404):
            return await self._client.get(NODE, self._config.node_name, resource_version=resource_version)
        node = self._new_node()
        try:
            created = await self._client.create(NODE, node)
        except ApiError as error:
            if error.status != 409:
                raise
            return await self._client.get(NODE, self._config.node_name)
        self._reported_s = trio.current_time()
        return created

    async def _update_labels(self, node: Object) -> Object:
        """Update the labels of a node that was registered before. Its taints belong to the controllers now."""
        wanted = self._labels()
        labels = node["metadata"].get("labels") or {}
        if all(labels.get(k) == v for k, v in wanted.items()):
            return node
        return await self._client.patch(NODE, self._config.node_name, None, {"metadata": {"labels": wanted}})

    def _labels(self) -> dict[str, str]:
        return {
            "kubernetes.io/hostname": self._config.node_name,
            "kubernetes.io/os": "linux",
            "kubernetes.io/arch": self._system.architecture,
            **self._config.labels,
        }

    def _new_node(self) -> Object:
        config = self._config
        spec: Object = {"podCIDR": self._host.subnet, "podCIDRs": [self._host.subnet]}
        cloud = [{"key": UNINITIALIZED, "value": "true", "effect": "NoSchedule"}] if config.cloud_provider else []
        if taints := [*config.taints, *cloud]:
            spec["taints"] = taints
        if config.unschedulable:
            spec["unschedulable"] = True
        meta = {"name": config.node_name, "labels": self._labels()}
        node: Object = {"apiVersion": "v1", "kind": "Node", "metadata": meta, "spec": spec}
        return {**node, "status": self._status(node)}

    def _status(self, node: Object) -> Object:
        config, system, now = self._config, self._system, timestamp(self._host.wall_clock())
        conditions: list[Object] = list((node.get("status") or {}).get("conditions") or [])
        for type_, status, reason, message in _CONDITIONS:
            new = {"type": type_, "status": status, "reason": reason, "message": message, "lastHeartbeatTime": now}
            conditions = with_condition(conditions, new, now)
        addresses = [
            {"type": "InternalIP", "address": self._host.address},
            {"type": "Hostname", "address": config.node_name},
        ]
        if config.cloud_provider:  # keep the addresses that the cloud-controller-manager has set
            addresses = (node.get("status") or {}).get("addresses") or addresses
        capacity = (node.get("status") or {}).get("capacity") or {}
        resources = {
            **{name: amount for name, amount in capacity.items() if "/" in name},  # advertised by an administrator
            "cpu": canonical_quantity(config.cpu or str(system.cpus)),
            "ephemeral-storage": canonical_quantity(f"{system.storage_bytes // 1024}Ki"),
            "memory": canonical_quantity(config.memory or f"{system.memory_bytes // 1024}Ki"),
            "pods": str(config.max_pods),
        }
        return {
            "addresses": addresses,
            "allocatable": resources,
            "capacity": resources,
            "conditions": conditions,
            "daemonEndpoints": {"kubeletEndpoint": {"Port": config.port}},
            "images": [
                {"names": [image]}
                for image in sorted({*IMAGES, *config.images, *config.static_pod_images, *config.daemons})
            ],
            "nodeInfo": {
                "architecture": system.architecture,
                "bootID": str(system.boot_id),
                "containerRuntimeVersion": f"ha://{ha.__version__}",
                "kernelVersion": system.kernel_version,
                "kubeProxyVersion": _VERSION,
                "kubeletVersion": _VERSION,
                "machineID": system.machine_id.hex,
                "operatingSystem": "linux",
                "osImage": system.os_image,
                "systemUUID": str(system.machine_id),
            },
        }


def _differs(shown: Object, status: Object) -> bool:
    if any(shown.get(key) != status[key] for key in status.keys() - {"conditions"}):
        return True
    node = {"status": shown}
    return any(
        (found := condition(node, type_)) is None or found.get("status") != expected
        for type_, expected, _, _ in _CONDITIONS
    )
