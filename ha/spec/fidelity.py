"""The Benchmark with ``measure: fidelity``: how well the simulation predicts the real programs."""

from __future__ import annotations

from typing import Annotated, Any

from msgspec import Meta

from ha.spec.benchmarks import Benchmark
from ha.spec.comparison import Comparison

REAL: dict[str, Any] = {"real": True, "behaviour": "upstream"}
"""The arguments of `ha.spec.override.override_topology` for the real side."""
SIMULATED: dict[str, Any] = {
    "engine": "pysyncobj",
    "load_balancer": "embedded",
    "control_plane": "embedded",
    "network": "loopback",
    "timings": "upstream",
    "behaviour": "upstream",
}


class Fidelity(Benchmark, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The failures of a comparison in the simulation and on the real programs, both with upstream timings and
    behaviour. `rounds` counts the simulated rounds. A cell is one figure of one failure on one topology. It agrees if
    the medians differ by at most 25 % or 0.5 s of a duration, or by 5 points of a share.
    """

    comparison: Annotated[
        str,
        Meta(
            description="The comparison with the topologies, failures and clients: a name of the catalogue, or a path "
            "relative to this file."
        ),
    ] = "stacked-or-external"
    real_rounds: Annotated[int, Meta(ge=1, le=100, description="The number of rounds on the real programs.")] = 3
    recorded: Annotated[
        str | None,
        Meta(
            description="A comparison.json of the same failures on the real programs, relative to this file. Its runs "
            "replace the real rounds, so no real program is needed. It must have the same `hold` and `workloads`. That "
            "is not checked, because it does not store them."
        ),
    ] = None
    agree_at_least: Annotated[float, Meta(gt=0, le=1, description="Target: the share of cells that agree.")] = 0.9
    real: Annotated[Comparison | None, Meta(extra={"derived": True})] = None
    """The comparison on the real programs."""
    simulated: Annotated[Comparison | None, Meta(extra={"derived": True})] = None
    recorded_file: Annotated[str | None, Meta(extra={"derived": True})] = None
    """The absolute path of `recorded`."""
