"""A local copy of a collection, kept up to date with list and watch.

It guarantees the same as client-go's Reflector (tools/cache). After `synced`, the copy equals the collection at some
resource version, and advances from there without gaps. `on_change` receives every difference between two states of the
copy once, in order, whether it came from a watch or a new list. There is no bound on how far the copy lags behind. So
callers must be level-triggered, and guard their writes with preconditions.

* A watch that ends resumes from the last seen version, bookmarks included. After 410 Gone the informer lists again and
  reports the differences.
* A silent watch ends by its timeout (`watch_s`), or by `KubeClient.reset`. The timeout has jitter, so that the watches
  of many clients do not end together.
* After a failure it backs off, with jitter and up to `backoff_max_s`. The first response resets the back-off.

Do not modify objects in the copy: they are shared.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import MappingProxyType

import trio

from ha.http import HttpError
from ha.model.kube.client import KubeClient, WatchEvent
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import Kind, Object
from ha.model.kube.meta import object_key
from ha.model.kube.workqueue import Key
from ha.world import Host

OnChange = Callable[[Object | None, Object | None], None]
"""Called with (old, new). `old` is None for an added object, `new` for a deleted one. Must not block or raise."""

_BACKOFF_MIN_S = 0.05
_BACKOFF_MAX_S = 2.0
_PAGE = 500


class Informer:
    """Lists and watches one collection. The copy can be read at any time."""

    def __init__(
        self,
        client: KubeClient,
        kind: Kind,
        *,
        host: Host,
        namespace: str | None = None,
        field_selector: str = "",
        on_change: OnChange | None = None,
        watch_s: float = 60.0,
        backoff_max_s: float = _BACKOFF_MAX_S,
    ) -> None:
        self.kind = kind
        self.synced = trio.Event()
        self.resource_version = ""
        self._client = client
        self._host = host
        self._namespace = namespace
        self._field_selector = field_selector
        self._on_change = on_change
        self._watch_s = watch_s
        self._backoff_max_s = backoff_max_s
        self._objects: dict[Key, Object] = {}
        self._backoff_s = 0.0

    @property
    def objects(self) -> Mapping[Key, Object]:
        """The copy, read-only."""
        return MappingProxyType(self._objects)

    def get(self, namespace: str | None, name: str) -> Object | None:
        return self._objects.get((namespace or "", name))

    def list(self) -> list[Object]:
        """Return all objects, sorted by namespace and name."""
        return [self._objects[key] for key in sorted(self._objects)]

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Keep the copy up to date, forever. Reports that it has started after the first list."""
        while True:
            try:
                if not self.resource_version:
                    await self._list()
                    if not self.synced.is_set():
                        self.synced.set()
                        task_status.started()
                await self._watch()
            except ApiError as error:
                if error.status == 410:
                    self.resource_version = ""
                await self._back_off(error)
            except HttpError as error:
                await self._back_off(error)

    async def _list(self) -> None:
        objects: dict[Key, Object] = {}
        continue_ = ""
        while True:
            page = await self._client.list(
                self.kind,
                self._namespace,
                field_selector=self._field_selector,
                limit=_PAGE,
                continue_=continue_,
            )
            objects.update((object_key(item), item) for item in page.items)
            if not (continue_ := page.continue_):
                break
        self._backoff_s = 0.0
        self._replace(objects)
        self.resource_version = page.resource_version

    async def _watch(self) -> None:
        timeout_s = self._watch_s * self._host.random.uniform(1.0, 2.0)
        began = trio.current_time()
        async with self._client.watch(
            self.kind,
            self._namespace,
            resource_version=self.resource_version,
            field_selector=self._field_selector,
            timeout_s=timeout_s,
        ) as events:
            async for event in events:
                self._apply(event)
                self._backoff_s = 0.0
        if trio.current_time() - began < _BACKOFF_MIN_S:
            await self._back_off(None)  # do not loop if the server ends every watch immediately

    def _apply(self, event: WatchEvent) -> None:
        obj = event.object
        if event.type != "BOOKMARK":
            key = object_key(obj)
            old = self._objects.get(key)
            if event.type == "DELETED":
                self._objects.pop(key, None)
                self._notify(old if old is not None else obj, None)
            else:
                self._objects[key] = obj
                self._report_change(old, obj)
        self.resource_version = obj["metadata"]["resourceVersion"]

    def _replace(self, objects: dict[Key, Object]) -> None:
        before, self._objects = self._objects, objects
        for key in sorted(before.keys() - objects.keys()):
            self._notify(before[key], None)
        for key, new in objects.items():
            old = before.get(key)
            if old is None or old["metadata"].get("resourceVersion") != new["metadata"].get("resourceVersion"):
                self._report_change(old, new)

    def _report_change(self, old: Object | None, new: Object) -> None:
        if old is not None and old["metadata"].get("uid") != new["metadata"].get("uid"):
            self._notify(old, None)  # replaced by another object of the same name; the watch missed the deletion
            old = None
        self._notify(old, new)

    def _notify(self, old: Object | None, new: Object | None) -> None:
        if self._on_change is not None:
            self._on_change(old, new)

    async def _back_off(self, error: Exception | None) -> None:
        self._backoff_s = min(max(self._backoff_s * 2, _BACKOFF_MIN_S), self._backoff_max_s)
        if error is not None:
            self._host.log("list or watch failed", kind=self.kind.plural, error=str(error), backoff_s=self._backoff_s)
        await trio.sleep(self._backoff_s * self._host.random.uniform(0.5, 1.0))
