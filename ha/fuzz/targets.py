"""Draws the target and the parameters of a fault. Tables hold pairs of a weight and a value."""

from __future__ import annotations

from typing import Any

import msgspec
from hypothesis import strategies as st

from ha.fuzz.shapes import pick
from ha.spec import (
    Component,
    FaultName,
    Target,
    Topology,
    faults,
)

_OF_DISKS = {"slow-disk", "disk-full", "disk-error", "bit-flip", "wipe-disk"}
_OF_LINKS = {"partition", "reset", "delay", "refuse", "bandwidth"}
_AMONG_MANY = {"ring-partition", "bridge-partition"}


@st.composite
def draw_target(draw: st.DrawFn, shape: Topology, kind: FaultName) -> Target:
    if kind in _AMONG_MANY:
        enough = shape.count(shape.etcd_role) >= faults.FAULT_KINDS[kind].min_nodes
        return draw(pick([(4, all_of("etcd")), (1, all_of("all"))] if enough else [(1, all_of("all"))]))
    if kind in _OF_DISKS:
        table = _of_members(shape)
    else:
        all_nodes = all_of("etcd") if kind in _OF_LINKS and not shape.count("control-plane") else None
        table = [(weight, target) for weight, target in _targets(shape) if target != all_nodes]
    target = draw(pick(table))
    if kind in _OF_DISKS:
        return msgspec.structs.replace(target, component=draw(pick([(1, None), (1, "etcd")])))
    if kind in faults.OF_PROCESSES:
        return msgspec.structs.replace(target, component=draw(pick(_components(shape))))
    return target


def all_of(select: str) -> Target:
    return Target(select=select)


OF_MEMBERS = [
    (3, all_of("etcd")),
    (3, all_of("etcd-leader")),
    (3, Target(select="etcd", take="one")),
    (1, Target(select="etcd", take="majority")),
    (1, all_of("etcd-followers")),
]


def _of_members(shape: Topology) -> list[tuple[int, Target]]:
    return [
        *((1, all_of(node)) for node in shape.names(shape.etcd_role)),
        (8, all_of("etcd-leader")),
        (4, all_of("etcd-followers")),
        (1, Target(select="etcd", take="one")),
        (1, Target(select="etcd", take="minority")),
        (3, Target(select="etcd", take="majority")),
        (3, all_of("etcd")),
    ]


def _targets(shape: Topology) -> list[tuple[int, Target]]:
    targets = _of_members(shape)
    if not shape.count("control-plane"):
        return targets
    named = [*shape.names("control-plane"), *shape.names("worker"), *shape.names("load-balancer")]
    return [
        *targets,
        *((1, all_of(node)) for node in named),
        (2, all_of("scheduler-leader")),
        (2, all_of("controller-manager-leader")),
        (1, Target(select="control-plane", take="one")),
        (1, all_of("control-plane")),
        (1, Target(select="worker", take="one")),
        (1, all_of("all")),
    ]


def _components(shape: Topology) -> list[tuple[int, Component | None]]:
    """None: the whole node."""
    if not shape.count("control-plane"):
        return [(4, None), (3, "etcd"), (1, "kubelet")]
    return [
        (6, None),
        (4, "etcd"),
        (2, "kube-apiserver"),
        (1, "kube-scheduler"),
        (1, "kube-controller-manager"),
        (1, "cloud-controller-manager"),
        (1, "kube-proxy"),
        (1, "kubelet"),
    ]


# ---- parameters


def parameters(shape: Topology, kind: FaultName) -> st.SearchStrategy[dict[str, Any]]:
    """The other parameters of a kind of fault."""
    latency = pick(_LATENCY).map(lambda elections: round(elections * shape.timings.etcd_election, 6))
    fields: dict[str, dict[str, st.SearchStrategy[Any]]] = {
        "partition": {"direction": pick(_DIRECTION), "source": pick(_sources(shape))},
        "delay": {"latency_s": latency, "jitter_s": st.none() | latency},
        "slow-disk": {"latency_s": latency},
        "bandwidth": {"bytes_per_s": pick(_BANDWIDTH)},
        "clock-offset": {"offset_s": pick(CLOCK_OFFSET)},
        "clock-rate": {"rate": pick(_CLOCK_RATE)},
    }
    return st.fixed_dictionaries(fields.get(kind, {}))


_DIRECTION = [(3, None), (1, "inbound"), (1, "outbound")]
_LATENCY = [(1, 0.1), (1, 0.5), (1, 1.0), (1, 2.0)]
"""In election timeouts."""
_BANDWIDTH = [(1, 100_000.0), (1, 20_000.0), (1, 5_000.0)]
CLOCK_OFFSET = [(1, 1.0), (1, -1.0), (1, 30.0), (1, -30.0), (1, 3600.0)]
_CLOCK_RATE = [(1, 2.0), (1, 0.5), (1, 1.1), (1, 10.0)]


def _sources(shape: Topology) -> list[tuple[int, Target | None]]:
    """The other side of a partition. None: all other nodes."""
    sources: list[tuple[int, Target | None]] = [(6, None), (1, all_of("etcd-leader")), (1, all_of("etcd"))]
    sources += [(1, all_of(node)) for node in shape.names(shape.etcd_role)[:3]]
    if shape.count("load-balancer"):
        sources.append((1, all_of("load-balancer")))
    return sources
