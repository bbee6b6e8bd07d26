"""The Benchmark with ``measure: scale``: many nodes and Pods on one control plane."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated

import msgspec
from msgspec import Meta, field

from ha.spec.benchmarks import TimedBenchmark, check_control_plane
from ha.spec.problems import Report, report_duplicates
from ha.spec.vocabulary import Period

PODS_PER_NODE = 110
"""The kubelet's default."""


class ScaleCase(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The size of a cluster."""

    nodes: Annotated[int, Meta(ge=1, le=5000, description="The number of nodes.")]
    pods: Annotated[int, Meta(ge=1, le=150_000, description="The number of Pods, in Deployments of 100.")]

    @property
    def title(self) -> str:
        return f"{self.pods:,} Pods on {self.nodes:,} nodes"


class Scale(TimedBenchmark, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """How long a control plane takes to start many Pods on many nodes, and how responsive its API stays. The kubelets
    are real; their containers do nothing. The reference is the same control plane with the real etcd.
    """

    cases: Annotated[list[ScaleCase], Meta(min_length=1, description="The sizes to measure.")]
    api_p99_at_most_s: Annotated[
        Period, Meta(description="Target: the 99th percentile of the latency of requests for a single object.")
    ] = field(name="api_p99_at_most", default=1.0)

    def check(self, present: Mapping[str, int], report: Report) -> None:  # noqa: ARG002  (see Benchmark)
        check_control_plane(self.shape, report)
        report_duplicates([case.title for case in self.cases], "cases", "case", report)
        for i, case in enumerate(self.cases):
            if case.pods > case.nodes * PODS_PER_NODE:
                allowed = f"at most {PODS_PER_NODE} per node"
                report(f"cases[{i}].pods", f"{case.pods:,} Pods do not fit on {case.nodes:,} nodes", allowed=allowed)
