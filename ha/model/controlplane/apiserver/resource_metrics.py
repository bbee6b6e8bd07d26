"""The metrics API, behind ``kubectl top``: the CPU time and memory that nodes and Pods use.

Upstream, metrics-server serves it and reads from all kubelets every 15 seconds. This server reads from them only when a
client sends a request. It reads twice, because kubelets report cumulative CPU time. A node whose kubelet does not
respond has no metrics. In a simulation there are none.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from contextlib import aclosing
from dataclasses import replace
from typing import NamedTuple, Protocol

import trio

from ha.http import Client, HttpError
from ha.model.controlplane.apiserver.list_options import ListOptions, parse_list_options
from ha.model.controlplane.apiserver.node_proxy import kubelet_address
from ha.model.controlplane.apiserver.routing import Route
from ha.model.kube import errors
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import NODE, NODE_METRICS, POD, Kind, Object
from ha.model.kube.meta import object_key, timestamp
from ha.model.metrics import parse
from ha.world import Dialler

_WINDOW_S = 1.0
_TIMEOUT_S = 2.0
_CPU = {"node_cpu_usage_seconds_total", "container_cpu_usage_seconds_total"}
_MEMORY = {"node_memory_working_set_bytes", "container_memory_working_set_bytes"}


class _Consumer(NamedTuple):
    """A container, or the node if all names are empty."""

    namespace: str = ""
    pod: str = ""
    container: str = ""


class _Sample(NamedTuple):
    """One response of a kubelet. CPU time is in seconds, memory in bytes."""

    at_s: float
    cpu_s: Mapping[_Consumer, float]
    memory: Mapping[_Consumer, float]


class _Usage(NamedTuple):
    """What a node and its containers use, in the format of the API."""

    window: str
    usage: Mapping[_Consumer, Object]


class Objects(Protocol):
    """Where the Nodes and Pods are read. Both methods raise ApiError."""

    async def read(self, kind: Kind, namespace: str | None, name: str) -> Object: ...

    async def list(self, kind: Kind, namespace: str | None, options: ListOptions) -> list[Object]: ...


class ResourceMetrics:
    def __init__(self, objects: Objects, net: Dialler, wall_clock: Callable[[], float]) -> None:
        self._objects, self._net, self._wall_clock = objects, net, wall_clock

    async def measure(self, route: Route, query: Mapping[str, str]) -> list[Object]:
        """Return the usage of the nodes or Pods that a path names. Raises ApiError."""
        measured = NODE if route.kind == NODE_METRICS else POD
        if route.name is None:
            objects = await self._objects.list(measured, route.namespace, parse_list_options(query))
        else:
            objects = [await self._objects.read(measured, route.namespace, route.name)]
        items = await (self._measure_nodes(objects) if measured == NODE else self._measure_pods(objects))
        if route.name is not None and not items:
            name = route.name if route.namespace is None else f"{route.namespace}/{route.name}"
            raise errors.not_found(replace(route.kind, plural=route.kind.singular), name)
        return items

    async def _measure_nodes(self, nodes: list[Object]) -> list[Object]:
        measured = await self._measure(nodes)
        return [
            {**self._head(node, found.window), "usage": found.usage[_Consumer()]}
            for node in nodes
            if (found := measured.get(node["metadata"]["name"])) and _Consumer() in found.usage
        ]

    async def _measure_pods(self, pods: list[Object]) -> list[Object]:
        names = {pod["spec"].get("nodeName") for pod in pods}
        nodes = await self._objects.list(NODE, None, ListOptions())
        measured = await self._measure(node for node in nodes if node["metadata"]["name"] in names)
        items = []
        for pod in pods:
            found = measured.get(pod["spec"].get("nodeName", ""))
            if found is not None:
                key = object_key(pod)
                containers = [
                    {"name": consumer.container, "usage": usage}
                    for consumer, usage in sorted(found.usage.items())
                    if (consumer.namespace, consumer.pod) == key
                ]
                if containers:
                    items.append({**self._head(pod, found.window), "containers": containers})
        return items

    def _head(self, obj: Object, window: str) -> Object:
        now = timestamp(self._wall_clock())
        kept = {name: value for name, value in obj["metadata"].items() if name in {"name", "namespace", "labels"}}
        return {"metadata": {**kept, "creationTimestamp": now}, "timestamp": now, "window": window}

    async def _measure(self, nodes: Iterable[Object]) -> Mapping[str, _Usage]:
        """Return the usage of nodes by name, without those whose kubelets do not respond."""
        measured: dict[str, _Usage] = {}

        async def measure(node: Object) -> None:
            try:
                async with aclosing(Client(self._net, kubelet_address(node))) as kubelet:
                    before = await _collect(kubelet)
                    if before.cpu_s:
                        await trio.sleep(_WINDOW_S)
                        measured[node["metadata"]["name"]] = _compare(before, await _collect(kubelet))
            except (ApiError, HttpError):
                return  # metrics-server also leaves it out

        async with trio.open_nursery() as nursery:
            for node in nodes:
                nursery.start_soon(measure, node)
        return measured


async def _collect(kubelet: Client) -> _Sample:
    """Raises HttpError."""
    response = await kubelet.request("GET", "/metrics/resource", timeout_s=_TIMEOUT_S)
    at_s = trio.current_time()
    cpu_s: dict[_Consumer, float] = {}
    memory: dict[_Consumer, float] = {}
    for name, labels, value in parse(response.body.decode()) if response.status == 200 else ():
        consumer = _Consumer(**labels)
        if name in _CPU:
            cpu_s[consumer] = value
        elif name in _MEMORY:
            memory[consumer] = value
    return _Sample(at_s, cpu_s, memory)


def _compare(before: _Sample, after: _Sample) -> _Usage:
    """Return the usage between two samples, without containers that started in between."""
    window_s = after.at_s - before.at_s
    usage: dict[_Consumer, Object] = {}
    for consumer, cpu_s in after.cpu_s.items():
        if consumer in before.cpu_s and cpu_s >= before.cpu_s[consumer]:
            nanocores = round((cpu_s - before.cpu_s[consumer]) / window_s * 1e9)
            usage[consumer] = {"cpu": f"{nanocores}n", "memory": f"{round(after.memory[consumer] / 1024)}Ki"}
    return _Usage(f"{window_s:.3f}s", usage)
