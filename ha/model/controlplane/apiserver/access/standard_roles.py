"""The ClusterRoles and ClusterRoleBindings that every cluster has.

Names and scope follow the Kubernetes documentation ("Default roles and role bindings"). The roles of components contain
what our components need. All controllers share one user, whereas kubeadm gives each a ServiceAccount.
"""

from __future__ import annotations

from ha.model.controlplane.apiserver.access.aggregation import aggregate
from ha.model.controlplane.apiserver.access.rules import AUTHENTICATED, UNAUTHENTICATED
from ha.model.kube.component_access import ADMINISTRATORS
from ha.model.kube.kinds import CLUSTER_ROLE, Object

_RBAC = CLUSTER_ROLE.group
_READ = "get list watch"
_WRITE = "create delete deletecollection patch update"
_UPDATE = "patch update"


def _allow(verbs: str, *resources: str) -> list[Object]:
    """Return one rule per API group. Resources are separated by spaces, as ``plural[.group][/subresource]``."""
    groups: dict[str, list[str]] = {}
    for word in " ".join(resources).split():
        qualified, slash, subresource = word.partition("/")
        plural, _, group = qualified.partition(".")
        groups.setdefault(group, []).append(plural + slash + subresource)
    return [{"verbs": verbs.split(), "apiGroups": [g], "resources": sorted(groups[g])} for g in sorted(groups)]


def _allow_paths(verb: str, paths: str) -> list[Object]:
    return [{"verbs": [verb], "nonResourceURLs": paths.split()}]


def _allow_election(lease: str) -> list[Object]:
    return [*_allow("create", _LEASES), {**_allow("get update", _LEASES)[0], "resourceNames": [lease]}]


def _subresources(subresource: str, resources: str) -> str:
    return " ".join(f"{resource}/{subresource}" for resource in resources.split())


_LEASES = "leases.coordination.k8s.io"
_SLICES = "endpointslices.discovery.k8s.io"
_SCALABLE = "replicationcontrollers deployments.apps replicasets.apps statefulsets.apps"
_WITH_STATUS = (
    f"{_SCALABLE} pods services persistentvolumeclaims daemonsets.apps jobs.batch cronjobs.batch "
    "horizontalpodautoscalers.autoscaling poddisruptionbudgets.policy ingresses.networking.k8s.io"
)
_APPLICATIONS = (
    f"{_WITH_STATUS} {_subresources('scale', _SCALABLE)} configmaps serviceaccounts events events.events.k8s.io "
    "networkpolicies.networking.k8s.io"
)
"""What ``view`` reads and ``edit`` writes."""
_SENSITIVE = f"secrets pods/attach pods/exec pods/portforward pods/proxy services/proxy {_LEASES}"
_PUBLIC_PATHS = "/healthz /livez /readyz /version /version/"
_RECORD_EVENTS = _allow("create patch update", "events")

KUBELET_RULES = [
    *_allow(_READ, "services persistentvolumes", _SLICES),
    *_allow("create patch update", "nodes"),
    *_allow("create delete", "pods"),
    *_allow(_UPDATE, "nodes/status pods/status persistentvolumes"),
    *_RECORD_EVENTS,
]
"""What every kubelet may request. `ha.model.controlplane.apiserver.access.nodes` restricts the writes."""

