"""The driver's half of membership changes: callers that wait for one, the transport's peers, and leaving.

A request goes to the leader once, as in etcd. Its caller gets the result when this member applies the configuration
that names the request, or when the leader refuses it. If the leader is lost in between, the caller times out.

A member that learns of its own removal, from the log or from a peer's refusal, stops one election timeout later. Until
then it can respond to the client that removed it.
"""

from __future__ import annotations

from typing import NoReturn, cast

import trio
from msgspec.structs import replace

from ha.model.raft.bootstrap import ID_BITS
from ha.model.raft.configuration import Change, Configuration, Origin
from ha.model.raft.core import RaftCore
from ha.model.raft.errors import ChangeRefusedError, OutcomeUnknownError, RejoinError, RemovedError
from ha.model.raft.messages import ChangeRefused, ChangeRequest
from ha.model.raft.transport import PeerTransport
from ha.model.raft.waiting import Alarm, Pending, Timeouts
from ha.world import Address, Random


class Membership:
    """The members of the cluster, as one running member sees them."""

    def __init__(
        self,
        core: RaftCore,
        origin: Origin,
        transport: PeerTransport,
        alarm: Alarm,
        timeouts: Timeouts,
        random: Random,
    ) -> None:
        self.origin = replace(origin, configuration=core.configurations.applied)
        """This member, with the configuration that it has applied."""
        self.must_rejoin = False
        """Whether its disk was empty, and the arguments do not describe the cluster of its peers."""
        self._core, self._transport = core, transport
        self._alarm, self._timeouts, self._random = alarm, timeouts, random
        self._is_from_arguments = not origin.has_changed
        self._calls: dict[int, Pending] = {}
        self._unsent: list[ChangeRequest] = []
        self._connected_for: Configuration | None = None
        """The latest configuration when the transport's peers were set. None: set them again."""
        self._is_stale = False
        self._must_leave = trio.Event()
        transport.handshake.on_origin = self._on_origin
        core.on_configuration_applied = self._on_applied
        self._follow_configuration()
        self._on_committed(self.origin.configuration)

    async def change(self, change: Change) -> Configuration:
        """Return the configuration after the change, once it is committed.

        Raises ChangeRefusedError (definite), RequestTimeoutError or OutcomeUnknownError.
        """
        request = ChangeRequest(self._random.getrandbits(ID_BITS) + 1, change)
        call = self._calls[request.id] = Pending(self._timeouts.deadline())
        self._unsent.append(request)
        self._alarm.ring()
        try:
            return cast(Configuration, await self._timeouts.wait(call))
        finally:
            del self._calls[request.id]

    def connected_s(self, peer: str) -> float | None:
        """Return how long this member has been connected to a peer without a break. None: it is not."""
        return self._transport.connected_s(peer)

    async def run(self, linger_s: float) -> NoReturn:
        """Wait until this member must leave. Raises RemovedError or RejoinError."""
        await self._must_leave.wait()
        if self.must_rejoin:
            raise RejoinError("the cluster has changed: this member must join it again")
        await trio.sleep(linger_s)
        raise RemovedError("the member has been permanently removed from the cluster")

    # -- called by the driver ------------------------------------------------------------------------------

    def before_tick(self) -> None:
        """Pass requests to the leader."""
        core = self._core
        if self._is_stale:
            self._follow_configuration()
        leader = core.leader
        if not self._unsent or leader is None or core.is_newcomer:
            return
        if leader == core.name or self._transport.is_connected(leader):
            requests, self._unsent = [request for request in self._unsent if request.id in self._calls], []
            for request in requests:
                if leader == core.name:
                    core.step(leader, request)
                else:
                    self._transport.send(leader, request)

    def after_tick(self) -> None:
        core = self._core
        while core.changes.refusals:
            peer, refusal = core.changes.refusals.pop(0)
            if peer == core.name:
                self.on_refusal(refusal)
            else:
                self._transport.send(peer, refusal)
        self._is_stale = self._connected_for is not core.configurations.latest
        if self._is_stale or (self._unsent and core.is_leader):
            self._alarm.ring()

    def on_refusal(self, refusal: ChangeRefused) -> None:
        if (call := self._calls.get(refusal.id)) is not None:
            call.fail(ChangeRefusedError(refusal.objection))

    def close(self) -> None:
        for call in self._calls.values():
            call.fail(OutcomeUnknownError("the member stopped before the change was applied here"))

    def _follow_configuration(self) -> None:
        """Set the transport's peers. This waits one turn, so that a removed peer is sent its last messages."""
        configurations = self._core.configurations
        self._connected_for = configurations.latest
        addresses = {name: Address.parse(address) for name, address in configurations.addresses.items()}
        self._transport.set_peers(self.origin, addresses)

    def _on_applied(self, configuration: Configuration) -> None:
        self.origin, self._connected_for = replace(self.origin, configuration=configuration), None
        self._on_committed(configuration)

    def _on_committed(self, configuration: Configuration) -> None:
        if (call := self._calls.get(configuration.request)) is not None:
            call.finish(configuration)
        if self.origin.name in configuration.removed:
            self._must_leave.set()

    def _on_origin(self, theirs: Origin) -> None:
        """Learn from a handshake that this member was removed, or that its empty disk has a wrong origin."""
        ours, configuration = self.origin, theirs.configuration
        if self._core.is_newcomer and theirs.has_changed and (own := ours.configuration.find(ours.name)) is not None:
            server = configuration.find_address(own.address)
            is_replaced = ours.name in configuration.removed
            if server is not None and (is_replaced or (self._is_from_arguments and server.has_started)):
                self.must_rejoin = True
                self._must_leave.set()
        if configuration.cluster_id == ours.configuration.cluster_id:
            self._on_committed(configuration)
