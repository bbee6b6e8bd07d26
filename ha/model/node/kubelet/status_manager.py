"""The status manager: reports pod statuses to the API and confirms deletions.

It keeps the latest status of each pod until the API shows it. While the API is unavailable, newer statuses replace
older ones, and each pod is reported once afterwards. Others may overwrite a status: the node lifecycle controller
marks pods of an unreachable node unready. The watch shows the difference, and the status manager reports the pod again.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

import trio

from ha.http import HttpError
from ha.model.kube.client import KubeClient
from ha.model.kube.errors import ApiError, Tolerating
from ha.model.kube.informer import Informer
from ha.model.kube.kinds import POD, Object
from ha.model.kube.meta import object_key
from ha.model.kube.workqueue import Key, WorkQueue, run_worker
from ha.model.node.kubelet.status import STATUS_LISTS
from ha.world import Host

_WORKERS = 4
_COMPARED = ("phase", "hostIP", "podIP", *STATUS_LISTS)


@dataclass(slots=True)
class _Entry:
    uid: str
    status: Object
    is_finished: bool = False


class StatusManager:
    """Reports the pods of one node. The status of a static pod goes to its mirror pod, which has another uid."""

    def __init__(self, client: KubeClient, pods: Informer, static_pods: Collection[Key], *, host: Host) -> None:
        self._client = client
        self._pods = pods
        self._static_pods = static_pods
        self._host = host
        self._entries: dict[Key, _Entry] = {}
        self._queue: WorkQueue[Key] = WorkQueue(retry_base_s=0.1, retry_max_s=2.0)

    def report(self, pod: Object, status: Object) -> None:
        """Report a status as soon as the API accepts it. Does not block."""
        key = object_key(pod)
        self._entries[key] = _Entry(pod["metadata"]["uid"], status)
        self._queue.add(key)

    def confirm_deletion(self, pod: Object) -> None:
        """Remove a pod from the API after its last status was reported. Does not block."""
        entry = self._entries.get(object_key(pod))
        assert entry is not None, "the last status is reported first"
        entry.is_finished = True

    def pod_changed(self, old: Object | None, new: Object | None) -> None:
        """Handle a change of a pod in the API."""
        pod = new if new is not None else old
        assert pod is not None, "a change has an old or a new object"
        key = object_key(pod)
        entry = self._entries.get(key)
        if entry is None:
            return
        if new is None and key not in self._static_pods:
            del self._entries[key]
        elif new is not None and not _is_reported(new, entry.status):
            self._queue.add(key)

    async def run(self) -> None:
        """Report statuses until cancelled."""
        async with trio.open_nursery() as nursery:
            for _ in range(_WORKERS):
                nursery.start_soon(self._work)

    async def _work(self) -> None:
        await run_worker(self._queue, self._sync, transient=(ApiError, HttpError), on_error=self._log_error)

    def _log_error(self, key: Key, error: Exception, again_s: float) -> None:
        self._host.log("pod status not reported", pod="/".join(key), error=str(error), again_s=again_s)

    async def _sync(self, key: Key) -> None:
        entry, pod = self._entries.get(key), self._pods.get(*key)
        if entry is None or pod is None:
            return  # a static pod has no mirror pod yet: its creation triggers the next sync
        uid = pod["metadata"]["uid"]
        if key not in self._static_pods and uid != entry.uid:
            del self._entries[key]  # a new pod took the name
            return
        if not _is_reported(pod, entry.status):
            await self._patch(key, uid, _with_foreign_conditions(entry.status, pod))
        if entry.is_finished:
            await delete_pod(self._client, pod)

    async def _patch(self, key: Key, uid: str, status: Object) -> None:
        namespace, name = key
        with Tolerating(404):
            patch = {"metadata": {"uid": uid}, "status": status}
            await self._client.patch(POD, name, namespace, patch, subresource="status")


async def delete_pod(client: KubeClient, pod: Object) -> None:
    """Remove a pod from the API unless it is gone or a new pod took its name."""
    meta = pod["metadata"]
    with Tolerating(404, 409):
        await client.delete(POD, meta["name"], meta["namespace"], uid=meta["uid"], grace_period_s=0)


def _with_foreign_conditions(status: Object, pod: Object) -> Object:
    """The status with the conditions that others have set on the pod."""
    own = {c["type"] for c in status["conditions"]}
    foreign = [c for c in (pod.get("status") or {}).get("conditions") or [] if c.get("type") not in own]
    return {**status, "conditions": [*status["conditions"], *foreign]}


def _is_reported(pod: Object, status: Object) -> bool:
    """Whether the pod in the API has this status."""
    shown = pod.get("status") or {}
    if any(shown.get(field) != status.get(field) for field in _COMPARED):
        return False
    conditions = {c.get("type"): c.get("status") for c in shown.get("conditions") or []}
    return all(conditions.get(c["type"]) == c["status"] for c in status["conditions"])
