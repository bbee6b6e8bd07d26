"""Workloads that run until they are deleted: a selector, a Pod template that it matches, and how to update Pods."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from copy import deepcopy

from ha.model.controlplane.apiserver.messages import omit_empty
from ha.model.controlplane.apiserver.strategies.pod import check_pod_spec, default_pod_spec
from ha.model.controlplane.apiserver.strategy import Fields, Strategy
from ha.model.controlplane.apiserver.validation import check_labels
from ha.model.kube.errors import Cause
from ha.model.kube.kinds import (
    CONTROLLER_REVISION,
    DAEMON_SET,
    DEPLOYMENT,
    POD_TEMPLATE,
    REPLICA_SET,
    REPLICATION_CONTROLLER,
    STATEFUL_SET,
    Object,
)
from ha.model.kube.selectors import SelectorError, from_label_selector

_STRATEGIES = ("Recreate", "RollingUpdate")
_UPDATE_STRATEGIES = ("OnDelete", "RollingUpdate")
_MANAGEMENT_POLICIES = ("OrderedReady", "Parallel")
_MUTABLE_OF_STATEFUL_SET = frozenset(
    {
        "minReadySeconds",
        "ordinals",
        "persistentVolumeClaimRetentionPolicy",
        "replicas",
        "revisionHistoryLimit",
        "template",
        "updateStrategy",
    }
)
_TEMPLATE_GENERATION = "deprecated.daemonset.template.generation"
_PERCENT = re.compile(r"[0-9]{1,9}%")
_NEGATIVE = "must be greater than or equal to 0"


def deployments() -> Strategy:
    return Strategy(
        kind=DEPLOYMENT,
        prepare_for_create=_reset_status,
        default=_default_deployment,
        validate=_validate_deployment,
        validate_update=_validate_update,
        generation=True,
    )


def replica_sets() -> Strategy:
    return Strategy(
        kind=REPLICA_SET,
        prepare_for_create=_reset_status,
        default=_default_replica_set,
        validate=_validate_replica_set,
        validate_update=_validate_update,
        fields=_replica_set_fields,
        field_names=frozenset({"status.replicas"}),
        generation=True,
    )


def replication_controllers() -> Strategy:
    return Strategy(
        kind=REPLICATION_CONTROLLER,
        prepare_for_create=_reset_status,
        default=_default_replication_controller,
        validate=_validate_replication_controller,
        fields=_replica_set_fields,
        field_names=frozenset({"status.replicas"}),
        has_field_conversion=True,
        generation=True,
    )


def daemon_sets() -> Strategy:
    return Strategy(
        kind=DAEMON_SET,
        prepare_for_create=_reset_status,
        prepare_for_update=_count_templates,
        default=_default_daemon_set,
        validate=_validate_daemon_set,
        validate_update=_validate_update,
        generation=True,
    )


def stateful_sets() -> Strategy:
    return Strategy(
        kind=STATEFUL_SET,
        prepare_for_create=_reset_status,
        default=_default_stateful_set,
        validate=_validate_stateful_set,
        validate_update=_validate_stateful_set_update,
        generation=True,
    )


def pod_templates() -> Strategy:
    """Return the strategy of PodTemplates, which nothing but clients uses."""
    return Strategy(
        kind=POD_TEMPLATE,
        default=lambda obj: default_pod_spec(obj.setdefault("template", {}).setdefault("spec", {})),
        validate=lambda obj: check_pod_spec(obj["template"]["spec"], "template.spec"),
        returns_deleted=True,
    )


def controller_revisions() -> Strategy:
    return Strategy(
        kind=CONTROLLER_REVISION,
        default=lambda obj: obj.setdefault("revision", 0),
        validate=lambda obj: [] if obj["revision"] >= 0 else [Cause.invalid("revision", obj["revision"], _NEGATIVE)],
        validate_update=lambda new, old: (
            [] if new.get("data") == old.get("data") else [Cause.invalid("data", "", "field is immutable")]
        ),
    )


_FIRST_STATUS: Mapping[str, Object] = {
    DEPLOYMENT.kind: {},
    DAEMON_SET.kind: dict.fromkeys(
        ("currentNumberScheduled", "desiredNumberScheduled", "numberMisscheduled", "numberReady"), 0
    ),
    STATEFUL_SET.kind: {"availableReplicas": 0, "replicas": 0},
}


def _reset_status(obj: Object) -> None:
    obj["status"] = dict(_FIRST_STATUS.get(obj["kind"], {"replicas": 0}))


def _default_replica_set(replica_set: Object) -> None:
    spec = replica_set.setdefault("spec", {})
    omit_empty(f"{replica_set['kind']}Spec", spec)
    spec.setdefault("replicas", 1)
    _default_template(spec)


def _default_replication_controller(controller: Object) -> None:
    _default_replica_set(controller)
    labels = ((controller["spec"].get("template") or {}).get("metadata") or {}).get("labels")
    if labels:
        if not controller["spec"].get("selector"):
            controller["spec"]["selector"] = dict(labels)
        if not controller["metadata"].get("labels"):
            controller["metadata"]["labels"] = dict(labels)


def _count_templates(new: Object, old: Object) -> None:
    text = (old["metadata"].get("annotations") or {}).get(_TEMPLATE_GENERATION, "")
    count = int(text) if re.fullmatch(r"[0-9]{1,18}", text) else 1
    has_changed = new["spec"].get("template") != old["spec"].get("template")
    new["metadata"]["annotations"][_TEMPLATE_GENERATION] = str(count + has_changed)


def _default_daemon_set(daemon_set: Object) -> None:
    daemon_set["metadata"].setdefault("annotations", {}).setdefault(_TEMPLATE_GENERATION, "1")
    spec = daemon_set.setdefault("spec", {})
    omit_empty("DaemonSetSpec", spec)
    _default_template(spec)
    strategy = spec.setdefault("updateStrategy", {})
    if strategy.setdefault("type", "RollingUpdate") == "RollingUpdate":
        rolling = strategy.setdefault("rollingUpdate", {})
        rolling.setdefault("maxSurge", 0)
        rolling.setdefault("maxUnavailable", 1)
    spec.setdefault("revisionHistoryLimit", 10)


def _default_stateful_set(stateful_set: Object) -> None:
    _default_replica_set(stateful_set)
    spec = stateful_set["spec"]
    spec.setdefault("podManagementPolicy", "OrderedReady")
    strategy = spec.setdefault("updateStrategy", {})
    if strategy.setdefault("type", "RollingUpdate") == "RollingUpdate":
        strategy.setdefault("rollingUpdate", {}).setdefault("partition", 0)
    for claim in spec.get("volumeClaimTemplates") or []:
        claim.pop("status", None)  # Go clients add an empty one, but the templates are immutable
    retention = spec.setdefault("persistentVolumeClaimRetentionPolicy", {})
    retention.setdefault("whenDeleted", "Retain")
    retention.setdefault("whenScaled", "Retain")
    spec.setdefault("revisionHistoryLimit", 10)


def _default_template(spec: Object) -> None:
    if (template := spec.get("template")) is not None:
        default_pod_spec(template.setdefault("spec", {}))


def _default_deployment(deployment: Object) -> None:
    _default_replica_set(deployment)
    spec = deployment["spec"]
    strategy = spec.setdefault("strategy", {})
    if strategy.setdefault("type", "RollingUpdate") == "RollingUpdate":
        rolling = strategy.setdefault("rollingUpdate", {})
        rolling.setdefault("maxUnavailable", "25%")
        rolling.setdefault("maxSurge", "25%")
    spec.setdefault("revisionHistoryLimit", 10)
    spec.setdefault("progressDeadlineSeconds", 600)


def check_not_negative(spec: Object, *fields: str, path: str = "spec") -> list[Cause]:
    return [Cause.invalid(f"{path}.{field}", spec[field], _NEGATIVE) for field in fields if spec.get(field, 0) < 0]


def _validate_replication_controller(controller: Object) -> list[Cause]:
    spec = controller["spec"]
    causes = check_not_negative(spec, "minReadySeconds", "replicas")
    if not spec.get("selector"):
        causes.append(Cause.required("spec.selector"))
    if spec.get("template") is None:
        return [*causes, Cause.required("spec.template")]
    return causes + check_template({"matchLabels": spec.get("selector") or {}}, spec["template"])


def _validate_daemon_set(daemon_set: Object) -> list[Cause]:
    strategy = daemon_set["spec"]["updateStrategy"]
    causes = _validate_replica_set(daemon_set) + _check_update_strategy(strategy)
    rolling = strategy.get("rollingUpdate") or {}
    for name, value in rolling.items():
        causes += check_int_or_percent(f"spec.updateStrategy.rollingUpdate.{name}", value)
    given = [name for name, value in rolling.items() if str(value) not in {"0", "0%"}]
    if rolling and len(given) != 1:
        text = "exactly one of maxSurge and maxUnavailable must be greater than 0"
        causes.append(Cause.invalid("spec.updateStrategy.rollingUpdate", ", ".join(given), text))
    return causes


def _validate_stateful_set(stateful_set: Object) -> list[Cause]:
    spec = stateful_set["spec"]
    causes = _validate_replica_set(_with_claims(stateful_set)) + _check_update_strategy(spec["updateStrategy"])
    if (policy := spec["podManagementPolicy"]) not in _MANAGEMENT_POLICIES:
        causes.append(Cause.unsupported("spec.podManagementPolicy", policy, _MANAGEMENT_POLICIES))
    rolling = spec["updateStrategy"].get("rollingUpdate") or {}
    causes += check_not_negative(rolling, "partition", path="spec.updateStrategy.rollingUpdate")
    causes += check_not_negative(spec.get("ordinals") or {}, "start", path="spec.ordinals")
    for i, claim in enumerate(spec.get("volumeClaimTemplates") or []):
        if not (claim.get("metadata") or {}).get("name"):
            causes.append(Cause.required(f"spec.volumeClaimTemplates[{i}].metadata.name"))
    return causes


def _with_claims(stateful_set: Object) -> Object:
    """Return a copy whose Pod template has a volume for each claim template, as its Pods will."""
    copied = deepcopy(stateful_set)
    spec = copied["spec"]
    if "template" in spec:
        volumes = spec["template"]["spec"].setdefault("volumes", [])
        claims = {(claim.get("metadata") or {}).get("name", "") for claim in spec.get("volumeClaimTemplates") or []}
        volumes += [{"name": name} for name in sorted(claims - {volume.get("name") for volume in volumes}) if name]
    return copied


def _check_update_strategy(strategy: Object) -> list[Cause]:
    if (type_ := strategy["type"]) in _UPDATE_STRATEGIES:
        return []
    return [Cause.unsupported("spec.updateStrategy.type", type_, _UPDATE_STRATEGIES)]


def _validate_stateful_set_update(new: Object, old: Object) -> list[Cause]:
    changed = {f for f in new["spec"].keys() | old["spec"].keys() if new["spec"].get(f) != old["spec"].get(f)}
    if changed <= _MUTABLE_OF_STATEFUL_SET:
        return []
    listed = ", ".join(f"'{field}'" for field in sorted(_MUTABLE_OF_STATEFUL_SET))
    return [Cause.forbidden("spec", f"updates to statefulset spec for fields other than {listed} are forbidden")]


def _validate_replica_set(obj: Object) -> list[Cause]:
    spec = obj["spec"]
    causes = check_not_negative(spec, "replicas", "minReadySeconds", "revisionHistoryLimit")
    selector = spec.get("selector")
    template = spec.get("template")
    if selector is None:
        causes.append(Cause.required("spec.selector"))
    elif not selector.get("matchLabels") and not selector.get("matchExpressions"):
        text = "empty selector is invalid for deployment"
        causes.append(Cause.invalid_text("spec.selector", _go_selector(selector), text))
    if template is None:
        return [*causes, Cause.required("spec.template")]
    return causes + check_template(selector or {}, template)


def check_template(selector: Object, template: Object, restart_policies: Sequence[str] = ("Always",)) -> list[Cause]:
    """Check a Pod template, and that the selector matches it."""
    labels = (template.get("metadata") or {}).get("labels") or {}
    causes = check_labels("spec.selector.matchLabels", selector.get("matchLabels") or {})
    try:
        matches = from_label_selector(selector).matches(labels)
    except SelectorError as error:
        return [*causes, Cause.invalid_text("spec.selector", _go_selector(selector), str(error))]
    if selector and not matches:
        field = "spec.template.metadata.labels"
        causes.append(Cause.invalid(field, labels, "`selector` does not match template `labels`"))
    causes += check_labels("spec.template.labels", labels)
    causes += check_pod_spec(template["spec"], "spec.template.spec")
    if (policy := template["spec"]["restartPolicy"]) in {"Always", "OnFailure", "Never"} - {*restart_policies}:
        causes.append(Cause.unsupported("spec.template.spec.restartPolicy", policy, restart_policies))
    return causes


def _validate_deployment(deployment: Object) -> list[Cause]:
    causes = _validate_replica_set(deployment)
    strategy = deployment["spec"]["strategy"]
    path = "spec.strategy"
    if strategy["type"] not in _STRATEGIES:
        return [*causes, Cause.unsupported(f"{path}.type", strategy["type"], _STRATEGIES)]
    rolling = strategy.get("rollingUpdate")
    if strategy["type"] == "Recreate":
        if rolling:
            text = "may not be specified when strategy `type` is 'Recreate'"
            causes.append(Cause.forbidden(f"{path}.rollingUpdate", text))
        return causes
    assert rolling is not None, "defaulted"
    for name, value in rolling.items():
        causes += check_int_or_percent(f"{path}.rollingUpdate.{name}", value)
    if all(str(rolling[n]) in {"0", "0%"} for n in ("maxUnavailable", "maxSurge")):
        text = "may not be 0 when `maxSurge` is 0"
        causes.append(Cause.invalid(f"{path}.rollingUpdate.maxUnavailable", rolling["maxUnavailable"], text))
    return causes


def check_int_or_percent(path: str, value: object) -> list[Cause]:
    """Check a number or a percentage of Pods."""
    if isinstance(value, int) and not isinstance(value, bool):
        return [] if value >= 0 else [Cause.invalid(path, value, _NEGATIVE)]
    if isinstance(value, str) and _PERCENT.fullmatch(value):
        return []
    text = "a valid percent string must be a numeric string followed by an ending '%' (e.g. '1%',  or '93%', regex used for validation is '[0-9]+%')"  # noqa: E501  (one sentence of upstream's)
    return [Cause.invalid(path, value, text)]


def _validate_update(new: Object, old: Object) -> list[Cause]:
    selector = new["spec"].get("selector")
    if selector == old["spec"].get("selector"):
        return []
    return [Cause.invalid_text("spec.selector", _go_selector(selector or {}), "field is immutable")]


def _go_selector(selector: Object) -> str:
    """Return a LabelSelector as Go's ``%#v`` prints it in upstream's messages."""
    labels = selector.get("matchLabels")
    text = "(nil)" if labels is None else "{" + ", ".join(f'"{k}":"{v}"' for k, v in sorted(labels.items())) + "}"
    expressions = selector.get("matchExpressions")
    listed = "(nil)" if expressions is None else "{" + ", ".join(map(_go_requirement, expressions)) + "}"
    expressions_text = f"MatchExpressions:[]v1.LabelSelectorRequirement{listed}"
    return f"v1.LabelSelector{{MatchLabels:map[string]string{text}, {expressions_text}}}"


def _go_requirement(expression: Object) -> str:
    values = expression.get("values")
    listed = "(nil)" if values is None else "{" + ", ".join(f'"{v}"' for v in values) + "}"
    key, operator = expression.get("key", ""), expression.get("operator", "")
    return f'v1.LabelSelectorRequirement{{Key:"{key}", Operator:"{operator}", Values:[]string{listed}}}'


def _replica_set_fields(replica_set: Object) -> Fields:
    return {"status.replicas": str((replica_set.get("status") or {}).get("replicas", 0))}
