"""kube-controller-manager: the control loops of the cluster. One instance is active."""

from __future__ import annotations

from functools import partial

import trio

from ha.model.controlplane.candidate import CandidateConfig, run_candidate
from ha.model.controlplane.controller_manager.certificate_signing import CertificateSigningController
from ha.model.controlplane.controller_manager.cron_job import CronJobController
from ha.model.controlplane.controller_manager.daemon_set import DaemonSetController
from ha.model.controlplane.controller_manager.deployment import DeploymentController
from ha.model.controlplane.controller_manager.disruption import DisruptionController
from ha.model.controlplane.controller_manager.endpoints import EndpointsController, EndpointSliceController
from ha.model.controlplane.controller_manager.ephemeral_volume import EphemeralVolumeController
from ha.model.controlplane.controller_manager.garbage_collector import DATA_KINDS, GarbageCollector
from ha.model.controlplane.controller_manager.job import JobController
from ha.model.controlplane.controller_manager.namespace import NamespaceController
from ha.model.controlplane.controller_manager.namespace_defaults import NamespaceDefaultsController
from ha.model.controlplane.controller_manager.node_lifecycle import NodeLifecycleController
from ha.model.controlplane.controller_manager.persistent_volume import PersistentVolumeController
from ha.model.controlplane.controller_manager.pod_gc import PodGarbageCollector
from ha.model.controlplane.controller_manager.replica_set import ReplicaSetController, ReplicationControllerController
from ha.model.controlplane.controller_manager.resource_quota import ResourceQuotaController
from ha.model.controlplane.controller_manager.stateful_set import StatefulSetController
from ha.model.controlplane.controller_manager.taint_eviction import TaintEvictionController
from ha.model.controlplane.controller_manager.token_secrets import TokenSecretController
from ha.model.controlplane.controller_manager.unattended import UnattendedController
from ha.model.controlplane.controller_manager.volume_protection import VolumeProtectionController
from ha.model.controlplane.manager import Context, Controller, Manager
from ha.model.kube.client import KubeClient
from ha.model.kube.events import EventRecorder
from ha.model.kube.meta import OWNERSHIP_FIELD
from ha.world import Host

__all__ = ["LEASE_NAME", "Config", "make_manager", "serve"]

LEASE_NAME = "kube-controller-manager"


class Config(CandidateConfig, frozen=True, forbid_unknown_fields=True, kw_only=True):
    port: int = 10257
    root_ca: str = ""
    """The certificate that every Namespace gets in ``kube-root-ca.crt``, in PEM."""
    node_monitor_period_s: float = 5.0
    node_monitor_grace_s: float = 50.0
    node_eviction_rate_per_s: float = 0.1
    """How many nodes per second may lose their Pods."""
    pod_eviction_toleration_s: float = 300.0
    job_backoff_s: float = 10.0
    """Delay before the first failed Pod of a Job is replaced. It doubles with each failure."""


async def serve(host: Host, config: Config, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    """Run until cancelled. Started when the health endpoint listens. Raises LostLeaseError."""
    make = partial(make_manager, config=config, host=host)
    await run_candidate(host, config, LEASE_NAME, "controllermanager", make, task_status=task_status)


def make_manager(client: KubeClient, events: EventRecorder, config: Config, *, host: Host) -> Manager:
    context = Context(client, events, host)
    controllers: dict[str, Controller] = {
        "cronjob": CronJobController(context),
        "csrsigning": CertificateSigningController(context, tls=config.tls),
        "daemonset": DaemonSetController(context),
        "deployment": DeploymentController(context),
        "disruption": DisruptionController(context),
        "endpoints": EndpointsController(context),
        "endpointslice": EndpointSliceController(context),
        "ephemeral-volume": EphemeralVolumeController(context),
        "garbage-collector": GarbageCollector(context),
        "job": JobController(context, backoff_s=config.job_backoff_s),
        "namespace": NamespaceController(context),
        "namespace-defaults": NamespaceDefaultsController(context, root_ca=config.root_ca),
        "node-lifecycle": NodeLifecycleController(
            context,
            monitor_period_s=config.node_monitor_period_s,
            monitor_grace_s=config.node_monitor_grace_s,
            eviction_rate_per_s=config.node_eviction_rate_per_s,
        ),
        "persistentvolume-binder": PersistentVolumeController(context),
        "pod-garbage-collector": PodGarbageCollector(context, node_grace_s=config.node_monitor_grace_s),
        "replicaset": ReplicaSetController(context),
        "replicationcontroller": ReplicationControllerController(context),
        "resourcequota": ResourceQuotaController(context),
        "serviceaccount-token": TokenSecretController(context, root_ca=config.root_ca),
        "statefulset": StatefulSetController(context),
        "taint-eviction": TaintEvictionController(context, default_toleration_s=config.pod_eviction_toleration_s),
        "unattended": UnattendedController(context),
        "volume-protection": VolumeProtectionController(context),
    }
    return Manager(context, controllers, field_selectors=dict.fromkeys(DATA_KINDS, f"{OWNERSHIP_FIELD}=true"))
