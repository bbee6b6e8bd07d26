"""The boundary between components and the machine.

Every component of the cluster is an ``async def serve(host, config, *, task_status)``. It reaches the machine only
through its `Host`; time is trio's clock. To end with an exit code, it raises SystemExit. So the same component runs as
an OS process (`ha.world.real`) and as tasks in virtual time (`ha.world.sim`). Neither the component nor the
code that wires clusters depends on which.

There are two interfaces:

* `Host` is what a component sees: the network, disk, processes, random numbers and wall clock of *its* node.
* `World` is what the wiring sees. It boots nodes and injects faults into them. Each fault returns `Evidence` that it
  took effect, or raises `NotAttestedError`.

A *node* is a machine: one address, one disk, one process table. A *process* is a running program on a node. A program
is named by its entry point, ``"package.module:function"``.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from functools import cache
from ipaddress import IPv4Network
from random import Random
from signal import SIGCONT, SIGKILL, SIGSTOP, SIGTERM, Signals
from typing import Final, Literal, NoReturn, Protocol, TypeAlias
from uuid import UUID

import msgspec

from ha.spec.vocabulary import CLIENTS
from ha.world.containers import Command, Container, ContainerSpec, Mount, NoCommandsError
from ha.world.disk import Disk, File
from ha.world.disturbances import (
    Bandwidth,
    BitFlip,
    ClockOffset,
    ClockRate,
    Cut,
    Delay,
    DiskError,
    DiskFull,
    Disturbance,
    Link,
    PacketLoss,
    Refuse,
    SlowDisk,
    Throttle,
    TornWrite,
)
from ha.world.holds import HoldKind, Holds
from ha.world.network import Address, CopyResult, Dialler, Listener, Network, Stream, with_tls
from ha.world.power import Power
from ha.world.termination import Termination
from ha.world.tls import EXPIRED, Authority, Credentials, Identity, url

__all__ = [
    "CLIENTS",
    "EXPIRED",
    "SIGNALS",
    "Address",
    "Authority",
    "Bandwidth",
    "BitFlip",
    "ClockOffset",
    "ClockRate",
    "Command",
    "Container",
    "ContainerSpec",
    "CopyResult",
    "Credentials",
    "Cut",
    "Delay",
    "Dialler",
    "Disk",
    "DiskError",
    "DiskFull",
    "Disturbance",
    "Evidence",
    "File",
    "HoldKind",
    "Holds",
    "Host",
    "Identity",
    "Link",
    "Listener",
    "Mount",
    "Network",
    "NoCommandsError",
    "NotAttestedError",
    "PacketLoss",
    "ProcessExit",
    "ProcessInfo",
    "ProcessUsage",
    "Processes",
    "Random",
    "Refuse",
    "ResourceUsage",
    "Signal",
    "SlowDisk",
    "Stream",
    "SystemInfo",
    "Throttle",
    "TornWrite",
    "World",
    "external_source",
    "url",
    "with_tls",
]

Signal: TypeAlias = Literal["kill", "terminate", "pause", "resume"]
SIGNALS: Final[Mapping[Signal, Signals]] = {
    "kill": SIGKILL,
    "terminate": SIGTERM,  # cancels the program's `serve`
    "pause": SIGSTOP,
    "resume": SIGCONT,
}


Evidence: TypeAlias = Mapping[str, object]
"""Observed proof that a fault took effect. JSON-able, for people: ``{"exited": {"kubelet": 4711}}``."""


@cache
def external_source(subnet: str) -> str:
    """Return the address from which an external program of a node connects. `subnet`: the node's `Host.subnet`.

    It is the last address, which no other process uses. An external program cannot apply faults to its connections. The
    process that accepts a connection from this address applies them instead.
    """
    return str(IPv4Network(subnet).broadcast_address)


class NotAttestedError(Exception):
    """A fault was injected, but nothing shows that it took effect. The run is then inconclusive."""


class ProcessExit(msgspec.Struct, frozen=True):
    """How a process ended: with an exit `code`, or killed by the `signal` of this number (`code` is then None)."""

    name: str
    pid: int
    code: int | None
    signal: int | None


class ProcessInfo(msgspec.Struct, frozen=True):
    """A running process. In the simulated world `pid` is only an identifier."""

    name: str
    pid: int
    program: str
    labels: dict[str, str] = {}


class ResourceUsage(msgspec.Struct, frozen=True):
    """Resources that a process and its descendants use."""

    cpu_s: float
    """CPU time since the start."""
    memory_bytes: int
    """Proportional set size: each shared page is divided by its users."""


class ProcessUsage(msgspec.Struct, frozen=True, kw_only=True):
    """Resources that a process uses, without its descendants. `started_at` is the machine's wall-clock time."""

    cpu_s: float
    resident_bytes: int
    virtual_bytes: int
    started_at: float
    open_files: int
    open_files_max: int


