"""Ingresses, IngressClasses and NetworkPolicies."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator

from ha.model.controlplane.apiserver.strategy import Strategy
from ha.model.controlplane.apiserver.validation import check_name
from ha.model.kube.errors import Cause
from ha.model.kube.kinds import INGRESS, INGRESS_CLASS, NETWORK_POLICY, Object

_PATH_TYPES = ("Exact", "ImplementationSpecific", "Prefix")
_POLICY_TYPES = ("Egress", "Ingress")
_PROTOCOLS = ("SCTP", "TCP", "UDP")


def ingresses() -> Strategy:
    return Strategy(
        kind=INGRESS,
        prepare_for_create=lambda ingress: ingress.update(status={"loadBalancer": {}}),
        default=lambda ingress: ingress.setdefault("spec", {}),
        validate=lambda ingress: [*_check_ingress(ingress["spec"])],
        generation=True,
    )


def ingress_classes() -> Strategy:
    return Strategy(
        kind=INGRESS_CLASS,
        default=lambda ingress_class: ingress_class.setdefault("spec", {}),
        validate_update=_validate_class_update,
        generation=True,
    )


def network_policies() -> Strategy:
    return Strategy(
        kind=NETWORK_POLICY,
        default=_default_policy,
        validate=lambda policy: [*_check_policy(policy["spec"])],
        generation=True,
    )


def _check_ingress(spec: Object) -> Iterator[Cause]:
    if "defaultBackend" in spec:
        yield from _check_backend(spec["defaultBackend"], "spec.defaultBackend")
    elif not spec.get("rules"):
        yield Cause.invalid("spec", spec, "either `defaultBackend` or `rules` must be specified")
    for i, rule in enumerate(spec.get("rules") or []):
        if host := rule.get("host"):
            yield from check_name(f"spec.rules[{i}].host", host.removeprefix("*."), "subdomain")
        if "http" in rule:
            paths = rule["http"].get("paths") or []
            if not paths:
                yield Cause.required(f"spec.rules[{i}].http.paths")
            for j, path in enumerate(paths):
                yield from _check_path(path, f"spec.rules[{i}].http.paths[{j}]")


def _check_path(path: Object, field: str) -> Iterator[Cause]:
    type_, text = path.get("pathType"), path.get("path", "")
    if not type_:
        yield Cause.required(f"{field}.pathType", "pathType must be specified")
    elif type_ not in _PATH_TYPES:
        yield Cause.unsupported(f"{field}.pathType", type_, _PATH_TYPES)
    elif not text.startswith("/") and (text or type_ != "ImplementationSpecific"):
        yield Cause.invalid(f"{field}.path", text, "must be an absolute path")
    yield from _check_backend(path.get("backend") or {}, f"{field}.backend")


def _check_backend(backend: Object, field: str) -> Iterator[Cause]:
    service = backend.get("service")
    if service is None:
        if "resource" not in backend:
            yield Cause.invalid(field, "", "resource or service backend is required")
        return
    if "resource" in backend:
        yield Cause.invalid(field, "", "cannot set both resource and service backends")
    if not service.get("name"):
        yield Cause.required(f"{field}.service.name")
    port = service.get("port") or {}
    if port.get("name") and port.get("number"):
        yield Cause.invalid(field, "", "cannot set both port name & port number")
    elif not port.get("name") and not port.get("number"):
        yield Cause.required(field, "port name or number is required")
    elif not 0 <= port.get("number", 0) < 2**16:
        yield Cause.invalid(f"{field}.service.port.number", port["number"], "must be between 1 and 65535, inclusive")


def _validate_class_update(new: Object, old: Object) -> list[Cause]:
    if new["spec"].get("controller") == old["spec"].get("controller"):
        return []
    return [Cause.invalid("spec.controller", new["spec"].get("controller", ""), "field is immutable")]


def _default_policy(policy: Object) -> None:
    spec = policy.setdefault("spec", {})
    spec.setdefault("podSelector", {})
    if not spec.get("policyTypes"):
        spec["policyTypes"] = ["Ingress", *(["Egress"] if spec.get("egress") else [])]
    for rule in (*(spec.get("ingress") or []), *(spec.get("egress") or [])):
        for port in rule.get("ports") or []:
            port.setdefault("protocol", "TCP")


def _check_policy(spec: Object) -> Iterator[Cause]:
    for i, type_ in enumerate(spec["policyTypes"]):
        if type_ not in _POLICY_TYPES:
            yield Cause.unsupported(f"spec.policyTypes[{i}]", type_, _POLICY_TYPES)
    for direction, peers in (("ingress", "from"), ("egress", "to")):
        for i, rule in enumerate(spec.get(direction) or []):
            field = f"spec.{direction}[{i}]"
            for j, port in enumerate(rule.get("ports") or []):
                if port["protocol"] not in _PROTOCOLS:
                    yield Cause.unsupported(f"{field}.ports[{j}].protocol", port["protocol"], _PROTOCOLS)
            for j, peer in enumerate(rule.get(peers) or []):
                yield from _check_peer(peer, f"{field}.{peers}[{j}]")


def _check_peer(peer: Object, field: str) -> Iterator[Cause]:
    block = peer.get("ipBlock")
    if not peer:
        yield Cause.required(field, "must specify a peer")
    elif block is not None and len(peer) > 1:
        yield Cause.forbidden(field, "may not specify both ipBlock and another peer")
    if block is not None:
        try:
            ipaddress.ip_network(block.get("cidr", ""))
        except ValueError:
            yield Cause.invalid(f"{field}.ipBlock.cidr", block.get("cidr", ""), "must be a valid CIDR value")
