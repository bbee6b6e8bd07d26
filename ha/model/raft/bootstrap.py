"""How a member finds its cluster when it starts.

The disk decides, as in etcd: it holds the member's `Origin`, and the arguments matter only for an empty disk. That one
founds a cluster with its peers, or joins one and learns its name from them. Two repairs begin a new *history*, whose
members refuse those of the abandoned one:

* `found_cluster` replaces the disk by one that starts from a given state.
* `force_new_cluster` keeps the log and drops the other members. As in etcd, the entries that the member does not know
  to be committed are dropped first: a deposed leader has some that the cluster has replaced. After a crash the
  journal's commit index may lack the last commits, so they are dropped too. A journal without one keeps its log.
"""

from __future__ import annotations

import hashlib
from collections.abc import Awaitable, Callable, Mapping

import msgspec
import trio
from msgspec.structs import replace

from ha.model.raft.configuration import Configuration, Origin
from ha.model.raft.errors import JoinError
from ha.model.raft.interface import StateMachine
from ha.model.raft.journal import Journal, Snapshot
from ha.model.raft.reconfiguration import Configurations
from ha.model.raft.sessions import Proposals
from ha.model.raft.snapshots import pack, unpack
from ha.model.raft.state import ReplicatedState, configuration_in
from ha.world import Address, Host

ID_BITS = 62
_FIRST_SNAPSHOT = (2, 1)
"""Index and term. After the start of an empty log, so that a leader sends the state to an empty disk."""


def journal_path(directory: str) -> str:
    return f"{directory}/journal"


async def found_cluster(host: Host, origin: Origin, machine: StateMachine, *, directory: str = "raft") -> None:
    """Replace a stopped member's journal by that of a new cluster, whose first state is that of `machine`.

    Founders with the same state and the same configuration form a cluster. A majority of them is enough.
    """
    checksum = hashlib.sha256(msgspec.msgpack.encode([origin.configuration.cluster_id, origin.configuration.voters]))
    for part in machine.snapshot():
        checksum.update(part)
    history = int.from_bytes(checksum.digest()[:7]) + 1
    state = ReplicatedState(Proposals(origin.name, machine))
    state.digest = history & 0xFFFFFFFF
    snapshot = Snapshot(*_FIRST_SNAPSHOT, list(pack(state.snapshot())))
    disk_id = host.random.getrandbits(ID_BITS)
    await Journal.create(host.disk, journal_path(directory), replace(origin, history=history), snapshot, disk_id)


async def force_new_cluster(host: Host, journal: Journal) -> None:
    """Make this member the only one. Does nothing if it is already, or if its disk holds no log."""
    origin = journal.origin
    assert origin is not None
    configurations, snapshot = Configurations(journal, origin.configuration), journal.snapshot
    configurations.reload(None if snapshot is None else configuration_in(unpack(b"".join(snapshot.pieces))), 0)
    latest = configurations.latest
    others = tuple(server.name for server in latest.servers if server.name != origin.name)
    if not others or (journal.is_newcomer and journal.last_index == 1):
        return
    kept = max(journal.commit_index, journal.first_index if snapshot is None else snapshot.index)
    if journal.commit_index and kept < journal.last_index:
        host.log("discarding uncommitted entries", count=journal.last_index - kept)
        journal.truncate(kept + 1)
    server = latest.find(origin.name) or origin.configuration.find(origin.name)
    assert server is not None, "an origin contains its member"
    removed = tuple(name for name in (*latest.removed, *others) if name != origin.name)
    alone = Configuration((replace(server, suffrage="voter"),), latest.cluster_id, journal.last_index + 1, removed)
    journal.set_origin(Origin(origin.name, alone, history=host.random.getrandbits(ID_BITS) + 1))
    if journal.is_newcomer:
        journal.become_member({})
    await journal.sync()
    host.log("forcing a new cluster", removed=list(others), last_index=journal.last_index)


def with_addresses(origin: Origin, given: Configuration) -> Origin:
    """Let the arguments move the founders, as long as the log has no other configuration."""
    known = origin.configuration
    if known.index or known.voters != given.voters:
        return origin
    servers = tuple(replace(new, id=old.id) for old, new in zip(known.servers, given.servers, strict=True))
    return replace(origin, configuration=replace(known, servers=servers))


async def join(name: str, peers: Mapping[str, Address], ask: Callable[[Address], Awaitable[Origin | None]]) -> Origin:
    """Return the origin of the server that has this member's address in its peers' cluster. Raises JoinError."""
    address, found = str(peers[name]), list[Origin]()

    async def ask_peer(peer: Address) -> None:
        if (origin := await ask(peer)) is not None:
            found.append(origin)
            server = origin.configuration.find_address(address)
            if server is not None and not server.has_started:
                nursery.cancel_scope.cancel()

    async with trio.open_nursery() as nursery:
        for peer in sorted(peers.keys() - {name}):
            nursery.start_soon(ask_peer, peers[peer])
    if not found:
        raise JoinError("cannot fetch cluster info from peer urls: no peer responded")
    newest = max(found, key=lambda origin: (origin.has_changed, origin.configuration.index))
    server = newest.configuration.find_address(address)
    members = sorted(server.address for server in newest.configuration.servers)
    if server is None:
        raise JoinError(f"error validating peerURLs: {address} is not one of the members {members}; add it first")
    if not server.has_started and len(members) != len(peers):
        raise JoinError(f"error validating peerURLs: member count is unequal: the members are {members}")
    return replace(newest, name=server.name)
