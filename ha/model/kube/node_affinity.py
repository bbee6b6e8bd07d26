"""Which nodes a Pod may run on by their names and labels: ``nodeSelector`` and ``nodeAffinity``.

Upstream: k8s.io/component-helpers/scheduling/corev1/nodeaffinity.
"""

from __future__ import annotations

from collections.abc import Mapping

from ha.model.kube.kinds import Object
from ha.model.kube.selectors import SelectorError, from_node_selector_requirements

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"


def affinity_terms(pod_spec: Object, field: str, strength: str) -> list[Object]:
    """Return the `REQUIRED` or `PREFERRED` terms of a field such as ``podAffinity``."""
    return ((pod_spec.get("affinity") or {}).get(field) or {}).get(strength) or []


def node_weight(pod_spec: Object, name: str, labels: Mapping[str, str]) -> int:
    """Return the total weight of the preferences that a node satisfies."""
    terms = affinity_terms(pod_spec, "nodeAffinity", PREFERRED)
    return sum(term.get("weight", 0) for term in terms if _matches(term.get("preference") or {}, name, labels))


def accepts_node(pod_spec: Object, name: str, labels: Mapping[str, str]) -> bool:
    """Report whether a Pod accepts a node. Preferences do not count."""
    wanted: Mapping[str, str] = pod_spec.get("nodeSelector") or {}
    if not wanted.items() <= labels.items():
        return False
    affinity = (pod_spec.get("affinity") or {}).get("nodeAffinity") or {}
    return matches_node(affinity.get(REQUIRED), name, labels)


def matches_node(selector: Object | None, name: str, labels: Mapping[str, str]) -> bool:
    """Report whether a ``NodeSelector`` selects a node. None selects every node."""
    return selector is None or any(_matches(t, name, labels) for t in selector.get("nodeSelectorTerms") or ())


def _matches(term: Object, name: str, labels: Mapping[str, str]) -> bool:
    """Report whether a node matches all parts of a term. An empty or invalid term matches nothing."""
    expressions, fields = term.get("matchExpressions") or [], term.get("matchFields") or []
    try:
        by_label, by_field = map(from_node_selector_requirements, (expressions, fields))
    except SelectorError:
        return False
    return bool(expressions or fields) and by_label.matches(labels) and by_field.matches({"metadata.name": name})


def require_node(pod_spec: Object, name: str) -> Object:
    """Return the spec with an affinity that only one node satisfies."""
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [name]}]}
    affinity = pod_spec.get("affinity") or {}
    required = {REQUIRED: {"nodeSelectorTerms": [term]}}
    return {**pod_spec, "affinity": {**affinity, "nodeAffinity": {**(affinity.get("nodeAffinity") or {}), **required}}}


def required_node(pod: Object) -> str:
    """Return the node that a Pod is bound to, or that `require_node` chose for it."""
    spec = pod["spec"]
    if spec.get("nodeName"):
        return str(spec["nodeName"])
    affinity = (spec.get("affinity") or {}).get("nodeAffinity") or {}
    required = affinity.get(REQUIRED) or {}
    fields = [field for term in required.get("nodeSelectorTerms") or () for field in term.get("matchFields") or ()]
    return next((field["values"][0] for field in fields if field.get("values")), "")