class Processes(Protocol):
    """The process table of one node: what a container runtime needs. It outlives the process that uses it."""

    async def start(
        self,
        name: str,
        program: str,
        config: bytes,
        *,
        labels: Mapping[str, str] | None = None,
        address: str | None = None,
    ) -> ProcessInfo:
        """Start a program on this node.

        `name` must be unique among the running processes; it also names the log and the disk. `config` is JSON and is
        decoded into the type that the program's ``serve`` annotates. `address` is an address of `Host.subnet` that the
        process uses instead of the node's; several processes may share one.

        Raises ValueError when the name is taken or held down, the program does not exist, or the address is not in the
        subnet.
        """
        ...

    def is_held_down(self, name: str) -> bool:
        """Report whether a fault keeps the process of this name from starting. See `ha.world.holds`."""
        ...

    async def list(self) -> list[ProcessInfo]:
        """All processes of this node, including the caller, sorted by name."""
        ...

    async def usage(self) -> Mapping[int, ResourceUsage]:
        """What each process of this node uses, by pid. Empty in a simulation. Takes some milliseconds."""
        ...

    async def signal(self, name: str, signal: Signal) -> None:
        """Raises LookupError when no process of that name is running."""
        ...

    def exits(self) -> AsyncIterator[ProcessExit]:
        """Every process exit on this node from now on, in order. Ends when the world closes."""
        ...

    def execute(
        self,
        argv: Sequence[str],
        *,
        env: Mapping[str, str] | None = None,
        disk_faults: bool = False,
        network_admin: bool = False,
        intercepted: Sequence[str] = (),
    ) -> NoReturn:
        """Replace the calling process with the executable at the path ``argv[0]``, as execve(2) does.

        The process keeps its pid, name, labels, node and log. Its working directory is the disk of this process, and
        `env` is its whole environment. Faults that work inside a process no longer affect it, unless their calls are
        `intercepted`: ``syncs``, ``writes`` or ``clock``. Those take a little longer. `disk_faults` means ``syncs``.
        With `network_admin` it may change the addresses of its node and send raw packets, on a network of namespaces.

        On a network of namespaces, all link faults affect it. On loopback, its connections to other nodes are disturbed
        at the other end, if it dials from `external_source` or to a listener with `identify`.

        Raises OSError. Only the real world supports this; `ha.spec` rejects scenarios that need it elsewhere.
        """
        ...

    async def listen(self) -> Listener | None:
        """Accept connections from `dial`. None in a simulation. Raises OSError."""
        ...

    async def dial(self, name: str) -> Stream:
        """Connect to another process of this node, without the network. Raises OSError, NoCommandsError."""
        ...

    def log_end(self, name: str) -> int:
        """The current end of a process's log, as a position for `read_log`."""
        ...

    def read_log(self, name: str, position: int) -> tuple[bytes, int]:
        """Read complete lines from a process's log. Returns them and the next position. Each begins with its time."""
        ...

    def container(self, spec: ContainerSpec, files: Mapping[str, bytes]) -> Container:
        """Create the container of this process, with `files` as its initial content. Call this only once.

        The real world runs programs of this machine. The simulated one only imitates the duration and exit code of
        simple commands.
        """
        ...


