"""cloud-controller-manager: connects the cluster to the cloud that it runs on. One instance is active.

* A Node registers with the taint ``node.cloudprovider.kubernetes.io/uninitialized``. It takes Pods once the cloud has
  identified its machine.
* A Node without a machine is removed.
* A Service of type LoadBalancer gets the addresses at which clients reach it.

With a real control plane, it also provisions volumes and serves the metrics API.
"""

from __future__ import annotations

import trio

from ha.model.controlplane.candidate import CandidateConfig, run_candidate
from ha.model.controlplane.cloud_controller_manager.cloud import Cloud, Machine
from ha.model.controlplane.cloud_controller_manager.metrics_server import MetricsServerConfig, serve_metrics
from ha.model.controlplane.cloud_controller_manager.node import NodeController, NodeLifecycleController
from ha.model.controlplane.cloud_controller_manager.provisioner import Provisioner
from ha.model.controlplane.cloud_controller_manager.service import ServiceController
from ha.model.controlplane.manager import Context, Controller, Manager
from ha.model.kube.client import KubeClient
from ha.model.kube.events import EventRecorder
from ha.world import Host

__all__ = ["LEASE_NAME", "Cloud", "Config", "Machine", "MetricsServerConfig", "serve"]

LEASE_NAME = "cloud-controller-manager"


class Config(CandidateConfig, frozen=True, forbid_unknown_fields=True, kw_only=True):
    port: int = 10258
    cloud: Cloud
    provisions_volumes: bool = False
    """True beside a real controller-manager, which creates no volumes."""
    metrics_server: MetricsServerConfig | None = None


async def serve(host: Host, config: Config, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    """Run until cancelled. Started when the health endpoint listens. Raises LostLeaseError."""

    def make(client: KubeClient, events: EventRecorder) -> Manager:
        context = Context(client, events, host)
        controllers: dict[str, Controller] = {
            "cloud-node": NodeController(context, config.cloud),
            "cloud-node-lifecycle": NodeLifecycleController(context, config.cloud),
            "service-lb": ServiceController(context, config.cloud),
        }
        if config.provisions_volumes:
            controllers["provisioner"] = Provisioner(context)
        return Manager(context, controllers)

    if config.metrics_server is None:
        await run_candidate(host, config, LEASE_NAME, LEASE_NAME, make, task_status=task_status)
        return
    async with trio.open_nursery() as nursery:
        await nursery.start(serve_metrics, host, config, config.metrics_server)
        await run_candidate(host, config, LEASE_NAME, LEASE_NAME, make, task_status=task_status)
