"""The indexes of an indexed Job: each of its Pods completes one of them. Pure.

Upstream: pkg/controller/job/indexed_job_utils.go.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from ha.model.kube.kinds import Object
from ha.model.kube.meta import annotations_of

INDEX = "batch.kubernetes.io/job-completion-index"
"""An annotation and a label of the Pods."""
_FAILURES = "batch.kubernetes.io/job-index-failure-count"
_RANGE = re.compile(r"(\d{1,9})(?:-(\d{1,9}))?")


def indexed_pod(job: Object, pod: Object, index: int, failures: int) -> Object:
    """Return the Pod for an index. Its containers find the index in the variable JOB_COMPLETION_INDEX."""
    name, meta, spec = job["metadata"]["name"], pod["metadata"], pod["spec"]
    source = {"valueFrom": {"fieldRef": {"apiVersion": "v1", "fieldPath": f"metadata.annotations['{INDEX}']"}}}
    variable = {"name": "JOB_COMPLETION_INDEX", **source}
    containers = {
        field: [{**c, "env": [*(c.get("env") or []), variable]} for c in spec[field]]
        for field in ("initContainers", "containers")
        if spec.get(field)
    }
    named = {
        **meta,
        "name": f"{name[:52]}-{index}-{meta['name'].rpartition('-')[2]}",
        "generateName": f"{name}-{index}-",
        "labels": {**(meta.get("labels") or {}), INDEX: str(index)},
        "annotations": {**(meta.get("annotations") or {}), INDEX: str(index)},
    }
    if "backoffLimitPerIndex" in job["spec"]:
        named["annotations"][_FAILURES] = str(failures)
    return {**pod, "metadata": named, "spec": {**spec, **containers, "hostname": f"{name}-{index}"}}


def index_of(pod: Object) -> int:
    """Return the index of a Pod, or -1."""
    return _number(pod, INDEX)


def earlier_failures(pod: Object) -> int:
    """Return how often the index of a Pod had failed when the Pod was created."""
    return max(0, _number(pod, _FAILURES))


def met_success_rule(spec: Object, completed: frozenset[int]) -> int | None:
    """Return the position of the first rule of ``successPolicy`` that the completed indexes meet."""
    for i, rule in enumerate(spec.get("successPolicy", {}).get("rules") or ()):
        wanted = parse_indexes(rule.get("succeededIndexes", f"0-{spec['completions']}"), spec["completions"])
        if wanted and len(wanted & completed) >= (rule.get("succeededCount") or len(wanted)):
            return i
    return None


def _number(pod: Object, annotation: str) -> int:
    text = annotations_of(pod).get(annotation, "")
    return int(text) if text.isdecimal() and len(text) < 10 else -1


def format_indexes(indexes: Iterable[int]) -> str:
    """Return indexes as text, such as ``1,3-5,7``."""
    ranges: list[list[int]] = []
    for index in sorted(indexes):
        if ranges and ranges[-1][1] == index - 1:
            ranges[-1][1] = index
        else:
            ranges.append([index, index])
    return ",".join(_format_range(first, last) for first, last in ranges)


def _format_range(first: int, last: int) -> str:
    return str(first) if first == last else f"{first}{',' if last == first + 1 else '-'}{last}"


def parse_indexes(text: str, completions: int) -> set[int]:
    """Return the indexes in a text, which any client may have written."""
    ranges = [(int(first), int(last or first)) for first, last in _RANGE.findall(text)]
    return {index for first, last in ranges for index in range(first, min(last + 1, completions))}
