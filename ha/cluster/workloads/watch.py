"""Watches of everything that the other workloads write.

Some watch etcd, at one member or at all of them, and some the API, through the load balancer. They watch all keys or
one key, with or without previous versions, and with or without puts or deletions. After the cluster has healed, each
watch must reach the revision of the store.
"""

from __future__ import annotations

from collections.abc import Sequence

import trio
from msgspec.structs import replace

from ha.cluster.workloads.context import ClusterContext
from ha.cluster.workloads.watchers import ANY_MEMBER, ApiWatcher, Interest, StoreWatcher, Watcher, objects
from ha.concurrency import background, gather
from ha.history import Operation
from ha.http import HttpError
from ha.model.etcd.errors import EtcdError
from ha.model.kube.errors import ApiError
from ha.spec.workload_kinds import WORKLOADS, WorkloadType
from ha.workload import Driver
from ha.workload.pacing import Arrivals, Backoff

_CATCH_UP_S = 30.0
"""Time limit to reach the last revision after the cluster has healed: far longer than any timeout on the way."""
_CATCH_UP_SILENT_S = 5.0
"""The same for a watch without progress notifications (of the real etcd), which does not show that it is up to date."""
_ALL_KEYS = Interest(key="a", range_end="{")
"""All keys that clients of etcd write. Each begins with the name of its workload."""
_API = "API"


class Watch(Driver):
    def __init__(self, context: ClusterContext) -> None:
        self._context = context
        self._watchers = [self._watcher(number) for number in range(context.spec.clients)]

    async def run(self, arrivals: Arrivals, until: trio.Event) -> None:  # noqa: ARG002  (see Driver)
        async with background(*(watcher.run for watcher in self._watchers)):
            await until.wait()

    async def read_back(self) -> Sequence[Operation]:
        """Resume every watch until it has reached the revision that the store has now."""
        await gather(self._finish, self._watchers)
        return []

    async def _finish(self, watcher: Watcher) -> None:
        async with background(watcher.run):
            watcher.required_revision = await self._newest_revision(watcher)
            with trio.move_on_after(_CATCH_UP_S if watcher.has_progress else _CATCH_UP_SILENT_S):
                await watcher.wait_for_revision(watcher.required_revision)
        await watcher.aclose()

    async def _newest_revision(self, watcher: Watcher) -> int:
        """Return 0 if there is no response in time."""
        backoff = Backoff(self._context.host.random)
        with trio.move_on_after(self._context.patience_s):
            while True:
                try:
                    return await watcher.newest_revision()
                except (ApiError, EtcdError, HttpError):
                    await backoff.pause()
        return 0

    def _watcher(self, number: int) -> Watcher:
        """Return one watcher. The servers take turns, and a server gets another interest in each round."""
        context = self._context
        servers = [*context.members, ANY_MEMBER, *([_API] if self._writers(api=True) else [])]
        round_, place = divmod(number, len(servers))
        server = servers[place]
        if server == _API:
            registers = self._names("register")
            return ApiWatcher(context, number, name=f"{registers[0]}-0" if registers and round_ % 2 else None)
        interests = self._interests()
        interest = interests[(round_ + place) % len(interests)]
        return StoreWatcher(context, number, server=server, interest=interest)

    def _interests(self) -> list[Interest]:
        """Return what to watch in etcd: the keys of its own clients, and the objects of API clients."""
        of_api = [replace(objects(None), prev_kv=True)] if self._writers(api=True) else []
        of_store = self._writers(api=False)
        if not of_store:
            return of_api
        return [
            replace(_ALL_KEYS, prev_kv=True),
            *of_api,
            replace(_ALL_KEYS, filters=["NODELETE"]),
            Interest(key=f"{of_store[0]}/0", prev_kv=True),
            replace(_ALL_KEYS, prev_kv=True, filters=["NOPUT"]),
        ]

    def _writers(self, *, api: bool) -> list[str]:
        """Return the names of the workloads that write through the API, or else directly to etcd."""
        return self._names(
            *(name for name, kind in WORKLOADS.items() if "write" in kind.operations and kind.api == api)
        )

    def _names(self, *types: WorkloadType) -> list[str]:
        """Return the names of all workloads of these types."""
        return [name for name, spec in self._context.workloads.items() if spec.type in types]
