"""Many nodes in one process, to measure how a control plane scales.

Each node is a complete kubelet. Only its containers are hollow: they start at once and do nothing. So the control plane
has the same work as with real nodes. Kubernetes measures its own scalability in this way (kubemark).
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Network
from itertools import count
from typing import Any

import msgspec
import trio

from ha.model.node.kubelet.config import Config as KubeletConfig
from ha.model.node.kubelet.kubelet import Kubelet
from ha.world import (
    Host,
    Processes,
    ProcessExit,
    ProcessInfo,
    Signal,
)
from ha.world.real.host import NoProcesses

LABELS = {"hollow": "true", "kubernetes.io/os": "hollow"}
"""The labels of every hollow node. kube-proxy runs only on Linux, so not on these."""
_IMAGES = {"pause": "hollow"}
"""A Pod with this image starts without Events."""
_PODS = IPv4Network("10.0.0.0/8")
"""Addresses of Pods. Nothing connects to them."""
_START_S = 0.01
"""Interval between the starts of two nodes."""


class Config(msgspec.Struct, frozen=True):
    """`kubelet` is the configuration of each node, apart from its name."""

    nodes: int
    kubelet: KubeletConfig


async def serve(host: Host, config: Config, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    """Run the nodes until cancelled."""
    async with trio.open_nursery() as nursery:
        task_status.started()
        for number in range(config.nodes):
            node = _HollowHost(host, number)
            kubelet = Kubelet(
                node, msgspec.structs.replace(config.kubelet, node_name=node.node, labels=LABELS, images=_IMAGES)
            )
            nursery.start_soon(kubelet.run)
            await trio.sleep(_START_S)


class _HollowProcesses(NoProcesses):
    """The process table of a hollow node. A process exists until it is signalled."""

    def __init__(self) -> None:
        self._processes: dict[str, ProcessInfo] = {}
        self._pids = count(1)
        self._ended, self._exits = trio.open_memory_channel[ProcessExit](1000)

    async def start(
        self,
        name: str,
        program: str,
        config: bytes,  # noqa: ARG002  (required by the protocol)
        *,
        labels: Mapping[str, str] | None = None,
        address: str | None = None,  # noqa: ARG002
    ) -> ProcessInfo:
        await trio.lowlevel.checkpoint()
        self._processes[name] = process = ProcessInfo(name, next(self._pids), program, dict(labels or {}))
        return process

    async def list(self) -> list[ProcessInfo]:
        await trio.lowlevel.checkpoint()
        return list(self._processes.values())

    async def signal(self, name: str, signal: Signal) -> None:  # noqa: ARG002  (every signal ends the process)
        await trio.lowlevel.checkpoint()
        process = self._processes.pop(name, None)
        if process is None:
            raise LookupError(f"no process {name!r}")
        self._ended.send_nowait(ProcessExit(name, process.pid, 0, None))

    async def exits(self) -> AsyncIterator[ProcessExit]:
        async for exited in self._exits:
            yield exited


@dataclass(slots=True)
class _HollowHost:
    """Implements `ha.world.Host` for one node. All nodes share the network and the disk of their process."""

    real: Host
    number: int
    node: str = ""
    process: str = "kubelet"
    subnet: str = ""
    shared_subnet: str = ""
    processes: Processes = field(default_factory=_HollowProcesses)

    def __post_init__(self) -> None:
        self.node = f"hollow-{self.number + 1}"
        self.subnet = str(IPv4Network((int(_PODS.network_address) + 256 * self.number, 24)))

    def __getattr__(self, name: str) -> Any:  # noqa: ANN401  (any other member of Host)
        return getattr(self.real, name)

    def log(self, message: str, /, **fields: object) -> None:
        self.real.log(message, node=self.node, **fields)
