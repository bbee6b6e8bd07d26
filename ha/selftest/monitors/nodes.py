"""Monitors of a node: its kubelet reports the readiness of its Pods, and its proxy forwards only to ready ones.

Informers lag, so the monitor uses the view of each component, and checks it only while it has no queued work.
"""
# ruff: noqa: SLF001  (monitors read private state)

from __future__ import annotations

from ha.model.kube.conditions import condition_status
from ha.model.kube.informer import Informer
from ha.model.kube.kinds import POD, Object
from ha.model.kube.meta import labels_of, name_of, object_key, uid_of
from ha.model.node.kubelet.status_manager import StatusManager
from ha.model.node.proxy.proxy import Proxy
from ha.model.node.proxy.table import SERVICE_NAME, ServicePortName
from ha.selftest.monitors.base import Call, LedgerMonitor, Patch, after, around
from ha.selftest.monitors.ledger import Ledger
from ha.system import Findings


class NodeMonitor(LedgerMonitor):
    def __init__(self, findings: Findings, ledger: Ledger) -> None:
        super().__init__(findings, ledger)
        self._proxies: dict[Informer, Proxy] = {}
        """The proxies that are between two syncs, by their informer of EndpointSlices."""

    def patches(self) -> list[Patch]:
        return [
            after(StatusManager, "pod_changed", self._check_status),
            around(Proxy, "_sync", self._check_sync),
            after(Informer, "_apply", self._check_table),
        ]

    def _check_status(self, node: str, manager: StatusManager, _old: Object | None, pod: Object | None) -> None:
        """A kubelet corrects the readiness of a Pod, for example after its node was considered lost."""
        if pod is None:
            return
        key, queue = object_key(pod), manager._queue
        entry, stored = manager._entries.get(key), self._ledger.get(POD.key(*key).encode())
        if entry is None or stored is None or str(stored.mod_revision) != pod["metadata"]["resourceVersion"]:
            return
        is_idle = key not in queue._waiting and key not in queue._working and key not in queue._due
        is_own = entry.uid == uid_of(pod) or key in manager._static_pods
        if is_idle and is_own and condition_status(pod, "Ready") != condition_status({"status": entry.status}, "Ready"):
            self._report(f"the kubelet on {node} does not report the readiness of Pod {name_of(pod)}")

    async def _check_sync(self, call: Call[None], proxy: Proxy) -> None:
        self._proxies.pop(proxy._slices, None)
        await call()
        self._proxies[proxy._slices] = proxy
        self._check_table(proxy._config.node_name, proxy._slices)

    def _check_table(self, node: str, slices: Informer, *_: object) -> None:
        """A proxy forwards to the ready endpoints. Without any, it may use terminating ones."""
        proxy = self._proxies.get(slices)
        if proxy is None or proxy._changed.is_set():
            return
        for name, rule in proxy._table.items():
            service = proxy._services.get(name.namespace, name.service)
            if service is None or service["spec"].get("internalTrafficPolicy") == "Local":
                continue
            ready = _ready_addresses(slices, name)
            if ready != {one.ip for one in rule.internal if ready or not one.terminating}:
                self._report(f"the proxy on {node} does not forward Service {name} to exactly its ready endpoints")


def _ready_addresses(slices: Informer, name: ServicePortName) -> set[str]:
    return {
        endpoint["addresses"][0]
        for one in slices.objects.values()
        if (one["metadata"]["namespace"], labels_of(one).get(SERVICE_NAME)) == (name.namespace, name.service)
        and any(port.get("name", "") == name.port for port in one.get("ports") or ())
        for endpoint in one.get("endpoints") or ()
        if endpoint.get("conditions", {}).get("ready") is not False
    }
