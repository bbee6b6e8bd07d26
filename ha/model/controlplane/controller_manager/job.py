"""Runs the Pods of each Job until enough of them have succeeded.

Every Pod that ends counts once, also if it is deleted before the controller sees its end. So Pods have a finalizer, and
the controller counts in three steps. It lists the Pod in ``uncountedTerminatedPods``, removes the finalizer, and moves
the Pod from the list to the counter. The counts are only right if Job and Pods are of the same time. So a new leader
reads both from the API server, and Pods are read from there whenever one of them is counted.

A Job ends in two steps as well. First a condition says that it will fail (``FailureTarget``) or succeed
(``SuccessCriteriaMet``). When all its Pods have stopped, it gets the condition ``Failed`` or ``Complete``.

With ``backoffLimitPerIndex``, each Pod records the earlier failures of its index. So a failed Pod keeps its finalizer
until its successor exists.

Upstream: pkg/controller/job, pkg/controller/ttlafterfinished.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from math import inf

from ha.model.controlplane.controller_manager.job_indexes import (
    earlier_failures,
    format_indexes,
    index_of,
    indexed_pod,
    met_success_rule,
    parse_indexes,
)
from ha.model.controlplane.controller_manager.pod_failure_policy import match_failure
from ha.model.controlplane.controller_manager.pod_owner import BURST, PodOwnerController, is_active, names_of
from ha.model.controlplane.manager import Context, Key
from ha.model.kube.conditions import condition, condition_status, with_condition
from ha.model.kube.errors import Tolerating
from ha.model.kube.kinds import JOB, POD, Object
from ha.model.kube.meta import (
    controller_of,
    is_controlled_by,
    is_deleting,
    labels_of,
    object_key,
    parse_time,
    resource_version,
    uid_of,
)
from ha.model.kube.selectors import selector_of

FINALIZER = "batch.kubernetes.io/job-tracking"
NAME_LABEL = "batch.kubernetes.io/job-name"
_MANAGER = "kubernetes.io/job-controller"
_BACKOFF_MAX_S = 600.0
_FINAL = {"SuccessCriteriaMet": "Complete", "FailureTarget": "Failed"}
_OUTCOMES = ("succeeded", "failed")
_PHASES = ("Succeeded", "Failed")


@dataclass(frozen=True, slots=True)
class Tally:
    """The Pods of a Job that ended. `counted` is in the counters, `uncounted` lists uids."""

    counted: dict[str, int]
    uncounted: dict[str, list[str]]
    completed: frozenset[int]
    """The completed indexes of an indexed Job."""
    abandoned: frozenset[int]
    """The indexes that have failed and will not be retried."""

    def total(self, outcome: str) -> int:
        return self.counted[outcome] + len(self.uncounted[outcome])


class JobController(PodOwnerController):
    owner_kind = JOB
    kinds = (JOB, POD)

    def __init__(self, context: Context, *, backoff_s: float) -> None:
        super().__init__(context)
        self._backoff_s = backoff_s
        self._revisions: dict[str, int] = {}  # by uid of the Job: the newest resourceVersion that this leader saw

    def _owners_of(self, pod: Object) -> list[Key]:
        """Add the former Job of a Pod that was orphaned. The controller still has to remove its finalizer."""
        name = labels_of(pod).get(NAME_LABEL)
        is_orphan = name is not None and controller_of(pod) is None and _is_tracked(pod)
        return [*super()._owners_of(pod), *([(pod["metadata"]["namespace"], str(name))] if is_orphan else [])]

    async def reconcile_gone(self, key: Key) -> float | None:
        """Let the Pods of a deleted Job go."""
        with Tolerating(404):
            await self._client.get(JOB, key[1], key[0])
            return None  # the informer will show it
        pods = [pod for owned in self._pods.values() for pod in owned.values() if _is_tracked(pod)]
        for pod in pods:
            controller = controller_of(pod)
            name = controller["name"] if controller else labels_of(pod).get(NAME_LABEL)
            if (pod["metadata"]["namespace"], name) == key:
                await self._untrack(pod)
        return None

    async def reconcile_owner(self, owner: Object, pods: list[Object]) -> float | None:
        if (owner["spec"].get("managedBy") or _MANAGER) != _MANAGER:
            return None
        if is_finished(owner):
            for pod in filter(_is_tracked, pods):
                await self._untrack(pod)
            return await self._expire(owner)
        uid = uid_of(owner)
        if uid not in self._revisions:
            owner = await self._client.get(JOB, owner["metadata"]["name"], owner["metadata"]["namespace"])
            pods = await self._list_pods(owner)
        elif resource_version(owner) < self._revisions[uid]:
            return None  # the informer will show a newer one
        elif _has_uncounted(owner, pods):
            pods = await self._list_pods(owner)
        self._revisions[uid] = resource_version(owner)
        return await self._advance(owner, pods)

    async def _advance(self, job: Object, pods: list[Object]) -> float | None:
        """Write the status, then change the Pods accordingly. Return the seconds until something is due."""
        now_s = self._host.wall_clock()
        tally = tally_pods(job, pods)
        deleted, unseen = (
            self._expectations.deleting(uid_of(job)),
            self._expectations.missing(uid_of(job), names_of(pods)),
        )
        active = [p for p in pods if is_active(p) and uid_of(p) not in deleted]
        ending = _ending(job, tally, pods, active, now_s)
        status = self._next_status(job, pods, tally, ending)
        written = await self._write_status(job, status)
        self._revisions[uid_of(job)] = resource_version(written)
        listed = {uid for uids in tally.uncounted.values() for uid in uids}
        kept = set() if ending or is_deleting(job) else _awaiting_successor(job["spec"], pods, tally)
        for pod in pods:
            if (
                _is_tracked(pod)
                and uid_of(pod) not in kept
                and (uid_of(pod) in listed or _is_ignored(pod, job["spec"]))
            ):
                await self._untrack(pod)
        if is_finished(written) or is_deleting(job):
            return None
        if ending is not None:
            await self._delete_pods(job, active)
            return None
        if job["spec"].get("suspend"):
            await self._drop_pods(job, active)
            return None
        retry_s = None if unseen else await self._scale(job, pods, active, tally)
        waits = [retry_s, _deadline_in_s(written, now_s)]
        return min((s for s in waits if s is not None), default=None)

    async def _list_pods(self, job: Object) -> list[Object]:
        """Read the Pods of a Job from the API server."""
        listed = await self._client.list(POD, job["metadata"]["namespace"], label_selector=str(selector_of(job)))
        return sorted((p for p in listed.items if is_controlled_by(p, job)), key=object_key)

    def _next_status(self, job: Object, pods: list[Object], tally: Tally, ending: Object | None) -> Object:
        shown, now = job.get("status") or {}, self._now()
        active = [p for p in pods if is_active(p)]
        conditions: list[Object] = shown.get("conditions") or []
        suspended = bool(job["spec"].get("suspend"))
        status: Object = {
            "active": len(active) or None,
            "ready": sum(condition_status(p, "Ready") == "True" for p in active),
            "terminating": sum(_is_terminating(p) for p in pods),
            **{outcome: count or None for outcome, count in tally.counted.items()},
            "uncountedTerminatedPods": {outcome: uids for outcome, uids in tally.uncounted.items() if uids},
            "completedIndexes": format_indexes(tally.completed) or None,
            "failedIndexes": format_indexes(tally.abandoned) or None,
            "startTime": None if suspended else shown.get("startTime") or now,
        }
        if ending is not None:
            status["startTime"] = shown.get("startTime") or now
            conditions = self._with_condition(job, conditions, ending)
            if not active and not status["terminating"] and not status["uncountedTerminatedPods"]:
                final = {**ending, "type": _FINAL[ending["type"]]}
                conditions = self._with_condition(job, conditions, final)
                if final["type"] == "Complete":
                    status["completionTime"] = now
        elif suspended or condition_status(job, "Suspended"):
            verb = "suspended" if suspended else "resumed"
            text = {"status": str(suspended), "reason": f"Job{verb.capitalize()}", "message": f"Job {verb}"}
            conditions = self._with_condition(job, conditions, {"type": "Suspended", **text})
        return {**status, "conditions": conditions or None}

    def _with_condition(self, job: Object, conditions: list[Object], new: Object) -> list[Object]:
        """Add a condition, with an Event if it is news."""
        if any(c.get("type") == new["type"] and c.get("status") == new["status"] for c in conditions):
            return conditions
        if new["type"] in ("Complete", "Failed", "Suspended"):
            reason = "Completed" if new["type"] == "Complete" else new["reason"].removeprefix("Job")
            message = "Job completed" if new["type"] == "Complete" else new["message"]
            self._events.record(JOB, job, reason, message, type="Warning" if new["type"] == "Failed" else "Normal")
        now = self._now()
        return with_condition(conditions, {**new, "lastProbeTime": now}, now)

    async def _scale(self, job: Object, pods: list[Object], active: list[Object], tally: Tally) -> float | None:
        """Create or delete Pods. Return the seconds until failed Pods may be replaced."""
        spec = job["spec"]
        wanted = _wanted_active(spec, tally, len(active))
        if len(active) > wanted:
            surplus = sorted(active, key=lambda p: (condition_status(p, "Ready") == "True", object_key(p)))
            await self._drop_pods(job, surplus[: len(active) - wanted])
            return None
        missing = wanted - len(active)
        if spec.get("podReplacementPolicy") == "Failed":
            missing -= sum(map(_is_terminating, pods))
        if missing <= 0:
            return None
        now_s, last = self._host.wall_clock(), _last_attempts(spec, pods)
        if "backoffLimitPerIndex" not in spec and (wait_s := _backoff_left_s(pods, self._backoff_s, now_s)) > 0:
            return wait_s
        waits_s = {
            index: left_s
            for index, pod in last.items()
            if not is_active(pod)
            and (left_s := _ended_s(pod) + _delay_s(self._backoff_s, earlier_failures(pod)) - now_s) > 0
        }
        created = [self._new_pod(job, spec["template"]) for _ in range(min(missing, BURST))]
        if spec.get("completionMode") == "Indexed":
            taken = tally.completed | tally.abandoned | {index_of(p) for p in active} | waits_s.keys()
            free = [i for i in range(spec["completions"]) if i not in taken]
            failures = {index: _failures(pod, spec) for index, pod in last.items()}
            created = [indexed_pod(job, pod, i, failures.get(i, 0)) for pod, i in zip(created, free, strict=False)]
        for pod in created:
            pod["metadata"]["finalizers"] = [*(pod["metadata"].get("finalizers") or []), FINALIZER]
        await self._create_pods(job, created)
        return min(waits_s.values(), default=None)

    async def _drop_pods(self, job: Object, pods: Iterable[Object]) -> None:
        """Delete Pods that shall not count as failed."""
        for pod in pods:
            await self._untrack(pod)
        await self._delete_pods(job, pods)

    async def _untrack(self, pod: Object) -> None:
        """Remove the finalizer."""
        finalizers = [f for f in pod["metadata"].get("finalizers") or [] if f != FINALIZER]
        with Tolerating(404):
            await self._patch_pod(pod, {"finalizers": finalizers or None})

    async def _expire(self, job: Object) -> float | None:
        """Delete a finished Job after its time to live. Return the seconds until then."""
        ttl_s = job["spec"].get("ttlSecondsAfterFinished")
        if ttl_s is None or is_deleting(job):
            return None
        final = next(c for t in _FINAL.values() if (c := condition(job, t)) is not None and c.get("status") == "True")
        ended_s = parse_time(final.get("lastTransitionTime") or job["metadata"]["creationTimestamp"])
        left_s = ended_s + float(ttl_s) - self._host.wall_clock()
        if left_s > 0:
            return left_s
        await self._delete(JOB, job, propagation_policy="Foreground")
        return None


def is_finished(job: Object) -> bool:
    return any(condition_status(job, type_) == "True" for type_ in _FINAL.values())


def tally_pods(job: Object, pods: Iterable[Object]) -> Tally:
    """Count the Pods that ended. A Pod whose finalizer is gone moves from the list to the counter."""
    status = job.get("status") or {}
    listed: dict[str, list[str]] = status.get("uncountedTerminatedPods") or {}
    tracked = {uid_of(p): p for p in pods if _is_tracked(p)}
    counted = {o: status.get(o, 0) + sum(uid not in tracked for uid in listed.get(o) or ()) for o in _OUTCOMES}
    uncounted = {o: [uid for uid in listed.get(o) or () if uid in tracked] for o in _OUTCOMES}
    is_indexed = job["spec"].get("completionMode") == "Indexed"
    completions = job["spec"]["completions"] if is_indexed else 0
    completed = parse_indexes(status.get("completedIndexes") or "", completions)
    known = {uid for uids in uncounted.values() for uid in uids}
    for uid, pod in tracked.items():
        outcome = _outcome(pod, job["spec"])
        if outcome is None or uid in known:
            continue
        if is_indexed and outcome == "succeeded":
            if index_of(pod) in completed or not 0 <= index_of(pod) < completions:
                continue
            completed.add(index_of(pod))
        uncounted[outcome].append(uid)
    abandoned = parse_indexes(status.get("failedIndexes") or "", completions)
    abandoned.update(index_of(pod) for pod in tracked.values() if _fails_index(pod, job["spec"]))
    return Tally(counted, uncounted, frozenset(completed), frozenset(abandoned - completed))


def _failures(pod: Object, spec: Object) -> int:
    """Return how often the index of a Pod has failed, up to and including this Pod."""
    return earlier_failures(pod) + (_outcome(pod, spec) == "failed")


def _fails_index(pod: Object, spec: Object) -> bool:
    if "backoffLimitPerIndex" not in spec or not 0 <= index_of(pod) < spec["completions"]:
        return False
    match = match_failure(spec, pod)
    return bool(_failures(pod, spec) > spec["backoffLimitPerIndex"] or (match and match.action == "FailIndex"))


def _last_attempts(spec: Object, pods: Iterable[Object]) -> dict[int, Object]:
    """Return the newest Pod of each index, if the Job counts failures by index."""
    tracked = filter(_is_tracked, pods) if "backoffLimitPerIndex" in spec else ()
    return {
        index_of(pod): pod
        for pod in sorted(tracked, key=lambda pod: (earlier_failures(pod), is_active(pod), _failures(pod, spec)))
    }


def _awaiting_successor(spec: Object, pods: Iterable[Object], tally: Tally) -> set[str]:
    ended = tally.completed | tally.abandoned
    return {uid_of(pod) for index, pod in _last_attempts(spec, pods).items() if index not in ended}


def _outcome(pod: Object, spec: Object) -> str | None:
    """Return how a Pod ended. By default a deleted Pod has failed at once, so that it is replaced at once."""
    phase = (pod.get("status") or {}).get("phase")
    if phase == "Succeeded":
        return "succeeded"
    if _is_ignored(pod, spec):
        return None
    replaced_early = spec.get("podReplacementPolicy") != "Failed"
    return "failed" if phase == "Failed" or (is_deleting(pod) and replaced_early) else None


def _is_ignored(pod: Object, spec: Object) -> bool:
    """Report whether a failed Pod does not count."""
    match = match_failure(spec, pod)
    return match is not None and match.action == "Ignore"


def _has_uncounted(job: Object, pods: Iterable[Object]) -> bool:
    listed = (job.get("status") or {}).get("uncountedTerminatedPods")
    return bool(listed) or any(_is_tracked(p) and _outcome(p, job["spec"]) for p in pods)


def _ending(job: Object, tally: Tally, pods: Iterable[Object], active: list[Object], now_s: float) -> Object | None:
    """Return the condition that says how the Job ends, or None while it goes on."""
    for type_ in _FINAL:
        shown = condition(job, type_)
        if shown is not None and shown.get("status") == "True":
            return {k: shown[k] for k in ("type", "status", "reason", "message") if k in shown}
    spec = job["spec"]
    for match in (match_failure(spec, pod) for pod in pods if _is_tracked(pod)):
        if match is not None and match.action == "FailJob":
            return _failure("PodFailurePolicy", match.message)
    if tally.total("failed") > spec["backoffLimit"] or _restarts_exceed_limit(spec, active):
        return _failure("BackoffLimitExceeded", "Job has reached the specified backoff limit")
    if (left_s := _deadline_in_s(job, now_s)) is not None and left_s <= 0:
        return _failure("DeadlineExceeded", "Job was active longer than specified deadline")
    return _ending_by_count(spec, tally, active)


def _ending_by_count(spec: Object, tally: Tally, active: list[Object]) -> Object | None:
    if len(tally.abandoned) > spec.get("maxFailedIndexes", inf):
        return _failure("MaxFailedIndexesExceeded", "Job has exceeded the specified maximal number of failed indexes")
    if tally.abandoned and len(tally.abandoned | tally.completed) >= spec["completions"]:
        return _failure("FailedIndexes", "Job has failed indexes")
    if (rule := met_success_rule(spec, tally.completed)) is not None:
        return _success("SuccessPolicy", f"Matched rules at index {rule}")
    wanted, succeeded = spec.get("completions"), tally.total("succeeded")
    if succeeded >= wanted if wanted is not None else succeeded > 0 and not active:
        return _success("CompletionsReached", "Reached expected number of succeeded pods")
    return None


def _success(reason: str, message: str) -> Object:
    return {"type": "SuccessCriteriaMet", "status": "True", "reason": reason, "message": message}


def _failure(reason: str, message: str) -> Object:
    return {"type": "FailureTarget", "status": "True", "reason": reason, "message": message}


def _restarts_exceed_limit(spec: Object, active: Iterable[Object]) -> bool:
    """With the restart policy OnFailure, restarts of containers count in place of failed Pods."""
    if spec["template"]["spec"].get("restartPolicy") != "OnFailure":
        return False
    statuses = [c for p in active for c in (p.get("status") or {}).get("containerStatuses") or []]
    restarts = sum(c.get("restartCount", 0) for c in statuses)
    return bool(restarts >= max(1, spec["backoffLimit"]))


def _deadline_in_s(job: Object, now_s: float) -> float | None:
    started, limit_s = (job.get("status") or {}).get("startTime"), job["spec"].get("activeDeadlineSeconds")
    if started is None or limit_s is None or job["spec"].get("suspend"):
        return None
    return parse_time(started) + float(limit_s) - now_s


def _wanted_active(spec: Object, tally: Tally, active: int) -> int:
    parallelism, completions = int(spec["parallelism"]), spec.get("completions")
    if completions is None:
        return min(active, parallelism) if tally.total("succeeded") else parallelism
    return max(0, min(int(completions) - tally.total("succeeded"), parallelism))


def _backoff_left_s(pods: list[Object], base_s: float, now_s: float) -> float:
    """Return how long to wait before failed Pods are replaced. The delay doubles with each failure since a success."""
    ends = {phase: [_ended_s(p) for p in pods if p["status"].get("phase") == phase] for phase in _PHASES}
    last_success_s = max(ends["Succeeded"], default=0.0)
    failures = [end_s for end_s in ends["Failed"] if end_s > last_success_s]
    if not failures:
        return 0.0
    return max(failures) + _delay_s(base_s, len(failures) - 1) - now_s


def _delay_s(base_s: float, doublings: int) -> float:
    return min(base_s * 2.0 ** min(doublings, 32), _BACKOFF_MAX_S)


def _ended_s(pod: Object) -> float:
    """Return when the last container of a Pod ended. If that is unknown, when the Pod became unready or was created."""
    states = [c.get("state") or {} for c in pod["status"].get("containerStatuses") or []]
    times = [(s.get("terminated") or {}).get("finishedAt") for s in states]
    unready = (condition(pod, "Ready") or {}).get("lastTransitionTime") or pod["metadata"]["creationTimestamp"]
    return max(map(parse_time, filter(None, times)), default=parse_time(unready))


def _is_tracked(pod: Object) -> bool:
    return FINALIZER in (pod["metadata"].get("finalizers") or ())


def _is_terminating(pod: Object) -> bool:
    return is_deleting(pod) and (pod.get("status") or {}).get("phase") not in _PHASES
