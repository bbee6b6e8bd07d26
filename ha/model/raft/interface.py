"""What every engine offers its callers: replicate commands, read consistently, and report who leads.

`ha.model.raft.replica` implements it on the hardened core, `ha.model.raft.stock` on unmodified PySyncObj.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Literal, Protocol, TypeAlias

import msgspec
import trio

from ha.concurrency import gather
from ha.model.metrics import Histogram, exponential_buckets
from ha.model.raft.errors import NoLeaderError, RaftError
from ha.world import Host

MAX_COMMAND_BYTES = 3 << 19
"""1.5 MiB, the limit of etcd."""

_SYNCS_S = exponential_buckets(0.001, 2, 14)
_ROUND_TRIPS_S = exponential_buckets(0.0001, 2, 14)
"""The buckets of etcd."""

Role: TypeAlias = Literal["leader", "follower", "candidate"]


class StateMachine(Protocol):
    """The replicated state machine. Deterministic: equal commands in equal order lead to equal states and results."""

    @property
    def size_bytes(self) -> int:
        """The approximate size of the state."""
        ...

    def apply(self, index: int, command: bytes) -> object:
        """Apply a command and return the result for its proposer. Must not raise: an exception stops the member."""
        ...

    def snapshot(self) -> Iterator[bytes]:
        """Return the state at the time of the call, in parts of a few hundred KiB.

        The caller takes them one by one, while it applies further commands.
        """
        ...

    def restore(self, parts: Iterator[bytes]) -> None:
        """Replace the whole state by the parts of a snapshot."""
        ...


class Status(msgspec.Struct, frozen=True):
    """A member's view of the cluster. `leader` is None if there is none, or if the member does not know it."""

    member: str
    leader: str | None
    term: int
    commit_index: int
    applied_index: int
    role: Role
    last_log_index: int
    peers_connected: int
    is_learner: bool = False
    """It does not vote: it is a learner (`ha.model.raft.configuration`), or a newcomer (`ha.model.raft.admission`)."""


class PeerStatistics:
    """What a member measures of its connections with one peer."""

    def __init__(self) -> None:
        self.round_trips_s = Histogram(_ROUND_TRIPS_S)
        self.sent_bytes = 0
        self.received_bytes = 0


class Engine(ABC):
    """One member of a replicated state machine. Start `run` in a nursery, then propose and read."""

    def __init__(self, host: Host, name: str, peers: Collection[str], heartbeat_s: float, election_s: float) -> None:
        """`peers` contains all members, this one included. Raises ValueError for invalid arguments."""
        if name not in peers:
            raise ValueError(f"{name!r} is not one of the members {sorted(peers)}")
        if not 0 < 3 * heartbeat_s < election_s:
            raise ValueError("the election timeout must exceed three heartbeats")
        self.syncs_s = Histogram(_SYNCS_S)
        """How long the disk took to sync the log. Empty if the engine does not measure it."""
        self.peers: Mapping[str, PeerStatistics] = {}
        """By name. Empty if the engine does not measure them."""
        self._host = host
        self._name = name
        self._leader_timeout_s = 2 * election_s
        self._leadership: tuple[str | None, int, Role] = (None, 0, "follower")
        self._leadership_changed = trio.Event()

    @abstractmethod
    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Recover from disk, join the cluster, and take part until cancelled. Started once it listens.

        Raises JournalCorruptError, or OSError if the disk fails or the port is taken.
        """

    @abstractmethod
    async def propose(self, command: bytes) -> object:
        """Replicate a command, and return the state machine's result from this member.

        Raises NoLeaderError, TooLargeError or OverloadedError (definite: the command is never applied), or
        OutcomeUnknownError or RequestTimeoutError. If the caller is cancelled, the outcome is unknown.
        """

    async def propose_all(self, commands: Sequence[bytes]) -> list[object]:
        """Propose independent commands concurrently. Return the result or the RaftError of each."""

        async def propose(command: bytes) -> object:
            try:
                return await self.propose(command)
            except RaftError as error:
                return error

        return await gather(propose, commands)

    @abstractmethod
    async def read_barrier(self) -> None:
        """Wait until local reads are linearizable, or as recent as a weaker engine can make them.

        Raises NoLeaderError or RequestTimeoutError.
        """

    @property
    @abstractmethod
    def status(self) -> Status: ...

    @property
    @abstractmethod
    def digests(self) -> list[tuple[int, int]]:
        """Some applied indexes, each with a digest of everything applied up to it. May be empty."""

    @property
    def term(self) -> int:
        return self._leadership[1]

    @property
    def knows_leader(self) -> bool:
        return self._leadership[0] is not None

    async def wait_status_change(self, seen: Status) -> Status:
        """Wait until leader, term or role differ from `seen`."""
        while (seen.leader, seen.term, seen.role) == self._leadership:
            await self._leadership_changed.wait()
        return self.status

    async def _wait_leader(self) -> None:
        """Wait until there is a leader. Raises NoLeaderError."""
        if not self.knows_leader:
            with trio.move_on_after(self._leader_timeout_s):
                while not self.knows_leader:
                    await self._leadership_changed.wait()
            if not self.knows_leader:
                raise NoLeaderError("no leader was elected within two election timeouts")

    def _set_leadership(self, leader: str | None, term: int, role: Role) -> bool:
        """Wake waiting callers if anything changed. Return whether it did."""
        if (leader, term, role) == self._leadership:
            return False
        if role != self._leadership[2]:
            self._host.log(f"became {role} at term {term}")  # as etcd logs it: see `ha.spec.faults.MOMENTS`
        self._leadership = leader, term, role
        self._leadership_changed.set()
        self._leadership_changed = trio.Event()
        return True

    def _clear_leader(self) -> None:
        """Forget the leader because the member stops. Wakes no caller."""
        self._leadership = None, self.term, "follower"
