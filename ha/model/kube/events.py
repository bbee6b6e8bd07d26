"""Event objects, with which components inform people about other objects.

Events are best effort, as upstream: they must never delay the work that they report. They wait in a bounded queue, are
dropped if it is full, and are sent once. If an event repeats (same object, reason and message), the count of the first
one is increased.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Literal

import trio

from ha.http import HttpError
from ha.model.kube.client import KubeClient
from ha.model.kube.errors import ApiError, Tolerating
from ha.model.kube.kinds import EVENT, Kind, Object
from ha.model.kube.meta import timestamp
from ha.world import Host

_QUEUE = 256
_REMEMBERED = 1024
_open_channel = trio.open_memory_channel[Object]


class EventRecorder:
    """Records the events of one component. `run` must run to send them."""

    def __init__(self, client: KubeClient, component: str, *, host: Host) -> None:
        self.dropped = 0
        self._client = client
        self._component = component
        self._host = host
        self._last_us = 0
        """The time in the name of the last event. kubectl prints the events of one second in the order of names."""
        self._send, self._receive = _open_channel(_QUEUE)
        self._known: OrderedDict[tuple[str, str, str], Object] = OrderedDict()

    def record(
        self,
        kind: Kind,
        obj: Object,
        reason: str,
        message: str,
        *,
        type: Literal["Normal", "Warning"] = "Normal",  # noqa: A002  (the API's own word)
        field_path: str = "",
    ) -> None:
        """Queue an event about an object. Never blocks. `field_path` names the affected part, such as a container."""
        meta = obj["metadata"]
        now = timestamp(self._host.wall_clock())
        self._last_us = max(self._last_us + 1, int(self._host.wall_clock() * 1e6))
        namespace = meta.get("namespace") or "default"
        event: Object = {
            "apiVersion": EVENT.api_version,
            "kind": EVENT.kind,
            "metadata": {
                "name": f"{meta['name']}.{self._last_us:x}{self._host.random.getrandbits(12):03x}",
                "namespace": namespace,
            },
            "involvedObject": {
                "apiVersion": kind.api_version,
                "kind": kind.kind,
                "name": meta["name"],
                "namespace": meta.get("namespace", ""),
                "uid": meta.get("uid", ""),
                "resourceVersion": meta.get("resourceVersion", ""),
                **({"fieldPath": field_path} if field_path else {}),
            },
            "reason": reason,
            "message": message,
            "type": type,
            "source": {"component": self._component, "host": self._host.node},
            "reportingComponent": self._component,
            "reportingInstance": self._host.node,
            "firstTimestamp": now,
            "lastTimestamp": now,
            "count": 1,
        }
        try:
            self._send.send_nowait(event)
        except trio.WouldBlock:
            self.dropped += 1

    async def run(self) -> None:
        """Send the queued events, forever."""
        async for event in self._receive:
            try:
                await self._write(event)
            except (ApiError, HttpError) as error:
                self._host.log("event not recorded", reason=event["reason"], error=str(error))

    async def _write(self, event: Object) -> None:
        key = (event["involvedObject"]["uid"], event["reason"], event["message"])
        known = self._known.pop(key, None)
        if known is not None:
            repeated = {"count": known["count"] + 1, "lastTimestamp": event["lastTimestamp"]}
            meta = known["metadata"]
            with Tolerating(404):  # expired: create a new one
                self._known[key] = await self._client.patch(EVENT, meta["name"], meta["namespace"], repeated)
                return
        self._known[key] = await self._client.create(EVENT, event)
        if len(self._known) > _REMEMBERED:
            self._known.popitem(last=False)
