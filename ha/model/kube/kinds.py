"""The kinds of the cluster, as data: names, scope, subresources.

A `Kind` holds only what both sides of the API need to address an object. The API server declares defaults, validation
and immutable fields (`ha.model.controlplane.apiserver.strategies`). To add a kind to the cluster, start with a `Kind`
here.

Names and storage keys are upstream's: see ``kubectl api-resources``, and ``/registry/<resource>/<namespace>/<name>`` in
the etcd of a kube-apiserver.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any, TypeAlias
from urllib.parse import quote

Object: TypeAlias = dict[str, Any]
"""A Kubernetes object: its decoded JSON."""


@lru_cache(maxsize=256)
def _segment(name: str) -> str:
    return quote(name, safe="")


@dataclass(frozen=True, slots=True, eq=False)
class Kind:
    """One kind of object, at ``/apis/<group>/<version>/namespaces/<ns>/<plural>/<name>``.

    `registry` is its name in storage, which differs from the plural for a few old kinds. `storable` is False for a kind
    that can only be posted, such as Binding. `computed` is True for one that can only be read, such as NodeMetrics.

    Each built-in kind is one constant. It is compared and hashed by identity, for speed.
    """

    group: str
    version: str
    kind: str
    plural: str
    namespaced: bool
    short_names: tuple[str, ...] = ()
    subresources: tuple[str, ...] = ()
    categories: tuple[str, ...] = ()
    registry: str = ""
    storable: bool = True
    computed: bool = False

    @property
    def api_version(self) -> str:
        """``apps/v1``, or ``v1`` for the core group."""
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def singular(self) -> str:
        return self.kind.lower()

    @property
    def list_kind(self) -> str:
        return f"{self.kind}List"

    @property
    def qualified_plural(self) -> str:
        """``deployments.apps``, or ``pods``: the name of the resource in error messages."""
        return f"{self.plural}.{self.group}" if self.group else self.plural

    @property
    def qualified_kind(self) -> str:
        """``Deployment.apps``, or ``Pod``."""
        return f"{self.kind}.{self.group}" if self.group else self.kind

    @property
    def prefix(self) -> str:
        """The prefix of its storage keys: ``/registry/pods/``."""
        return f"/registry/{self.registry or self.plural}/"

    def key(self, namespace: str | None, name: str) -> str:
        """Return the storage key of one object."""
        return f"{self.prefix}{namespace}/{name}" if self.namespaced else f"{self.prefix}{name}"

    def path(self, namespace: str | None = None, name: str | None = None, subresource: str | None = None) -> str:
        """Return the request path of a collection (without a name), an object, or its subresource.

        Without a namespace, the path of a namespaced kind covers all namespaces.
        """
        parts = ["/apis", self.group, self.version] if self.group else ["/api", self.version]
        if self.namespaced and namespace is not None:
            parts += ["namespaces", _segment(namespace)]
        parts.append(self.plural)
        if name is not None:
            parts.append(_segment(name))
        if subresource is not None:
            parts.append(subresource)
        return "/".join(parts)


NAMESPACE = Kind("", "v1", "Namespace", "namespaces", False, ("ns",), ("finalize", "status"))
NODE = Kind("", "v1", "Node", "nodes", False, ("no",), ("proxy", "status"), registry="minions")
_POD_SUBRESOURCES = (
    "attach",
    "binding",
    "ephemeralcontainers",
    "eviction",
    "exec",
    "log",
    "portforward",
    "proxy",
    "status",
)
POD = Kind("", "v1", "Pod", "pods", True, ("po",), _POD_SUBRESOURCES, ("all",))
BINDING = Kind("", "v1", "Binding", "bindings", True, storable=False)
CONFIG_MAP = Kind("", "v1", "ConfigMap", "configmaps", True, ("cm",))
SECRET = Kind("", "v1", "Secret", "secrets", True)
SERVICE = Kind(
    "", "v1", "Service", "services", True, ("svc",), ("proxy", "status"), ("all",), registry="services/specs"
)
ENDPOINTS = Kind("", "v1", "Endpoints", "endpoints", True, ("ep",), registry="services/endpoints")
EVENT = Kind("", "v1", "Event", "events", True, ("ev",))
POD_TEMPLATE = Kind("", "v1", "PodTemplate", "podtemplates", True)
REPLICATION_CONTROLLER = Kind(
    "",
    "v1",
    "ReplicationController",
    "replicationcontrollers",
    True,
    ("rc",),
    ("scale", "status"),
    ("all",),
    registry="controllers",
)
SERVICE_ACCOUNT = Kind("", "v1", "ServiceAccount", "serviceaccounts", True, ("sa",), ("token",))
LEASE = Kind("coordination.k8s.io", "v1", "Lease", "leases", True)
DEPLOYMENT = Kind("apps", "v1", "Deployment", "deployments", True, ("deploy",), ("scale", "status"), ("all",))
REPLICA_SET = Kind("apps", "v1", "ReplicaSet", "replicasets", True, ("rs",), ("scale", "status"), ("all",))
DAEMON_SET = Kind("apps", "v1", "DaemonSet", "daemonsets", True, ("ds",), ("status",), ("all",))
STATEFUL_SET = Kind("apps", "v1", "StatefulSet", "statefulsets", True, ("sts",), ("scale", "status"), ("all",))
CONTROLLER_REVISION = Kind("apps", "v1", "ControllerRevision", "controllerrevisions", True)
JOB = Kind("batch", "v1", "Job", "jobs", True, (), ("status",), ("all",))
CRON_JOB = Kind("batch", "v1", "CronJob", "cronjobs", True, ("cj",), ("status",), ("all",))
POD_DISRUPTION_BUDGET = Kind("policy", "v1", "PodDisruptionBudget", "poddisruptionbudgets", True, ("pdb",), ("status",))
ENDPOINT_SLICE = Kind("discovery.k8s.io", "v1", "EndpointSlice", "endpointslices", True)
EVENT_V1 = Kind("events.k8s.io", "v1", "Event", "events", True, ("ev",))
PERSISTENT_VOLUME = Kind("", "v1", "PersistentVolume", "persistentvolumes", False, ("pv",), ("status",))
PERSISTENT_VOLUME_CLAIM = Kind("", "v1", "PersistentVolumeClaim", "persistentvolumeclaims", True, ("pvc",), ("status",))
STORAGE_CLASS = Kind("storage.k8s.io", "v1", "StorageClass", "storageclasses", False, ("sc",))
RESOURCE_QUOTA = Kind("", "v1", "ResourceQuota", "resourcequotas", True, ("quota",), ("status",))
LIMIT_RANGE = Kind("", "v1", "LimitRange", "limitranges", True, ("limits",))
PRIORITY_CLASS = Kind("scheduling.k8s.io", "v1", "PriorityClass", "priorityclasses", False, ("pc",))
RUNTIME_CLASS = Kind("node.k8s.io", "v1", "RuntimeClass", "runtimeclasses", False)
INGRESS = Kind("networking.k8s.io", "v1", "Ingress", "ingresses", True, ("ing",), ("status",), registry="ingress")
INGRESS_CLASS = Kind("networking.k8s.io", "v1", "IngressClass", "ingressclasses", False)
NETWORK_POLICY = Kind("networking.k8s.io", "v1", "NetworkPolicy", "networkpolicies", True, ("netpol",))
HORIZONTAL_POD_AUTOSCALER = Kind(
    "autoscaling", "v2", "HorizontalPodAutoscaler", "horizontalpodautoscalers", True, ("hpa",), ("status",), ("all",)
)
HORIZONTAL_POD_AUTOSCALER_V1 = replace(HORIZONTAL_POD_AUTOSCALER, version="v1")
ROLE = Kind("rbac.authorization.k8s.io", "v1", "Role", "roles", True)
ROLE_BINDING = Kind("rbac.authorization.k8s.io", "v1", "RoleBinding", "rolebindings", True)
CLUSTER_ROLE = Kind("rbac.authorization.k8s.io", "v1", "ClusterRole", "clusterroles", False)
CLUSTER_ROLE_BINDING = Kind("rbac.authorization.k8s.io", "v1", "ClusterRoleBinding", "clusterrolebindings", False)
_ADMISSION = "admissionregistration.k8s.io"
MUTATING_WEBHOOK_CONFIGURATION = Kind(
    _ADMISSION,
    "v1",
    "MutatingWebhookConfiguration",
    "mutatingwebhookconfigurations",
    False,
    categories=("api-extensions",),
)
VALIDATING_WEBHOOK_CONFIGURATION = Kind(
    _ADMISSION,
    "v1",
    "ValidatingWebhookConfiguration",
    "validatingwebhookconfigurations",
    False,
    categories=("api-extensions",),
)
ADMISSION_POLICY = Kind(
    _ADMISSION,
    "v1",
    "ValidatingAdmissionPolicy",
    "validatingadmissionpolicies",
    False,
    (),
    ("status",),
    ("api-extensions",),
)
ADMISSION_POLICY_BINDING = Kind(
    _ADMISSION,
    "v1",
    "ValidatingAdmissionPolicyBinding",
    "validatingadmissionpolicybindings",
    False,
    categories=("api-extensions",),
)
CSI_DRIVER = Kind("storage.k8s.io", "v1", "CSIDriver", "csidrivers", False)
CSI_NODE = Kind("storage.k8s.io", "v1", "CSINode", "csinodes", False)
CSI_STORAGE_CAPACITY = Kind("storage.k8s.io", "v1", "CSIStorageCapacity", "csistoragecapacities", True)
VOLUME_ATTACHMENT = Kind("storage.k8s.io", "v1", "VolumeAttachment", "volumeattachments", False, (), ("status",))
_FLOW_CONTROL = "flowcontrol.apiserver.k8s.io"
FLOW_SCHEMA = Kind(_FLOW_CONTROL, "v1", "FlowSchema", "flowschemas", False, (), ("status",))
PRIORITY_LEVEL = Kind(
    _FLOW_CONTROL, "v1", "PriorityLevelConfiguration", "prioritylevelconfigurations", False, (), ("status",)
)
CERTIFICATE_SIGNING_REQUEST = Kind(
    "certificates.k8s.io",
    "v1",
    "CertificateSigningRequest",
    "certificatesigningrequests",
    False,
    ("csr",),
    ("approval", "status"),
)
COMPONENT_STATUS = Kind("", "v1", "ComponentStatus", "componentstatuses", False, ("cs",), storable=False, computed=True)
API_SERVICE = Kind(
    "apiregistration.k8s.io",
    "v1",
    "APIService",
    "apiservices",
    False,
    subresources=("status",),
    categories=("api-extensions",),
    registry="apiregistration.k8s.io/apiservices",
)
SELF_SUBJECT_ACCESS_REVIEW = Kind(
    "authorization.k8s.io", "v1", "SelfSubjectAccessReview", "selfsubjectaccessreviews", False, storable=False
)
SUBJECT_ACCESS_REVIEW = Kind(
    "authorization.k8s.io", "v1", "SubjectAccessReview", "subjectaccessreviews", False, storable=False
)
LOCAL_SUBJECT_ACCESS_REVIEW = Kind(
    "authorization.k8s.io", "v1", "LocalSubjectAccessReview", "localsubjectaccessreviews", True, storable=False
)
SELF_SUBJECT_RULES_REVIEW = Kind(
    "authorization.k8s.io", "v1", "SelfSubjectRulesReview", "selfsubjectrulesreviews", False, storable=False
)
SELF_SUBJECT_REVIEW = Kind(
    "authentication.k8s.io", "v1", "SelfSubjectReview", "selfsubjectreviews", False, storable=False
)
TOKEN_REVIEW = Kind("authentication.k8s.io", "v1", "TokenReview", "tokenreviews", False, storable=False)
TOKEN_REQUEST = Kind("authentication.k8s.io", "v1", "TokenRequest", "tokenrequests", True, storable=False)
"""The body of the subresource ``serviceaccounts/token``. It is no resource itself."""
NODE_METRICS = Kind("metrics.k8s.io", "v1beta1", "NodeMetrics", "nodes", False, storable=False, computed=True)
POD_METRICS = Kind("metrics.k8s.io", "v1beta1", "PodMetrics", "pods", True, storable=False, computed=True)
"""Upstream, metrics-server serves these two, so they are not in `KINDS`."""
CUSTOM_RESOURCE_DEFINITION = Kind(
    "apiextensions.k8s.io",
    "v1",
    "CustomResourceDefinition",
    "customresourcedefinitions",
    False,
    ("crd", "crds"),
    ("status",),
    ("api-extensions",),
    registry="apiextensions.k8s.io/customresourcedefinitions",
)

PASSIVE_KINDS = (
    LIMIT_RANGE,
    PRIORITY_CLASS,
    RUNTIME_CLASS,
    INGRESS_CLASS,
    ROLE,
    ROLE_BINDING,
    CLUSTER_ROLE,
    CLUSTER_ROLE_BINDING,
    MUTATING_WEBHOOK_CONFIGURATION,
    VALIDATING_WEBHOOK_CONFIGURATION,
    CSI_DRIVER,
    CSI_NODE,
    CSI_STORAGE_CAPACITY,
    VOLUME_ATTACHMENT,
    FLOW_SCHEMA,
    PRIORITY_LEVEL,
    ADMISSION_POLICY,
    ADMISSION_POLICY_BINDING,
    API_SERVICE,
)
"""No controller acts on these kinds. The garbage collector watches them only on demand."""
PASSIVE_OWNERSHIP = ("kube-system", "garbage-collector-all-kinds")
"""Namespace and name of the Lease that makes the garbage collector watch `PASSIVE_KINDS`."""
KINDS: tuple[Kind, ...] = (
    NAMESPACE,
    NODE,
    POD,
    BINDING,
    CONFIG_MAP,
    SECRET,
    SERVICE,
    ENDPOINTS,
    EVENT,
    SERVICE_ACCOUNT,
    LEASE,
    DEPLOYMENT,
    REPLICA_SET,
    REPLICATION_CONTROLLER,
    DAEMON_SET,
    STATEFUL_SET,
    CONTROLLER_REVISION,
    JOB,
    CRON_JOB,
    POD_TEMPLATE,
    POD_DISRUPTION_BUDGET,
    ENDPOINT_SLICE,
    EVENT_V1,
    PERSISTENT_VOLUME,
    PERSISTENT_VOLUME_CLAIM,
    STORAGE_CLASS,
    RESOURCE_QUOTA,
    INGRESS,
    NETWORK_POLICY,
    HORIZONTAL_POD_AUTOSCALER,
    HORIZONTAL_POD_AUTOSCALER_V1,
    CERTIFICATE_SIGNING_REQUEST,
    COMPONENT_STATUS,
    SELF_SUBJECT_ACCESS_REVIEW,
    SUBJECT_ACCESS_REVIEW,
    LOCAL_SUBJECT_ACCESS_REVIEW,
    SELF_SUBJECT_RULES_REVIEW,
    SELF_SUBJECT_REVIEW,
    TOKEN_REVIEW,
    CUSTOM_RESOURCE_DEFINITION,
    *PASSIVE_KINDS,
)

_BY_NAME = {(k.api_version, k.kind): k for k in KINDS}


def kind_of(obj: Object) -> Kind | None:
    """Return the kind named by ``apiVersion`` and ``kind``, or None if it is unknown."""
    return _BY_NAME.get((str(obj.get("apiVersion")), str(obj.get("kind"))))
