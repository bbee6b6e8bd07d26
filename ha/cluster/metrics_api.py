"""The metrics API of a real control plane, for ``kubectl top``: a Service and an APIService, as metrics-server has.

Only ``ha up`` installs them. kubeadm installs no metrics API, so an experiment does not measure its traffic.
"""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Callable
from contextlib import aclosing
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from ha.cluster.certificates import FRONT_PROXY_CLIENT, METRICS_SERVER
from ha.http import HttpError
from ha.model.controlplane.cloud_controller_manager import MetricsServerConfig
from ha.model.kube.client import KubeClient
from ha.model.kube.conditions import condition
from ha.model.kube.errors import ApiError, Tolerating
from ha.model.kube.kinds import API_SERVICE, NODE_METRICS, SERVICE, Kind, Object
from ha.spec.kubernetes.engines import engine_of
from ha.system.start import poll_ready
from ha.world import Host, Identity

if TYPE_CHECKING:
    from ha.cluster.plan import Plan

_PORT = 4443
_NAMESPACE = "kube-system"
_TIMEOUT_S = 5.0
_READY_LIMIT_S = 60.0
_SERVICE = {
    "metadata": {"name": METRICS_SERVER, "namespace": _NAMESPACE},
    "spec": {"selector": {"component": "cloud-controller-manager"}, "ports": [{"port": 443, "targetPort": _PORT}]},
}


def server_config(plan: Plan, node: str) -> MetricsServerConfig:
    return MetricsServerConfig(
        port=_PORT,
        tls=plan.certificates.components[node, METRICS_SERVER],
        front_proxy=Identity(FRONT_PROXY_CLIENT),
        kubelet_tls=plan.certificates.of(node, "kube-apiserver"),
    )


async def install(host: Host, plan: Plan, on_wait: Callable[[str], None]) -> None:
    """Register the metrics API with a real control plane, and wait until it is available. Raises NotReadyError."""
    if plan.endpoint is None or not engine_of(plan.topology, "control_plane").is_real:
        return
    async with aclosing(KubeClient(host.net, plan.endpoint, user_agent="ha", timeout_s=_TIMEOUT_S)) as client:
        await poll_ready(partial(_register, client, plan), _READY_LIMIT_S, on_wait)


async def _register(client: KubeClient, plan: Plan) -> list[str]:
    """Create what is missing. Return why the API is not available yet."""
    try:
        await _get_or_create(client, SERVICE, _SERVICE)
        available = condition(await _get_or_create(client, API_SERVICE, _api_service(plan)), "Available")
    except (ApiError, HttpError) as error:
        return [f"the metrics API is not registered: {error}"]
    if available is None:
        return ["no API server has checked the metrics API"]
    return [] if available["status"] == "True" else [f"the metrics API is not available: {available['message']}"]


def _api_service(plan: Plan) -> Object:
    authority = server_config(plan, plan.role("control-plane")[0]).tls.authority
    return {
        "metadata": {"name": f"{NODE_METRICS.version}.{NODE_METRICS.group}"},
        "spec": {
            "group": NODE_METRICS.group,
            "version": NODE_METRICS.version,
            "service": _SERVICE["metadata"],
            "caBundle": b64encode(Path(authority).read_bytes()).decode(),
            "groupPriorityMinimum": 100,
            "versionPriority": 100,
        },
    }


async def _get_or_create(client: KubeClient, kind: Kind, manifest: Object) -> Object:
    with Tolerating(404):
        return await client.get(kind, manifest["metadata"]["name"], manifest["metadata"].get("namespace"))
    return await client.create(kind, manifest)
