"""The Benchmark with ``measure: store-throughput``."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Literal, TypeAlias

import msgspec
from msgspec import Meta, field

from ha.spec.benchmarks import REFERENCE, Factor, TimedBenchmark, check_store_alone
from ha.spec.problems import Report, report_duplicates
from ha.spec.vocabulary import Period

StoreOperation: TypeAlias = Literal["put", "read", "serializable-read"]


class ThroughputCase(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """What clients request, and how many there are."""

    operation: Annotated[
        StoreOperation,
        Meta(description="put: write a value. read: a linearizable read. serializable-read: a read that may be stale."),
    ]
    clients: Annotated[int, Meta(ge=1, le=1024, description="Concurrent clients, each in a closed loop.")]
    ask: Annotated[
        Literal["leader", "all"],
        Meta(description="The members that clients use: the leader, which saves a hop, or all of them equally."),
    ] = "leader"
    cores: Annotated[
        Literal["quiet", "busy"], Meta(description="busy: one endless computation per core competes with the store.")
    ] = "quiet"
    at_least: Annotated[
        Factor | None, Meta(description="Target: our throughput, as a multiple of that of the real etcd.")
    ] = None

    @property
    def title(self) -> str:
        members = ", all members" if self.ask == "all" else ""
        return f"{self.clients} x {self.operation}{members}" + (", busy" if self.cores == "busy" else "")


class StoreThroughput(TimedBenchmark, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Requests per second of a store, compared with the real etcd on the same machine. Both have the same topology and
    clients, and both sync every write.
    """

    topology: Annotated[str, Meta(description=f"Nodes of role etcd only. {REFERENCE}")]
    ours: Annotated[
        Literal["embedded", "intercepted"],
        Meta(description="What is compared. intercepted: the real etcd, ready for a power cut."),
    ] = "embedded"
    cases: Annotated[list[ThroughputCase], Meta(min_length=1, description="The loads.")]
    duration_s: Annotated[Period, Meta(description="Duration of each case, in each round, for each store and API.")] = (
        field(name="duration", default=2.0)
    )
    value_bytes: Annotated[int, Meta(ge=1, le=1_000_000, description="The size of each value.")] = 1024
    keys: Annotated[int, Meta(ge=1, le=100_000, description="The number of keys, all written in advance.")] = 1000

    def check(self, present: Mapping[str, int], report: Report) -> None:  # noqa: ARG002  (see Benchmark)
        check_store_alone(self.shape, "topology", report)
        report_duplicates([case.title for case in self.cases], "cases", "case", report)
