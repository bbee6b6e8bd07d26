"""One member of a replicated state machine: drives the core with trio, the journal and the peers.

    replica = Replica(host, name="a", peers={...}, machine=machine, heartbeat_s=0.1, election_s=1.0, cluster_token="t")
    await nursery.start(replica.run)
    result = await replica.propose(b"command")       # on any member
    await replica.read_barrier()                     # then read the state machine

One task, the driver, owns core, journal and state machine. All other tasks queue work for it and wait. In each turn
the driver handles what arrived, passes proposals to the leader, ticks the core, sends appends, syncs the journal, and
sends the messages that promise durability. Everything that arrives during the sync belongs to the next turn: this is
the group commit. There is no thread and no polling. The driver sleeps until something arrives or until the core's next
deadline.

**Proposals** are applied exactly once (`ha.model.raft.sessions`). A proposal goes to the leader, and its caller gets
the result when *this* member applies it. When leader or term change, or the connection to the leader is new, the member
sends every pending proposal again, in order and with the same identity. So a proposal is lost only if its caller gives
up. A newcomer (`ha.model.raft.admission`) keeps its proposals until it is a member.

**Reads.** A barrier requests a read index from the leader (`RaftCore.read_index`) and waits until this member has
applied it. Barriers that arrive in the same turn share a request.

Without a leader, both wait for two election timeouts and then raise NoLeaderError: nothing was proposed. Once there
was a leader, they wait until their caller gives up, over any number of elections. Only the caller knows how long the
result is useful.

**Unless `is_hardened`**, a member reacts as etcd 3.5 does. Its core is `ha.model.raft.ticking`. It sends a proposal
once: if the leader is lost with it, the caller waits for its timeout. Without a leader, callers also wait for their
timeout, and get RequestTimeoutError. A leader that is cancelled first passes its leadership on.
"""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from math import inf

import trio

from ha.model.raft import bootstrap
from ha.model.raft.bootstrap import ID_BITS
from ha.model.raft.configuration import Configuration, Origin
from ha.model.raft.core import RaftCore
from ha.model.raft.elections import Timing
from ha.model.raft.errors import NoLeaderError, OverloadedError, RaftError, RequestTimeoutError, TooLargeError
from ha.model.raft.interface import MAX_COMMAND_BYTES, Engine, StateMachine, Status
from ha.model.raft.journal import Journal
from ha.model.raft.membership import Membership
from ha.model.raft.messages import ChangeRefused, Forward, Message, ReadRequest, ReadResponse, SnapshotChunk
from ha.model.raft.sessions import Proposals
from ha.model.raft.ticking import TickingCore
from ha.model.raft.transport import PeerEvent, PeerTransport, peer_timing
from ha.model.raft.waiting import Alarm, Pending, Timeouts
from ha.world import Address, Credentials, Host

MAX_PENDING = 20_000
MAX_INBOX = 4096
FORWARD_BYTES = 1 << 20


