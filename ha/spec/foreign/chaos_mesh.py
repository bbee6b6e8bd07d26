"""The Experiment that is nearest to the objects of Chaos Mesh: single ones, Schedules and Workflows."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import Literal, NamedTuple

from ha.spec import parse
from ha.spec.durations import format_duration, parse_duration
from ha.spec.faults import FAULT_KINDS
from ha.spec.foreign.fields import child, items, text, valid_name
from ha.spec.model import Target
from ha.spec.parse import API_VERSION, Mapping, Node, Scalar
from ha.spec.vocabulary import Component, FaultName

NAME = "Chaos Mesh"
API_GROUPS = ("chaos-mesh.org",)

_EQUIVALENT: dict[tuple[str, str], FaultName] = {
    ("network", "partition"): "partition",
    ("network", "delay"): "delay",
    ("network", "bandwidth"): "bandwidth",
    ("network", "loss"): "packet-loss",
    ("pod", "pod-kill"): "kill",
    ("pod", "container-kill"): "kill",
    ("pod", "pod-failure"): "stop",
    ("io", "latency"): "slow-disk",
    ("io", "fault"): "disk-error",
    ("io", "mistake"): "bit-flip",
    ("block", "delay"): "slow-disk",
    ("time", ""): "clock-offset",
    ("aws", "ec2-stop"): "kill",
    ("gcp", "node-stop"): "kill",
    ("azure", "vm-stop"): "kill",
}
"""By the type of chaos and its action."""
_SIMILAR: dict[str, FaultName] = {
    "network": "delay",
    "stress": "throttle",
    "io": "disk-error",
    "dns": "refuse",
    "http": "refuse",
    "aws": "kill",
    "gcp": "kill",
    "azure": "kill",
}
"""For other actions. Any other type of chaos gets a pause."""
_COMPONENTS: tuple[Component, ...] = ("etcd", "kube-apiserver", "kube-scheduler", "kube-controller-manager")
_RATE = re.compile(r"([0-9]{1,6})([kmg]?)(bps|bit)")
_ENOSPC = "28"
_CONTROL_PLANES, _WORKERS = 3, 2
"""Of both topologies that the file may name. Each also has three etcd members."""
_FAULTS_MAX = 10
_GAP_S = 3.0
_FOR_S, _FOR_S_MAX = 5.0, 600.0


class _Chaos(NamedTuple):
    """One fault of Chaos Mesh. `type`: ``network`` for a NetworkChaos."""

    type: str
    spec: Node | None
    duration: str


def nearest_file(path: Path, documents: Sequence[Node]) -> str:
    """Return a valid Experiment that injects the faults one after the other."""
    found = [*islice((chaos for document in documents for chaos in _chaos_of(document)), _FAULTS_MAX)]
    faults: list[str] = []
    at_s = _GAP_S
    for chaos in found or [_Chaos("pod", None, "")]:
        for_s = _seconds(chaos.duration, _FOR_S, most_s=_FOR_S_MAX)
        faults += _fault_lines(chaos, at_s, for_s)
        at_s += for_s + _GAP_S
    # Only with external etcd can a link lie between all members and an API server.
    topology = "external-3" if any(line.startswith("    from:") for line in faults) else "stacked-3"
    lines = [
        f"apiVersion: {API_VERSION}",
        "kind: Experiment",
        f"name: {valid_name(text(documents[0], 'metadata', 'name'), path)}",
        "claim: No acknowledged write is lost.",
        f"topologies: [{topology}]",
        f"duration: {format_duration(at_s)}",
        "workloads: [{type: register, rate: 50}]",
        "faults:  # ha selects nodes, not Pods; see 'ha list faults'",
    ]
    return "\n".join([*lines, *faults])


def _chaos_of(document: Node) -> Iterator[_Chaos]:
    spec, kind = child(document, "spec"), text(document, "kind").lower()
    if kind.endswith("chaos"):
        yield _Chaos(kind.removesuffix("chaos"), spec, text(spec, "duration"))
    else:
        yield from _nested_chaos(spec)


def _nested_chaos(node: Node | None) -> Iterator[_Chaos]:
    """Yield the faults of a Schedule or a Workflow, which stand below keys such as ``networkChaos``."""
    for item in items(node):
        yield from _nested_chaos(item)
    for key, entry in node.entries.items() if isinstance(node, Mapping) else ():
        if key.lower().endswith("chaos") and isinstance(entry.value, Mapping):
            duration = text(entry.value, "duration") or text(node, "deadline")
            yield _Chaos(key.lower().removesuffix("chaos").rstrip("_"), entry.value, duration)
        else:
            yield from _nested_chaos(entry.value)


def _fault_lines(chaos: _Chaos, at_s: float, for_s: float) -> list[str]:
    action = text(chaos.spec, "action")
    equivalent = _EQUIVALENT.get((chaos.type, action))
    fault = equivalent or _SIMILAR.get(chaos.type, "pause")
    if fault == "disk-error" and text(chaos.spec, "errno") == _ENOSPC:
        fault = "disk-full"
    target = _target(chaos.spec, fault)
    fields = {
        "target": _written(target),
        **_other_ends(chaos, fault, target),
        "at": format_duration(at_s),
        "for": format_duration(for_s),
        **_values(fault, chaos.spec),
    }
    if fault == "kill" and target.component:  # the kubelet restarts it, as it does a Pod
        del fields["for"]
    original = " ".join(re.findall(r"[-a-zA-Z0-9]+", f"{chaos.type} {action}"))
    remark = "" if equivalent else f"  # only similar: ha has no {original} fault"
    return [f"  - fault: {fault}{remark}", *(f"    {name}: {value}" for name, value in fields.items())]


def _target(pods: Node | None, fault: FaultName) -> Target:
    """`pods`: a mapping with the fields ``selector``, ``mode`` and ``value``."""
    words = " ".join(_words(child(pods, "selector")))
    component = next((name for name in _COMPONENTS if name in words), None)
    if FAULT_KINDS[fault].disk:  # only etcd keeps data
        component = "etcd"
    select = "worker" if component is None else "etcd" if component == "etcd" else "control-plane"
    nodes, mode, value = _WORKERS if component is None else _CONTROL_PLANES, text(pods, "mode"), text(pods, "value")
    count = int(value[:9]) if value.isdecimal() else 1
    count = {"all": nodes, "fixed": count, "fixed-percent": nodes * count // 100}.get(mode, 1)
    take: Literal["one", "majority", "all"] = "all" if count >= nodes else "majority" if count > 1 else "one"
    return Target(
        select=select, take=take, component=component if fault in ("kill", "pause", "stop", "throttle") else None
    )


def _written(target: Target) -> str:
    process = f", component: {target.component}" if target.component else ""
    return f"{{select: {target.select}, take: {target.take}{process}}}"


def _other_ends(chaos: _Chaos, fault: FaultName, target: Target) -> dict[str, str]:
    """Return the field ``from`` for the ``target`` of a NetworkChaos."""
    if "from" not in FAULT_KINDS[fault].optional or child(chaos.spec, "target") is None:
        return {}
    source = _target(child(chaos.spec, "target"), fault)
    if source.select == target.select and target.take == "all" != source.take:
        return {"# from": "left out, because the target leaves none of these nodes"}
    return {"from": _written(source)}


def _words(node: Node | None) -> Iterator[str]:
    if isinstance(node, Scalar):
        yield node.text
    elif isinstance(node, parse.Sequence):
        for item in node.items:
            yield from _words(item)
    elif isinstance(node, Mapping):
        for entry in node.entries.values():
            yield from _words(entry.value)


def _values(fault: FaultName, spec: Node | None) -> dict[str, str]:
    """Return the fields that only this fault takes."""
    match fault:
        case "partition":
            direction = {"to": "outbound", "from": "inbound"}.get(text(spec, "direction"))
            return {"direction": direction} if direction else {}
        case "delay" | "slow-disk":
            latency_s = _seconds(text(spec, "delay", "latency") or text(spec, "delay"), 0.1)
            jitter_s = _seconds(text(spec, "delay", "jitter"), 0) if fault == "delay" else 0
            return {"latency": format_duration(latency_s)} | ({"jitter": format_duration(jitter_s)} if jitter_s else {})
        case "bandwidth":
            return {"bytes_per_s": str(_bytes_per_s(text(spec, "bandwidth", "rate")))}
        case "packet-loss" | "throttle":
            percent = re.fullmatch(r"[0-9]{1,3}(\.[0-9]+)?", text(spec, "loss", "loss"))
            return {"share": f"{min(max(float(percent[0]) / 100, 0.001), 0.99) if percent else 0.1:g}"}
        case "clock-offset":
            offset = text(spec, "timeOffset")
            sign = "-" if offset.startswith("-") else ""
            return {"offset": sign + format_duration(_seconds(offset.lstrip("+-"), 30))}
    return {}


def _seconds(duration: str, default_s: float, *, most_s: float = 86400) -> float:
    """Return a positive duration, or the default for anything else, such as the placeholder of a template."""
    try:
        seconds = parse_duration(duration)
    except ValueError:
        return default_s
    return min(seconds, most_s) if seconds > 0 else default_s


def _bytes_per_s(rate: str) -> int:
    """Convert a rate in the units of tc, where ``bps`` means bytes."""
    found = _RATE.fullmatch(rate.lower())
    if found is None:
        return 1_000_000
    value = int(found[1]) * {"": 1, "k": 10**3, "m": 10**6, "g": 10**9}[found[2]]
    return min(max(1, value // 8 if found[3] == "bit" else value), 10**12)
