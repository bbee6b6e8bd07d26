"""What the columns show of storage, networking, access, policies and custom resources. See `cells`."""

from __future__ import annotations

from collections.abc import Callable
from fractions import Fraction

import orjson

from ha.model.controlplane.apiserver.cells import (
    NONE,
    Cell,
    CellFunction,
    format_duration,
    format_some,
    since,
    status_of,
)
from ha.model.controlplane.apiserver.conversion import event_to_core
from ha.model.kube.jsonpath import JsonPath
from ha.model.kube.kinds import Object
from ha.model.kube.quantity import parse_quantity
from ha.model.kube.selectors import from_label_selector
from ha.model.kube.volumes import DEFAULT_CLASS

_ACCESS_MODES = {"ReadWriteOnce": "RWO", "ReadOnlyMany": "ROX", "ReadWriteMany": "RWX", "ReadWriteOncePod": "RWOP"}
_METRICS_MAX = 2


def phase(obj: Object, _now_s: float) -> str:
    return "Terminating" if obj["metadata"].get("deletionTimestamp") else str(status_of(obj).get("phase", ""))


def format_modes(holder: Object) -> str:
    present = holder.get("accessModes") or ()
    return ",".join(short for mode, short in _ACCESS_MODES.items() if mode in present)


def claim_of(volume: Object, _now_s: float) -> str:
    claim = volume["spec"].get("claimRef")
    return f"{claim.get('namespace', '')}/{claim.get('name', '')}" if claim else ""


def bound(text: Callable[[Object], str]) -> CellFunction:
    """Return the function for a cell that is empty until a claim has a volume."""
    return lambda claim, _now_s: text(status_of(claim)) if claim["spec"].get("volumeName") else ""


def class_name(storage_class: Object, _now_s: float) -> str:
    default = (storage_class["metadata"].get("annotations") or {}).get(DEFAULT_CLASS) == "true"
    return f"{storage_class['metadata']['name']}{' (default)' if default else ''}"


def load_balancer(obj: Object, _now_s: float) -> str:
    entries = (status_of(obj).get("loadBalancer") or {}).get("ingress") or ()
    return ",".join(sorted({entry.get("ip") or entry.get("hostname") or "" for entry in entries} - {""}))


def usage(resource: str, unit: str) -> CellFunction:
    """Return the function for a cell with the usage of a node, or of all containers of a Pod."""

    def cell(measured: Object, _now_s: float) -> str:
        consumers = measured.get("containers", [measured])
        total = sum((parse_quantity(consumer["usage"][resource]) for consumer in consumers), Fraction())
        return f"{total / parse_quantity(f'1{unit}')}{unit}"

    return cell


def hosts(ingress: Object, _now_s: float) -> str:
    return format_some([rule["host"] for rule in ingress["spec"].get("rules") or () if rule.get("host")], "*")


def class_parameters(ingress_class: Object, _now_s: float) -> str:
    parameters = ingress_class["spec"].get("parameters")
    if not parameters:
        return NONE
    group = f".{parameters['apiGroup']}" if parameters.get("apiGroup") else ""
    return f"{parameters['kind']}{group}/{parameters['name']}"


def pod_selector(policy: Object, _now_s: float) -> str:
    return str(from_label_selector(policy["spec"].get("podSelector") or {})) or NONE


def reference(field: str) -> CellFunction:
    """Return the function for a cell that shows kind and name of another object."""
    *parents, name = field.split(".")

    def cell(obj: Object, _now_s: float) -> str:
        for parent in parents:
            obj = obj[parent]
        return f"{obj[name]['kind']}/{obj[name]['name']}"

    return cell


def metrics(autoscaler: Object, _now_s: float) -> str:
    """Return the targets. Their current values are unknown, because nothing measures them."""
    spec = autoscaler["spec"]
    if (percent := spec.get("targetCPUUtilizationPercentage")) is not None:
        return f"cpu: <unknown>/{percent}%"
    listed = []
    for metric in spec.get("metrics") or ():
        source = metric[metric["type"][0].lower() + metric["type"][1:]]
        target = source["target"]
        percent = target.get("averageUtilization")
        name = f"{source['name']}: " if "name" in source else ""
        wanted = f"{percent}%" if percent is not None else target.get("averageValue") or target.get("value")
        listed.append(f"{name}<unknown>/{wanted}")
    text = ", ".join(listed[:_METRICS_MAX]) or NONE
    return f"{text} + {len(listed) - _METRICS_MAX} more..." if len(listed) > _METRICS_MAX else text


def quota_amounts(limits: bool) -> CellFunction:  # noqa: FBT001  (one of two columns)
    def cell(quota: Object, _now_s: float) -> str:
        hard, used = status_of(quota).get("hard") or {}, status_of(quota).get("used") or {}
        names = [name for name in sorted(hard) if name.startswith("limits.") == limits]
        return ", ".join(f"{name}: {used.get(name, '0')}/{hard[name]}" for name in names)

    return cell


def subjects(kind: str) -> CellFunction:
    def cell(binding: Object, _now_s: float) -> str:
        found = [subject for subject in binding.get("subjects") or () if subject["kind"] == kind]
        prefix = kind == "ServiceAccount"
        return ", ".join(f"{s.get('namespace', '')}/{s['name']}" if prefix else s["name"] for s in found)

    return cell


def request_condition(request: Object, _now_s: float) -> str:
    types = {c["type"] for c in status_of(request).get("conditions") or ()}
    text = next((type_ for type_ in ("Denied", "Approved") if type_ in types), "Pending")
    return (
        text + (",Failed" if "Failed" in types else "") + (",Issued" if status_of(request).get("certificate") else "")
    )


def requested_duration(request: Object, _now_s: float) -> str:
    seconds = request["spec"].get("expirationSeconds")
    return format_duration(seconds) if seconds else NONE


def convert_event(cell: CellFunction) -> CellFunction:
    """Return the function for a cell of an event in the newer version."""
    return lambda event, now_s: cell(event_to_core(event), now_s)


def custom_cell(type_: str, path: JsonPath) -> CellFunction:
    def cell(obj: Object, now_s: float) -> Cell:
        value = next(iter(path.find(obj)), None)
        if value is None:
            return None
        if type_ == "date":
            return since(value, now_s)
        if type_ == "string":
            return value if isinstance(value, str) else orjson.dumps(value).decode()
        if isinstance(value, bool) == (type_ == "boolean") and isinstance(value, int | float):
            return int(value) if type_ == "integer" else value
        return None

    return cell


def backing_service(api_service: Object, _now_s: float) -> str:
    service = api_service["spec"].get("service")
    return f"{service.get('namespace', '')}/{service.get('name', '')}" if service else "Local"
