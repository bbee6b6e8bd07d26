"""A client that deploys Pods and waits for them, however often a request fails."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import TypeVar

import trio

from ha.cluster.workloads.configmaps import NAMESPACE as WORKLOAD_NAMESPACE
from ha.cluster.workloads.context import ClusterContext
from ha.cluster.workloads.deployment import PAUSE, manifest
from ha.history import Operation
from ha.http import HttpError
from ha.model.kube.conditions import condition_status
from ha.model.kube.errors import ApiError, Tolerating
from ha.model.kube.kinds import DEPLOYMENT, NAMESPACE, NODE, POD, Kind, Object
from ha.model.kube.meta import is_deleting, labels_of, name_of
from ha.workload import NotSetUpError
from ha.workload.pacing import Backoff

T = TypeVar("T")

_WATCH_S = 1.0
"""How long a watch lasts. A server that is cut off from the store sends no events."""


class PodClient:
    """Repeats each request until it succeeds. All objects are in the namespace of the workloads."""

    def __init__(self, context: ClusterContext) -> None:
        self._context = context
        self._client = context.kube_client()
        self._error = "no response"

    async def set_up(self, requests: Callable[[], Awaitable[T]]) -> T:
        """Create the namespace, then run `requests`, and return their result. Raises NotSetUpError."""
        with trio.move_on_after(self._context.patience_s):
            await self.create(NAMESPACE, {"metadata": {"name": WORKLOAD_NAMESPACE}})
            return await requests()
        raise NotSetUpError(f"workload {self._context.name}: {self._error}")

    async def aclose(self) -> None:
        await self._client.aclose()

    async def deploy(self, name: str, image: str = PAUSE) -> None:
        """Create a Deployment, and wait until its Pods are ready.

        Pods on a Node that is not Ready are deleted, so that they are replaced at once. Otherwise every client would
        soon wait for an eviction, and the history would not show that other new Deployments get their Pods.
        """
        replicas = self._context.spec.replicas
        await self.create(DEPLOYMENT, manifest(name, replicas, image))
        while not await self._repeat(partial(self._watch_ready, name, replicas)):
            await self._repeat(partial(self._delete_lost, name))

    async def create(self, kind: Kind, body: Object) -> Object:
        """Create an object unless it exists, and return it."""

        async def request() -> Object:
            with Tolerating("AlreadyExists"):
                return await self._client.create(kind, body)
            return await self._client.get(kind, name_of(body), body["metadata"].get("namespace"))

        return await self._repeat(request)

    async def delete(self, kind: Kind, name: str) -> None:
        """Delete an object if it exists."""

        async def request() -> None:
            with Tolerating("NotFound"):
                await self._client.delete(kind, name, WORKLOAD_NAMESPACE)

        await self._repeat(request)

    async def try_evict(self, name: str) -> None:
        """Request the eviction of a Pod once. Refusals and failures are expected."""
        with suppress(ApiError, HttpError):
            await self._client.evict(name, WORKLOAD_NAMESPACE)

    async def nodes(self) -> list[Object]:
        return (await self._repeat(partial(self._client.list, NODE))).items

    async def wait_ready(self, app: str, at_least: int) -> list[str]:
        """Wait for ready Pods of a Deployment, and return their names."""
        while not (ready := await self._repeat(partial(self._watch_ready, app, at_least))):
            pass
        return ready

    async def _watch_ready(self, app: str, at_least: int) -> list[str]:
        """Return the names of the ready Pods, or none if they are too few for the length of a watch."""
        listed = await self._client.list(POD, WORKLOAD_NAMESPACE)
        ready = {name_of(pod) for pod in listed.items if _is_ready(pod, app)}
        if len(ready) >= at_least:
            return sorted(ready)
        async with self._client.watch(
            POD, WORKLOAD_NAMESPACE, resource_version=listed.resource_version, timeout_s=_WATCH_S
        ) as changes:
            async for change in changes:
                if change.type != "BOOKMARK":
                    is_ready = change.type != "DELETED" and _is_ready(change.object, app)
                    (ready.add if is_ready else ready.discard)(name_of(change.object))
                if len(ready) >= at_least:
                    return sorted(ready)
        self._error = f"{len(ready)} of {at_least} Pods of {app} ready"
        return []

    async def _delete_lost(self, app: str) -> None:
        """Delete the Pods of a Deployment that are bound to a Node that is not Ready."""
        nodes = (await self._client.list(NODE)).items
        lost = {name_of(node) for node in nodes if condition_status(node, "Ready") != "True"}
        for pod in (await self._client.list(POD, WORKLOAD_NAMESPACE)).items:
            if labels_of(pod).get("app") == app and pod["spec"].get("nodeName") in lost:
                await self._client.delete(POD, name_of(pod), WORKLOAD_NAMESPACE)

    async def _repeat(self, request: Callable[[], Awaitable[T]]) -> T:
        backoff = Backoff(self._context.host.random)
        while True:
            try:
                return await request()
            except (ApiError, HttpError) as error:
                self._error = str(error)
                await backoff.pause()


class PodWorkload:
    """The base of drivers that use a `PodClient` and have nothing to read back."""

    def __init__(self, context: ClusterContext) -> None:
        self._context = context
        self._api = PodClient(context)

    async def read_back(self) -> Sequence[Operation]:
        await self._api.aclose()
        return []


def _is_ready(pod: Object, app: str) -> bool:
    return labels_of(pod).get("app") == app and condition_status(pod, "Ready") == "True" and not is_deleting(pod)
