"""Jobs and CronJobs.

The server chooses the labels by which a Job selects its Pods, unless `manualSelector` is set.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from ha.model.controlplane.apiserver.messages import omit_empty
from ha.model.controlplane.apiserver.strategies.pod import check_pod_spec, default_pod_spec
from ha.model.controlplane.apiserver.strategies.workload import check_not_negative, check_template
from ha.model.controlplane.apiserver.strategy import Fields, Strategy
from ha.model.kube.cron import CronError, parse_schedule
from ha.model.kube.errors import Cause
from ha.model.kube.kinds import CRON_JOB, JOB, Object

_UID_LABEL = "batch.kubernetes.io/controller-uid"
_COMPLETION_MODES = ("NonIndexed", "Indexed")
_CONCURRENCY_POLICIES = ("Allow", "Forbid", "Replace")
_CRON_JOB_NAME_MAX = 52
"""The names of its Jobs have eleven more characters."""
_REPLACEMENT_POLICIES = ("Failed", "TerminatingOrFailed")
_ONLY_INDEXED = ("backoffLimitPerIndex", "maxFailedIndexes", "successPolicy")
_INDEXES = re.compile(r"\d+(-\d+)?(,\d+(-\d+)?)*")
_FAILURE_ACTIONS = ("Count", "FailIndex", "FailJob", "Ignore")
_EXIT_CODE_OPERATORS = ("In", "NotIn")
_INDEXES_MAX = 100_000


def jobs() -> Strategy:
    return Strategy(
        kind=JOB,
        prepare_for_create=lambda job: job.update(status={}),
        default=_default_job,
        validate=_validate_job,
        validate_update=_validate_job_update,
        fields=_job_fields,
        field_names=frozenset({"status.successful"}),
        has_field_conversion=True,
        generation=True,
    )


def cron_jobs() -> Strategy:
    return Strategy(
        kind=CRON_JOB,
        prepare_for_create=lambda cron_job: cron_job.update(status={}),
        default=_default_cron_job,
        validate=_validate_cron_job,
        generation=True,
    )


def _default_cron_job(cron_job: Object) -> None:
    spec = cron_job.setdefault("spec", {})
    omit_empty("CronJobSpec", spec)
    spec.setdefault("concurrencyPolicy", "Allow")
    spec.setdefault("suspend", False)
    spec.setdefault("successfulJobsHistoryLimit", 3)
    spec.setdefault("failedJobsHistoryLimit", 1)
    template = spec.setdefault("jobTemplate", {}).setdefault("spec", {}).get("template")
    if template is not None:
        default_pod_spec(template.setdefault("spec", {}))


def _validate_cron_job(cron_job: Object) -> list[Cause]:
    spec, name = cron_job["spec"], cron_job["metadata"].get("name", "")
    limits = ("failedJobsHistoryLimit", "startingDeadlineSeconds", "successfulJobsHistoryLimit")
    causes = check_not_negative(spec, *limits)
    if len(name) > _CRON_JOB_NAME_MAX:
        causes.append(Cause.invalid("metadata.name", name, f"must be no more than {_CRON_JOB_NAME_MAX} characters"))
    if (policy := spec["concurrencyPolicy"]) not in _CONCURRENCY_POLICIES:
        causes.append(Cause.unsupported("spec.concurrencyPolicy", policy, _CONCURRENCY_POLICIES))
    if not spec.get("schedule"):
        causes.append(Cause.required("spec.schedule"))
    else:
        causes += _check_schedule(spec)
    job_spec = dict(spec["jobTemplate"]["spec"])
    _default_job_spec(job_spec)
    causes += _check_job_spec(job_spec, "spec.jobTemplate.spec")
    if job_spec.get("template") is None:
        return causes
    return causes + check_pod_spec(job_spec["template"]["spec"], "spec.jobTemplate.spec.template.spec")


def _check_schedule(spec: Object) -> list[Cause]:
    try:
        parse_schedule(spec["schedule"])
    except CronError as error:
        return [Cause.invalid("spec.schedule", spec["schedule"], str(error))]
    try:
        parse_schedule(spec["schedule"], spec.get("timeZone"))
    except CronError as error:
        return [Cause.invalid("spec.timeZone", spec["timeZone"], str(error))]
    return []


def _default_job_spec(spec: Object) -> None:
    if "completions" not in spec and "parallelism" not in spec:
        spec["completions"] = 1
    spec.setdefault("parallelism", 1)
    spec.setdefault("backoffLimit", 2**31 - 1 if "backoffLimitPerIndex" in spec else 6)
    spec.setdefault("completionMode", "NonIndexed")
    spec.setdefault("suspend", False)
    if (template := spec.get("template")) is not None:
        default_pod_spec(template.setdefault("spec", {}))


def _default_job(job: Object) -> None:
    spec, meta = job.setdefault("spec", {}), job["metadata"]
    _default_job_spec(spec)
    spec.setdefault("podReplacementPolicy", "Failed" if "podFailurePolicy" in spec else "TerminatingOrFailed")
    if spec.get("manualSelector") or spec.get("template") is None:
        return
    names = dict.fromkeys(("batch.kubernetes.io/job-name", "job-name"), meta.get("name", ""))
    uids = {_UID_LABEL: meta["uid"], "controller-uid": meta["uid"]}
    template_meta = spec["template"].setdefault("metadata", {})
    template_meta["labels"] = {**(template_meta.get("labels") or {}), **names, **uids}
    if not meta.get("labels"):
        meta["labels"] = dict(template_meta["labels"])
    if not spec.get("selector"):
        spec["selector"] = {"matchLabels": {_UID_LABEL: meta["uid"]}}


def _validate_job(job: Object) -> list[Cause]:
    spec = job["spec"]
    causes = _check_job_spec(spec, "spec")
    if spec.get("template") is None:
        return causes
    selector = spec.get("selector")
    if not spec.get("manualSelector"):
        if selector != {"matchLabels": {_UID_LABEL: job["metadata"]["uid"]}}:
            causes.append(Cause.invalid("spec.selector", selector, "`selector` not auto-generated"))
    elif not selector:
        causes.append(Cause.required("spec.selector"))
    return causes + check_template(selector or {}, spec["template"], ("OnFailure", "Never", "Always"))


def _check_job_spec(spec: Object, path: str) -> list[Cause]:
    """Check a Job or the template of one, except for its Pod template."""
    fields = ("parallelism", "completions", "activeDeadlineSeconds", "backoffLimit", "ttlSecondsAfterFinished")
    causes = check_not_negative(spec, *fields, path=path)
    causes += _check_index_policies(spec, path)
    if (mode := spec["completionMode"]) not in _COMPLETION_MODES:
        causes.append(Cause.unsupported(f"{path}.completionMode", mode, _COMPLETION_MODES))
    elif mode == "Indexed":
        if "completions" not in spec:
            causes.append(Cause.required(f"{path}.completions", "when completion mode is Indexed"))
        elif max(spec["completions"], spec["parallelism"]) > _INDEXES_MAX:
            text = f"must be less than or equal to {_INDEXES_MAX} when completion mode is Indexed"
            causes.append(Cause.invalid(f"{path}.completions", spec["completions"], text))
    if (policy := spec.get("podReplacementPolicy", "Failed")) not in _REPLACEMENT_POLICIES:
        causes.append(Cause.unsupported(f"{path}.podReplacementPolicy", policy, _REPLACEMENT_POLICIES))
    template = spec.get("template")
    if template is None:
        return [*causes, Cause.required(f"{path}.template")]
    if (restart_policy := template["spec"]["restartPolicy"]) == "Always":
        causes.append(Cause.required(f"{path}.template.spec.restartPolicy", 'valid values: "OnFailure", "Never"'))
    elif "podFailurePolicy" in spec:
        causes += _check_failure_policy(spec, path, restart_policy)
    return causes


def _check_index_policies(spec: Object, path: str) -> Iterator[Cause]:
    yield from check_not_negative(spec, "backoffLimitPerIndex", "maxFailedIndexes", path=path)
    for field in _ONLY_INDEXED:
        if field in spec and spec["completionMode"] != "Indexed":
            yield Cause.invalid(f"{path}.{field}", spec[field], "requires indexed completion mode")
    if "maxFailedIndexes" in spec and "backoffLimitPerIndex" not in spec:
        yield Cause.required(f"{path}.backoffLimitPerIndex", "when maxFailedIndexes is specified")
    for i, rule in enumerate(spec.get("successPolicy", {}).get("rules") or ()):
        at = f"{path}.successPolicy.rules[{i}]"
        yield from check_not_negative(rule, "succeededCount", path=at)
        if not rule:
            yield Cause.required(at, "at least one of succeededCount or succeededIndexes must be specified")
        if not _INDEXES.fullmatch(indexes := rule.get("succeededIndexes", "0")):
            yield Cause.invalid(f"{at}.succeededIndexes", indexes, "must be a list such as 1,3-5")


def _check_failure_policy(spec: Object, path: str, restart_policy: str) -> list[Cause]:
    causes = []
    if restart_policy != "Never":
        text = 'only "Never" is supported when podFailurePolicy is specified'
        causes.append(Cause.invalid(f"{path}.template.spec.restartPolicy", restart_policy, text))
    if spec.get("podReplacementPolicy", "Failed") != "Failed":
        text = 'only "Failed" is supported when podFailurePolicy is specified'
        causes.append(Cause.invalid(f"{path}.podReplacementPolicy", spec["podReplacementPolicy"], text))
    for i, rule in enumerate(spec["podFailurePolicy"].get("rules") or []):
        at = f"{path}.podFailurePolicy.rules[{i}]"
        if (action := rule.get("action", "")) not in _FAILURE_ACTIONS:
            causes.append(Cause.unsupported(f"{at}.action", action, _FAILURE_ACTIONS))
        elif action == "FailIndex" and "backoffLimitPerIndex" not in spec:
            causes.append(Cause.invalid(f"{at}.action", action, "requires the backoffLimitPerIndex to be set"))
        codes, conditions = rule.get("onExitCodes"), rule.get("onPodConditions")
        if bool(codes) == bool(conditions):
            causes.append(Cause.invalid(at, "", "specify one of OnExitCodes and OnPodConditions"))
        if codes and codes.get("operator") not in _EXIT_CODE_OPERATORS:
            causes.append(Cause.unsupported(f"{at}.onExitCodes.operator", codes.get("operator"), _EXIT_CODE_OPERATORS))
        if codes and not codes.get("values"):
            causes.append(Cause.invalid(f"{at}.onExitCodes.values", [], "at least one value is required"))
    return causes


def _validate_job_update(new: Object, old: Object) -> list[Cause]:
    before, after = old["spec"], new["spec"]
    frozen = ["completionMode", "managedBy", "podFailurePolicy", "podReplacementPolicy", "selector"]
    frozen += ["backoffLimitPerIndex", "successPolicy"]
    if before["completionMode"] != "Indexed" or after.get("completions") != after["parallelism"]:
        frozen.append("completions")
    if not before.get("suspend") or (old.get("status") or {}).get("startTime"):
        frozen.append("template")
    return [
        Cause.invalid(f"spec.{field}", after.get(field), "field is immutable")
        for field in sorted(frozen)
        if before.get(field) != after.get(field)
    ]


def _job_fields(job: Object) -> Fields:
    return {"status.successful": str((job.get("status") or {}).get("succeeded", 0))}
