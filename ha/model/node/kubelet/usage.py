"""``/metrics/resource``: the CPU time and memory of the node and of its containers.

The API server derives the metrics API from it, which ``kubectl top`` uses. In a simulation the response is empty.
"""

from __future__ import annotations

import trio

from ha.model.metrics import Metrics
from ha.model.node.runtime import ProcessRuntime
from ha.world import Host


class NodeUsage:
    """Measures the processes of the node.

    The CPU time of the node must not decrease when a process ends. So each measurement adds the increase since the last
    one.
    """

    def __init__(self, host: Host, runtime: ProcessRuntime) -> None:
        self._host, self._runtime = host, runtime
        self._lock = trio.Lock()
        self._node_cpu_s = 0.0
        self._last_cpu_s: dict[int, float] | None = None
        """By pid. None before the first measurement."""

    async def measure(self) -> Metrics:
        metrics = Metrics()
        async with self._lock:
            usage = await self._host.processes.usage()
            if not usage:
                return metrics
            last, self._last_cpu_s = self._last_cpu_s, {pid: used.cpu_s for pid, used in usage.items()}
        if last is not None:
            self._node_cpu_s += sum(max(used.cpu_s - last.get(pid, 0.0), 0.0) for pid, used in usage.items())
        metrics.counter("node_cpu_usage_seconds_total", self._node_cpu_s)
        metrics.gauge("node_memory_working_set_bytes", sum(used.memory_bytes for used in usage.values()))
        for container in self._runtime.list_containers():
            used = usage.get(container.pid)
            if container.state == "running" and used is not None:
                sandbox = container.sandbox
                labels = {"container": container.name, "namespace": sandbox.namespace, "pod": sandbox.name}
                metrics.counter("container_cpu_usage_seconds_total", used.cpu_s, **labels)
                metrics.gauge("container_memory_working_set_bytes", used.memory_bytes, **labels)
                metrics.gauge("container_start_time_seconds", container.started_at, **labels)
        return metrics
