"""Drives unmodified PySyncObj 0.3.17 with trio, behind the interface of `ha.model.raft.Engine`.

The consensus is the class `pysyncobj.SyncObj` itself, not a subclass, and none of its methods is replaced. We replace
only its access to clock, disk and network (`ha.model.raft.stock.patches`, `files`, `transport`), and call ``doTick``
from a task instead of a thread. `ha.model.raft.core` lists its bugs and how our engine fixes them.

**Configuration.** Chosen for durability: with a journal and a dump on disk. (By default PySyncObj keeps both in
memory.) The periods are the library's defaults in proportion to the heartbeat, and exactly the defaults at a heartbeat
of 100 ms: ``connectionTimeout`` 3.5 s, ``connectionRetryTime`` 5 s, ``leaderFallbackTimeout`` 30 s, ``autoTickPeriod``
50 ms. Election timeouts are the cluster's: one to two times `election_s`. The log is compacted after `snapshot_every`
entries (the library's default: 5,000) or 300 s. A dump is written within the tick (``useFork`` off), because a
simulated process cannot fork. Everything else is the default, including batches of 64 KiB every 100 ms.

**Commands** are one replicated method that takes bytes. A follower forwards them. PySyncObj calls back on the member
that proposed them, and never sends anything again.

**Reads** are local. PySyncObj has no read index, so `read_barrier` only waits until a leader is known. Reads are
therefore stale by design: always on followers, and for up to 30 s on a deposed leader. A checker reports that even
without a fault. To search for the worse bug, a lost write, set ``reads: log`` in the topology. Each read then waits for
a command in the log, which is the only consistent read that PySyncObj offers.

**Exceptions.** PySyncObj's thread logs what a tick raises, waits one period, and continues. So does the driver here. A
full disk kills the process, like the SIGBUS of a memory map that cannot grow.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from math import inf

import trio
from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, SyncObjConsumer, replicated

from ha.model.raft.adapter import ROLES, Peer
from ha.model.raft.errors import (
    NoLeaderError,
    OutcomeUnknownError,
    OverloadedError,
    RaftError,
    RequestTimeoutError,
    TooLargeError,
)
from ha.model.raft.interface import MAX_COMMAND_BYTES, Engine, StateMachine, Status
from ha.model.raft.snapshots import pack, unpack
from ha.model.raft.stock.files import BusError, Files
from ha.model.raft.stock.patches import Clock, HostContext
from ha.model.raft.stock.transport import StockTransport
from ha.model.raft.waiting import Pending
from ha.world import Address, Credentials, Host

DEFAULT_HEARTBEAT_S = 0.1
_ERRORS: dict[int, tuple[type[RaftError], str]] = {
    FAIL_REASON.QUEUE_FULL: (OverloadedError, "the queue of commands is full"),
    FAIL_REASON.MISSING_LEADER: (NoLeaderError, "no leader"),
    FAIL_REASON.DISCARDED: (NoLeaderError, "a new leader replaced the command in the log"),
    FAIL_REASON.NOT_LEADER: (NoLeaderError, "forwarded to a member that is not the leader"),
    FAIL_REASON.LEADER_CHANGED: (OutcomeUnknownError, "the leader changed before it responded"),
    FAIL_REASON.REQUEST_DENIED: (NoLeaderError, "the request was denied"),
    FAIL_REASON.UNKNOWN_OUTCOME: (OutcomeUnknownError, "the entry was applied before the leader responded"),
}


class _State(SyncObjConsumer):  # type: ignore[misc]  # PySyncObj is untyped
    """Wraps the state machine in an object that PySyncObj replicates."""

    def __init__(self, machine: StateMachine) -> None:
        super().__init__()
        self._machine = machine

    @replicated  # type: ignore[untyped-decorator]
    def execute(self, command: bytes) -> object:
        """Apply a command on every member."""
        return self._machine.apply(self._syncObj.raftLastApplied + 1, command)

    def _serialize(self) -> bytes:
        return b"".join(pack(self._machine.snapshot()))

    def _deserialize(self, data: bytes) -> None:
        self._machine.restore(unpack(data))


class _Poller:
    """Replaces PySyncObj's poller: delivers what arrived, and never waits, because the driver does."""

    def __init__(self, transport: StockTransport) -> None:
        self._transport = transport
        self.has_delivered = False

    def poll(self, _timeout: float) -> None:
        self.has_delivered = self._transport.deliver()


def complete(call: Pending, result: object, reason: int) -> None:
    """Handle PySyncObj's callback for a proposal."""
    if reason == FAIL_REASON.SUCCESS:
        call.finish(result)
    else:
        error, message = _ERRORS[reason]
        call.fail(error(message))


