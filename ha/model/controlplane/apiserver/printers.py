"""The columns that ``kubectl get`` prints, for every kind.

Names, types, priorities and cells are upstream's (pkg/printers/internalversion/printers.go). The descriptions are our
own. ``kubectl get`` shows the columns with priority 1 only with ``-o wide``.

A cell is a function of the object and the time. It may assume the types of upstream's schema. If a field has another
type, the cell is ``<invalid>``, so that one such object does not hide the others.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache, partial

from ha.model.controlplane.apiserver import cells, policy_cells
from ha.model.controlplane.apiserver.cells import Cell, CellFunction
from ha.model.controlplane.apiserver.subresources import SCALE
from ha.model.kube import kinds
from ha.model.kube.conditions import condition_status
from ha.model.kube.custom_kinds import CustomKind
from ha.model.kube.jsonpath import JsonPath
from ha.model.kube.kinds import Kind, Object


@dataclass(frozen=True, slots=True)
class Column:
    name: str
    description: str
    cell: CellFunction
    type: str = "string"
    format: str = ""
    priority: int = 0

    @property
    def definition(self) -> Object:
        """The column in a Table."""
        return {
            "name": self.name,
            "type": self.type,
            "format": self.format,
            "description": self.description,
            "priority": self.priority,
        }


def row_of(kind: Kind, obj: Object, now_s: float) -> list[Cell]:
    """Return the cells of an object."""
    return [_evaluate(column, obj, now_s) for column in columns_of(kind)]


def columns_of(kind: Kind) -> Sequence[Column]:
    return _custom_columns(kind) if isinstance(kind, CustomKind) else COLUMNS[kind]


@lru_cache(maxsize=128)
def _custom_columns(kind: CustomKind) -> Sequence[Column]:
    """Return the columns that a CustomResourceDefinition declares. Without any, a custom resource has its age."""
    declared = kind.declaration.get("additionalPrinterColumns")
    if not declared:
        return _NAME, _AGE
    return _NAME, *(
        Column(
            column["name"],
            column.get("description", ""),
            policy_cells.custom_cell(column["type"], JsonPath(column["jsonPath"])),
            type=column["type"],
            format=column.get("format", ""),
            priority=column.get("priority", 0),
        )
        for column in declared
    )


def _evaluate(column: Column, obj: Object, now_s: float) -> Cell:
    try:
        return column.cell(obj, now_s)
    except (AttributeError, LookupError, TypeError, ValueError):  # a mistyped field
        return "<invalid>"


def row_conditions(kind: Kind, obj: Object) -> list[Object]:
    """Return the conditions of a row, which mark Pods that will not run again."""
    phase = cells.status_of(obj).get("phase") if kind == kinds.POD else None
    if phase not in cells.POD_PHASES_FINAL:
        return []
    return [{"type": "Completed", "status": "True", "reason": phase, "message": cells.POD_PHASES_FINAL[phase]}]


def _spec_columns(**paths: str) -> tuple[Column, ...]:
    """Return columns that show fields of the spec. Inactive kinds use them; upstream prints more columns."""

    def cell(path: str, obj: Object, _now_s: float) -> Cell:
        values = JsonPath(f".spec.{path}").find(obj)
        return ",".join(value if isinstance(value, str) else str(value).lower() for value in values) or "<unset>"

    return _NAME, *(Column(name, f"spec.{path}", partial(cell, path)) for name, path in paths.items()), _AGE


_wide = partial(Column, priority=1)
_NAME = Column("Name", "Name of the object", cells.field("metadata.name"), format="name")
_AGE = Column(
    "Age",
    "Time since the object was created",
    lambda obj, now_s: cells.since(obj["metadata"].get("creationTimestamp"), now_s),
)
_REPLICAS = (
    Column("Desired", "Desired Pods", cells.field("spec.replicas", 0), type="integer"),
    Column("Current", "Existing Pods", cells.field("status.replicas", 0), type="integer"),
    Column("Ready", "Ready Pods", cells.field("status.readyReplicas", 0), type="integer"),
)
_CREATED = Column("Created At", "When the object was created", cells.field("metadata.creationTimestamp"), type="date")
_TEMPLATE = (
    _wide("Containers", "Names of the containers in the Pod template", cells.template_containers("name")),
    _wide("Images", "Images of the containers in the Pod template", cells.template_containers("image")),
)

_EVENT = (
    Column("Last Seen", "Time since the last occurrence", cells.last_seen),
    Column("Type", "Normal or Warning", cells.field("type")),
    Column("Reason", "Why the event was recorded, in one word", cells.field("reason")),
    Column("Object", "What the event is about", cells.event_object),
    _wide("Subobject", "Part of the object that the event is about", cells.field("involvedObject.fieldPath")),
    _wide("Source", "Component that recorded the event", cells.event_source),
    Column("Message", "What happened", lambda event, _: event.get("message", "").strip()),
    _wide("First Seen", "Time since the first occurrence", cells.first_seen),
    _wide("Count", "Number of occurrences", cells.event_count),
    _wide("Name", "Name of the event", cells.field("metadata.name"), format="name"),
)

COLUMNS: Mapping[Kind, tuple[Column, ...]] = {
    kinds.NAMESPACE: (
        _NAME,
        Column("Status", "Whether the namespace is active or terminating", cells.field("status.phase")),
        _AGE,
    ),
    kinds.NODE: (
        _NAME,
        Column("Status", "Whether the node is ready and accepts new Pods", cells.node_status),
        Column("Roles", "Roles from the labels of the node", cells.node_roles),
        _AGE,
        Column("Version", "Version of the kubelet", cells.field("status.nodeInfo.kubeletVersion")),
        _wide("Internal-IP", "First internal address", cells.node_address("InternalIP")),
        _wide("External-IP", "First external address", cells.node_address("ExternalIP")),
        _wide("OS-Image", "Name of the operating system", cells.field("status.nodeInfo.osImage", "<unknown>")),
        _wide("Kernel-Version", "Version of the kernel", cells.field("status.nodeInfo.kernelVersion", "<unknown>")),
        _wide(
            "Container-Runtime",
            "Name and version of the container runtime",
            cells.field("status.nodeInfo.containerRuntimeVersion", "<unknown>"),
        ),
    ),
    kinds.POD: (
        _NAME,
        Column("Ready", "How many of the containers are ready", cells.pod_ready),
        Column("Status", "Phase of the Pod, or why its containers do not run", cells.pod_status),
        Column("Restarts", "How often containers were restarted, and when last", cells.pod_restarts),
        _AGE,
        _wide(
            "IP",
            "Address of the Pod",
            cells.pod_ip,
        ),
        _wide("Node", "Node that runs the Pod", cells.field("spec.nodeName", cells.NONE)),
        _wide(
            "Nominated Node",
            "Node on which the Pod preempts others",
            cells.field("status.nominatedNodeName", cells.NONE),
        ),
        _wide("Readiness Gates", "How many of the additional conditions are true", cells.readiness_gates),
    ),
    kinds.CONFIG_MAP: (_NAME, Column("Data", "Number of entries", cells.count("data", "binaryData")), _AGE),
    kinds.SECRET: (
        _NAME,
        Column("Type", "What the Secret is for", cells.field("type")),
        Column("Data", "Number of entries", cells.count("data")),
        _AGE,
    ),
    kinds.SERVICE: (
        _NAME,
        Column("Type", "How the Service is reached", cells.field("spec.type")),
        Column("Cluster-IP", "Address inside the cluster", cells.field("spec.clusterIP", cells.NONE)),
        Column("External-IP", "Addresses outside the cluster", cells.external_ips),
        Column("Port(s)", "Ports with their node ports and protocols", cells.service_ports),
        _AGE,
        _wide("Selector", "Labels of the Pods", lambda obj, _: cells.format_labels(obj["spec"].get("selector"))),
    ),
    kinds.ENDPOINTS: (_NAME, Column("Endpoints", "Addresses and ports that are ready", cells.endpoints), _AGE),
    kinds.EVENT: _EVENT,
    kinds.EVENT_V1: tuple(replace(column, cell=policy_cells.convert_event(column.cell)) for column in _EVENT),
    kinds.SERVICE_ACCOUNT: (
        _NAME,
        Column("Secrets", "Number of Secrets that its Pods may use", cells.count("secrets")),
        _AGE,
    ),
    kinds.LEASE: (_NAME, Column("Holder", "Who holds the Lease", cells.field("spec.holderIdentity")), _AGE),
    kinds.DEPLOYMENT: (
        _NAME,
        Column("Ready", "Ready and desired Pods", cells.ready_replicas),
        Column("Up-to-date", "Pods made from the current template", cells.field("status.updatedReplicas", 0)),
        Column("Available", "Pods that have been ready for long enough", cells.field("status.availableReplicas", 0)),
        _AGE,
        *_TEMPLATE,
        _wide("Selector", "Labels of the Pods", cells.selector),
    ),
    kinds.REPLICA_SET: (
        _NAME,
        *_REPLICAS,
        _AGE,
        *_TEMPLATE,
        _wide("Selector", "Labels of the Pods", partial(cells.selector, default=cells.NONE)),
    ),
    kinds.REPLICATION_CONTROLLER: (
        _NAME,
        *_REPLICAS,
        _AGE,
        *_TEMPLATE,
        _wide("Selector", "Labels of the Pods", lambda obj, _: cells.format_labels(obj["spec"].get("selector"))),
    ),
    kinds.DAEMON_SET: (
        _NAME,
        Column("Desired", "Nodes that run a Pod", cells.field("status.desiredNumberScheduled", 0), type="integer"),
        Column("Current", "Nodes that have a Pod", cells.field("status.currentNumberScheduled", 0), type="integer"),
        Column("Ready", "Nodes with a ready Pod", cells.field("status.numberReady", 0), type="integer"),
        Column(
            "Up-to-date",
            "Nodes with a Pod made from the current template",
            cells.field("status.updatedNumberScheduled", 0),
            type="integer",
        ),
        Column(
            "Available",
            "Nodes with a Pod that has been ready for long enough",
            cells.field("status.numberAvailable", 0),
            type="integer",
        ),
        Column(
            "Node Selector",
            "Labels of the nodes",
            lambda obj, _: cells.format_labels(obj["spec"]["template"]["spec"].get("nodeSelector")),
        ),
        _AGE,
        *_TEMPLATE,
        _wide("Selector", "Labels of the Pods", cells.selector),
    ),
    kinds.STATEFUL_SET: (_NAME, Column("Ready", "Ready and desired Pods", cells.ready_replicas), _AGE, *_TEMPLATE),
    kinds.CONTROLLER_REVISION: (
        _NAME,
        Column("Controller", "The workload whose template it is", cells.controller),
        Column("Revision", "Number of the version", cells.field("revision", 0), type="integer"),
        _AGE,
    ),
    kinds.JOB: (
        _NAME,
        Column("Status", "Whether the Job runs, or how it ended", cells.job_status),
        Column("Completions", "Succeeded and desired Pods", cells.completions),
        Column("Duration", "Time from the start to the completion", cells.job_duration),
        _AGE,
        *_TEMPLATE,
        _wide("Selector", "Labels of the Pods", cells.selector),
    ),
    kinds.CRON_JOB: (
        _NAME,
        Column("Schedule", "When Jobs start, in cron format", cells.field("spec.schedule")),
        Column("Timezone", "Time zone of the schedule", cells.field("spec.timeZone", cells.NONE)),
        Column("Suspend", "Whether no further Jobs start", lambda obj, _: str(obj["spec"]["suspend"]), type="boolean"),
        Column("Active", "Running Jobs", lambda obj, _: len(cells.status_of(obj).get("active") or ()), type="integer"),
        Column("Last Schedule", "Time since the last Job was due", cells.last_schedule),
        _AGE,
        _wide("Containers", "Names of the containers", cells.template_containers("name", cells.JOB_POD)),
        _wide("Images", "Images of the containers", cells.template_containers("image", cells.JOB_POD)),
        _wide("Selector", "Labels of the Pods", lambda obj, _: cells.job_selector(obj)),
    ),
    kinds.POD_TEMPLATE: (
        _NAME,
        Column("Containers", "Names of the containers", cells.template_containers("name", "template.spec")),
        Column("Images", "Images of the containers", cells.template_containers("image", "template.spec")),
        Column(
            "Pod Labels",
            "Labels of the Pods",
            lambda obj, _: cells.format_labels((obj["template"].get("metadata") or {}).get("labels")),
        ),
    ),
    kinds.POD_DISRUPTION_BUDGET: (
        _NAME,
        Column("Min Available", "Pods that must stay available", cells.number("spec.minAvailable")),
        Column("Max Unavailable", "Pods that may be unavailable", cells.number("spec.maxUnavailable")),
        Column(
            "Allowed Disruptions",
            "Pods that may be evicted now",
            cells.field("status.disruptionsAllowed", 0),
            type="integer",
        ),
        _AGE,
    ),
    kinds.CUSTOM_RESOURCE_DEFINITION: (_NAME, _CREATED),
    kinds.PERSISTENT_VOLUME: (
        _NAME,
        Column("Capacity", "Size of the volume", lambda volume, _: volume["spec"]["capacity"]["storage"]),
        Column("Access Modes", "How nodes may mount it", lambda volume, _: policy_cells.format_modes(volume["spec"])),
        Column("Reclaim Policy", "What happens when its claim goes", cells.field("spec.persistentVolumeReclaimPolicy")),
        Column("Status", "Whether a claim has it", policy_cells.phase),
        Column("Claim", "The claim that has it", policy_cells.claim_of),
        Column("StorageClass", "Class of the volume", cells.field("spec.storageClassName")),
        Column(
            "VolumeAttributesClass", "Class of its attributes", cells.field("spec.volumeAttributesClassName", "<unset>")
        ),
        Column("Reason", "Why it failed", cells.field("status.reason")),
        _AGE,
        _wide("VolumeMode", "File system or block device", cells.field("spec.volumeMode", "<unset>")),
    ),
    kinds.PERSISTENT_VOLUME_CLAIM: (
        _NAME,
        Column("Status", "Whether the claim has a volume", policy_cells.phase),
        Column("Volume", "The volume of the claim", cells.field("spec.volumeName")),
        Column(
            "Capacity",
            "Size of the volume",
            policy_cells.bound(lambda s: str((s.get("capacity") or {}).get("storage", "0"))),
        ),
        Column("Access Modes", "How nodes may mount it", policy_cells.bound(policy_cells.format_modes)),
        Column("StorageClass", "Requested class", cells.field("spec.storageClassName")),
        Column(
            "VolumeAttributesClass", "Class of its attributes", cells.field("spec.volumeAttributesClassName", "<unset>")
        ),
        _AGE,
        _wide("VolumeMode", "File system or block device", cells.field("spec.volumeMode", "<unset>")),
    ),
    kinds.STORAGE_CLASS: (
        Column("Name", "Name of the object", policy_cells.class_name, format="name"),
        Column("Provisioner", "What creates the volumes", cells.field("provisioner")),
        Column("ReclaimPolicy", "What happens when a claim goes", cells.field("reclaimPolicy", "Delete")),
        Column("VolumeBindingMode", "When claims get a volume", cells.field("volumeBindingMode", "Immediate")),
        Column("AllowVolumeExpansion", "Whether volumes can grow", cells.field("allowVolumeExpansion", False)),
        _AGE,
    ),
    kinds.RESOURCE_QUOTA: (
        _NAME,
        Column("Request", "Used and allowed amounts", policy_cells.quota_amounts(limits=False)),
        Column("Limit", "Used and allowed limits", policy_cells.quota_amounts(limits=True)),
        _AGE,
    ),
    kinds.LIMIT_RANGE: (_NAME, _CREATED),
    kinds.PRIORITY_CLASS: (
        _NAME,
        Column("Value", "Pods with a higher value come first", cells.field("value", 0), type="integer"),
        Column(
            "Global-Default",
            "Whether it applies to Pods without a class",
            cells.field("globalDefault", False),
            type="boolean",
        ),
        _AGE,
        Column("PreemptionPolicy", "Whether its Pods replace others", cells.field("preemptionPolicy")),
    ),
    kinds.RUNTIME_CLASS: (
        _NAME,
        Column("Handler", "Configuration of the container runtime", cells.field("handler")),
        _AGE,
    ),
    kinds.INGRESS: (
        _NAME,
        Column("Class", "What should implement it", cells.field("spec.ingressClassName", cells.NONE)),
        Column("Hosts", "Host names of the rules", policy_cells.hosts),
        Column("Address", "Where it can be reached", policy_cells.load_balancer),
        Column("Ports", "Ports of its load balancer", lambda i, _: "80, 443" if i["spec"].get("tls") else "80"),
        _AGE,
    ),
    kinds.INGRESS_CLASS: (
        _NAME,
        Column("Controller", "What implements the class", cells.field("spec.controller")),
        Column("Parameters", "Object with more configuration", policy_cells.class_parameters),
        _AGE,
    ),
    kinds.NETWORK_POLICY: (_NAME, Column("Pod-Selector", "Pods to which it applies", policy_cells.pod_selector), _AGE),
    **dict.fromkeys(
        (kinds.HORIZONTAL_POD_AUTOSCALER, kinds.HORIZONTAL_POD_AUTOSCALER_V1),
        (
            _NAME,
            Column("Reference", "What it scales", policy_cells.reference("spec.scaleTargetRef")),
            Column("Targets", "Current and desired values of the metrics", policy_cells.metrics),
            Column("MinPods", "Least number of Pods", lambda obj, _: str(obj["spec"].get("minReplicas", "<unset>"))),
            Column("MaxPods", "Highest number of Pods", cells.field("spec.maxReplicas", 0)),
            Column("Replicas", "Present number of Pods", cells.field("status.currentReplicas", 0)),
            _AGE,
        ),
    ),
    **dict.fromkeys((kinds.ROLE, kinds.CLUSTER_ROLE), (_NAME, _CREATED)),
    **dict.fromkeys(
        (kinds.MUTATING_WEBHOOK_CONFIGURATION, kinds.VALIDATING_WEBHOOK_CONFIGURATION),
        (_NAME, Column("Webhooks", "Number of webhooks", cells.count("webhooks"), type="integer"), _AGE),
    ),
    **dict.fromkeys(
        (kinds.ROLE_BINDING, kinds.CLUSTER_ROLE_BINDING),
        (
            _NAME,
            Column("Role", "The role that the subjects get", policy_cells.reference("roleRef")),
            _AGE,
            _wide("Users", "Users with the role", policy_cells.subjects("User")),
            _wide("Groups", "Groups with the role", policy_cells.subjects("Group")),
            _wide("ServiceAccounts", "ServiceAccounts with the role", policy_cells.subjects("ServiceAccount")),
        ),
    ),
    kinds.CERTIFICATE_SIGNING_REQUEST: (
        _NAME,
        _AGE,
        Column("SignerName", "Who should sign", cells.field("spec.signerName", cells.NONE)),
        Column("Requestor", "Who asked for the certificate", cells.field("spec.username")),
        Column("RequestedDuration", "How long it should be valid", policy_cells.requested_duration),
        Column("Condition", "Whether it was approved and issued", policy_cells.request_condition),
    ),
    kinds.ENDPOINT_SLICE: (
        _NAME,
        Column("AddressType", "IPv4, IPv6 or FQDN", cells.field("addressType")),
        Column("Ports", "Ports of every endpoint", cells.slice_ports),
        Column("Endpoints", "Addresses of the endpoints", cells.slice_endpoints),
        _AGE,
    ),
    kinds.COMPONENT_STATUS: (
        _NAME,
        Column("Status", "Whether the component is healthy", cells.component_health),
        Column("Message", "Why", lambda component, _: component["conditions"][0]["message"]),
        Column("Error", "Error of the health check", lambda component, _: component["conditions"][0].get("error", "")),
    ),
    kinds.API_SERVICE: (
        _NAME,
        Column("Service", "The Service of an aggregated API server", policy_cells.backing_service),
        Column("Available", "Whether requests succeed", lambda service, _: condition_status(service, "Available")),
        _AGE,
    ),
    **dict.fromkeys(
        (kinds.NODE_METRICS, kinds.POD_METRICS),
        (
            _NAME,
            Column("cpu", "Processors in use", policy_cells.usage("cpu", "n"), format="quantity"),
            Column("memory", "Memory in use", policy_cells.usage("memory", "Ki"), format="quantity"),
            Column("Window", "Time in which it was measured", cells.field("window"), format="duration"),
        ),
    ),
    kinds.CSI_DRIVER: _spec_columns(
        AttachRequired="attachRequired",
        PodInfoOnMount="podInfoOnMount",
        StorageCapacity="storageCapacity",
        TokenRequests="tokenRequests[*].audience",
        RequiresRepublish="requiresRepublish",
        Modes="volumeLifecycleModes[*]",
    ),
    kinds.CSI_NODE: _spec_columns(Drivers="drivers[*].name"),
    kinds.CSI_STORAGE_CAPACITY: (_NAME, _CREATED),
    kinds.VOLUME_ATTACHMENT: _spec_columns(Attacher="attacher", PV="source.persistentVolumeName", Node="nodeName"),
    kinds.FLOW_SCHEMA: _spec_columns(
        PriorityLevel="priorityLevelConfiguration.name",
        MatchingPrecedence="matchingPrecedence",
        DistinguisherMethod="distinguisherMethod.type",
    ),
    kinds.PRIORITY_LEVEL: _spec_columns(Type="type", NominalConcurrencyShares="limited.nominalConcurrencyShares"),
    kinds.ADMISSION_POLICY: _spec_columns(ParamKind="paramKind.kind"),
    kinds.ADMISSION_POLICY_BINDING: _spec_columns(PolicyName="policyName", ParamRef="paramRef.name"),
    SCALE: (
        Column("Name", "Name of the object", cells.field("metadata.name")),
        Column("Desired", "Desired Pods", cells.field("spec.replicas", 0), type="integer"),
        Column("Available", "Existing Pods", cells.field("status.replicas", 0), type="integer"),
        _AGE,
    ),
}
