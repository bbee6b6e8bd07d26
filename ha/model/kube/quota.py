"""Calculates how much of a ResourceQuota an object uses. Upstream: pkg/quota/v1/evaluator/core.

The API server adds the usage of new objects to the quotas of their namespace. The controller-manager counts existing
objects. Each resource of a quota belongs to one kind: ``requests.cpu`` to Pods, ``services.nodeports`` to Services,
``count/deployments.apps`` to Deployments.

Values are exact numbers, as `ha.model.kube.quantity` describes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from fractions import Fraction

from ha.model.kube.kinds import PERSISTENT_VOLUME_CLAIM, POD, SERVICE, Kind, Object
from ha.model.kube.meta import parse_time
from ha.model.kube.quantity import format_quantity, parse_quantity
from ha.model.kube.selectors import Selector, from_label_selector

SCOPES = (
    "BestEffort",
    "CrossNamespacePodAffinity",
    "NotBestEffort",
    "NotTerminating",
    "PriorityClass",
    "Terminating",
)
_COMPUTE = ("cpu", "ephemeral-storage", "memory")
_MANDATORY = frozenset({"cpu", "memory", "requests.cpu", "requests.memory", "limits.cpu", "limits.memory"})
"""If a quota limits one of these, every container must specify it."""
_BY_STORAGE_CLASS = ".storageclass.storage.k8s.io/"
_STANDARD = frozenset(
    {
        "configmaps",
        "persistentvolumeclaims",
        "pods",
        "replicationcontrollers",
        "requests.storage",
        "resourcequotas",
        "secrets",
        "services",
        "services.loadbalancers",
        "services.nodeports",
        *(f"{prefix}{name}" for prefix in ("", "limits.", "requests.") for name in _COMPUTE),
    }
)


def is_valid_resource(resource: str) -> bool:
    """Whether a quota may limit a resource. Upstream: IsStandardQuotaResourceName."""
    return "/" in resource or resource in _STANDARD or resource.removeprefix("requests.").startswith("hugepages-")


def supports_scope(resource: str, scope: str) -> bool:
    """Whether a quota with a scope may limit a resource. `BestEffort` limits only the number of Pods."""
    if scope == "BestEffort":
        return resource in ("count/pods", "pods")
    return counted_plural(resource) == POD.plural


def counted_plural(resource: str) -> str:
    """Return the kind that a resource of a quota belongs to, as a qualified plural such as ``deployments.apps``."""
    if resource.startswith("count/"):
        return resource.removeprefix("count/")
    if resource == "requests.storage" or _BY_STORAGE_CLASS in resource:
        return PERSISTENT_VOLUME_CLAIM.plural
    if resource in _COMPUTE or resource.startswith(("requests.", "limits.", "hugepages-")):
        return POD.plural
    return resource.partition(".")[0]


def format_amount(resource: str, amount: Fraction) -> str:
    return format_quantity(amount, is_bytes=resource.endswith(("memory", "storage")) or "hugepages-" in resource)


def usage_of(kind: Kind, obj: Object, now_s: float) -> dict[str, Fraction]:
    """Return what an object uses, by resource."""
    one = Fraction(1)
    usage = {f"count/{kind.qualified_plural}": one}
    if kind == POD and _has_ended(obj, now_s):
        return usage
    if not kind.group:
        usage[kind.plural] = one
    return {**usage, **_SPEC_USAGE[kind](obj["spec"])} if kind in _SPEC_USAGE else usage


def _has_ended(pod: Object, now_s: float) -> bool:
    """Whether a Pod has finished, or its deletion is overdue by more than its grace period."""
    if (pod.get("status") or {}).get("phase") in ("Failed", "Succeeded"):
        return True
    deletion, grace_period_s = (pod["metadata"].get(f) for f in ("deletionTimestamp", "deletionGracePeriodSeconds"))
    return bool(deletion) and now_s > parse_time(deletion) + (grace_period_s or 0)


def _pod_usage(spec: Object) -> dict[str, Fraction]:
    """Return the sum over all containers. Init containers run one by one, so only the largest counts."""
    usage: dict[str, Fraction] = {}
    for field in ("requests", "limits"):
        total: dict[str, Fraction] = {}
        for container in spec["containers"]:
            for name, amount in _amounts(container, field).items():
                total[name] = total.get(name, Fraction()) + parse_quantity(amount)
        for container in spec.get("initContainers") or ():
            for name, amount in _amounts(container, field).items():
                total[name] = max(total.get(name, Fraction()), parse_quantity(amount))
        usage |= {f"{field}.{name}": amount for name, amount in total.items()}
        if field == "requests":
            usage |= total
    return usage


def _amounts(container: Object, field: str) -> Mapping[str, object]:
    return (container.get("resources") or {}).get(field) or {}


def _service_usage(spec: Object) -> dict[str, Fraction]:
    """Return the node ports that the Service will have. The server may not have allocated them yet."""
    type_, ports = spec.get("type"), spec.get("ports") or ()
    if type_ == "LoadBalancer" and spec.get("allocateLoadBalancerNodePorts") is False:
        ports = [port for port in ports if port.get("nodePort")]
    return {
        "services.loadbalancers": Fraction(type_ == "LoadBalancer"),
        "services.nodeports": Fraction(len(ports) if type_ in ("LoadBalancer", "NodePort") else 0),
    }


def _claim_usage(spec: Object) -> dict[str, Fraction]:
    storage = parse_quantity(_amounts(spec, "requests").get("storage", 0))
    usage = {"requests.storage": storage}
    if name := spec.get("storageClassName"):
        prefix = f"{name}{_BY_STORAGE_CLASS}"
        usage |= {f"{prefix}requests.storage": storage, f"{prefix}persistentvolumeclaims": Fraction(1)}
    return usage


_SPEC_USAGE: Mapping[Kind, Callable[[Object], dict[str, Fraction]]] = {
    POD: _pod_usage,
    SERVICE: _service_usage,
    PERSISTENT_VOLUME_CLAIM: _claim_usage,
}


def missing_resources(pod: Object, resources: Iterable[str]) -> dict[str, list[str]]:
    """Return the limited resources that containers do not specify, with the names of these containers."""
    containers = [*pod["spec"]["containers"], *(pod["spec"].get("initContainers") or ())]
    missing = {}
    for resource in sorted(_MANDATORY.intersection(resources)):
        field, _, name = resource.rpartition(".")
        if names := sorted(c["name"] for c in containers if name not in _amounts(c, field or "requests")):
            missing[resource] = names
    return missing


def scope_selector(quota: Object) -> Selector:
    """Return the scopes of a quota as a selector. Raises SelectorError."""
    spec = quota["spec"]
    expressions = (spec.get("scopeSelector") or {}).get("matchExpressions") or ()
    requirements = [{"key": scope, "operator": "Exists"} for scope in spec.get("scopes") or ()]
    requirements += [{**expression, "key": expression.get("scopeName")} for expression in expressions]
    return from_label_selector({"matchExpressions": requirements})


def is_in_scope(quota: Object, kind: Kind, obj: Object) -> bool:
    """Whether a quota limits an object. A quota with scopes limits only Pods."""
    selector = scope_selector(quota)
    return selector.matches(_scopes_of(obj)) if kind == POD else not selector


def _scopes_of(pod: Object) -> dict[str, str]:
    """Return the scopes of a Pod in the form of labels."""
    spec, is_best_effort = pod["spec"], (pod.get("status") or {}).get("qosClass") == "BestEffort"
    scopes = {
        "Terminating" if spec.get("activeDeadlineSeconds") is not None else "NotTerminating": "",
        "BestEffort" if is_best_effort else "NotBestEffort": "",
    }
    if name := spec.get("priorityClassName"):
        scopes["PriorityClass"] = name
    return scopes
