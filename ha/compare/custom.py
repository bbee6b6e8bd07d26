"""The comparison of users' systems: which promises each failure breaks."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from ha.compare.report.promises import conclusions, kept
from ha.compare.systems import Plan, Wording
from ha.spec import Topology, Workload, load
from ha.spec.comparison import Comparison
from ha.spec.custom.comparison import QUICK_FAILURES, compare_systems
from ha.spec.custom.file import default_workloads


class CustomPlan(Plan):
    quick_failures = QUICK_FAILURES

    def default(self, names: Sequence[str]) -> Comparison:
        return compare_systems({name: load.load_scenario(name).scenario for name in names})

    def full_load(self, topology: Topology) -> list[Workload]:
        assert topology.system is not None
        return [replace(one, rate_per_s=None) for one in default_workloads(topology.system, is_light=True)]


class CustomWording(Wording):
    verdicts = staticmethod(kept)

    def advice(self) -> list[str]:
        return conclusions(self.result)
