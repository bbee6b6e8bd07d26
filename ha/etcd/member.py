"""The process of one etcd member: a replica of the log, the store on top of it, and its two APIs in front.

The client port serves gRPC and the JSON gateway. The first bytes of a connection tell them apart, as in etcd.

`serve` assembles and runs them, and reports that it has started when clients can connect. The store is in memory; only
the log is on disk, managed by `ha.raft`. The process ends with an exception if its disk fails or its journal is
damaged, because such a member cannot keep its promises.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from hashlib import sha1
from math import ceil
from typing import Literal

import msgspec
import trio

from ha import grpc, http
from ha.etcd import REFUSED, SERVING
from ha.etcd.api import Member
from ha.etcd.data_directory import JOURNAL_DIRECTORY, migrate, read_defragmented
from ha.etcd.gateway import Gateway, Timing
from ha.etcd.machine import EtcdMachine
from ha.etcd.quota import DEFAULT_QUOTA_BYTES, Space
from ha.etcd.rpc import Rpc
from ha.etcd.service import EtcdService, Reads
from ha.etcd.watch import WatchHub
from ha.etcd.wire import Encoder
from ha.raft import ENGINES, MAX_COMMAND_BYTES, Engine, JournalCorruptError, Replica
from ha.world import Address, Credentials, Host, url, with_tls

_MESSAGE_BYTES = MAX_COMMAND_BYTES + (512 << 10)
"""Largest gRPC message, as in etcd. A slightly too large command gets the error of the log."""


class Config(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """One member of a static cluster. Addresses are ``"ip:port"``. `members` and `client_urls` contain all members."""

    name: str
    members: dict[str, str]
    """Name → peer address."""
    client_urls: dict[str, str]
    """Name → client address. The member listens on the port in its entry."""
    cluster_token: str = "etcd-cluster"  # noqa: S105  (an identifier, not a secret)
    tls: Credentials | None = None
    """For clients and peers, which all need a certificate. None: no TLS."""
    heartbeat_s: float = 0.1
    election_s: float = 1.0
    engine: str = "pysyncobj"
    reads: Reads = "engine"
    snapshot_every: int = 10_000
    """Minimum number of log entries between snapshots. A large state is written less often."""
    quota_bytes: int = DEFAULT_QUOTA_BYTES
    progress_s: float = 1.0
    """Period of progress notifications of a watch without events."""
    request_timeout_s: float | None = None
    """How long a request may wait for consensus. None: 5 s and two election timeouts, as in etcd."""
    is_hardened: bool = True
    """False: react to failures as etcd 3.5 does (`ha.raft.replica`). Only for the engine ``pysyncobj``."""
    initial_cluster_state: Literal["new", "existing"] = "new"
    """What an empty disk means. ``existing``: the member was added to a running cluster, and `members` lists it all."""
    force_new_cluster: bool = False
    """At each start, keep what is committed and remove all other members."""
    strict_reconfig_check: bool = True
    """Refuse a change of the membership that would cost the quorum."""


async def serve(host: Host, config: Config, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    """Run a member until cancelled. Raises OSError, `ha.raft.JournalCorruptError`, ValueError (invalid config)."""
    await migrate(host.disk)
    machine = EtcdMachine(Space(config.quota_bytes, read_defragmented(host.disk)))
    timing = Timing(
        election_s=config.election_s,
        progress_s=config.progress_s,
        request_timeout_s=config.request_timeout_s or 5 + 2 * config.election_s,
    )
    replica = _engine(host, config, machine, timing)
    service = EtcdService(
        replica,
        machine,
        random=host.random,
        election_s=timing.election_s,
        lease_ttl_min_s=ceil(1.5 * timing.election_s),
        request_timeout_s=timing.request_timeout_s,
        reads=config.reads,
        is_hardened=config.is_hardened,
        member_id=member_id(url(config.members[config.name], config.tls), config.cluster_token),
    )
    gateway = _gateway(host, config, service, WatchHub(machine), timing)
    async with trio.open_nursery() as nursery:
        try:
            await nursery.start(replica.run)
        except JournalCorruptError as error:
            host.log(REFUSED, error=str(error))
            raise
        await nursery.start(service.run)
        listener = await host.net.listen(Address.parse(config.client_urls[config.name]).port, tls=config.tls)
        rpc = grpc.server(Rpc(service, gateway).methods, message_bytes=_MESSAGE_BYTES, log=host.log)
        serve_http = partial(http.serve, http2=rpc, log=host.log, wall_clock=host.wall_clock)
        await nursery.start(serve_http, listener, gateway.handle)
        host.log(SERVING, address=config.client_urls[config.name])
        task_status.started()


def _engine(host: Host, config: Config, machine: EtcdMachine, timing: Timing) -> Engine:
    peers = {name: Address.parse(address) for name, address in config.members.items()}
    if not config.is_hardened and ENGINES[config.engine] is not Replica:
        raise ValueError(f"the engine {config.engine} cannot behave as etcd: use pysyncobj")
    engine = ENGINES[config.engine] if config.is_hardened else partial(Replica, is_hardened=False)
    return engine(
        host,
        name=config.name,
        peers=peers,
        machine=machine,
        heartbeat_s=config.heartbeat_s,
        election_s=config.election_s,
        cluster_token=config.cluster_token,
        tls=config.tls,
        directory=JOURNAL_DIRECTORY,
        peer_port=peers[config.name].port,
        snapshot_every=config.snapshot_every,
        request_timeout_s=timing.request_timeout_s,
    )


def _gateway(host: Host, config: Config, service: EtcdService, hub: WatchHub, timing: Timing) -> Gateway:
    ids = {name: member_id(url(address, config.tls), config.cluster_token) for name, address in config.members.items()}
    members = {
        name: Member(ids[name], name, [url(address, config.tls)], [url(config.client_urls[name], config.tls)])
        for name, address in sorted(config.members.items())
    }
    others = {
        name: http.Client(with_tls(host.net, config.tls), Address.parse(address))
        for name, address in config.client_urls.items()
        if name != config.name
    }
    encoder = Encoder(cluster_id(ids.values()), ids[config.name])
    return Gateway(host, service, hub, encoder, members, others, timing)


def member_id(peer_url: str, cluster_token: str) -> int:
    """Return the 64-bit id of a member, computed as etcd does for a static initial cluster.

    It depends only on the peer URL and the cluster token. So every member knows all ids, also after a restart.
    """
    return _first_8_bytes(f"{peer_url}{cluster_token}".encode())


def cluster_id(member_ids: Iterable[int]) -> int:
    return _first_8_bytes(b"".join(member.to_bytes(8, "big") for member in sorted(member_ids)))


def _first_8_bytes(data: bytes) -> int:
    return int.from_bytes(sha1(data, usedforsecurity=False).digest()[:8], "big")
