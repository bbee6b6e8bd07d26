"""The field ``podFailurePolicy`` of Jobs: what a failed Pod means. Pure.

Upstream: pkg/controller/job/pod_failure_policy.go.
"""

from __future__ import annotations

from typing import NamedTuple

from ha.model.kube.conditions import condition_status
from ha.model.kube.kinds import Object
from ha.model.kube.meta import object_key


class Match(NamedTuple):
    """The first rule that applies to a failed Pod: ``FailJob``, ``FailIndex``, ``Ignore`` or ``Count``."""

    action: str
    message: str


def match_failure(spec: Object, pod: Object) -> Match | None:
    """Return the rule for a failed Pod. None: the Pod has not failed, or counts as usual."""
    if (pod.get("status") or {}).get("phase") != "Failed":
        return None
    for i, rule in enumerate((spec.get("podFailurePolicy") or {}).get("rules") or []):
        reason = _match_exit_code(rule.get("onExitCodes"), pod) or _match_condition(rule.get("onPodConditions"), pod)
        if reason:
            return Match(rule["action"], f"{reason} matching {rule['action']} rule at index {i}")
    return None


def _match_exit_code(wanted: Object | None, pod: Object) -> str:
    if wanted is None:
        return ""
    pod_name, status = _describe(pod), pod["status"]
    for container in [*(status.get("initContainerStatuses") or []), *(status.get("containerStatuses") or [])]:
        code = ((container.get("state") or {}).get("terminated") or {}).get("exitCode", 0)
        name = container.get("name")
        is_meant = wanted.get("containerName") in (None, name)
        if code != 0 and is_meant and (code in wanted["values"]) == (wanted["operator"] == "In"):
            return f"Container {name} for pod {pod_name} failed with exit code {code}"
    return ""


def _match_condition(patterns: list[Object] | None, pod: Object) -> str:
    for pattern in patterns or []:
        type_ = pattern.get("type") or ""
        if condition_status(pod, type_) == (pattern.get("status") or "True"):
            return f"Pod {_describe(pod)} has condition {type_}"
    return ""


def _describe(pod: Object) -> str:
    return "/".join(object_key(pod))
