"""The values of common enumerated fields, for ``kubectl explain``. The source of our schemas omits them."""

from __future__ import annotations

from ha.model.kube.schemas import Schema, definitions

_FIELDS = {
    "Active Terminating": "NamespaceStatus.phase",
    "Allow Forbid Replace": "CronJobSpec.concurrencyPolicy",
    "Always IfNotPresent Never": "Container.imagePullPolicy EphemeralContainer.imagePullPolicy",
    "Always Never OnFailure": "PodSpec.restartPolicy",
    "AlwaysAllow IfHealthyBudget": "PodDisruptionBudgetSpec.unhealthyPodEvictionPolicy",
    "Available Bound Failed Pending Released": "PersistentVolumeStatus.phase",
    "Block Filesystem": "PersistentVolumeSpec.volumeMode PersistentVolumeClaimSpec.volumeMode",
    "Bound Lost Pending": "PersistentVolumeClaimStatus.phase",
    "BestEffort Burstable Guaranteed": "PodStatus.qosClass",
    "ClientIP None": "ServiceSpec.sessionAffinity",
    "Cluster Local": "ServiceSpec.externalTrafficPolicy ServiceSpec.internalTrafficPolicy",
    "ClusterFirst ClusterFirstWithHostNet Default None": "PodSpec.dnsPolicy",
    "ClusterIP ExternalName LoadBalancer NodePort": "ServiceSpec.type",
    "Delete Recycle Retain": "PersistentVolumeSpec.persistentVolumeReclaimPolicy StorageClass.reclaimPolicy",
    "DoNotSchedule ScheduleAnyway": "TopologySpreadConstraint.whenUnsatisfiable",
    "DoesNotExist Exists Gt In Lt NotIn": "NodeSelectorRequirement.operator",
    "Equal Exists": "Toleration.operator",
    "Exact ImplementationSpecific Prefix": "HTTPIngressPath.pathType",
    "Failed Pending Running Succeeded Unknown": "PodStatus.phase",
    "Failed TerminatingOrFailed": "JobSpec.podReplacementPolicy",
    "FallbackToLogsOnError File": "Container.terminationMessagePolicy",
    "HTTP HTTPS": "HTTPGetAction.scheme",
    "Immediate WaitForFirstConsumer": "StorageClass.volumeBindingMode",
    "Indexed NonIndexed": "JobSpec.completionMode",
    "Never PreemptLowerPriority": "PodSpec.preemptionPolicy PriorityClass.preemptionPolicy",
    "NoExecute NoSchedule PreferNoSchedule": "Taint.effect Toleration.effect",
    "OnDelete RollingUpdate": "DaemonSetUpdateStrategy.type StatefulSetUpdateStrategy.type",
    "OrderedReady Parallel": "StatefulSetSpec.podManagementPolicy",
    "Recreate RollingUpdate": "DeploymentStrategy.type",
    "SCTP TCP UDP": "ContainerPort.protocol EndpointPort.protocol NetworkPolicyPort.protocol ServicePort.protocol",
}
"""Maps allowed values to the fields that accept them. Both are separated by spaces."""


def add_enums(schemas: dict[str, Schema]) -> None:
    """Add the values to the built-in definitions of an OpenAPI document."""
    built_in = {name.rpartition(".")[2]: schema for name, schema in schemas.items() if name in definitions()}
    for values, fields in _FIELDS.items():
        for definition, field in (path.split(".") for path in fields.split()):
            if definition in built_in:
                built_in[definition]["properties"].get(field, {})["enum"] = values.split()