class Replica(Engine):
    """The engine on the hardened core. `configuration` describes `peers`. `raft.bootstrap` explains the start."""

    membership: Membership
    """Exists once `run` has started."""

    def __init__(
        self,
        host: Host,
        *,
        name: str,
        peers: Mapping[str, Address],
        machine: StateMachine,
        heartbeat_s: float,
        election_s: float,
        cluster_token: str,
        tls: Credentials | None = None,
        directory: str = "raft",
        peer_port: int = 2380,
        snapshot_every: int = 10_000,
        request_timeout_s: float = inf,
        is_hardened: bool = True,
        configuration: Configuration | None = None,
        joins: bool = False,
        force_new_cluster: bool = False,
    ) -> None:
        super().__init__(host, name, peers, heartbeat_s, election_s)
        self._is_hardened = is_hardened
        self._peers, self._given = peers, configuration or Configuration.of(peers)
        self._joins, self._forces, self._directory = joins, force_new_cluster, directory
        self._timing = Timing(heartbeat_s, election_s, snapshot_every)
        self._path = bootstrap.journal_path(directory)
        self._core: RaftCore | None = None
        self._alarm = Alarm()
        self._room = trio.lowlevel.ParkingLot()
        self._compacted = trio.lowlevel.ParkingLot()
        self._timeouts = Timeouts(request_timeout_s)
        self._inbox: deque[tuple[str, Message | PeerEvent]] = deque()
        self._proposals = Proposals(name, machine)
        self._new_reads: list[Pending] = []
        self._requested_reads: dict[int, list[Pending]] = {}
        """Reads that wait for a read index, by the number of the request."""
        self._last_read_request = 0
        self._confirmed_reads: list[tuple[int, list[Pending]]] = []
        """Read indexes that are not applied yet, with their reads."""
        timing = peer_timing(heartbeat_s, election_s, is_hardened=is_hardened)
        self._transport = PeerTransport(
            host, name=name, peers=peers, port=peer_port, token=cluster_token, timing=timing, handler=self, tls=tls
        )
        self.peers = self._transport.statistics

    # -- API for callers -----------------------------------------------------------------------------------

    async def propose(self, command: bytes) -> object:
        deadline = self._timeouts.deadline()
        if len(command) > MAX_COMMAND_BYTES:
            raise TooLargeError(f"command of {len(command)} bytes exceeds the limit of {MAX_COMMAND_BYTES}")
        await self._wait_leader()
        if len(self._proposals) >= MAX_PENDING:
            raise OverloadedError(f"too many pending proposals: the limit is {MAX_PENDING}")
        call = Pending(deadline, command)
        sequence = self._proposals.add(call)
        self._alarm.ring()
        try:
            return await self._timeouts.wait(call)
        finally:
            self._proposals.remove(sequence)

    async def propose_all(self, commands: Sequence[bytes]) -> list[object]:
        """See `Engine`. Uses only the caller's task, unless a command may be rejected."""
        has_room = len(self._proposals) + len(commands) <= MAX_PENDING
        if not self.knows_leader or not has_room or max(map(len, commands), default=0) > MAX_COMMAND_BYTES:
            return await super().propose_all(commands)
        deadline = self._timeouts.deadline()
        calls = [Pending(deadline, command) for command in commands]
        sequences = [self._proposals.add(call) for call in calls]
        self._alarm.ring()
        try:
            for call in calls:
                if not call.is_done:
                    with suppress(RaftError):  # returned below, from `call.error`
                        await self._timeouts.wait(call)
        finally:
            for sequence in sequences:
                self._proposals.remove(sequence)
        return [call.error or call.result for call in calls]

    async def read_barrier(self) -> None:
        """See `Engine`. Afterwards, this member's state includes every write that was acknowledged before the call."""
        call = Pending(self._timeouts.deadline())
        await self._wait_leader()
        self._new_reads.append(call)
        self._alarm.ring()
        await self._timeouts.wait(call)

    async def transfer_leadership(self, successor: str) -> None:
        """Pass the leadership to a voter, and wait until it leads. Raises RequestTimeoutError."""
        assert self._core is not None
        self._core.transfer_leadership(successor)
        self._alarm.ring()
        with trio.move_on_after(2 * self._leader_timeout_s):
            while self._leadership[0] != successor:
                await self._leadership_changed.wait()
            return
        raise RequestTimeoutError(f"{successor} did not take over")

    async def _wait_leader(self) -> None:
        if self._is_hardened:
            await super()._wait_leader()
        elif not self.knows_leader:
            with trio.move_on_at(self._timeouts.deadline()):
                while self._leadership[0] is None:
                    await self._leadership_changed.wait()
                return
            raise RequestTimeoutError("request timed out")

    @property
    def status(self) -> Status:
        (leader, term, role), core = self._leadership, self._core
        return Status(
            member=self._name,
            leader=leader,
            term=term,
            commit_index=core.commit_index if core else 0,
            applied_index=core.applied_index if core else 0,
            role=role,
            last_log_index=core.journal.last_index if core else 0,
            peers_connected=self._transport.connected,
            is_learner=core is not None and (core.is_newcomer or not core.is_voter),
        )

    @property
    def digests(self) -> list[tuple[int, int]]:
        """Recent applied indexes and the last one, each with a digest of everything applied up to it."""
        core = self._core
        return [*core.state.digests, (core.applied_index, core.state.digest)] if core else []

    # -- the driver ----------------------------------------------------------------------------------------

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """See `Engine`. Also raises JoinError, and in exception groups RemovedError and RejoinError."""
        origin = Origin(self._name, self._given)
        if self._joins and "journal" not in self._host.disk.list(self._directory):
            origin = await bootstrap.join(self._name, self._peers, self._transport.ask_origin)
        fresh_id = self._host.random.getrandbits(ID_BITS)
        journal = await Journal.open(self._host.disk, self._path, fresh_id=fresh_id, origin=origin)
        try:
            # Random: responses to requests from before a restart may still arrive.
            self._last_read_request = self._host.random.getrandbits(ID_BITS)
            if self._forces:
                await bootstrap.force_new_cluster(self._host, journal)
            core = self._core = self._create_core(journal)
            if not core.is_newcomer:
                self._proposals.incarnation = journal.incarnation
            self._set_leadership(core.leader, core.term, core.role)
            async with self._open_nursery(core) as nursery:
                nursery.start_soon(self._alarm.run)
                nursery.start_soon(self._timeouts.run)
                nursery.start_soon(self.membership.run, self._timing.election_s)
                nursery.start_soon(self._rewrite_when_compacted, journal)
                await nursery.start(self._transport.run)
                task_status.started()
                await self._drive(core, journal)
        finally:
            try:
                journal.write_commit()
            except OSError as error:
                self._host.log("commit index not written", error=str(error))
            journal.close()
            self._close()

    def _create_core(self, journal: Journal) -> RaftCore:
        assert journal.origin is not None
        origin, random = bootstrap.with_addresses(journal.origin, self._given), self._host.random
        self._name = self._proposals.member = origin.name
        kind, machine, clock = RaftCore if self._is_hardened else TickingCore, self._proposals, trio.current_time
        core = kind(
            origin.name,
            (),
            journal=journal,
            machine=machine,
            clock=clock,
            random=random,
            timing=self._timing,
            origin=origin,
        )
        self.membership = Membership(core, origin, self._transport, self._alarm, self._timeouts, random)
        return core

    @asynccontextmanager
    async def _open_nursery(self, core: RaftCore) -> AsyncIterator[trio.Nursery]:
        """Open the nursery of all tasks. With etcd's core, it outlives a cancellation until another member leads."""
        async with trio.open_nursery() as outer:
            if not isinstance(core, TickingCore):
                yield outer
                return
            try:
                async with trio.open_nursery() as nursery:
                    nursery.cancel_scope.shield = True
                    outer.start_soon(self._transfer_when_cancelled, core, nursery.cancel_scope)
                    yield nursery
            except* (OSError, trio.ClosedResourceError) as errors:
                if trio.current_effective_deadline() != -inf:
                    raise
                # A simulation kills a process by taking its sockets and its disk away, and then cancels it.
                self._host.log("failed while stopping", error=repr(errors))

    async def _transfer_when_cancelled(self, core: TickingCore, tasks: trio.CancelScope) -> None:
        try:
            await trio.sleep_forever()
        finally:
            core.transfer_leadership(core.longest_connected() if core.is_leader else None)
            self._alarm.ring()
            with trio.move_on_after(self._timing.election_s) as limit:  # etcd's Raft then aborts the transfer
                limit.shield = True
                while core.is_transferring and not tasks.cancel_called:
                    await trio.sleep(self._timing.heartbeat_s)
            tasks.shield = False

    def _close(self) -> None:
        """Fail all callers."""
        self._proposals.close()
        confirmed = [reads for _, reads in self._confirmed_reads]
        for reads in (self._new_reads, *self._requested_reads.values(), *confirmed):
            for read in reads:
                read.fail(NoLeaderError("the member stopped"))
        self._clear_leader()
        if self._core is not None:
            self.membership.close()
            if self.membership.must_rejoin:
                self._host.disk.remove(self._path)

    async def _drive(self, core: RaftCore, journal: Journal) -> None:
        known_index = max(journal.commit_index, core.commit_index)  # at first the core knows only its snapshot
        while True:
            await self._alarm.wait(core.next_deadline())
            self._take_turn(core)
            if core.commit_index > known_index:
                journal.commit_index = known_index = core.commit_index
            if journal.wants_rewriting:
                self._compacted.unpark_all()
            if core.messages:
                self._send_all(core.messages)
            if journal.is_dirty:
                await self._transport.flush()  # before the sync, which may block the whole process
                begun_s = trio.current_time()
                await journal.sync()
                self.syncs_s.observe(trio.current_time() - begun_s)
            elif self._proposals.has_results:
                await trio.lowlevel.checkpoint()  # callers run first: the messages only carry the commit index
            if core.messages_after_sync:
                self._send_all(core.messages_after_sync)
            await self._transport.flush()

    def _send_all(self, messages: list[tuple[str, Message]]) -> None:
        for peer, message in messages:
            if type(message) is SnapshotChunk and message.offset == 0:
                self._host.log("sending database snapshot", peer=peer, index=message.index)
            self._transport.send(peer, message)
        messages.clear()

    async def _rewrite_when_compacted(self, journal: Journal) -> None:
        """Write a new journal file after each compaction. The driver uses the old one in the meantime."""
        while True:
            await self._compacted.park()
            await journal.rewrite()
            self._alarm.ring()

    def _take_turn(self, core: RaftCore) -> None:
        self._proposals.has_results = False
        while self._inbox:
            self._handle(core, *self._inbox.popleft())
        if self._room:
            self._room.unpark_all()
        if self._proposals.has_unsent:
            self._send_proposals(core)
        if self._new_reads:
            self._request_read_index(core)
        self.membership.before_tick()
        core.tick()
        self.membership.after_tick()
        if not core.is_newcomer and self._proposals.lacks_session:
            self._start_session(core)
        for token, index in core.take_reads():
            self._on_read_index(token, index)
        if self._confirmed_reads:
            self._finish_reads(core.applied_index)
        before = self._leadership[0]
        if self._set_leadership(core.leader, core.term, core.role):
            if not self._is_hardened and before is not None and not self._can_reach(before):
                self._proposals.take_unsent()  # etcd has sent them to the lost leader
            self._resend()

    def _handle(self, core: RaftCore, peer: str, message: Message | PeerEvent) -> None:
        if isinstance(message, PeerEvent):
            self._handle_peer_event(core, peer, message)
        elif isinstance(message, Forward):
            if core.is_leader:
                for request in message.requests:
                    core.propose(request)
            elif not self._is_hardened and core.leader is not None:
                self._transport.send(core.leader, message)
        elif isinstance(message, ReadRequest):
            core.read_index((peer, message.id))
        elif isinstance(message, ReadResponse):
            self._on_read_index(message.id, message.index)
        elif isinstance(message, ChangeRefused):
            self.membership.on_refusal(message)
        else:
            core.step(peer, message)

    def _handle_peer_event(self, core: RaftCore, peer: str, event: PeerEvent) -> None:
        is_leader = core.leader == peer
        if event is PeerEvent.CONNECTED:
            core.peer_connected(peer)
            if is_leader:
                self._resend()
        elif event is PeerEvent.DISCONNECTED:
            core.peer_disconnected(peer)
        elif event is PeerEvent.DIED:
            core.peer_died(peer)
        elif is_leader:
            self._resend_reads()

    # -- proposals -----------------------------------------------------------------------------------------

    def _send_proposals(self, core: RaftCore) -> None:
        """Pass new proposals to the leader."""
        leader = core.leader
        if leader is None or not (self._is_hardened or self._can_reach(leader)):
            return
        requests = self._proposals.take_unsent()
        if leader == self._name:
            for request in requests:
                core.propose(request)
        else:
            self._forward(leader, requests)

    def _can_reach(self, member: str) -> bool:
        return member == self._name or self._transport.is_connected(member)

    def _forward(self, leader: str, requests: list[bytes]) -> None:
        batch: list[bytes] = []
        size = 0
        for request in requests:
            batch.append(request)
            size += len(request)
            if size >= FORWARD_BYTES:
                self._transport.send(leader, Forward(batch))
                batch, size = [], 0
        if batch:
            self._transport.send(leader, Forward(batch))

    def _resend(self) -> None:
        """Send read requests again, because the leader may not have them. If hardened, also all pending proposals."""
        has_proposals = self._proposals.resend() if self._is_hardened else self._proposals.has_unsent
        self._resend_reads()
        if has_proposals:
            self._alarm.ring()

    def _start_session(self, core: RaftCore) -> None:
        """Begin a session as a new member. No pending proposal was applied before, so send them all again."""
        core.journal.set_incarnation(self._proposals.start_session(core.journal.incarnation))
        self._host.log("became a member", disk=core.journal.disk_id, founded=bool(core.journal.founders))
        self._proposals.resend()
        self._resend()

    # -- reads ---------------------------------------------------------------------------------------------

    def _request_read_index(self, core: RaftCore) -> None:
        leader = core.leader
        if leader is None:
            return
        self._last_read_request += 1
        self._requested_reads[self._last_read_request], self._new_reads = self._new_reads, []
        if leader == self._name:
            core.read_index(self._last_read_request)
        else:
            self._transport.send(leader, ReadRequest(self._last_read_request))

    def _resend_reads(self) -> None:
        """Request the read indexes again that have not arrived."""
        unanswered = [read for reads in self._requested_reads.values() for read in reads]
        self._requested_reads.clear()
        self._new_reads = unanswered + self._new_reads
        if self._new_reads:
            self._alarm.ring()

    def _on_read_index(self, token: object, index: int | None) -> None:
        """Use a confirmed read index (None: the leader was deposed), or send it to the peer that requested it.

        `token`: the number of our own request, or a peer and the number of its request.
        """
        if isinstance(token, tuple):
            if index is not None:
                self._transport.send(token[0], ReadResponse(token[1], index))
        elif isinstance(token, int) and index is not None:
            reads = self._requested_reads.pop(token, None)
            if reads:
                self._confirmed_reads.append((index, reads))

    def _finish_reads(self, applied_index: int) -> None:
        for index, reads in self._confirmed_reads:
            if index <= applied_index:
                for read in reads:
                    read.finish()
        self._confirmed_reads = [(index, reads) for index, reads in self._confirmed_reads if index > applied_index]

    # -- called by the transport ---------------------------------------------------------------------------

    def on_message(self, peer: str, message: Message) -> None:
        """Queue a message for the driver."""
        self._inbox.append((peer, message))
        self._alarm.ring()

    def on_event(self, peer: str, event: PeerEvent) -> None:
        """Queue a connection event, in order with the messages."""
        self._inbox.append((peer, event))
        self._alarm.ring()

    def has_room(self) -> bool:
        return len(self._inbox) < MAX_INBOX

    async def wait_room(self) -> None:
        while not self.has_room():
            await self._room.park()
