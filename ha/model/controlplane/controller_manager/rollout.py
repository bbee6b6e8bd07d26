"""The calculations of the Deployment controller: sizes of ReplicaSets, status and conditions. Pure functions.

A rolling update keeps two limits at every step: at most the wanted Pods plus the surge exist, and at least the wanted
Pods minus the unavailable ones are available. Each step is calculated from the Pods that exist, not from the plan.

Upstream: pkg/controller/deployment (rolling.go, sync.go, progress.go).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from math import ceil, floor

from ha.model.controlplane.controller_manager.replica_set import REPLICA_FAILURE, wanted_replicas
from ha.model.kube.conditions import condition, with_condition
from ha.model.kube.kinds import Object
from ha.model.kube.meta import parse_time, timestamp


@dataclass(frozen=True, slots=True)
class Size:
    """The wanted and the available Pods of a ReplicaSet."""

    spec: int
    available: int = 0


@dataclass(frozen=True, slots=True)
class Limits:
    """How many Pods a rollout may add to the wanted number, and how many may be unavailable."""

    surge: int
    unavailable: int


def limits(deployment: Object) -> Limits:
    """Resolve numbers and percentages. Surge rounds up, unavailable down. They are never both 0."""
    replicas = wanted_replicas(deployment)
    rolling = (deployment["spec"].get("strategy") or {}).get("rollingUpdate") or {}
    surge = resolve(replicas, rolling.get("maxSurge", "25%"), round_up=True)
    unavailable = min(resolve(replicas, rolling.get("maxUnavailable", "25%"), round_up=False), replicas)
    return Limits(surge, unavailable if surge or unavailable else 1)


def resolve(replicas: int, value: object, *, round_up: bool) -> int:
    """Return a number of Pods that is given as such or as a percentage."""
    text = str(value)
    if text.endswith("%"):
        exact = replicas * int(text[:-1]) / 100
        return ceil(exact) if round_up else floor(exact)
    return int(text)


def next_sizes(new: Size, old: Mapping[str, Size], replicas: int, bounds: Limits) -> tuple[int, dict[str, int]]:
    """Return the next `spec.replicas` of the new ReplicaSet and of each old one, by name. `old` is oldest first.

    A step either grows the new ReplicaSet or shrinks old ones, so each step sees the result of the one before.
    """
    grown = _grow(new, old, replicas, bounds)
    if grown != new.spec:
        return grown, {name: size.spec for name, size in old.items()}
    return new.spec, _shrink(new, old, replicas, bounds)


def _grow(new: Size, old: Mapping[str, Size], replicas: int, bounds: Limits) -> int:
    if new.spec >= replicas:
        return replicas
    total = new.spec + sum(size.spec for size in old.values())
    room = replicas + bounds.surge - total
    return new.spec if room <= 0 else min(new.spec + room, replicas)


def _shrink(new: Size, old: Mapping[str, Size], replicas: int, bounds: Limits) -> dict[str, int]:
    sizes = {name: size.spec for name, size in old.items()}
    min_available = replicas - bounds.unavailable
    removable = new.spec + sum(sizes.values()) - min_available - (new.spec - new.available)
    for name, size in old.items():  # unavailable Pods go first: removing them costs no availability
        if removable <= 0:
            return sizes
        unavailable = min(sizes[name] - size.available, removable)
        if unavailable > 0:
            sizes[name] -= unavailable
            removable -= unavailable
    spare = new.available + sum(size.available for size in old.values()) - min_available
    for name in old:
        if spare <= 0:
            break
        removed = min(sizes[name], spare)
        sizes[name] -= removed
        spare -= removed
    return sizes


def replica_counts(deployment: Object, new: Object | None, old: list[Object]) -> dict[str, int]:
    """Return the counts in the status of a Deployment, over all its ReplicaSets."""
    updated = [new] if new is not None else []
    replica_sets = [*old, *updated]
    available = _total(replica_sets, "availableReplicas")
    wanted = sum(map(wanted_replicas, replica_sets))
    return {
        "observedGeneration": deployment["metadata"].get("generation", 0),
        "replicas": _total(replica_sets, "replicas"),
        "updatedReplicas": _total(updated, "replicas"),
        "readyReplicas": _total(replica_sets, "readyReplicas"),
        "availableReplicas": available,
        "unavailableReplicas": max(0, wanted - available),
    }


def _total(replica_sets: list[Object], field: str) -> int:
    return sum(int((r.get("status") or {}).get(field) or 0) for r in replica_sets)


def conditions(
    deployment: Object, counts: dict[str, int], new: Object | None, old: list[Object], *, wall_s: float
) -> tuple[list[Object], float | None]:
    """Return the conditions, and the seconds until the progress deadline must be checked (None: never)."""
    now = timestamp(wall_s)
    result: list[Object] = list((deployment.get("status") or {}).get("conditions") or [])
    progressing, progressed, check_in_s = _progressing(deployment, counts, new, wall_s)
    failures = [failure for r in (new, *old) if (failure := condition(r, REPLICA_FAILURE)) is not None]
    if not failures:
        result = [c for c in result if c.get("type") != REPLICA_FAILURE]
    failed = [(_unchanged(failure), False) for failure in failures[:1]]
    for wanted, refresh in ((_available(deployment, counts), False), (progressing, progressed), *failed):
        shown = next((c for c in result if c.get("type") == wanted["type"]), None)
        if refresh or shown is None or any(shown.get(k) != v for k, v in wanted.items()):
            result = with_condition(result, {**wanted, "lastUpdateTime": now}, now)
    return result, check_in_s


def _available(deployment: Object, counts: dict[str, int]) -> Object:
    replicas = wanted_replicas(deployment)
    rolling = (deployment["spec"].get("strategy") or {}).get("rollingUpdate")
    unavailable = limits(deployment).unavailable if rolling is not None else 0
    if counts["availableReplicas"] >= replicas - unavailable:
        text = "Deployment has minimum availability."
        return {"type": "Available", "status": "True", "reason": "MinimumReplicasAvailable", "message": text}
    text = "Deployment does not have minimum availability."
    return {"type": "Available", "status": "False", "reason": "MinimumReplicasUnavailable", "message": text}


def _progressing(
    deployment: Object, counts: dict[str, int], new: Object | None, wall_s: float
) -> tuple[Object, bool, float | None]:
    """Return the condition, whether the rollout progressed, and the seconds until the deadline must be checked."""
    subject = f'ReplicaSet "{new["metadata"]["name"]}"' if new is not None else "Deployment"
    before = condition(deployment, "Progressing")
    reason = before.get("reason") if before is not None else None
    if deployment["spec"].get("paused"):
        return _progress("Unknown", "DeploymentPaused", "Deployment is paused"), False, None
    if _is_complete(deployment, counts):
        return _progress("True", "NewReplicaSetAvailable", f"{subject} has successfully progressed."), False, None
    if before is not None and reason == "NewReplicaSetAvailable" and counts["replicas"] == counts["updatedReplicas"]:
        return _unchanged(before), False, None  # the rollout is over: Pods that fail later do not reopen it
    if (
        before is None
        or reason in ("NewReplicaSetAvailable", "DeploymentPaused")
        or _has_progressed(deployment.get("status") or {}, counts)
    ):
        return _progress("True", "ReplicaSetUpdated", f"{subject} is progressing."), True, None
    deadline_s = float(deployment["spec"].get("progressDeadlineSeconds") or 600)
    left_s = parse_time(before.get("lastUpdateTime") or timestamp(wall_s)) + deadline_s - wall_s
    if left_s <= 0:
        return _progress("False", "ProgressDeadlineExceeded", f"{subject} has timed out progressing."), False, None
    return _unchanged(before), False, left_s + 1.0


def _progress(status: str, reason: str, message: str) -> Object:
    return {"type": "Progressing", "status": status, "reason": reason, "message": message}


def _unchanged(before: Object) -> Object:
    return {k: before[k] for k in ("type", "status", "reason", "message") if k in before}


def _is_complete(deployment: Object, counts: dict[str, int]) -> bool:
    replicas = wanted_replicas(deployment)
    return counts["updatedReplicas"] == counts["replicas"] == counts["availableReplicas"] == replicas


def _has_progressed(before: Object, counts: dict[str, int]) -> bool:
    old_before = before.get("replicas", 0) - before.get("updatedReplicas", 0)
    old_now = counts["replicas"] - counts["updatedReplicas"]
    grew = any(counts[k] > before.get(k, 0) for k in ("updatedReplicas", "readyReplicas", "availableReplicas"))
    return grew or bool(old_now < old_before)
