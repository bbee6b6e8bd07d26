"""The Benchmark with ``measure: mutations``: how many generated bugs the search finds."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated

from msgspec import Meta, field

from ha.spec import rules
from ha.spec.benchmarks import OneTopologyBenchmark
from ha.spec.problems import Report
from ha.spec.vocabulary import Period


class Mutations(OneTopologyBenchmark, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """How many bugs of a random sample the search finds, and which branches it reaches. The bugs are generated from
    the source: a negated condition, a bound that is off by one, or a dropped statement.
    """

    seed: Annotated[int, Meta(ge=0, description="Draws the sample. Report a seed that was not used for tuning.")] = 1
    count: Annotated[int, Meta(ge=1, le=1000, description="The size of the sample, without equivalent ones.")] = 100
    equivalent: Annotated[
        dict[str, str], Meta(description="Mutations that break no guarantee, each with the reason. They are skipped.")
    ] = field(default_factory=dict)
    within_s: Annotated[Period, Meta(description="The time of one core to find a mutation.")] = field(
        name="within", default=30.0
    )
    found_at_least: Annotated[float, Meta(ge=0, le=100, description="Target: the share that is found, in percent.")] = (
        85.0
    )

    def check(self, present: Mapping[str, int], report: Report) -> None:  # noqa: ARG002  (see Benchmark)
        rules.simulated(self.shape, report, "topology")
