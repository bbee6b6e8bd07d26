"""Creates a Job at each scheduled time of a CronJob. Upstream: pkg/controller/cronjob.

The name of a Job derives from its scheduled time, so two controller-managers never create two of them. After a pause of
the controller only the latest missed time counts, if it is within `startingDeadlineSeconds`.
"""

from __future__ import annotations

from collections.abc import Iterable

from ha.model.controlplane.controller_manager.job import is_finished
from ha.model.controlplane.manager import Controller, Key
from ha.model.kube.conditions import condition_status
from ha.model.kube.cron import CronError, parse_schedule
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import CRON_JOB, JOB, Kind, Object
from ha.model.kube.meta import (
    annotations_of,
    controller_of,
    is_controlled_by,
    is_deleting,
    object_key,
    owner_reference,
    parse_time,
    timestamp,
    uid_of,
)

_SCHEDULED = "batch.kubernetes.io/cronjob-scheduled-timestamp"
_MANUAL = "cronjob.kubernetes.io/instantiate"
"""The annotation of Jobs from ``kubectl create job --from``."""


class CronJobController(Controller):
    kinds = (CRON_JOB, JOB)
    workers = 5

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:
        obj = new if new is not None else old
        assert obj is not None, "a change has an old or a new side"
        if kind is CRON_JOB:
            return [object_key(obj)]
        owner = controller_of(obj)
        if owner is None or owner.get("kind") != CRON_JOB.kind:
            return []
        return [(obj["metadata"]["namespace"], owner["name"])]

    async def reconcile(self, key: Key) -> float | None:
        """Start the Job that is due, and return the seconds until the next one."""
        cron_job = self._informers[CRON_JOB].get(*key)
        if cron_job is None or is_deleting(cron_job):
            return None
        jobs = [job for job in self._informers[JOB].list() if is_controlled_by(job, cron_job)]
        await self._delete_history(cron_job, jobs)
        active = [job for job in jobs if not is_finished(job) and _MANUAL not in annotations_of(job)]
        spec, status, now_s = cron_job["spec"], cron_job.get("status") or {}, self._host.wall_clock()
        try:
            schedule = parse_schedule(spec["schedule"], spec.get("timeZone"))
        except CronError as error:  # the time zones of this machine may differ from those of the API server
            self._events.record(CRON_JOB, cron_job, "UnparseableSchedule", str(error), type="Warning")
            return None
        last_s = parse_time(status.get("lastScheduleTime") or cron_job["metadata"]["creationTimestamp"])
        if spec.get("startingDeadlineSeconds") is not None:
            last_s = max(last_s, now_s - float(spec["startingDeadlineSeconds"]))
        due_s = None if spec.get("suspend") else schedule.latest(last_s, now_s)
        started = None
        if due_s is not None:
            if active and spec["concurrencyPolicy"] == "Forbid":
                message = "Not starting job because prior execution is running and concurrency policy is Forbid"
                self._events.record(CRON_JOB, cron_job, "JobAlreadyActive", message)
            else:
                if spec["concurrencyPolicy"] == "Replace":
                    for job in active:
                        await self._delete(JOB, job, propagation_policy="Background")
                    active = []
                started = await self._start(cron_job, due_s)
        await self._update_status(cron_job, jobs, active, started, due_s)
        next_s = None if spec.get("suspend") else schedule.next(now_s)
        if next_s is None and not spec.get("suspend"):
            message = f"invalid schedule: {spec['schedule']}: no date matches"
            self._events.record(CRON_JOB, cron_job, "InvalidSchedule", message, type="Warning")
        return None if next_s is None else max(0.0, next_s - now_s) + 0.1

    async def _start(self, cron_job: Object, due_s: float) -> Object:
        """Create the Job for a scheduled time, unless it exists."""
        meta, template = cron_job["metadata"], cron_job["spec"]["jobTemplate"]
        template_meta = template.get("metadata") or {}
        name = f"{meta['name']}-{int(due_s) // 60}"
        job = {
            "metadata": {
                "name": name,
                "namespace": meta["namespace"],
                "labels": template_meta.get("labels") or {},
                "annotations": {**(template_meta.get("annotations") or {}), _SCHEDULED: timestamp(due_s)},
                "ownerReferences": [owner_reference(cron_job, CRON_JOB)],
            },
            "spec": template["spec"],
        }
        try:
            created = await self._client.create(JOB, job)
        except ApiError as error:
            if error.status == 409:
                return await self._client.get(JOB, name, meta["namespace"])
            self._events.record(CRON_JOB, cron_job, "FailedCreate", f"Error creating job: {error}", type="Warning")
            raise
        self._events.record(CRON_JOB, cron_job, "SuccessfulCreate", f"Created job {name}")
        return created

    async def _update_status(
        self, cron_job: Object, jobs: list[Object], active: list[Object], started: Object | None, due_s: float | None
    ) -> None:
        shown = cron_job.get("status") or {}
        running = {uid_of(job): job for job in [*active, *([started] if started else [])] if not is_finished(job)}
        ended = [
            (j.get("status") or {}).get("completionTime") for j in jobs if condition_status(j, "Complete") == "True"
        ]
        times = {
            "lastScheduleTime": timestamp(due_s) if started and due_s else shown.get("lastScheduleTime"),
            "lastSuccessfulTime": max(filter(None, [shown.get("lastSuccessfulTime"), *ended]), default=None),
        }
        references = [
            {
                "apiVersion": JOB.api_version,
                "kind": JOB.kind,
                "name": job["metadata"]["name"],
                "namespace": job["metadata"]["namespace"],
                "uid": uid,
            }
            for uid, job in running.items()
        ]
        status = {"active": references, **times}
        status = {field: value for field, value in status.items() if value}
        if status != shown:
            await self._client.update(CRON_JOB, {**cron_job, "status": status}, subresource="status")

    async def _delete_history(self, cron_job: Object, jobs: list[Object]) -> None:
        """Delete the oldest finished Jobs beyond the limits."""
        for type_, limit in (("Complete", "successfulJobsHistoryLimit"), ("Failed", "failedJobsHistoryLimit")):
            ended = [job for job in jobs if condition_status(job, type_) == "True" and not is_deleting(job)]
            ended.sort(key=lambda job: ((job.get("status") or {}).get("startTime") or "", job["metadata"]["name"]))
            for job in ended[: max(0, len(ended) - int(cron_job["spec"][limit]))]:
                await self._delete(JOB, job, propagation_policy="Background")
