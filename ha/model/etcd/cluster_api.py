"""etcd's API for the membership and the leader, as routes of the JSON gateway, with etcd's strict checks.

The member that receives a request checks it against its own view, as etcd 3.5 does (``mayAddMember``,
``mayRemoveMember``, ``mayPromoteMember``). Enough of the voters must have started to form the new majority. And it must
have been connected for a while to all voters (to add a member), or to a majority of the others (to remove one that is
up). The leader then checks the change against the latest configuration (`ha.model.raft.configuration`).

In `ha.model.raft`, a founder has its own name. A member that was added has its id, in hexadecimal, and publishes its
name when it first runs.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from hashlib import sha1
from ipaddress import IPv4Address
from typing import TypeVar

import msgspec
import trio

from ha.http import Client, Request, Response
from ha.model.etcd import errors
from ha.model.etcd.api import (
    EmptyRequest,
    GrpcStatus,
    MemberAddRequest,
    MemberRequest,
    MemberUpdateRequest,
    MoveLeaderRequest,
    RangeRequest,
)
from ha.model.etcd.errors import error_of
from ha.model.etcd.wire import Encoder, MalformedError, decode
from ha.model.raft import (
    Change,
    ChangeRefusedError,
    Configuration,
    Engine,
    Objection,
    Origin,
    RaftError,
    Replica,
    Server,
)
from ha.world import Address, Credentials, Host, with_tls

HEALTH_ELECTIONS = 5
"""etcd's ``HealthInterval`` of 5 s, in election timeouts, so that it shrinks with the timings."""
_STATIC = GrpcStatus(errors.UNIMPLEMENTED, "the engine pysyncobj-stock cannot change its members or move its leader")
_ONE_URL = GrpcStatus(errors.UNIMPLEMENTED, "a member of the embedded store has one peer URL")
_OBJECTIONS: Mapping[Objection, GrpcStatus] = {
    "not found": errors.MEMBER_NOT_FOUND,
    "name exists": errors.MEMBER_EXISTS,
    "address exists": errors.PEER_URL_EXISTS,
    "too many learners": errors.TOO_MANY_LEARNERS,
    "not a learner": errors.NOT_A_LEARNER,
    "not in sync": errors.LEARNER_NOT_READY,
    "last voter": errors.NOT_ENOUGH_STARTED,
}
_RequestT = TypeVar("_RequestT")


def member_id(peer_url: str, cluster_token: str) -> int:
    """Return the 64-bit id of a founder, computed as etcd does. So all founders know each other's."""
    return _first_8_bytes(f"{peer_url}{cluster_token}".encode())


def founders(servers: Sequence[Server]) -> Configuration:
    """Return the first configuration of a cluster, with the cluster ID that etcd computes."""
    cluster_id = _first_8_bytes(b"".join(sorted(server.id.to_bytes(8, "big") for server in servers)))
    return Configuration(tuple(sorted(servers, key=lambda server: server.name)), cluster_id)


def _first_8_bytes(data: bytes) -> int:
    return int.from_bytes(sha1(data, usedforsecurity=False).digest()[:8], "big")


