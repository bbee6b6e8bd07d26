"""Converts the stored form of an object to another version of its kind.

Versions of a kind share their storage keys. An object is stored in the version of its last write, and `Codec.normalize`
converts it when another version is read.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

import orjson

from ha.model.kube.kinds import (
    EVENT,
    EVENT_V1,
    HORIZONTAL_POD_AUTOSCALER,
    HORIZONTAL_POD_AUTOSCALER_V1,
    Kind,
    Object,
)

_EVENT_FIELDS = {
    "count": "deprecatedCount",
    "firstTimestamp": "deprecatedFirstTimestamp",
    "involvedObject": "regarding",
    "lastTimestamp": "deprecatedLastTimestamp",
    "message": "note",
    "reportingComponent": "reportingController",
    "source": "deprecatedSource",
}
"""The names of fields in ``v1`` and in ``events.k8s.io/v1``."""
DEFAULT_CPU_PERCENT = 80
"""The target of an autoscaler without metrics."""
_COMMON_STATUS = ("currentReplicas", "desiredReplicas", "lastScaleTime", "observedGeneration")
_METRICS = "autoscaling.alpha.kubernetes.io/metrics"
_BEHAVIOR = "autoscaling.alpha.kubernetes.io/behavior"


def _autoscaler_to_v1(autoscaler: Object) -> Object:
    """Version 1 has only the utilization of the CPU. As upstream, annotations keep the rest."""
    spec, meta = dict(autoscaler["spec"]), dict(autoscaler["metadata"])
    annotations = dict(meta.get("annotations") or {})
    others = []
    for metric in spec.pop("metrics", None) or []:
        resource = metric.get("resource") or {}
        percent = (resource.get("target") or {}).get("averageUtilization")
        if resource.get("name") == "cpu" and percent is not None and "targetCPUUtilizationPercentage" not in spec:
            spec["targetCPUUtilizationPercentage"] = percent
        else:
            others.append(metric)
    for name, value in ((_METRICS, others), (_BEHAVIOR, spec.pop("behavior", None))):
        if value:
            annotations[name] = orjson.dumps(value).decode()
    if annotations:
        meta["annotations"] = annotations
    return {**autoscaler, "metadata": meta, "spec": spec, "status": _common_status(autoscaler)}


def _autoscaler_from_v1(autoscaler: Object) -> Object:
    spec, meta = dict(autoscaler["spec"]), dict(autoscaler["metadata"])
    annotations = dict(meta.get("annotations") or {})
    percent = spec.pop("targetCPUUtilizationPercentage", None)
    metrics, behavior = _load(annotations.pop(_METRICS, None)), _load(annotations.pop(_BEHAVIOR, None))
    metrics = metrics if isinstance(metrics, list) else []
    if percent is not None or not metrics:
        target = {"type": "Utilization", "averageUtilization": DEFAULT_CPU_PERCENT if percent is None else percent}
        metrics = [{"type": "Resource", "resource": {"name": "cpu", "target": target}}, *metrics]
    spec["metrics"] = metrics
    if isinstance(behavior, dict):
        spec["behavior"] = behavior
    meta.pop("annotations", None)
    if annotations:
        meta["annotations"] = annotations
    return {**autoscaler, "metadata": meta, "spec": spec, "status": _common_status(autoscaler)}


def _common_status(autoscaler: Object) -> Object:
    status = autoscaler.get("status") or {}
    return {"currentReplicas": 0} | {field: status[field] for field in _COMMON_STATUS if field in status}


def _load(text: str | None) -> Any:  # noqa: ANN401  (any JSON value)
    """Decode an annotation, which a client may have changed. An invalid one counts as missing."""
    try:
        return orjson.loads(text or "null")
    except orjson.JSONDecodeError:
        return None


def event_to_core(event: Object) -> Object:
    """Return an event with the names of fields in the core group."""
    names = {new: old for old, new in _EVENT_FIELDS.items()}
    return {names.get(field, field): value for field, value in event.items()}


def _event_from_core(event: Object) -> Object:
    return {_EVENT_FIELDS.get(field, field): value for field, value in event.items()}


_CONVERSIONS: Mapping[Kind, Callable[[Object], Object]] = {
    EVENT: event_to_core,
    EVENT_V1: _event_from_core,
    HORIZONTAL_POD_AUTOSCALER: _autoscaler_from_v1,
    HORIZONTAL_POD_AUTOSCALER_V1: _autoscaler_to_v1,
}


def convert(kind: Kind, obj: Object) -> Object:
    """Return an object of another version as one of this kind. Versions of custom resources differ only in name."""
    conversion = _CONVERSIONS.get(kind)
    return conversion(obj) if conversion and obj.get("apiVersion") != kind.api_version else obj