_RULES = {
    "cluster-admin": [*_allow("*", "*.*"), *_allow_paths("*", "*")],
    "system:aggregate-to-admin": [
        *_allow(f"{_READ} {_WRITE}", f"roles.{_RBAC} rolebindings.{_RBAC}"),
        *_allow("create", "localsubjectaccessreviews.authorization.k8s.io"),
    ],
    "system:aggregate-to-edit": [
        *_allow(_READ, _SENSITIVE),
        *_allow(_WRITE, _SENSITIVE, _APPLICATIONS),
        *_allow("create", "pods/eviction serviceaccounts/token"),
        *_allow("impersonate", "serviceaccounts"),
    ],
    "system:aggregate-to-view": _allow(
        _READ,
        _APPLICATIONS,
        _subresources("status", f"{_WITH_STATUS} namespaces resourcequotas"),
        f"bindings endpoints limitranges namespaces pods/log resourcequotas controllerrevisions.apps {_SLICES}",
        "nodes.metrics.k8s.io pods.metrics.k8s.io",
    ),
    "system:auth-delegator": _allow(
        "create", "tokenreviews.authentication.k8s.io subjectaccessreviews.authorization.k8s.io"
    ),
    "system:basic-user": _allow(
        "create",
        "selfsubjectreviews.authentication.k8s.io",
        "selfsubjectaccessreviews.authorization.k8s.io selfsubjectrulesreviews.authorization.k8s.io",
    ),
    "system:discovery": _allow_paths("get", f"/api /api/* /apis /apis/* /openapi /openapi/* {_PUBLIC_PATHS}"),
    "system:monitoring": _allow_paths("get", "/metrics"),
    "system:public-info-viewer": _allow_paths("get", _PUBLIC_PATHS),
    "system:cloud-controller-manager": [
        *_allow_election("cloud-controller-manager"),
        *_allow(_READ, "nodes services"),
        *_allow(_UPDATE, "nodes nodes/status services services/status"),
        *_allow("delete", "nodes"),
        *_RECORD_EVENTS,
    ],
    "system:kube-controller-manager": [
        *_allow(f"{_READ} {_UPDATE} delete deletecollection", "*.*"),  # it collects garbage of every kind
        *_allow("sign", "signers.certificates.k8s.io"),
        *_allow(
            "create",
            "configmaps endpoints events persistentvolumeclaims persistentvolumes pods serviceaccounts",
            "serviceaccounts/token",
            f"controllerrevisions.apps replicasets.apps jobs.batch {_SLICES} {_LEASES}",
        ),
    ],
    "system:kube-scheduler": [
        *_allow_election("kube-scheduler"),
        *_allow(_READ, "nodes pods poddisruptionbudgets.policy"),
        *_allow("create", "bindings pods/binding"),
        *_allow(_UPDATE, "pods/status"),
        *_allow("delete", "pods"),
        *_RECORD_EVENTS,
    ],
    "system:volume-scheduler": [
        *_allow(f"{_READ} {_UPDATE}", "persistentvolumes persistentvolumeclaims"),
        *_allow(_READ, "storageclasses.storage.k8s.io"),
    ],
    "system:kubelet-api-admin": [*_allow(_READ, "nodes"), *_allow("*", "nodes/log nodes/metrics nodes/proxy")],
    "system:node": [*KUBELET_RULES, *_allow(_READ, "configmaps nodes persistentvolumeclaims pods secrets")],
    "system:node-bootstrapper": _allow(f"create {_READ}", "certificatesigningrequests.certificates.k8s.io"),
    "system:persistent-volume-provisioner": [
        *_allow(_READ, "persistentvolumes persistentvolumeclaims storageclasses.storage.k8s.io"),
        *_allow("create delete", "persistentvolumes"),
        *_allow("update", "persistentvolumeclaims"),
        *_RECORD_EVENTS,
    ],
    "system:node-proxier": _allow(_READ, "nodes services endpoints", _SLICES),
}
_AGGREGATED_INTO = {
    "system:aggregate-to-admin": "admin",
    "system:aggregate-to-edit": "edit",
    "system:aggregate-to-view": "view",
    "edit": "admin",
    "view": "edit",
}
_SUBJECTS = {
    "cluster-admin": ("Group", ADMINISTRATORS),
    "system:basic-user": ("Group", AUTHENTICATED),
    "system:discovery": ("Group", AUTHENTICATED),
    "system:monitoring": ("Group", "system:monitoring"),
    "system:public-info-viewer": ("Group", AUTHENTICATED, UNAUTHENTICATED),
    "system:cloud-controller-manager": ("User", "system:cloud-controller-manager"),
    "system:kube-controller-manager": ("User", "system:kube-controller-manager"),
    "system:kube-scheduler": ("User", "system:kube-scheduler"),
    "system:volume-scheduler": ("User", "system:kube-scheduler"),
    "system:node-proxier": ("User", "system:kube-proxy"),
}
"""Kind and names, by role. A binding has the name of its role."""


def _aggregation_label(role: str) -> dict[str, str]:
    return {f"{_RBAC}/aggregate-to-{role}": "true"}


def _metadata(name: str) -> Object:
    labels = _aggregation_label(_AGGREGATED_INTO[name]) if name in _AGGREGATED_INTO else {}
    return {"name": name, "labels": {"kubernetes.io/bootstrapping": "rbac-defaults", **labels}}


def _make_roles() -> list[Object]:
    roles: list[Object] = [{"metadata": _metadata(name), "rules": rules} for name, rules in _RULES.items()]
    for name in ("admin", "edit", "view"):
        selectors = [{"matchLabels": _aggregation_label(name)}]
        roles.append({"metadata": _metadata(name), "aggregationRule": {"clusterRoleSelectors": selectors}})
    return [aggregate(role, roles) for role in roles]


ROLES = _make_roles()
BINDINGS: list[Object] = [
    {
        "metadata": _metadata(role),
        "subjects": [{"kind": kind, "apiGroup": _RBAC, "name": name} for name in names],
        "roleRef": {"apiGroup": _RBAC, "kind": CLUSTER_ROLE.kind, "name": role},
    }
    for role, (kind, *names) in _SUBJECTS.items()
]
