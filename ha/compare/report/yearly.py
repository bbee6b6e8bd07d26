"""How long writes fail in a year, from the measured cells and assumptions about how machines fail.

Every machine fails equally often, independently, and in the ways of `_MODES`. One failure costs the mean of its full
rounds. A degradation counts with its share of the writes, and an effect that lasts until repair counts for the repair
time. Two failures at once are rare, and `ha.compare.reliability` computes them.

The front is counted apart. A single load balancer is down until its repair. Of several, each failure of the holder
costs a takeover, and all may be down at once. A virtual IP on the control planes moves within the measured failures.
With a load balancer on each node, clients outside the cluster depend on the first control plane.
"""

from __future__ import annotations

from collections.abc import Iterator
from statistics import fmean
from typing import NamedTuple

from ha.compare.reliability import SECONDS_PER_YEAR
from ha.compare.report.cells import GROUPS, full_runs
from ha.history.comparison import ComparedTopology, ComparisonResult, GroupOutage
from ha.report import text


class _Mode(NamedTuple):
    """One way in which the machine of an etcd member fails, and the experiments that measure it."""

    words: str
    share: float
    of_leader: str
    of_follower: str


_FREEZES, _FROZEN_CONTROL_PLANE = 0.1, "freeze-control-plane"
_MODES = (
    _Mode("crashes", 0.7, "kill-etcd-leader", "silence-follower"),  # a dead machine sends no reset either
    _Mode("goes silent", 0.15, "isolate-etcd-leader", "silence-follower"),
    _Mode("freezes", _FREEZES, "pause-etcd-leader", "freeze-follower"),
    _Mode("loses only its peers", 0.05, "cut-follower-from-peers", "cut-follower-from-peers"),
)


class Year(NamedTuple):
    """Seconds of failed writes in a year, by cause."""

    quorum_s: float
    failovers_s: float
    degradation_s: float
    load_balancer_s: float
    is_complete: bool
    """Whether the comparison measured the whole cost of every failure that the figures need."""

    @property
    def cluster_s(self) -> float:
        """All but the front."""
        return self.quorum_s + self.failovers_s + self.degradation_s


def years(result: ComparisonResult) -> dict[str, Year]:
    """By topology."""
    quorum_s = {one.topology: one.down_s_per_year for one in result.reliability if one.group == "write"}
    return {one.name: _year(result, one, quorum_s[one.name]) for one in result.topologies if one.name in quorum_s}


def parts(result: ComparisonResult) -> list[tuple[str, list[str]]]:
    """The rows of a table with a column for each topology."""
    found = years(result).values()
    rows = {
        "Lost quorum, or no API server": [one.quorum_s for one in found],
        "Failovers": [one.failovers_s for one in found],
        "Degradation, weighted by its share": [one.degradation_s for one in found],
        "Sum without the load balancer": [one.cluster_s for one in found],
        "A single load balancer" if _is_single(result) else "Load balancers": [one.load_balancer_s for one in found],
        "Total": [one.cluster_s + one.load_balancer_s for one in found],
    }
    return [(name, [text.long_time(one) if one else "0" for one in times_s]) for name, times_s in rows.items()]


def yearly(result: ComparisonResult) -> str:
    """The yearly figures in sentences. Empty if chance decided whether a fault hit the clients."""
    found = years(result)
    if not found or any(one.uses_one_server for one in result.topologies):
        return ""
    times = text.enumeration([f"{text.long_time(one.cluster_s)} on {name}" for name, one in found.items()], "and")
    least = "" if all(one.is_complete for one in found.values()) else "at least "
    balancer_s = max(one.load_balancer_s for one in found.values())
    balancer = f" A single load balancer adds {text.long_time(balancer_s)}." if balancer_s else ""
    if not _is_single(result):
        added = [
            f"{text.long_time(one.load_balancer_s)} on {name}" for name, one in found.items() if one.load_balancer_s
        ]
        balancer = f" The load balancers add {text.enumeration(added, 'and')}." if added else ""
    return f"In a year, {GROUPS[result.main_group]} fail for {least}{times}.{balancer}"


def assumptions(result: ComparisonResult) -> str:
    """What the yearly figures assume."""
    modes = text.enumeration([f"{mode.words} ({text.percent(mode.share)})" for mode in _MODES], "or")
    missing = "" if all(one.is_complete for one in years(result).values()) else " Not all were measured to their end."
    others = "Other machines crash" + (
        ", but a control plane freezes just as often as a member." if _frozen_share(result) else "."
    )
    return (
        f"Assumed: each machine fails {_failures(result):.3g} times a year, independently, and its repair takes "
        f"{text.long_time(result.repair_s)}. The machine of an etcd member {modes}. {others}{missing}"
    )


