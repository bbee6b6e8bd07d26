"""The container runtime: runs the containers of a node as processes.

Its methods are those of the Container Runtime Interface (k8s.io/cri-api, ``RuntimeService``) that the kubelet needs.
It reports every exit (CRI: ``GetContainerEvents``), so the kubelet never polls. A pod sandbox is only a record and an
IP address of the node's subnet, because there is no namespace to hold. A pod with ``hostNetwork`` has the node's
address.

The runtime stores nothing on disk. Labels on each process identify its container, and a new runtime adopts the
containers that still run. It cannot know how containers ended while no runtime was running.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from ipaddress import IPv4Network
from typing import Literal

import trio

from ha.world import Host, ProcessExit, ProcessInfo

_UID = "io.kubernetes.pod.uid"
_NAMESPACE = "io.kubernetes.pod.namespace"
_POD = "io.kubernetes.pod.name"
_IP = "io.kubernetes.pod.ip"
_CONTAINER = "io.kubernetes.container.name"
_ATTEMPT = "io.kubernetes.container.restartCount"
_STARTED = "io.kubernetes.container.started"
_LOG_START = "io.kubernetes.container.logStart"

_UNKNOWN_EXIT_CODE = 137
"""Reported when a container is gone and its exit was not."""
_EXIT_REPORT_TIMEOUT_S = 2.0
"""How long the report of an exit may take after the process is gone."""
_EARLY_EXITS_KEPT = 64


class ContainerStartError(Exception):
    """The node could not start a container."""


@dataclass(frozen=True, slots=True)
class PodSandbox:
    """The sandbox of a pod. Its id is the pod's uid."""

    uid: str
    namespace: str
    name: str
    host_network: bool = False


@dataclass(frozen=True, slots=True)
class ContainerConfig:
    """What to run. `attempt` counts the starts of this container, from 0."""

    name: str
    attempt: int
    process: str
    program: str
    config: bytes = b"{}"


@dataclass(frozen=True, slots=True)
class Container:
    """One attempt to run a container. Times: `..._at` is wall-clock time in seconds, `..._s` is trio's clock."""

    id: str
    sandbox: PodSandbox
    name: str
    attempt: int
    process: str
    state: Literal["running", "exited"]
    pid: int = 0
    started_at: float = 0.0
    started_s: float = 0.0
    finished_at: float = 0.0
    finished_s: float = 0.0
    exit_code: int = 0
    signal: int = 0
    log_start: int = 0
    log_end: int | None = None
    """Positions in the log of the process. None: it may grow."""


