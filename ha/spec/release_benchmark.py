"""The Benchmark with ``measure: release``: this version of ha against an earlier one."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, field

from ha.spec.benchmarks import Benchmark
from ha.spec.vocabulary import Name, Period

_Target = Annotated[float, Meta(gt=0)]


class ReleaseBenchmark(Benchmark, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Processor time and memory of `ha run --world sim` and `ha fuzz`. The reference is another revision of ha, so this
    needs a git checkout. Each round has other seeds. With `budget`: the attested faults per minute of `ha fuzz` in a
    System.
    """

    revision: Annotated[
        str, Meta(pattern=r"^\w[\w./~^-]*$", description="The reference: a commit, tag or branch of the checkout.")
    ]
    topology: Annotated[Name, Meta(description="A name that both catalogues have.")] = "stacked-3"
    cycles: Annotated[int, Meta(ge=1, le=100, description="The size of each search, in cycles of five seeds.")] = 1
    budget_s: Annotated[Period | None, Meta(description="The time of each search, if `topology` is a System.")] = field(
        name="budget", default=None
    )
    run_ratio_at_most: Annotated[
        _Target | None, Meta(description="Target: the processor time of a run, as a multiple of the reference.")
    ] = None
    search_ratio_at_least: Annotated[
        _Target | None,
        Meta(description="Target: the rate of healed cases or of faults, as a multiple of the reference."),
    ] = None
    memory_at_most_mib: Annotated[
        _Target | None, Meta(description="Target: the peak memory of a run, and that of a search.")
    ] = None