class SystemInfo(msgspec.Struct, frozen=True):
    """The hardware and operating system of a node."""

    architecture: str
    """In Go's words: ``amd64``."""
    kernel_version: str
    os_image: str
    """Name and version of the distribution."""
    machine_id: UUID
    """Identifies the node as long as it exists."""
    boot_id: UUID
    """Changes when the kernel starts."""
    cpus: int
    memory_bytes: int
    storage_bytes: int = 100 * 2**30
    """The size of the file system with the node's directory."""


class Host(Protocol):
    """One node, as one of its processes sees it."""

    @property
    def node(self) -> str:
        """Name of this node."""
        ...

    @property
    def process(self) -> str:
        """Name of this process on its node."""
        ...

    @property
    def address(self) -> str:
        """IP address of this process: that of the node, unless the process was started with its own."""
        ...

    @property
    def subnet(self) -> str:
        """The addresses that this node can assign to its processes, as a CIDR block. Excludes the node's own."""
        ...

    @property
    def shared_subnet(self) -> str:
        """The addresses that every node may listen on, as a CIDR block. Empty in a simulation."""
        ...

    @property
    def system(self) -> SystemInfo: ...

    @property
    def net(self) -> Network: ...

    @property
    def disk(self) -> Disk:
        """Durable storage of this process. It survives restarts of the process and of the node."""
        ...

    @property
    def processes(self) -> Processes: ...

    @property
    def termination(self) -> Termination: ...

    @property
    def random(self) -> Random:
        """The random stream of this process, derived from the seed of the run."""
        ...

    def secret_bytes(self, count: int) -> bytes:
        """Random bytes for a key. Unlike `random`, they depend on the seed only in a simulation."""
        ...

    def wall_clock(self) -> float:
        """Seconds since the epoch on this node's clock. It may jump or drift: never use it to measure durations."""
        ...

    def sign_request(self, authority: str, request: bytes, lifetime_s: float) -> tuple[Identity, bytes]:
        """Return the identity in a certificate request, and a client certificate for it. Both documents are PEM.

        `authority`: as in `Credentials`. Raises ValueError for an invalid request, and in a simulation.
        """
        ...

    def usage(self) -> ProcessUsage | None:
        """What this process uses. None in a simulation."""
        ...

    def log(self, message: str, /, **fields: object) -> None:
        """Write one line to the log of this process. Never blocks, never raises."""
        ...


