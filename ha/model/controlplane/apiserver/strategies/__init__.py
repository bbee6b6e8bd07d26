"""The strategies of all kinds. See `ha.model.controlplane.apiserver.strategy`."""

from __future__ import annotations

from ha.model.controlplane.apiserver.strategies.access import certificate_signing_requests, role_bindings, roles
from ha.model.controlplane.apiserver.strategies.batch import cron_jobs, jobs
from ha.model.controlplane.apiserver.strategies.configuration import config_maps, secrets, service_accounts
from ha.model.controlplane.apiserver.strategies.custom import custom_resource_definitions
from ha.model.controlplane.apiserver.strategies.inactive import inactive_kinds
from ha.model.controlplane.apiserver.strategies.limits import (
    horizontal_pod_autoscalers,
    limit_ranges,
    priority_classes,
    resource_quotas,
    runtime_classes,
)
from ha.model.controlplane.apiserver.strategies.networking import ingress_classes, ingresses, network_policies
from ha.model.controlplane.apiserver.strategies.pod import pods
from ha.model.controlplane.apiserver.strategies.policy import pod_disruption_budgets
from ha.model.controlplane.apiserver.strategies.service import endpoint_slices, endpoints, services
from ha.model.controlplane.apiserver.strategies.storage import (
    persistent_volume_claims,
    persistent_volumes,
    storage_classes,
)
from ha.model.controlplane.apiserver.strategies.system import events, leases, namespaces, nodes
from ha.model.controlplane.apiserver.strategies.webhooks import webhook_configurations
from ha.model.controlplane.apiserver.strategies.workload import (
    controller_revisions,
    daemon_sets,
    deployments,
    pod_templates,
    replica_sets,
    replication_controllers,
    stateful_sets,
)
from ha.model.controlplane.apiserver.strategy import Strategy
from ha.model.kube.kinds import Kind
from ha.world import Random

__all__ = ["make_strategies"]


def make_strategies(
    *, service_cidr: str, event_ttl_s: int, eviction_toleration_s: float, random: Random
) -> dict[Kind, Strategy]:
    strategies = (
        namespaces(),
        nodes(),
        pods(eviction_toleration_s),
        config_maps(),
        secrets(),
        services(service_cidr, random),
        endpoints(),
        *events(event_ttl_s),
        service_accounts(),
        leases(),
        deployments(),
        replica_sets(),
        replication_controllers(),
        daemon_sets(),
        stateful_sets(),
        controller_revisions(),
        jobs(),
        cron_jobs(),
        pod_templates(),
        pod_disruption_budgets(),
        endpoint_slices(),
        custom_resource_definitions(),
        persistent_volumes(),
        persistent_volume_claims(),
        storage_classes(),
        resource_quotas(),
        limit_ranges(),
        priority_classes(),
        runtime_classes(),
        *horizontal_pod_autoscalers(),
        ingresses(),
        ingress_classes(),
        network_policies(),
        *roles(),
        *role_bindings(),
        *webhook_configurations(),
        certificate_signing_requests(),
        *inactive_kinds(),
    )
    return {s.kind: s for s in strategies}
