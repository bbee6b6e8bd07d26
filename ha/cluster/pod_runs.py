"""Records when Pods really ran, from the process tables of their nodes.

The API shows only what kubelets report. A node that is cut off reports nothing, but its Pods go on. So only the process
tables show whether a Pod of a StatefulSet runs twice.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec
import trio

from ha.cluster.plan import Plan
from ha.history import Event, PodChange, PodRun
from ha.world import World

_PERIOD_S = 0.1
_LABELS = tuple(f"io.kubernetes.pod.{field}" for field in ("uid", "namespace", "name"))
_STATIC = "kube-system"


class PodRuns:
    """`emit` gets an event for every Pod when it has ended, or when the recording ends."""

    def __init__(
        self,
        world: World,
        plan: Plan,
        nursery: trio.Nursery,
        *,
        emit: Callable[[Event], None],
        now_s: Callable[[], float],
    ) -> None:
        self._world = world
        self._nursery = nursery
        self._is_recording = False
        self._nodes = plan.pod_nodes
        self._emit = emit
        self._now_s = now_s
        self._runs: dict[tuple[str, str], PodRun] = {}  # by node and uid

    def observe(self, event: Event) -> None:
        """Forward a cluster event. The first Pod of a StatefulSet starts the recording."""
        self._emit(event)
        if not self._is_recording and isinstance(event, PodChange) and event.owner.startswith("StatefulSet/"):
            self._is_recording = True
            self._nursery.start_soon(self._record)

    async def _record(self) -> None:
        """Sample the processes of all nodes until cancelled."""
        try:
            while True:
                for node in self._nodes:
                    await self._sample(node)
                await trio.sleep(_PERIOD_S)
        finally:
            for run in self._runs.values():
                self._emit(run)

    async def _sample(self, node: str) -> None:
        from_s = self._now_s()
        pods = {
            tuple(process.labels.get(label, _STATIC) for label in _LABELS)
            for process in await self._world.processes(node)
        }
        until_s, present = self._now_s(), set[tuple[str, str]]()
        for uid, namespace, name in sorted(pods):
            if namespace == _STATIC:
                continue
            present.add((node, uid))
            run = self._runs.get((node, uid))
            first = PodRun(at_s=from_s, since_s=until_s, node=node, namespace=namespace, name=name, uid=uid)
            self._runs[node, uid] = first if run is None else msgspec.structs.replace(run, at_s=from_s)
        for key in [key for key in self._runs if key[0] == node and key not in present]:
            self._emit(self._runs.pop(key))
