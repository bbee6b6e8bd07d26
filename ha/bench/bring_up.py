"""How long a cluster takes to come up, compared with the same cluster on the real etcd.

The time starts before the first process and includes the imports of the zygote. It ends when every member follows a
leader, every API server and Node is ready, and a write is acknowledged. Clusters come up one at a time, so that each
has all cores.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from statistics import median

from ha.bench.clusters import run_steps, running_cluster, with_real_etcd
from ha.bench.measure import Measure, Measured, Session, rotated, row
from ha.experiment import environment
from ha.history import Event, MemberSample, NodeCondition, ReadyChange
from ha.history.benchmark import FigureTable
from ha.spec import Topology
from ha.spec.benchmarks import BringUp

_STORE, _API_SERVERS, _NODES, _READY = "store", "API servers", "Nodes", "ready"
_OURS, _ETCD = "ours", "with etcd"
_Phases = dict[str, float]
"""Seconds until all members, API servers or Nodes were ready, and until the whole cluster was."""
_Figures = dict[str, _Phases]
"""By side."""


def _run(spec: BringUp, session: Session[_Figures]) -> None:
    for i, name in session.pending():
        topologies = {_OURS: spec.shape(name), _ETCD: with_real_etcd(spec.shape(name), name)}
        found = {
            side: _bring_up(topologies[side], session.directory / f"{topologies[side].name}-{i + 1}" / side)
            for side in rotated((_OURS, _ETCD), i)
        }
        session.record(i, name, found)
        session.listener.note(f"ours {found[_OURS][_READY]:.2f} s, with etcd {found[_ETCD][_READY]:.2f} s")


def _bring_up(topology: Topology, directory: Path) -> _Phases:
    seen: dict[str, dict[str, float]] = {_STORE: {}, _API_SERVERS: {}, _NODES: {}}

    def see(event: Event) -> None:
        match event:
            case MemberSample(leader=str()):
                seen[_STORE].setdefault(event.node, event.at_s)
            case ReadyChange(ready=True):
                seen[_API_SERVERS].setdefault(event.node, event.at_s)
            case NodeCondition(ready="True"):
                seen[_NODES].setdefault(event.node, event.at_s)

    async def main() -> float:
        async with running_cluster(topology, directory, emit=see) as up:
            return up.ready_s

    ready_s = run_steps(main)
    return {what: max(at.values()) for what, at in seen.items() if at} | {_READY: ready_s}


def _summarize(spec: BringUp, session: Session[_Figures]) -> Measured:
    def ready_s(name: str, side: str) -> list[float]:
        return [figures[side][_READY] for figures in session.figures(name)]

    names = session.measured
    return Measured(
        rows=[row(spec.shape(name).name, "s", ready_s(name, _OURS), ready_s(name, _ETCD)) for name in names],
        tables=[_table(spec, session)],
        versions={"etcd": environment.versions(with_real_etcd(spec.shape(names[0]), names[0]))["etcd"]},
    )


def _table(spec: BringUp, session: Session[_Figures]) -> FigureTable:
    phases = [_STORE, _API_SERVERS, _NODES, _READY]

    def middle(rounds: Sequence[_Figures], side: str, phase: str) -> float | None:
        values = [figures[side][phase] for figures in rounds if phase in figures[side]]
        return round(median(values), 2) if values else None

    rows: list[list[str | float | int | None]] = [
        [spec.shape(name).name, side, *(middle(session.figures(name), side, phase) for phase in phases)]
        for name in session.measured
        for side in (_OURS, _ETCD)
    ]
    return FigureTable(
        title="Seconds until all of them were ready",
        note="Medians over the rounds, sampled every 100 ms. Store: every member follows a leader.",
        columns=["", "", *phases],
        figures_from=2,
        rows=rows,
    )


MEASURE = Measure(
    reference="the same cluster with the real etcd",
    figures=_Figures,
    cases=lambda spec: spec.topology_names,
    run=_run,
    summarize=_summarize,
)
