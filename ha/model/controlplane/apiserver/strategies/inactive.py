"""Kinds that have no effect in this cluster. The server stores them with a warning, so that charts can be installed."""

from __future__ import annotations

from copy import deepcopy
from dataclasses import replace

from ha.model.controlplane.apiserver.strategy import Strategy
from ha.model.kube.conditions import with_condition
from ha.model.kube.errors import Cause
from ha.model.kube.jsonpath import JsonPath
from ha.model.kube.kinds import (
    ADMISSION_POLICY,
    ADMISSION_POLICY_BINDING,
    API_SERVICE,
    CSI_DRIVER,
    CSI_NODE,
    CSI_STORAGE_CAPACITY,
    FLOW_SCHEMA,
    PRIORITY_LEVEL,
    VOLUME_ATTACHMENT,
    Kind,
    Object,
)

_NO_AGGREGATION = "this cluster does not forward requests to other API servers"
_NO_CSI = "this cluster does not call CSI drivers"
_NO_FLOW_CONTROL = "the request limits of this cluster are fixed"
_NO_POLICIES = "this cluster does not evaluate admission policies"
_DRIVER = {
    "attachRequired": True,
    "fsGroupPolicy": "ReadWriteOnceWithFSType",
    "volumeLifecycleModes": ["Persistent"],
    **dict.fromkeys(("podInfoOnMount", "requiresRepublish", "seLinuxMount", "storageCapacity"), False),
}


def inactive_kinds() -> list[Strategy]:
    return [
        _strategy(CSI_DRIVER, _NO_CSI, **_DRIVER),
        _strategy(CSI_NODE, _NO_CSI, drivers=[]),
        _strategy(CSI_STORAGE_CAPACITY, _NO_CSI, "storageClassName"),
        _strategy(VOLUME_ATTACHMENT, _NO_CSI, "spec.attacher", "spec.nodeName", "spec.source"),
        _strategy(FLOW_SCHEMA, _NO_FLOW_CONTROL, "spec.priorityLevelConfiguration.name", matchingPrecedence=1000),
        _strategy(PRIORITY_LEVEL, _NO_FLOW_CONTROL, "spec.type"),
        _strategy(ADMISSION_POLICY, _NO_POLICIES, "spec.matchConstraints", failurePolicy="Fail"),
        _strategy(ADMISSION_POLICY_BINDING, _NO_POLICIES, "spec.policyName", "spec.validationActions"),
        replace(
            _strategy(
                API_SERVICE, _NO_AGGREGATION, "spec.version", "spec.groupPriorityMinimum", "spec.versionPriority"
            ),
            prepare_for_create=_mark_unavailable,
        ),
    ]


def _mark_unavailable(service: Object) -> None:
    unavailable = {"type": "Available", "status": "False", "reason": "NotSupported", "message": _NO_AGGREGATION}
    service["status"] = {"conditions": with_condition(None, unavailable, service["metadata"]["creationTimestamp"])}


def _strategy(kind: Kind, warning: str, *required: str, **spec: object) -> Strategy:
    """Return a strategy that warns on writes. `required`: paths of required fields. `spec`: defaults of the spec."""

    def default(obj: Object) -> None:
        if spec:
            obj["spec"] = deepcopy(spec) | obj.get("spec", {})

    return Strategy(
        kind=kind,
        default=default,
        validate=lambda obj: [Cause.required(path) for path in required if not any(JsonPath(f".{path}").find(obj))],
        warn=lambda _obj: [warning],
        generation=True,
        returns_deleted=kind in (CSI_DRIVER, CSI_NODE, VOLUME_ATTACHMENT),
    )
