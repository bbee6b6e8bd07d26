"""Which servers form the cluster, and how that changes (thesis, chapter 4). Pure data and rules.

A *configuration* lists the servers. A change adds, removes, promotes or updates one of them, so a majority of the old
configuration always overlaps a majority of the new one (4.1). The leader appends the whole new configuration to the
log. Each server uses the latest one in its log, committed or not, and falls back if that entry is truncated.

The leader appends a change only when the previous one is committed, and when it has committed an entry of its own
term. The thesis lacks the second rule (Ongaro, "bug in single-server membership changes", raft-dev, 2015). Without it,
two leaders can each change the same configuration, and their majorities need not overlap.

A *learner* receives the log, but neither campaigns nor counts (4.2.1). A new voter is added in two changes: it is
*joining*, which is a learner, and then the leader promotes it at once. So the old majority commits the first change,
and its caller gets a response although the new server has not started. From then on the cluster needs the larger
majority. That is what etcd's users see; etcd gets there by using a configuration only once it is applied.

A name is never used again. A server that returns after its removal is another server, with another name.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal, TypeAlias

import msgspec
from msgspec.structs import replace

CONFIGURATION = b"\x7e"
"""The first byte of the command; PySyncObj uses smaller ones."""
MAX_LEARNERS = 1
"""As in etcd 3.5."""

Suffrage: TypeAlias = Literal["voter", "joining", "learner"]
Objection: TypeAlias = Literal[
    "not found", "name exists", "address exists", "too many learners", "not a learner", "not in sync", "last voter"
]
"""Why a leader refuses a change."""


class Server(msgspec.Struct, frozen=True):
    """One server. Consensus uses the first three fields, and keeps the others for its caller."""

    name: str
    address: str = ""
    """``ip:port``"""
    suffrage: Suffrage = "voter"
    id: int = 0
    peer_url: str = ""
    label: str = ""
    """The name for people, which a server publishes when it first runs."""
    client_url: str = ""

    @property
    def has_started(self) -> bool:
        return bool(self.label)


class Change(msgspec.Struct, frozen=True):
    """``update`` takes address and peer URL from `server`; ``publish`` takes label and client URL."""

    kind: Literal["add", "remove", "promote", "update", "publish"]
    server: Server


class Configuration(msgspec.Struct, frozen=True):
    """The servers from the entry `index` on. 0: those that founded the cluster."""

    servers: tuple[Server, ...]
    cluster_id: int = 0
    index: int = 0
    removed: tuple[str, ...] = ()
    request: int = 0
    """Identifies the request that led to it."""

    @classmethod
    def of(cls, addresses: Mapping[str, object]) -> Configuration:
        """Return the configuration of founders with these names and addresses."""
        return cls(tuple(Server(name, str(addresses[name]), label=name) for name in sorted(addresses)))

    @property
    def voters(self) -> list[str]:
        return [server.name for server in self.servers if server.suffrage == "voter"]

    def find(self, name: str) -> Server | None:
        return next((server for server in self.servers if server.name == name), None)

    def find_address(self, address: str) -> Server | None:
        return next((server for server in self.servers if server.address == address), None)

    def objection(self, change: Change) -> Objection | None:
        """Return why the change is invalid, or None."""
        kind, new = change.kind, change.server
        old = self.find(new.name)
        if kind == "add" and (old is not None or new.name in self.removed):
            return "name exists"
        if kind != "add" and old is None:
            return "not found"
        if kind in ("add", "update") and self.find_address(new.address) not in (None, old):
            return "address exists"
        learners = sum(server.suffrage == "learner" for server in self.servers)
        if kind == "add" and new.suffrage == "learner" and learners >= MAX_LEARNERS:
            return "too many learners"
        if kind == "promote" and new.name in self.voters:
            return "not a learner"
        return "last voter" if kind == "remove" and self.voters == [new.name] else None

    def changed(self, change: Change, *, index: int, request: int = 0) -> Configuration:
        """Return the configuration after a valid change."""
        new, removed = change.server, self.removed
        servers = {server.name: server for server in self.servers}
        match change.kind:
            case "add":
                servers[new.name] = new if new.suffrage == "learner" else replace(new, suffrage="joining")
            case "remove":
                removed += (servers.pop(new.name).name,)
            case "promote":
                servers[new.name] = replace(servers[new.name], suffrage="voter")
            case "update":
                servers[new.name] = replace(servers[new.name], address=new.address, peer_url=new.peer_url)
            case "publish":
                servers[new.name] = replace(servers[new.name], label=new.label, client_url=new.client_url)
        return Configuration(tuple(servers.values()), self.cluster_id, index, removed, request)


class Origin(msgspec.Struct, frozen=True):
    """Who a server is, and a committed configuration of its cluster. Entries with earlier ones have no effect."""

    name: str
    configuration: Configuration
    history: int = 0
    """Not 0 after a restore or a forced new cluster. Servers of different histories refuse each other."""

    @property
    def has_changed(self) -> bool:
        """Whether the cluster is no longer the one that its founders' arguments describe."""
        return bool(self.history or self.configuration.index)


def encode_configuration(configuration: Configuration) -> bytes:
    return CONFIGURATION + msgspec.msgpack.encode(configuration)


def decode_configuration(command: bytes) -> Configuration:
    return msgspec.msgpack.decode(command[1:], type=Configuration)