class World(Protocol):
    """All nodes of a cluster, from outside. Nodes are named when the world is opened."""

    @property
    def name(self) -> Literal["real", "sim"]: ...

    @property
    def power(self) -> Power: ...

    def address(self, node: str) -> str:
        """The IP address of a node."""
        ...

    @property
    def shared_subnet(self) -> str:
        """See `Host.shared_subnet`."""
        ...

    def virtual_address(self, *published_ports: int) -> str:
        """An address that nodes can hold in turn. Other programs of this machine reach only the published ports."""
        ...

    async def holds_address(self, node: str) -> bool:
        """Report whether a node that is on has the virtual IP, as ``ip address`` on it would."""
        ...

    def outside(self, ip: str) -> str:
        """Map an address of the world to the one that this machine's programs dial. Host names are unchanged."""
        ...

    def authority(self, name: str) -> Authority:
        """Create a certificate authority with a unique name, before any node boots. It ends with the world."""
        ...

    def wall_clock(self) -> float:
        """Seconds since the epoch, on a clock that no fault affects."""
        ...

    def renew(self, credentials: Credentials, expires_at: int) -> None:
        """Replace a certificate with one that expires at this `wall_clock` time. The credentials stay the same."""
        ...

    def client(
        self, name: str, tls: Mapping[int, Credentials] | None = None, *, is_load: bool = False
    ) -> AbstractAsyncContextManager[Host]:
        """A host outside the cluster, in this process, for a client of the cluster. It has no process table.

        `tls`: the default credentials of its connections, by server port.
        `is_load`: except on loopback, it lives on the node `CLIENTS`, whose links can be disturbed.
        """
        ...

    async def boot(self, node: str, name: str, program: str, config: bytes) -> ProcessInfo:
        """Start a process from outside, as the init system of a node does. This boots a node that is down.

        Raises LookupError for an unknown node. Raises ValueError when the name is taken or held down, the program does
        not exist, or a killed node still has running processes.
        """
        ...

    async def set_holds(self, node: str, holds: Holds) -> None:
        """Replace the holds on a node. Sends no signal. Calls take effect in their order."""
        ...

    async def wait_started(self, node: str, process: str) -> ProcessInfo:
        """Wait until a process of this name has begun to run its program."""
        ...

    async def processes(self, node: str) -> list[ProcessInfo]:
        """All processes of a node, including paused ones, sorted by name."""
        ...

    def exits(self) -> AsyncIterator[tuple[str, ProcessExit]]:
        """Every (node, exit) from now on."""
        ...

    async def wait_log(self, process: str, text: str) -> Evidence:
        """Wait until a process of this name, on any node, logs a new line that contains the text."""
        ...

    def read_log(self, node: str, process: str, position: int) -> tuple[str, int]:
        """Return the log of a process from a position on, and the next position. Of a long text, only the end."""
        ...

    async def signal(self, node: str, signal: Signal, *, process: str | None = None) -> Evidence:
        """Signal one process of a node, or all of them at once, and wait until the effect was observed.

        `resume` skips the processes that a hold keeps paused. On a network of namespaces, a node whose processes were
        all killed or terminated at once is silent until it boots.

        Raises LookupError when no such process is running. Raises NotAttestedError when there was no effect within
        ten seconds (in a simulation: one second).
        """
        ...

    def disk(self, node: str, process: str) -> Disk:
        """The disk of a process, from outside. Call it again after that process has ended."""
        ...

    async def drop_unsynced(self, node: str) -> int:
        """Lose what a killed node had written to any `File` without a sync. Returns the number of bytes."""
        ...

    async def wipe(self, node: str, *, process: str | None = None) -> Evidence:
        """Delete all files of one process, or of all processes of a node. They must not be running.

        Raises LookupError for an unknown node, NotAttestedError when there were no files.
        """
        ...

    async def set_latencies(self, latency_s: Callable[[str, str], float]) -> None:
        """Give every link a latency for good. Call it at most once, before any node boots or any client opens.

        `latency_s` is called with both ends of each link: nodes, or `CLIENTS` for the clients of the load.
        """
        ...

    async def impose(self, disturbance: Disturbance) -> Evidence:
        """Begin a disturbance. Raises LookupError for an unknown node, NotAttestedError."""
        ...

    async def lift(self, disturbance: Disturbance) -> Evidence:
        """End a disturbance. The evidence counts its effects, such as bytes held or syncs refused.

        Raises LookupError when it is not in force. Raises NotAttestedError when it had no effect; a simulation
        does that only for `PacketLoss` and `Throttle`.
        """
        ...

    async def reset(self, links: Sequence[Link]) -> Evidence:
        """Break all open connections that were dialled over these links. Both ends see a connection reset."""
        ...

    async def lost_frames(self) -> int:
        """The frames that a network of namespaces has lost although no fault asked for it. 0 on other networks."""
        ...

    async def memory_bytes(self) -> dict[str, int]:
        """Proportional set size of each process: ``node/process``, and ``world/…`` for processes of the testbed."""
        ...
