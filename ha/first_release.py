"""Exports of the first release whose successors have another form. `ha.moved` provides them in their old modules."""

from typing import Any

from ha.history.formats import FORMATS, Format
from ha.model.raft import ENGINES, Engine
from ha.spec import Role, Topology
from ha.spec.faults import FAULT_KINDS
from ha.world import Host

FAULTS = frozenset(FAULT_KINDS)


def node_names(topology: Topology) -> dict[str, Role]:
    return topology.kubernetes_roles


def registry() -> dict[str, Format]:
    return dict(sorted(FORMATS.items()))


def open_engine(engine: str, host: Host, **options: Any) -> Engine:  # noqa: ANN401  (those of `Replica`)
    if engine not in ENGINES:
        raise ValueError(f"no such engine: {engine!r}; there are {', '.join(ENGINES)}")
    return ENGINES[engine](host, **options)
