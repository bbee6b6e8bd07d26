"""What a kubelet may do: read what its Pods refer to, and write only its own Node, Lease and Pods.

Upstream: the Node authorizer, which sees requests, and the NodeRestriction admission plugin, which sees objects. Our
kubelets may do three more things. They set the role label of their Node, which is kubeadm's task. And they watch
PersistentVolumes and set one finalizer, which is the task of a storage driver. They also watch EndpointSlices, which
is the task of the cluster DNS.
"""

from __future__ import annotations

from collections.abc import Iterator

import orjson

from ha.model.controlplane.apiserver.access.rules import Attributes, allows
from ha.model.controlplane.apiserver.access.standard_roles import KUBELET_RULES
from ha.model.controlplane.apiserver.admission import is_mirror
from ha.model.controlplane.apiserver.cache import NODE_NAME, ResourceCache
from ha.model.kube import errors
from ha.model.kube.kinds import LEASE, NODE, PERSISTENT_VOLUME, POD, Kind, Object
from ha.model.kube.meta import labels_of, name_of
from ha.model.kube.volumes import DATA_PROTECTION, claim_names

_TOKENS = "serviceaccounts/token"
_RESTRICTED_LABELS = ".node-restriction.kubernetes.io"
_REFERENCES = {
    "configMap": "configmaps",
    "configMapKeyRef": "configmaps",
    "configMapRef": "configmaps",
    "imagePullSecrets": "secrets",
    "secret": "secrets",
    "secretKeyRef": "secrets",
    "secretRef": "secrets",
}
"""The fields of a PodSpec, at any depth, that refer to another resource."""


def node_may(node: str, attributes: Attributes, pods: ResourceCache) -> bool:
    """Whether the kubelet of a node may make a request."""
    namespace, name = attributes.namespace, attributes.name
    match attributes.group, attributes.resource, attributes.verb:
        case LEASE.group, "leases", "create" | "get" | "update" | "patch" | "delete" as verb:
            return namespace == "kube-node-lease" and (name == node or verb == "create")
        case "", "nodes", "get" | "list" | "watch":
            return name == node
        case "", "pods", "get" | "list" | "watch":
            pod = pods.get(f"{namespace}/{name}")
            return attributes.selected_node == node or (pod is not None and pod.fields[NODE_NAME] == node)
        case ("", "configmaps" | "secrets" | "persistentvolumeclaims", "get") | ("", "serviceaccounts/token", "create"):
            entries = (entry for entry in pods.on_node(node) if entry.path.startswith(f"{namespace}/"))
            return any((attributes.resource, name) in _references(orjson.loads(entry.raw)) for entry in entries)
    return any(allows(rule, attributes) for rule in KUBELET_RULES)


def _references(pod: Object) -> Iterator[tuple[str, str]]:
    """Yield resource and name of everything that the kubelet needs for a Pod."""
    if account := pod["spec"].get("serviceAccountName"):
        yield _TOKENS, account
    yield from (("persistentvolumeclaims", name) for name in claim_names(pod))
    pending: list[tuple[str, object]] = list(pod["spec"].items())
    while pending:
        field, value = pending.pop()
        if isinstance(value, list):
            pending += ((field, item) for item in value)
        elif isinstance(value, dict) and field in _REFERENCES:
            yield _REFERENCES[field], value.get("name") or value.get("secretName", "")
        elif isinstance(value, dict):
            pending += value.items()


def restrict_node(node: str, kind: Kind, new: Object | None, old: Object | None) -> None:
    """Raise ApiError (403) if the kubelet of a node may not make a change."""
    obj = new or old
    assert obj is not None, "a change has an old or a new object"
    why = ""
    if kind is LEASE and name_of(obj) != node:
        why = "can only access node lease with the same name as the requesting node"
    elif kind is NODE:
        why = _check_node(node, obj, old)
    elif kind is POD:
        why = _check_new_pod(node, obj) if old is None else _check_pod(node, new, old)
    elif kind is PERSISTENT_VOLUME and (old is None or _without_finalizer(obj) != _without_finalizer(old)):
        why = f'node "{node}" can only change the finalizer {DATA_PROTECTION}'
    if why:
        raise errors.forbidden(kind, name_of(obj), why)


def _check_node(node: str, new: Object, old: Object | None) -> str:
    refusal = f'node "{node}" is not allowed to modify'
    if name_of(new) != node:
        return f'{refusal} node "{name_of(new)}"'
    for part, field in (("spec", "taints"), ("metadata", "ownerReferences")):
        if old is not None and new.get(part, {}).get(field, []) != old.get(part, {}).get(field, []):
            return f"{refusal} {field}"
    changed = {key for key, _ in labels_of(new).items() ^ (labels_of(old) if old else {}).items()}
    restricted = sorted(key for key in changed if f".{key}".partition("/")[0].endswith(_RESTRICTED_LABELS))
    return f"{refusal} labels: {', '.join(restricted)}" if restricted else ""


def _check_new_pod(node: str, pod: Object) -> str:
    if pod["spec"].get("nodeName") != node:
        return f'node "{node}" can only create pods with spec.nodeName set to itself'
    if not is_mirror(pod):
        return f'pod does not have "kubernetes.io/config.mirror" annotation, node "{node}" can only create mirror pods'
    if any((o["kind"], o["name"]) != (NODE.kind, node) for o in pod["metadata"].get("ownerReferences", ())):
        return f'node "{node}" can only create pods with an owner reference set to itself'
    if reference := next(_references(pod), None):
        return f'node "{node}" can not create pods that reference {reference[0].partition("/")[0]}'
    return ""


def _check_pod(node: str, new: Object | None, old: Object) -> str:
    if old["spec"].get("nodeName") != node:
        action = "delete" if new is None else "update pod status for"
        return f'node "{node}" can only {action} pods with spec.nodeName set to itself'
    if new is not None and labels_of(new) != labels_of(old):
        return f'node "{node}" cannot update labels through pod status'
    return ""


def _without_finalizer(volume: Object) -> Object:
    others = [finalizer for finalizer in volume["metadata"].get("finalizers", ()) if finalizer != DATA_PROTECTION]
    return {**volume, "metadata": {**volume["metadata"], "finalizers": others}}