class StockReplica(Engine):
    """The engine on unmodified PySyncObj."""

    def __init__(
        self,
        host: Host,
        *,
        name: str,
        peers: Mapping[str, Address],
        machine: StateMachine,
        heartbeat_s: float,
        election_s: float,
        cluster_token: str,  # noqa: ARG002  (PySyncObj does not authenticate)
        tls: Credentials | None = None,
        directory: str = "raft",
        peer_port: int = 2380,  # noqa: ARG002  (`peers` contains it)
        snapshot_every: int = 10_000,
        request_timeout_s: float = inf,
    ) -> None:
        super().__init__(host, name, peers, heartbeat_s, election_s)
        self._peers, self._tls = peers, tls
        self._timeout_s = request_timeout_s
        self._files = Files(host.disk)
        self._conf = _configure(self._files, directory, heartbeat_s, election_s, snapshot_every)
        self._state = _State(machine)
        self._core: SyncObj | None = None
        self._wake = trio.Event()
        self._calls: dict[Pending, None] = {}
        self._transport: StockTransport | None = None

    # -- API for callers -----------------------------------------------------------------------------------

    async def propose(self, command: bytes) -> object:
        """See `Engine`. PySyncObj may never call back."""
        if len(command) > MAX_COMMAND_BYTES:
            raise TooLargeError(f"command of {len(command)} bytes exceeds the limit of {MAX_COMMAND_BYTES}")
        call = Pending(inf)
        with trio.move_on_after(self._timeout_s) as limit:
            await self._wait_leader()
            self._calls[call] = None
            try:
                self._state.execute(command, callback=partial(complete, call))
                await call.wait_done()
            finally:
                del self._calls[call]
        if limit.cancelled_caught:
            raise RequestTimeoutError("PySyncObj did not call back in time")
        if call.error is not None:
            raise call.error
        return call.result

    async def read_barrier(self) -> None:
        """Wait until a leader is known, which is all that PySyncObj offers. Raises NoLeaderError."""
        await self._wait_leader()
        await trio.lowlevel.checkpoint()

    @property
    def status(self) -> Status:
        (leader, term, role), core, transport = self._leadership, self._core, self._transport
        return Status(
            member=self._name,
            leader=leader,
            term=term,
            commit_index=core.raftCommitIndex if core else 0,
            applied_index=core.raftLastApplied if core else 0,
            role=role,
            last_log_index=core._SyncObj__raftLog[-1][1] if core else 0,  # noqa: SLF001  (pinned version)
            peers_connected=transport.connected if transport else 0,
        )

    @property
    def digests(self) -> list[tuple[int, int]]:
        """Empty: PySyncObj does not compute any."""
        return []

    # -- the driver ----------------------------------------------------------------------------------------

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """See `Engine`. Raises BusError if the disk is full."""
        clock = Clock()
        context = HostContext(self._host, clock)
        transport = self._transport = StockTransport(
            self._host,
            tls=self._tls,
            name=self._name,
            peers=self._peers,
            conf=self._conf,
            clock=clock,
            wake=self._wake_up,
        )
        others = list(transport.nodes.values())
        with context:
            core = self._core = SyncObj(
                Peer(self._name), others, self._conf, consumers=[self._state], nodeClass=Peer, transport=transport
            )
        core._poller = poller = _Poller(transport)  # noqa: SLF001  (pinned version)
        core.addOnTickCallback(transport.on_tick)
        try:
            async with trio.open_nursery() as nursery:
                await nursery.start(transport.run)
                task_status.started()
                await self._drive(core, context, clock, poller)
        finally:
            core._SyncObj__raftLog._destroy()  # noqa: SLF001
            self._files.close()
            self._close()

    async def _drive(self, core: SyncObj, context: HostContext, clock: Clock, poller: _Poller) -> None:
        while True:
            self._wake = trio.Event()
            poller.has_delivered = False
            try:
                with context:
                    core.doTick(0)
            except BusError:
                raise
            except Exception as error:  # noqa: BLE001  (as PySyncObj's own loop)
                self._host.log("failed _onTick", error=repr(error))
            self._update_leadership(core)
            await trio.sleep_until(clock.latest)
            if not poller.has_delivered:
                with trio.move_on_after(self._conf.autoTickPeriod):
                    await self._wake.wait()

    def _wake_up(self) -> None:
        self._wake.set()

    def _update_leadership(self, core: SyncObj) -> None:
        state, leader = core._SyncObj__raftState, core._getLeader()  # noqa: SLF001  (pinned version)
        self._set_leadership(None if leader is None else str(leader.id), core.raftCurrentTerm, ROLES[state])

    def _close(self) -> None:
        """Fail all callers."""
        self._clear_leader()
        for call in self._calls:
            call.fail(OutcomeUnknownError("the member stopped before the command was applied here"))


def _configure(files: Files, directory: str, heartbeat_s: float, election_s: float, snapshot_every: int) -> SyncObjConf:
    defaults = SyncObjConf()
    scale = heartbeat_s / DEFAULT_HEARTBEAT_S
    return SyncObjConf(
        autoTick=False,
        autoTickPeriod=defaults.autoTickPeriod * scale,
        appendEntriesPeriod=heartbeat_s,
        raftMinTimeout=election_s,
        raftMaxTimeout=2 * election_s,
        connectionTimeout=max(defaults.connectionTimeout * scale, 2 * election_s),
        connectionRetryTime=defaults.connectionRetryTime * scale,
        leaderFallbackTimeout=defaults.leaderFallbackTimeout * scale,
        logCompactionMinEntries=snapshot_every,
        journalFile=files.path(f"{directory}/journal"),
        fullDumpFile=files.path(f"{directory}/dump"),
        useFork=False,
    )