class ProcessRuntime:
    """Runs containers as processes of the node. Calls `on_exit` with every container that ended."""

    def __init__(self, host: Host, on_exit: Callable[[Container], None]) -> None:
        self.started = 0
        """How many containers it has started."""
        self._host = host
        self._on_exit = on_exit
        self._sandboxes: dict[str, PodSandbox] = {}
        self._addresses: dict[str, str] = {}  # by sandbox; none for hostNetwork
        self._subnet = IPv4Network(host.subnet)
        self._last_assigned = host.random.randrange(self._subnet.num_addresses)
        self._containers: dict[str, Container] = {}
        self._exited: dict[str, trio.Event] = {}
        self._early_exits: OrderedDict[int, ProcessExit] = OrderedDict()
        """By pid: exits that were reported before `run_container` learned the pid."""

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Follow the exits of the node's processes. Reports started after it adopted the running containers."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._follow_exits)
            await trio.lowlevel.checkpoint()  # subscribe to exits first, so that none is missed
            for process in await self._host.processes.list():
                if _UID in process.labels:
                    self._adopt(process)
            task_status.started()

    # --- sandboxes

    async def run_pod_sandbox(self, sandbox: PodSandbox) -> None:
        """Create a sandbox. Idempotent."""
        self._sandboxes[sandbox.uid] = sandbox
        await trio.lowlevel.checkpoint()

    async def remove_pod_sandbox(self, sandbox_id: str) -> None:
        """Remove a sandbox and its containers, which must have ended."""
        for container in self.list_containers(sandbox_id):
            await self.remove_container(container.id)
        self._sandboxes.pop(sandbox_id, None)
        self._addresses.pop(sandbox_id, None)

    def list_pod_sandboxes(self) -> list[PodSandbox]:
        return [self._sandboxes[key] for key in sorted(self._sandboxes)]

    def pod_sandbox_ip(self, sandbox_id: str) -> str:
        """The pod's IP address. Empty until its first container starts."""
        sandbox = self._sandboxes.get(sandbox_id)
        if sandbox is not None and sandbox.host_network:
            return self._host.address
        return self._addresses.get(sandbox_id, "")

    def assign_address(self, sandbox_id: str) -> str:
        """Return the pod's IP address, before its first container starts. Raises ContainerStartError."""
        try:
            return self._assign_address(self._sandboxes[sandbox_id]) or self._host.address
        except ValueError as error:
            raise ContainerStartError(str(error)) from error

    def _assign_address(self, sandbox: PodSandbox) -> str | None:
        """Return the pod's own address, None with hostNetwork. Raises ValueError when the subnet is exhausted.

        Addresses are assigned in turn from a random start. So a released address is not reused soon, and clients of
        the old pod do not reach a new one.
        """
        if sandbox.host_network:
            return None
        if sandbox.uid not in self._addresses:
            taken = set(self._addresses.values())
            usable = self._subnet.num_addresses - 2
            in_turn = ((self._last_assigned + step) % usable + 1 for step in range(usable))
            free = (n for n in in_turn if str(self._subnet.network_address + n) not in taken)
            number = next(free, None)
            if number is None:
                raise ValueError(f"every address of {self._subnet} is taken")
            self._addresses[sandbox.uid] = str(self._subnet.network_address + number)
            self._last_assigned = number
        return self._addresses[sandbox.uid]

    # --- containers

    async def run_container(self, sandbox_id: str, config: ContainerConfig) -> Container:
        """Create and start a container in a sandbox. Raises ContainerStartError."""
        sandbox = self._sandboxes[sandbox_id]
        await trio.lowlevel.checkpoint()  # keeps the schedules of known simulation seeds
        try:
            address = self._assign_address(sandbox)
            process = await self._host.processes.start(
                config.process,
                config.program,
                config.config,
                labels={
                    **_labels(sandbox, config, self._host.wall_clock(), address),
                    _LOG_START: str(self._host.processes.log_end(config.process)),
                },
                address=address,
            )
        except (ValueError, OSError) as error:
            raise ContainerStartError(f"{config.process}: {error}") from error
        self.started += 1
        container = self._add(process)
        if (early := self._early_exits.pop(process.pid, None)) is not None:
            self._record_exit(container.id, early)
        return container

    async def stop_container(self, container_id: str, grace_s: float) -> None:
        """Terminate a container, and kill it after `grace_s`. Returns when it has ended."""
        if await self._signal_and_wait(container_id, "terminate", grace_s):
            return
        if not await self._signal_and_wait(container_id, "kill", _EXIT_REPORT_TIMEOUT_S):
            await self._wait_until_gone(container_id)

    async def remove_container(self, container_id: str) -> None:
        """Remove a container that is not running."""
        container = self._containers.pop(container_id)
        assert container.state != "running", "a container is stopped before it is removed"
        self._exited.pop(container_id, None)
        await trio.lowlevel.checkpoint()

    def list_containers(self, sandbox_id: str | None = None) -> list[Container]:
        """The containers of one pod or of all pods, oldest attempt first."""
        found = [c for c in self._containers.values() if sandbox_id is None or c.sandbox.uid == sandbox_id]
        return sorted(found, key=lambda c: (c.sandbox.uid, c.name, c.attempt))

    async def _signal_and_wait(self, container_id: str, signal: Literal["terminate", "kill"], timeout_s: float) -> bool:
        """Signal a container. Returns whether it ended in time."""
        container = self._containers[container_id]
        if container.state != "running":
            return True
        try:
            await self._host.processes.signal(container.process, signal)
        except LookupError:
            timeout_s = _EXIT_REPORT_TIMEOUT_S  # the process is gone; its exit will be reported
        with trio.move_on_after(timeout_s):
            await self._exited[container_id].wait()
        return self._exited[container_id].is_set()

    async def _wait_until_gone(self, container_id: str) -> None:
        """Kill a container until its process is gone, even if its exit is never reported."""
        container = self._containers[container_id]
        while any(p.pid == container.pid for p in await self._host.processes.list()):
            if await self._signal_and_wait(container_id, "kill", _EXIT_REPORT_TIMEOUT_S):
                return
        if not self._exited[container_id].is_set():
            self._record_exit(container_id, None)

    # --- exits

    async def _follow_exits(self) -> None:
        async for ended in self._host.processes.exits():
            running = next((c for c in self._containers.values() if c.state == "running" and c.pid == ended.pid), None)
            if running is not None:
                self._record_exit(running.id, ended)
            else:
                self._early_exits[ended.pid] = ended
                if len(self._early_exits) > _EARLY_EXITS_KEPT:
                    self._early_exits.popitem(last=False)

    def _record_exit(self, container_id: str, ended: ProcessExit | None) -> None:
        code = _UNKNOWN_EXIT_CODE
        if ended is not None:
            code = ended.code if ended.code is not None else 128 + (ended.signal or 0)
        container = replace(
            self._containers[container_id],
            state="exited",
            exit_code=code,
            signal=(ended.signal or 0) if ended is not None else 0,
            finished_at=self._host.wall_clock(),
            finished_s=trio.current_time(),
            log_end=self._host.processes.log_end(self._containers[container_id].process),
        )
        self._containers[container_id] = container
        self._exited[container_id].set()
        self._on_exit(container)

    def _add(self, process: ProcessInfo) -> Container:
        """Record a running container, from the labels of its process."""
        labels = process.labels
        sandbox = PodSandbox(labels[_UID], labels[_NAMESPACE], labels[_POD], host_network=_IP not in labels)
        name, attempt = labels[_CONTAINER], int(labels[_ATTEMPT])
        container = Container(
            id=f"{sandbox.uid}_{name}_{attempt}",
            sandbox=sandbox,
            name=name,
            attempt=attempt,
            process=process.name,
            state="running",
            pid=process.pid,
            started_at=float(labels[_STARTED]),
            started_s=trio.current_time(),
            log_start=int(labels[_LOG_START]),
        )
        assert container.id not in self._containers, "every attempt has its own number"
        self._containers[container.id] = container
        self._exited[container.id] = trio.Event()
        return container

    def _adopt(self, process: ProcessInfo) -> None:
        """Take over a container that an earlier runtime started."""
        if process.pid in self._early_exits:
            return
        container = self._add(process)
        self._sandboxes[container.sandbox.uid] = container.sandbox
        if _IP in process.labels:
            self._addresses[container.sandbox.uid] = process.labels[_IP]
        self._host.log("adopted a running container", container=container.id, pid=process.pid)


def _labels(sandbox: PodSandbox, config: ContainerConfig, started_at: float, address: str | None) -> Mapping[str, str]:
    return {
        **({_IP: address} if address is not None else {}),
        _UID: sandbox.uid,
        _NAMESPACE: sandbox.namespace,
        _POD: sandbox.name,
        _CONTAINER: config.name,
        _ATTEMPT: str(config.attempt),
        _STARTED: repr(started_at),
    }