class ClusterApi:
    """The members, as one member knows them. `origin` is what it knew when it started."""

    def __init__(
        self, host: Host, engine: Engine, origin: Origin, *, tls: Credentials | None, election_s: float, is_strict: bool
    ) -> None:
        self._host, self._engine, self._origin, self._tls = host, engine, origin, tls
        self._replica = engine if isinstance(engine, Replica) else None
        self._election_s, self._is_strict = election_s, is_strict
        self._clients: dict[str, Client] = {}
        self._is_voter = False
        self.encoder = Encoder(origin.configuration.cluster_id, self.id_of(origin.name))
        self.routes: dict[str, Callable[[Request], Awaitable[Response]]] = {
            "/v3/cluster/member/list": self._list,
            "/v3/cluster/member/add": self._add,
            "/v3/cluster/member/remove": self._remove,
            "/v3/cluster/member/promote": self._promote,
            "/v3/cluster/member/update": self._update,
            "/v3/maintenance/transfer-leadership": self._move_leader,
        }

    @property
    def _configuration(self) -> Configuration:
        return (self._origin if self._replica is None else self._replica.membership.origin).configuration

    def id_of(self, name: str) -> int:
        """Return the id of a server of `ha.model.raft`. 0: a founder that was removed before this member started."""
        server = self._configuration.find(name) or self._origin.configuration.find(name)
        if server is not None:
            return server.id
        return 0 if name.strip("0123456789abcdef") else int(name, 16)

    def client_of(self, name: str) -> Client | None:
        """Return a client of another member, if its address is known."""
        server = self._configuration.find(name)
        if server is None or name == self._origin.name or not server.client_url:
            return None
        if server.client_url not in self._clients:
            address = Address.parse(server.client_url.partition("://")[2])
            self._clients[server.client_url] = Client(with_tls(self._host.net, self._tls), address)
        return self._clients[server.client_url]

    @property
    def is_learner(self) -> bool:
        if not self._is_voter:  # a voter never becomes a learner
            server = self._configuration.find(self._origin.name)
            self._is_voter = server is not None and server.suffrage != "learner"
        return not self._is_voter

    def reject_on_learner(self, request: object = None) -> None:
        """Raise EtcdError on a learner, unless the request is a serializable read."""
        if self.is_learner and not (isinstance(request, RangeRequest) and request.serializable):
            raise error_of(errors.NOT_FOR_LEARNER)

    async def publish(self, name: str, client_url: str) -> None:
        """Enter this member's name and client URL in the member list, unless they are there."""
        while self._replica is not None and (server := self._configuration.find(self._origin.name)) is not None:
            if (server.label, server.client_url) == (name, client_url):
                return
            with trio.move_on_after(2 * self._election_s):
                try:
                    change = Change("publish", Server(server.name, label=name, client_url=client_url))
                    await self._replica.membership.change(change)
                except RaftError as error:
                    self._host.log("failed to publish local member to cluster through raft", error=str(error))
                    await trio.sleep_forever()  # until the next attempt

    # Routes

    async def _list(self, request: Request) -> Response:
        decode(EmptyRequest, request.body)
        return self._respond(self._configuration)

    async def _add(self, request: Request) -> Response:
        self._changeable()
        add = _decode(MemberAddRequest, request)
        address, new_id = _peer_address(add.peer_urls), self._host.random.getrandbits(64) or 1
        server = Server(f"{new_id:x}", address, "learner" if add.is_learner else "voter", new_id, add.peer_urls[0])
        voters = self._voters()
        if not add.is_learner and len(voters) > 1:  # a single member could never grow otherwise
            self._require_started([*voters, server])
        if self._is_strict and not all(map(self._is_healthy, voters)):
            raise error_of(errors.UNHEALTHY)
        return self._respond(await self._change(Change("add", server)), member=_describe(server))

    async def _remove(self, request: Request) -> Response:
        connected_s = self._changeable().membership.connected_s
        server = self._find(_decode(MemberRequest, request).id)
        if server.suffrage != "learner":
            voters = self._voters()
            self._require_started([voter for voter in voters if voter != server])
            is_up = server.name == self._origin.name or connected_s(server.name) is not None
            active = sum(map(self._is_healthy, voters))
            if self._is_strict and is_up and active - 1 < 1 + (len(voters) - 1) // 2:
                raise error_of(errors.UNHEALTHY)
        return self._respond(await self._change(Change("remove", server)))

    async def _promote(self, request: Request) -> Response:
        self._changeable()
        server = self._find(_decode(MemberRequest, request).id)
        if server.suffrage != "learner":
            raise error_of(errors.NOT_A_LEARNER)
        if not server.has_started:
            raise error_of(errors.LEARNER_NOT_READY)
        self._require_started([*self._voters(), server])
        return self._respond(await self._change(Change("promote", server)))

    async def _update(self, request: Request) -> Response:
        self._changeable()
        update = _decode(MemberUpdateRequest, request)
        address = _peer_address(update.peer_urls)
        server = Server(self._find(update.id).name, address, peer_url=update.peer_urls[0])
        return self._respond(await self._change(Change("update", server)))

    async def _move_leader(self, request: Request) -> Response:
        replica, target_id = self._changeable(), _decode(MoveLeaderRequest, request).target_id
        if replica.status.role != "leader":
            raise error_of(errors.NOT_LEADER)
        successor = next((voter for voter in self._voters() if voter.id == target_id), None)
        if successor is None:
            raise error_of(errors.BAD_TRANSFEREE)
        try:
            await replica.transfer_leadership(successor.name)
        except RaftError as error:
            raise error_of(errors.TRANSFER_TIMEOUT) from error
        return Response(200, b"{}")

    # Checks

    def _changeable(self) -> Replica:
        if self._replica is None:
            raise error_of(_STATIC)
        return self._replica

    def _find(self, server_id: int) -> Server:
        for server in self._configuration.servers:
            if server.id == server_id:
                return server
        raise error_of(errors.MEMBER_NOT_FOUND)

    def _voters(self) -> list[Server]:
        return [server for server in self._configuration.servers if server.suffrage != "learner"]

    def _require_started(self, voters: Sequence[Server]) -> None:
        """Refuse a change if the members that have ever started are no majority of the new voters."""
        if self._is_strict and 2 * sum(voter.has_started for voter in voters) <= len(voters):
            raise error_of(errors.NOT_ENOUGH_STARTED)

    def _is_healthy(self, server: Server) -> bool:
        connected_s = self._changeable().membership.connected_s(server.name) or 0.0
        return server.name == self._origin.name or connected_s >= HEALTH_ELECTIONS * self._election_s

    async def _change(self, change: Change) -> Configuration:
        try:
            return await self._changeable().membership.change(change)
        except ChangeRefusedError as error:
            raise error_of(_OBJECTIONS[error.objection]) from error
        except RaftError as error:
            raise error_of(errors.TIMEOUT) from error

    def _respond(self, configuration: Configuration, **fields: object) -> Response:
        fields["members"] = [_describe(server) for server in configuration.servers]
        return Response(200, self.encoder.other(0, self._engine.term, fields))


def _describe(server: Server) -> dict[str, object]:
    fields = {
        "ID": str(server.id),
        "name": server.label,
        "peerURLs": [server.peer_url],
        "clientURLs": [server.client_url] if server.client_url else [],
        "isLearner": server.suffrage == "learner",
    }
    return {name: value for name, value in fields.items() if value}


def _peer_address(urls: Sequence[str]) -> str:
    """Return ``ip:port``. Raises EtcdError."""
    if len(urls) > 1:
        raise error_of(_ONE_URL)
    scheme, _, rest = "".join(urls).partition("://")
    try:
        address = Address.parse(rest)
        IPv4Address(address.ip)
    except ValueError as error:
        raise error_of(errors.BAD_MEMBER_URLS) from error
    if scheme not in ("http", "https"):
        raise error_of(errors.BAD_MEMBER_URLS)
    return str(address)


def _decode(kind: type[_RequestT], request: Request) -> _RequestT:
    """The fields of these requests have camelCase names, which `ha.model.etcd.wire.decode` would convert."""
    try:
        return msgspec.json.decode(request.body or b"{}", type=kind, strict=False)
    except msgspec.MsgspecError as error:
        raise MalformedError(str(error)) from error
