"""The fields ``etcd`` and ``load_balancer`` of a topology."""

from __future__ import annotations

from typing import Annotated, TypeAlias

import msgspec
from msgspec import Meta

from ha.spec.vocabulary import Engine, EtcdTopology, LoadBalancerEngine, Reads

Quota: TypeAlias = Annotated[
    int,
    Meta(
        ge=1 << 16,
        le=1 << 40,
        description="The largest size of a member's database in bytes, like etcd's `--quota-backend-bytes`. A member "
        "that reaches it raises the alarm NOSPACE, and all members refuse to write.",
    ),
]


class EtcdSettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Values of the store that an experiment needs. They replace those of the topology."""

    quota_bytes: Quota = msgspec.field(name="quota")


class Etcd(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Where the store runs, and what implements it."""

    topology: Annotated[
        EtcdTopology,
        Meta(description="stacked: a member on every control-plane node. external: members on nodes of role etcd."),
    ] = "stacked"
    engine: Annotated[
        Engine,
        Meta(
            description="pysyncobj: our own members. pysyncobj-stock: the unmodified library, which loses writes. "
            "etcd: the real etcd, in the real world only."
        ),
    ] = "pysyncobj"
    binary: Annotated[
        Annotated[str, Meta(min_length=1)] | None,
        Meta(
            description="engine etcd: path of the executable, relative to this file. Default: that of "
            "`ha install`, else `etcd` on the PATH, else that of the extra `etcd`."
        ),
    ] = None
    reads: Annotated[
        Reads,
        Meta(
            description="How reads are made linearizable. engine: by the method of the engine, which is ReadIndex. "
            "pysyncobj-stock has none, so its reads are stale. log: by a no-op command through the log, as in etcd 2."
        ),
    ] = "engine"
    snapshot_count: Annotated[
        int, Meta(ge=1, le=1_000_000, description="Log entries between two snapshots, like etcd's flag of this name.")
    ] = 10_000
    quota_bytes: Quota = msgspec.field(name="quota", default=2 << 30)
    strict_reconfig_check: Annotated[
        bool, Meta(description="Refuse a change of the members that would cost the quorum, like etcd's flag.")
    ] = True


class LoadBalancer(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The load balancer in front of the API servers."""

    engine: Annotated[
        LoadBalancerEngine,
        Meta(description="embedded: our own. haproxy: the real HAProxy, in the real world only."),
    ] = "embedded"
    binary: Annotated[
        Annotated[str, Meta(min_length=1)] | None,
        Meta(
            description="engine haproxy: path of the executable, relative to this file. Default: `haproxy` on the PATH "
            "or in /usr/sbin."
        ),
    ] = None
