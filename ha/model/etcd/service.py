"""The v3 API of one member over the replicated state machine, independent of the transport.

Reads are linearizable through a read barrier unless the request is serializable. Every change is one proposal. Requests
are validated before they are proposed, so the log holds only well-formed ones. A request that is not decided within
`request_timeout_s` fails as in etcd, with an unknown outcome.

Errors are raised as `EtcdError`. As in etcd, a request to a member without a leader waits for one until it times out,
unless the client requires a leader (`require_leader`). A hardened member waits for two election timeouts. Then it
rejects all requests immediately, with a definite error, so that the client can try a member on the other side of the
partition.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from math import floor, inf
from typing import Literal, NoReturn, TypeAlias, TypeVar, cast

import trio

from ha.model.etcd import txn as transactions
from ha.model.etcd.api import (
    Alarm,
    AlarmRequest,
    AlarmResult,
    CommandResult,
    CompactionRequest,
    DeleteRangeRequest,
    DeleteResult,
    Done,
    GrpcStatus,
    LeaseGrantRequest,
    LeaseGrantResult,
    LeaseInfo,
    LeaseRevokeRequest,
    PutRequest,
    PutResult,
    RangeRequest,
    RangeResult,
    TxnRequest,
    TxnResult,
)
from ha.model.etcd.commands import EMPTY, LeaseExpire, LessorPromote, Request, encode
from ha.model.etcd.errors import (
    COMPACTED,
    FUTURE_REVISION,
    LEASE_TTL_TOO_LARGE,
    NO_LEADER,
    NO_SPACE,
    TIMEOUT,
    TOO_LARGE,
    TOO_MANY_REQUESTS,
    UNIMPLEMENTED,
    EtcdError,
    error_of,
    make_error,
)
from ha.model.etcd.lessor import Lessor
from ha.model.etcd.machine import MAX_TTL_S, EtcdMachine, Observer
from ha.model.etcd.quota import cost_bytes
from ha.model.metrics import Histogram
from ha.model.raft import Engine, NoLeaderError, OverloadedError, PeerStatistics, RaftError, Status, TooLargeError
from ha.world import Random

Reads: TypeAlias = Literal["engine", "log"]
"""How a read becomes linearizable: by the engine's read barrier, or by a command in the log, as in etcd 2."""

LEADERLESS_ELECTIONS = 3
"""Election timeouts without a leader after which a stream that requires one ends (etcd's ``maxNoLeaderCnt``)."""

_ResultT = TypeVar("_ResultT", bound=CommandResult)


class _Overflow(Observer):
    """Records the last write that was applied beyond the quota."""

    def __init__(self) -> None:
        self.cost = 0
        self.happened = trio.Event()

    def quota_exceeded(self, cost: int) -> None:
        self.cost = cost
        self.happened.set()


