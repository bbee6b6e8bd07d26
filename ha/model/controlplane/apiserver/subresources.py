"""Subresources that have their own rules, and the kinds that only requests to subresources use."""

from __future__ import annotations

import copy
from typing import Any

from ha.model.controlplane.apiserver.pod_security import check_pod_security
from ha.model.controlplane.apiserver.registry import Registry, Transform, WriteResult
from ha.model.controlplane.apiserver.strategies.pod import check_ephemeral_containers
from ha.model.controlplane.apiserver.strategy import ScalePaths
from ha.model.kube import errors
from ha.model.kube.errors import Cause
from ha.model.kube.jsonpath import JsonPath
from ha.model.kube.kinds import BINDING, POD, Kind, Object
from ha.model.kube.meta import timestamp
from ha.model.kube.selectors import selector_of

SCALE = Kind("autoscaling", "v1", "Scale", "scales", namespaced=True)
EVICTION = Kind("policy", "v1", "Eviction", "evictions", namespaced=True, storable=False)
_PODS_BINDING = Kind("", "v1", "Pod", "pods/binding", namespaced=True)


async def bind(registry: Registry, namespace: str, name: str, binding: Object, *, dry_run: bool = False) -> WriteResult:
    """Assign a Pod to a node. Raises ApiError (409) if the Pod is assigned already or being deleted."""
    target = binding.get("target") or {}
    meta = binding.get("metadata") or {}
    causes = []
    if target.get("kind") not in {None, "", "Node"}:
        causes.append(Cause.unsupported("target.kind", target["kind"], ("Node", "<empty>")))
    if not target.get("name"):
        causes.append(Cause.required("target.name"))
    if causes:
        raise errors.invalid(BINDING, name, causes)

    def transform(pod: Object) -> Object:
        _require_unassigned(pod, name)
        _copy_preconditions(meta, pod)
        if annotations := meta.get("annotations"):
            pod["metadata"]["annotations"] = {**(pod["metadata"].get("annotations") or {}), **annotations}
        pod["spec"]["nodeName"] = target["name"]
        _mark_scheduled(pod, timestamp(registry.wall_clock()))
        return pod

    return await registry.update(registry.strategies[POD], namespace, name, transform, part="all", dry_run=dry_run)


def _require_unassigned(pod: Object, name: str) -> None:
    if pod["metadata"].get("deletionTimestamp"):
        why = f"pod {name} is being deleted, cannot be assigned to a host"
        raise errors.conflict(_PODS_BINDING, name, why)
    if node := pod["spec"].get("nodeName"):
        why = f'pod {name} is already assigned to node "{node}"'
        raise errors.conflict(_PODS_BINDING, name, why)


def _mark_scheduled(pod: Object, now: str) -> None:
    status = pod.setdefault("status", {})
    conditions = [c for c in status.get("conditions") or [] if c.get("type") != "PodScheduled"]
    conditions.append({"type": "PodScheduled", "status": "True", "lastProbeTime": None, "lastTransitionTime": now})
    status["conditions"] = conditions


def update_ephemeral_containers(transform_pod: Transform, name: str, security_level: str) -> Transform:
    """Return the update for ``pods/ephemeralcontainers``, which only adds ephemeral containers."""

    def transform(pod: Object) -> Object:
        before = list(pod["spec"].get("ephemeralContainers") or [])
        new = transform_pod(copy.deepcopy(pod))
        wanted = (new.get("spec") or {}).get("ephemeralContainers") or []
        causes = check_ephemeral_containers(wanted, pod["spec"])
        if [c for c in wanted if c in before] != before:
            causes.append(
                Cause.forbidden("spec.ephemeralContainers", "existing ephemeral containers may not be changed")
            )
        if causes:
            raise errors.invalid(POD, name, causes)
        pod["spec"]["ephemeralContainers"] = wanted
        check_pod_security(pod, security_level)
        _copy_preconditions(new.get("metadata") or {}, pod)
        return pod

    return transform


def finalize(body: Object) -> Transform:
    """Return the update for ``namespaces/finalize``, which replaces the finalizers in the spec."""

    def transform(namespace: Object) -> Object:
        namespace["spec"] = body.get("spec") or {}
        _copy_preconditions(body["metadata"], namespace)
        return namespace

    return transform


def scale_of(obj: Object, paths: ScalePaths) -> Object:
    """Return the ``Scale`` of a workload."""
    meta, selector = obj["metadata"], _get(obj, paths.selector) or {}
    fields = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")
    return {
        "kind": SCALE.kind,
        "apiVersion": SCALE.api_version,
        "metadata": {field: meta[field] for field in fields if field in meta},
        "spec": {"replicas": _get(obj, paths.desired) or 0},
        "status": {
            "replicas": _get(obj, paths.current) or 0,
            "selector": selector if isinstance(selector, str) else str(selector_of(obj)),
        },
    }


def _get(obj: Object, path: str) -> Any:  # noqa: ANN401  (any JSON value)
    return next(iter(JsonPath(path).find(obj)), None) if path else None


def update_scale(name: str, transform_scale: Transform, paths: ScalePaths) -> Transform:
    """Return the update of a workload for an update of its ``Scale``."""
    return lambda obj: set_replicas(obj, name, transform_scale(scale_of(obj, paths)), paths)


def set_replicas(obj: Object, name: str, scale: Object, paths: ScalePaths) -> Object:
    """Copy the replicas and the preconditions of a ``Scale`` into a workload."""
    replicas = (scale.get("spec") or {}).get("replicas", 0)
    if replicas < 0:
        cause = Cause.invalid("spec.replicas", replicas, "must be greater than or equal to 0")
        raise errors.invalid(SCALE, name, [cause])
    *parents, field = paths.desired.lstrip(".").split(".")
    holder = obj
    for parent in parents:
        holder = holder.setdefault(parent, {})
    holder[field] = replicas
    _copy_preconditions(scale.get("metadata") or {}, obj)
    return obj


def _copy_preconditions(meta: Object, obj: Object) -> None:
    """Let the update of an object fail unless it has the uid and resourceVersion of a request."""
    for field in ("uid", "resourceVersion"):
        if value := meta.get(field):
            obj["metadata"][field] = value
