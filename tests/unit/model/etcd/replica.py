"""A replica without peers, and a service on it."""

from __future__ import annotations

from random import Random

import trio
from msgspec.structs import replace

from ha.model.etcd.machine import EtcdMachine
from ha.model.etcd.service import EtcdService, Reads
from ha.model.raft import RequestTimeoutError, Status

REQUEST_TIMEOUT_S = 7.0


class LocalReplica:
    """Implements `ha.model.raft.Engine` for a single member: applies proposals immediately.

    With `fault` every request raises it. With `stalled` no request completes in time. `status` is the member's view of
    the cluster.
    """

    def __init__(self, machine: EtcdMachine) -> None:
        self.machine = machine
        self.status = Status("a", "a", 1, 0, 0, "leader", 0, 0)
        self.fault: Exception | None = None
        self.stalled = False
        self.proposed: list[bytes] = []
        self.barriers = 0
        self._changed = trio.Event()

    async def propose(self, command: bytes) -> object:
        await self._wait_available()
        self.proposed.append(command)
        index = self.status.applied_index + 1
        self.status = replace(self.status, commit_index=index, applied_index=index, last_log_index=index)
        return self.machine.apply(index, command)

    async def read_barrier(self) -> None:
        await self._wait_available()
        self.barriers += 1

    @property
    def term(self) -> int:
        return self.status.term

    @property
    def knows_leader(self) -> bool:
        return self.status.leader is not None

    async def wait_status_change(self, seen: Status) -> Status:
        while (seen.leader, seen.term, seen.role) == (self.status.leader, self.status.term, self.status.role):
            await self._changed.wait()
        return self.status

    def become(self, role: str, *, term: int, leader: str | None) -> None:
        self.status = replace(self.status, role=role, term=term, leader=leader)
        self._changed.set()
        self._changed = trio.Event()

    async def _wait_available(self) -> None:
        await trio.lowlevel.checkpoint()
        if self.fault is not None:
            raise self.fault
        if self.stalled:
            await trio.sleep(REQUEST_TIMEOUT_S)
            raise RequestTimeoutError


def make_service(*, reads: Reads = "engine") -> tuple[EtcdService, LocalReplica]:
    """Create a service whose replica is a leader without peers."""
    machine = EtcdMachine()
    replica = LocalReplica(machine)
    service = EtcdService(
        replica,
        machine,
        random=Random(1),
        election_s=1.0,
        lease_ttl_min_s=2,
        request_timeout_s=REQUEST_TIMEOUT_S,
        reads=reads,
    )
    return service, replica
