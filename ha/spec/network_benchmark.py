"""The Benchmark with ``measure: network``: the cost and the accuracy of the network of namespaces."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated

from msgspec import Meta, field

from ha.spec.benchmarks import Benchmark
from ha.spec.problems import Report, report_duplicates
from ha.spec.vocabulary import Period


class NetworkBenchmark(Benchmark, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Time to set up the network of namespaces, the request rate of a healthy link, and the delay and the loss that a
    receiver sees. The reference of the request rate is loopback.
    """

    nodes: Annotated[int, Meta(ge=2, le=60, description="The number of nodes to set up.")] = 5
    connections: Annotated[
        list[Annotated[int, Meta(ge=1, le=256)]],
        Meta(min_length=1, description="The loads of the healthy link: concurrent connections, each in a closed loop."),
    ] = field(default_factory=lambda: [1])
    duration_s: Annotated[
        Period, Meta(description="Duration of each load on each network, and of the delay, in each round.")
    ] = field(name="duration", default=1.0)
    delay_s: Annotated[Period, Meta(description="The delay to inject.")] = field(name="delay", default=0.01)
    loss: Annotated[float, Meta(gt=0, le=1, description="The share of packets to drop.")] = 0.1
    packets: Annotated[int, Meta(ge=100, le=10_000_000, description="Packets to send under loss, in each round.")] = (
        100_000
    )
    set_up_at_most_s: Annotated[Period | None, Meta(description="Target: the time to set up the nodes.")] = field(
        name="set_up_at_most", default=None
    )
    rate_at_least: Annotated[
        Annotated[float, Meta(gt=0)] | None,
        Meta(description="Target: the request rate of a healthy link, as a multiple of that of loopback."),
    ] = None
    error_at_most: Annotated[
        Annotated[float, Meta(gt=0, le=1)] | None,
        Meta(description="Target: the error of the delay and of the loss, as a share of what was injected."),
    ] = None

    def check(self, present: Mapping[str, int], report: Report) -> None:  # noqa: ARG002  (see Benchmark)
        report_duplicates([str(count) for count in self.connections], "connections", "load", report)