def _is_single(result: ComparisonResult) -> bool:
    """Report whether no topology has another front than one load balancer."""
    return all(one.placement == "dedicated" and one.machines.get("load-balancer", 0) < 2 for one in result.topologies)


def _failures(result: ComparisonResult) -> float:
    """Of one machine in a year."""
    return result.machine_down * SECONDS_PER_YEAR / result.repair_s


def _year(result: ComparisonResult, topology: ComparedTopology, quorum_s: float) -> Year:
    failovers_s = degradation_s = 0.0
    is_complete = True
    for machines, experiment in _single_failures(topology, _frozen_share(result)):
        writes = _writes(result, topology, experiment)
        costs = [_cost_s(one, result.repair_s) for one in writes]
        if costs:
            failovers_s += machines * _failures(result) * fmean(outage_s for outage_s, _ in costs)
            degradation_s += machines * _failures(result) * fmean(degraded_s for _, degraded_s in costs)
        is_complete &= bool(writes) and all(map(_is_decided, writes))
    front_s, is_measured = _front_s(result, topology)
    return Year(quorum_s, failovers_s, degradation_s, front_s, is_complete and is_measured)


def _front_s(result: ComparisonResult, topology: ComparedTopology) -> tuple[float, bool]:
    """Return what the front costs in a year, and whether all that the figure needs was measured."""
    balancers = topology.machines.get("load-balancer", 0)
    if not balancers:
        return _failures(result) * result.repair_s if _depends_on_first(topology) else 0.0, True
    writes = _writes(result, topology, "lose-load-balancer")
    if balancers == 1:
        recovered_s = [sum(_cost_s(one, result.repair_s)) for one in writes if one.recovered]
        return _failures(result) * fmean(recovered_s or [result.repair_s]), True
    takeover_s = fmean(sum(_cost_s(one, result.repair_s)) for one in writes) if writes else 0.0
    all_down_s = result.machine_down**balancers * SECONDS_PER_YEAR
    return _failures(result) * takeover_s + all_down_s, bool(writes) and all(map(_is_decided, writes))


def _depends_on_first(topology: ComparedTopology) -> bool:
    """Report whether clients use only the first of several control planes."""
    return topology.placement == "each-node" and topology.machines.get("control-plane", 0) > 1


def _frozen_share(result: ComparisonResult) -> float:
    """Return the share of freezes among the failures of a control plane without etcd. 0 if no row measures one."""
    return _FREEZES if any(_FROZEN_CONTROL_PLANE in row.experiments.values() for row in result.rows) else 0.0


def _single_failures(topology: ComparedTopology, frozen_share: float) -> Iterator[tuple[float, str]]:
    """Yield the failures that a topology should survive: how many machines have each one, and its experiment.

    The figure for a lost quorum includes the others.
    """
    control_planes = topology.machines.get("control-plane", 0)
    members = control_planes if topology.etcd == "stacked" else topology.machines.get("etcd", 0)
    if members > 2:
        for mode in _MODES:
            yield mode.share, mode.of_leader
            yield mode.share * (members - 1), mode.of_follower
    if topology.etcd == "external" and control_planes > 1:
        yield control_planes * (1 - frozen_share), "kill-control-plane"
        if frozen_share:
            yield control_planes * frozen_share, _FROZEN_CONTROL_PLANE


def _writes(result: ComparisonResult, topology: ComparedTopology, experiment: str) -> list[GroupOutage]:
    runs = full_runs(result, topology.name, experiment)
    if _depends_on_first(topology):  # `_front_s` counts its failures
        runs = [run for run in runs if "control-plane-1" not in run.machines]
    return [run.outages[result.main_group] for run in runs if result.main_group in run.outages]


def _is_decided(found: GroupOutage) -> bool:
    """Report whether a run shows the whole cost of its failure, and not only a lower bound."""
    return found.until_repair or (found.recovered and found.degraded_at_least_s is None)


def _cost_s(found: GroupOutage, repair_s: float) -> tuple[float, float]:
    """Return the outage and the weighted degradation of one run. A degradation includes the outages within it."""
    if found.until_repair:
        return repair_s, 0.0
    degraded = found.degraded or []
    apart = (one for one in found.windows if not any(w.start_s <= one.start_s < w.end_s for w in degraded))
    longest = found.longest_degradation
    degraded_s = sum(
        one.share * (repair_s if found.degraded_until_repair and one is longest else one.length_s) for one in degraded
    )
    return sum(one.length_s for one in apart), degraded_s