class EtcdService:
    """The API of one member. `run` follows the leadership and expires leases; it must run while the API is in use."""

    def __init__(
        self,
        replica: Engine,
        machine: EtcdMachine,
        *,
        random: Random,
        election_s: float,
        lease_ttl_min_s: int,
        request_timeout_s: float,
        reads: Reads = "engine",
        is_hardened: bool = True,
        member_id: int = 0,
    ) -> None:
        self.member_id = member_id
        self.is_hardened = is_hardened
        self.machine = machine
        self.lessor = Lessor(machine, clock=trio.current_time, changed=self._wake)
        self.leader_changes = 0
        self.proposals_pending = 0
        self.proposals_failed = 0
        self._replica = replica
        self._random = random
        self._election_s = election_s
        self._lease_ttl_min_s = lease_ttl_min_s
        self._timeout_s = request_timeout_s
        self._reads = reads
        self._last_leader: str | None = None
        self._leaderless_since_s = -inf
        self._started_s = 0.0
        self._expiry = trio.CancelScope()
        self._woken = trio.Event()
        self._promotion = trio.lowlevel.ParkingLot()
        self._overflow = _Overflow()
        machine.observers.append(self._overflow)

    @property
    def status(self) -> Status:
        return self._replica.status

    @property
    def term(self) -> int:
        return self._replica.term

    @property
    def digests(self) -> list[tuple[int, int]]:
        """Digests of the applied log: see `ha.model.raft.Engine`."""
        return self._replica.digests

    @property
    def syncs_s(self) -> Histogram:
        """How long the disk took to sync the log: see `ha.model.raft.Engine`."""
        return self._replica.syncs_s

    @property
    def peers(self) -> Mapping[str, PeerStatistics]:
        return self._replica.peers

    @property
    def revision(self) -> int:
        """The revision of this member's own state."""
        return self.machine.store.revision

    def leaderless_s(self) -> float:
        """Return how long this member has known no leader, or 0 if it knows one."""
        # If the replica has just lost its leader, `_last_leader` is not updated yet.
        if self._replica.knows_leader or self._last_leader is not None:
            return 0.0
        return trio.current_time() - self._leaderless_since_s

    def require_leader(self) -> None:
        """Reject a request with the metadata ``hasleader`` if this member knows no leader."""
        if not self._replica.knows_leader:
            raise error_of(NO_LEADER)

    def streams_end_at_s(self) -> float:
        """Return when streams that require a leader end, unless one is elected.

        etcd looks for its leader once per election timeout, and ends them at the third miss (``monitorLeader``).
        """
        if self._replica.knows_leader or self._last_leader is not None:
            return inf
        checks = floor((self._leaderless_since_s - self._started_s) / self._election_s)
        return self._started_s + (checks + LEADERLESS_ELECTIONS) * self._election_s

    # Keys

    async def range(self, request: RangeRequest) -> RangeResult:
        _raise_if(transactions.check_key(request))
        if not request.serializable:
            await self.barrier()
        return _expect(self.machine.store.range(request), RangeResult)

    def local_range(self, request: RangeRequest) -> RangeResult:
        """Read the state of this member. The read is linearizable if it follows a `barrier`."""
        _raise_if(transactions.check_key(request))
        return _expect(self.machine.store.range(request), RangeResult)

    async def put_all(self, requests: Sequence[PutRequest]) -> list[PutResult | GrpcStatus]:
        """Execute independent puts concurrently. Return the result or the error of each."""
        self._reject_if_leaderless()
        invalid = [transactions.check_put(request) or await self._check_quota(request) for request in requests]
        commands = [encode(request) for request, error in zip(requests, invalid, strict=True) if error is None]
        self.proposals_pending += len(commands)
        try:
            results = iter(await self._replica.propose_all(commands))
        finally:
            self.proposals_pending -= len(commands)
        return [error or self._put_result(next(results)) for error in invalid]

    def _put_result(self, result: object) -> PutResult | GrpcStatus:
        if isinstance(result, RaftError):
            self.proposals_failed += 1
            return _status_of(result)
        assert isinstance(result, PutResult | GrpcStatus), f"unexpected result {result!r}"
        return result

    async def put(self, request: PutRequest) -> PutResult:
        _raise_if(transactions.check_put(request))
        return _expect(await self._propose(request), PutResult)

    async def delete_range(self, request: DeleteRangeRequest) -> DeleteResult:
        _raise_if(transactions.check_key(request))
        return _expect(await self._propose(request), DeleteResult)

    async def txn(self, request: TxnRequest) -> TxnResult:
        """Execute a transaction. A read-only one is not proposed."""
        _raise_if(transactions.check_txn(request))
        if not transactions.is_read_only(request):
            return _expect(await self._propose(request), TxnResult)
        if not transactions.is_serializable(request):
            await self.barrier()
        return _expect(transactions.txn(self.machine.store, self.machine.leases, request), TxnResult)

    async def compact(self, request: CompactionRequest) -> Done:
        return _expect(await self._propose(request), Done)

    def hash_kv(self, revision: int) -> int:
        """Return the CRC-32 of this member's keys at a revision (0: the current one)."""
        if revision > self.revision:
            raise error_of(FUTURE_REVISION)
        if 0 < revision < self.machine.store.compact_revision:
            raise error_of(COMPACTED)
        return self.machine.store.hash(revision)

    # Leases

    async def lease_grant(self, request: LeaseGrantRequest) -> LeaseGrantResult:
        """Grant a lease. Its TTL is raised to the minimum that outlasts an election."""
        if request.ttl > MAX_TTL_S:
            raise error_of(LEASE_TTL_TOO_LARGE)
        lease = request.id or self._random.getrandbits(62) + 1
        ttl_s = max(request.ttl, self._lease_ttl_min_s)
        return _expect(await self._propose(LeaseGrantRequest(ttl_s, lease)), LeaseGrantResult)

    async def lease_revoke(self, request: LeaseRevokeRequest) -> Done:
        return _expect(await self._propose(request), Done)

    async def lease_keep_alive(self, lease: int) -> int:
        """Renew a lease and return its TTL, or 0 if it does not exist. Only on the leader."""
        await self._wait_lessor_active()
        return self.lessor.renew(lease) or 0

    async def lease_time_to_live(self, lease: int, *, keys: bool) -> LeaseInfo:
        """Return the remaining time of a lease. Only on the leader."""
        await self._wait_lessor_active()
        remaining_s = self.lessor.remaining_s(lease)
        if remaining_s is None or lease not in self.machine.leases:
            return LeaseInfo(lease, ttl=-1, granted_ttl=0)
        attached = self.machine.leases.keys(lease) if keys else []
        return LeaseInfo(lease, int(remaining_s), self.machine.leases.ttls_s[lease], attached)

    async def leases(self) -> list[int]:
        """Return the ids of all leases, sorted."""
        await self.barrier()
        return sorted(self.machine.leases.ttls_s)

    # Alarms

    async def alarm(self, request: AlarmRequest) -> AlarmResult:
        """List, raise or disarm alarms. Each needs a quorum, as in etcd."""
        if (request.action, request.alarm) == ("ACTIVATE", "CORRUPT"):
            raise make_error(UNIMPLEMENTED, "the alarm CORRUPT is not supported")
        return _expect(await self._propose(request), AlarmResult)

    async def _check_quota(self, request: Request) -> GrpcStatus | None:
        """Reject a request that does not fit into this member's quota, and raise the alarm."""
        if self.machine.space.fits(cost_bytes(request)):
            return None
        if Alarm(self.member_id, "NOSPACE") not in self.machine.alarms:
            with suppress(EtcdError):  # the next write tries again
                await self.alarm(AlarmRequest("ACTIVATE", self.member_id, "NOSPACE"))
        return NO_SPACE

    async def _alarm_on_overflow(self) -> NoReturn:
        """Raise the alarm after applying a write beyond the quota, unless it is an old one that a restart replayed."""
        while True:
            await self._overflow.happened.wait()
            self._overflow.happened = trio.Event()
            with suppress(EtcdError):  # the next write tries again
                await self.barrier()
                if not (self.machine.is_full or self.machine.space.fits(self._overflow.cost)):
                    await self.alarm(AlarmRequest("ACTIVATE", self.member_id, "NOSPACE"))

    # Consensus

    async def barrier(self) -> None:
        """Wait until this member has applied everything acknowledged before the call."""
        self._reject_if_leaderless()
        try:
            if self._reads == "log":
                await self._replica.propose(EMPTY)
            else:
                await self._replica.read_barrier()
        except RaftError as error:
            raise error_of(_status_of(error)) from error

    async def _propose(self, request: Request) -> CommandResult:
        _raise_if(await self._check_quota(request))
        self._reject_if_leaderless()
        self.proposals_pending += 1
        try:
            return cast(CommandResult, await self._replica.propose(encode(request)))
        except RaftError as error:
            self.proposals_failed += 1
            raise error_of(_status_of(error)) from error
        finally:
            self.proposals_pending -= 1

    def _reject_if_leaderless(self) -> None:
        if self.is_hardened and self.leaderless_s() > 2 * self._election_s:
            raise error_of(NO_LEADER)

    # Leadership and lease expiry

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Follow the leadership, and expire leases while leading, until cancelled."""
        self._started_s = trio.current_time()
        self._observe(self.status)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._follow_leadership)
            nursery.start_soon(self._expire_leases)
            nursery.start_soon(self._alarm_on_overflow)
            task_status.started()

    async def _follow_leadership(self) -> None:
        status = self.status
        while True:
            self._observe(status)
            status = await self._replica.wait_status_change(status)

    def _observe(self, status: Status) -> None:
        if status.leader is None:
            if self._last_leader is not None or self._leaderless_since_s == -inf:
                self._leaderless_since_s = trio.current_time()
        elif status.leader != self._last_leader:
            self.leader_changes += 1
        self._last_leader = status.leader
        if self.lessor.term is not None and not self._is_leader_in(self.lessor.term):
            self.lessor.demote()
        if not self.is_hardened:
            self._expiry.cancel()  # a proposal of an earlier term may be lost, and must not delay those of this term
        self._wake()

    def _is_leader_in(self, term: int) -> bool:
        status = self.status
        return status.role == "leader" and status.term == term

    async def _expire_leases(self) -> None:
        failed: list[int] = []
        while True:
            term = self.status.term
            with trio.CancelScope() as self._expiry:
                promoted = self.lessor.term == term or not self._is_leader_in(term) or await self._promote_lessor(term)
                failed += self.lessor.expire()
                failed = [lease for lease in failed if not await self._expire(lease)]
            if self._expiry.cancelled_caught:
                continue
            retry_at_s = inf if promoted and not failed else trio.current_time() + self._election_s
            with trio.move_on_at(min(retry_at_s, self.lessor.next_expiry_s)):
                await self._woken.wait()
            self._woken = trio.Event()

    async def _promote_lessor(self, term: int) -> bool:
        """Commit this leader's term to the log, then start the lessor. Older leaders can then expire no lease."""
        try:
            await self._propose(LessorPromote(term))
        except EtcdError:
            return False
        if self._is_leader_in(term):
            self.lessor.promote(term, extend_s=self._election_s)
        return True

    async def _expire(self, lease: int) -> bool:
        if self.lessor.term is None or not self.lessor.is_expiring(lease):
            return True
        try:
            await self._propose(LeaseExpire(lease, self.lessor.term))
        except EtcdError:
            return False
        return True

    async def _wait_lessor_active(self) -> None:
        """Wait until this member is confirmed as leader and its lessor runs. Raises if another member leads."""
        await self.barrier()
        with trio.move_on_after(self._timeout_s):
            while self.lessor.term is None or not self._is_leader_in(self.lessor.term):
                if self.status.role != "leader":
                    raise error_of(NO_LEADER)
                await self._promotion.park()
            return
        raise error_of(TIMEOUT)

    def _wake(self) -> None:
        self._woken.set()
        self._promotion.unpark_all()


def _raise_if(error: GrpcStatus | None) -> None:
    if error is not None:
        raise error_of(error)


def _expect(result: CommandResult, kind: type[_ResultT]) -> _ResultT:
    if isinstance(result, GrpcStatus):
        raise error_of(result)
    assert isinstance(result, kind), f"unexpected result {result!r}"
    return result


def _status_of(error: RaftError) -> GrpcStatus:
    match error:
        case NoLeaderError():
            return NO_LEADER
        case TooLargeError():
            return TOO_LARGE
        case OverloadedError():
            return TOO_MANY_REQUESTS
        case _:
            return TIMEOUT
