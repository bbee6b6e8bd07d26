"""Strategies of the kinds that components of the cluster write: Namespace, Node, Lease and Event."""

from __future__ import annotations

from ha.model.controlplane.apiserver.conversion import event_to_core
from ha.model.controlplane.apiserver.pod_security import ENFORCE, LEVELS
from ha.model.controlplane.apiserver.strategies.pod import TAINT_EFFECTS
from ha.model.controlplane.apiserver.strategy import Fields, Strategy
from ha.model.controlplane.apiserver.validation import check_labels
from ha.model.kube.errors import Cause
from ha.model.kube.kinds import EVENT, EVENT_V1, LEASE, NAMESPACE, NODE, Object
from ha.model.kube.meta import labels_of

UNDELETABLE_NAMESPACES = frozenset({"default", "kube-system", "kube-public"})
"""Namespaces that cannot be deleted. Upstream: the NamespaceLifecycle admission plugin."""
_REFERENCE = ("kind", "namespace", "name", "uid", "apiVersion", "resourceVersion", "fieldPath")
_REFERENCE_SELECTORS = {f"{name}.{field}": field for name in ("involvedObject", "regarding") for field in _REFERENCE}


def namespaces() -> Strategy:
    return Strategy(
        kind=NAMESPACE,
        name_rule="label",
        prepare_for_create=_prepare_namespace,
        default=_default_namespace,
        prepare_for_update=_keep_namespace_spec,
        validate=_validate_namespace,
        warn=_warn_of_pod_security,
        fields=_namespace_fields,
        field_names=frozenset({"name", "status.phase"}),
        has_field_conversion=True,
        mark_deleted=_mark_namespace_deleted,
        is_held=lambda namespace: bool((namespace.get("spec") or {}).get("finalizers")),
    )


def _prepare_namespace(namespace: Object) -> None:
    namespace["status"] = {"phase": "Active"}
    finalizers = namespace.setdefault("spec", {}).setdefault("finalizers", [])
    if "kubernetes" not in finalizers:
        finalizers.append("kubernetes")


def _default_namespace(namespace: Object) -> None:
    meta = namespace["metadata"]
    if name := meta.get("name"):
        meta["labels"] = {**(meta.get("labels") or {}), "kubernetes.io/metadata.name": name}


def _validate_namespace(namespace: Object) -> list[Cause]:
    level = labels_of(namespace).get(ENFORCE, LEVELS[0])
    return [] if level in LEVELS else [Cause.unsupported(f"metadata.labels[{ENFORCE}]", level, LEVELS)]


def _warn_of_pod_security(namespace: Object) -> list[str]:
    labels = (f"pod-security.kubernetes.io/{mode}" for mode in ("audit", "warn"))
    ignored = [label for label in labels if labels_of(namespace).get(label, LEVELS[0]) != LEVELS[0]]
    return [f"this cluster ignores the Pod Security label {label}" for label in ignored]


def _mark_namespace_deleted(namespace: Object) -> None:
    namespace["status"] = {**(namespace.get("status") or {}), "phase": "Terminating"}
    namespace["metadata"].pop("deletionGracePeriodSeconds", None)


def _keep_namespace_spec(new: Object, old: Object) -> None:
    """Only the subresource ``finalize`` changes the finalizers."""
    new["spec"] = old.get("spec") or {}


def _namespace_fields(namespace: Object) -> Fields:
    phase = (namespace.get("status") or {}).get("phase", "")
    return {"name": namespace["metadata"]["name"], "status.phase": phase}


def nodes() -> Strategy:
    return Strategy(
        kind=NODE,
        default=_default_node,
        validate=_validate_node,
        fields=_node_fields,
        field_names=frozenset({"spec.unschedulable"}),
        has_field_conversion=True,
    )


def _default_node(node: Object) -> None:
    node["spec"] = {field: value for field, value in node.get("spec", {}).items() if value}  # Go omits empty fields
    status = node.setdefault("status", {})
    if status.get("capacity") and not status.get("allocatable"):
        status["allocatable"] = dict(status["capacity"])


def _validate_node(node: Object) -> list[Cause]:
    causes: list[Cause] = []
    seen: set[tuple[str, str]] = set()
    for i, taint in enumerate(node["spec"].get("taints") or []):
        path, key, effect = f"spec.taints[{i}]", taint.get("key", ""), taint.get("effect", "")
        causes += check_labels(f"{path}.key", {key: taint.get("value", "")})
        if not effect:
            causes.append(Cause.required(f"{path}.effect"))
        elif effect not in TAINT_EFFECTS:
            causes.append(Cause.unsupported(f"{path}.effect", effect, TAINT_EFFECTS))
        if (key, effect) in seen:
            causes.append(Cause.duplicate(path, f"{key}:{effect}"))
        seen.add((key, effect))
    return causes


def _node_fields(node: Object) -> Fields:
    return {"spec.unschedulable": "true" if (node.get("spec") or {}).get("unschedulable") else "false"}


def leases() -> Strategy:
    return Strategy(
        kind=LEASE,
        default=lambda lease: lease.setdefault("spec", {}),
        validate=_validate_lease,
        allow_create_on_update=True,
        allow_unconditional_update=False,
    )


def _validate_lease(lease: Object) -> list[Cause]:
    spec = lease["spec"]
    causes: list[Cause] = []
    if (duration := spec.get("leaseDurationSeconds")) is not None and duration <= 0:
        causes.append(Cause.invalid("spec.leaseDurationSeconds", duration, "must be greater than 0"))
    if (transitions := spec.get("leaseTransitions")) is not None and transitions < 0:
        causes.append(Cause.invalid("spec.leaseTransitions", transitions, "must be greater than or equal to 0"))
    return causes


def events(ttl_s: int) -> list[Strategy]:
    """Return the strategies of both versions. `conversion` converts between them."""
    return [
        Strategy(
            kind=kind,
            validate=lambda event: _validate_event(event_to_core(event)),
            fields=lambda event: _event_fields(event_to_core(event)),
            field_names=frozenset(_event_fields({})),
            has_field_conversion=True,
            allow_create_on_update=True,
            ttl_s=ttl_s,
        )
        for kind in (EVENT, EVENT_V1)
    ]


def _validate_event(event: Object) -> list[Cause]:
    if event.get("involvedObject") is None:
        return [Cause.required("involvedObject")]
    involved = event["involvedObject"].get("namespace", "")
    namespace = event["metadata"].get("namespace", "")
    if involved == namespace or (not involved and namespace in {"default", "kube-system"}):
        return []
    return [Cause.invalid("involvedObject.namespace", involved, "does not match event.namespace")]


def _event_fields(event: Object) -> Fields:
    involved = event.get("involvedObject") or {}
    source = (event.get("source") or {}).get("component", "") or event.get("reportingComponent", "")
    fields = {selector: involved.get(field, "") for selector, field in _REFERENCE_SELECTORS.items()}
    fields["reason"] = event.get("reason", "")
    fields["reportingComponent"] = event.get("reportingComponent", "")
    fields["source"] = source
    fields["type"] = event.get("type", "")
    return fields
