"""Draws the target and the parameters of a fault. Tables hold pairs of a weight and a value."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from ha.fuzz.shapes import pick
from ha.spec import Component, FaultName, Target, Topology, faults
from ha.world import Random

_DISK_FAULTS = {name for name, kind in faults.FAULT_KINDS.items() if kind.disk}
_LINK_FAULTS = {name for name, kind in faults.FAULT_KINDS.items() if kind.link}
_GROUP_PARTITIONS = {name for name, kind in faults.FAULT_KINDS.items() if kind.min_nodes > 1}


def draw_target(random: Random, topology: Topology, kind: FaultName) -> Target:
    if kind in _GROUP_PARTITIONS:
        enough = topology.count(topology.etcd_role) >= faults.FAULT_KINDS[kind].min_nodes
        return pick(random, [(4, all_of("etcd")), (1, all_of("all"))] if enough else [(1, all_of("all"))])
    if kind in _DISK_FAULTS:
        table = _member_targets(topology)
    else:
        all_nodes = all_of("etcd") if kind in _LINK_FAULTS and not topology.count("control-plane") else None
        table = [(weight, target) for weight, target in _targets(topology) if target != all_nodes]
    target = pick(random, table)
    if kind in _DISK_FAULTS:
        return msgspec.structs.replace(target, component=pick(random, [(1, None), (1, "etcd")]))
    if kind in (*faults.OF_PROCESSES, "throttle"):
        return msgspec.structs.replace(target, component=pick(random, _components(topology)))
    return target


def all_of(select: str) -> Target:
    return Target(select=select)


def _member_targets(topology: Topology) -> list[tuple[int, Target]]:
    return [
        *((1, all_of(node)) for node in topology.names(topology.etcd_role)),
        (8, all_of("etcd-leader")),
        (4, all_of("etcd-followers")),
        (1, Target(select="etcd", take="one")),
        (1, Target(select="etcd", take="minority")),
        (3, Target(select="etcd", take="majority")),
        (3, all_of("etcd")),
    ]


def _targets(topology: Topology) -> list[tuple[int, Target]]:
    targets = _member_targets(topology)
    if not topology.count("control-plane"):
        return targets
    named = [*topology.names("control-plane"), *topology.names("worker"), *topology.names("load-balancer")]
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


def _components(topology: Topology) -> list[tuple[int, Component | None]]:
    """Return a weighted table of components to target. None means the whole node."""
    if not topology.count("control-plane"):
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


def draw_parameters(random: Random, topology: Topology, kind: FaultName) -> dict[str, Any]:
    """Draw the fields that are specific to a kind of fault, such as its latency."""
    latency = [(weight, round(elections * topology.timings.etcd_election, 6)) for weight, elections in _LATENCY]
    fields: dict[str, dict[str, Sequence[tuple[int, Any]]]] = {
        "partition": {"direction": _DIRECTION, "source": _sources(topology)},
        "delay": {"latency_s": latency, "jitter_s": [(4, None), *latency]},
        "slow-disk": {"latency_s": latency},
        "bandwidth": {"bytes_per_s": _BANDWIDTH},
        "packet-loss": {"share": _LOSS, "direction": _DIRECTION},
        "throttle": {"share": _CPU},
        "clock-offset": {"offset_s": _CLOCK_OFFSET},
        "clock-rate": {"rate": _CLOCK_RATE},
    }
    return {name: pick(random, table) for name, table in fields.get(kind, {}).items()}


_DIRECTION = [(3, None), (1, "inbound"), (1, "outbound")]
_LATENCY = [(1, 0.1), (1, 0.5), (1, 1.0), (1, 2.0)]
"""In election timeouts."""
_BANDWIDTH = [(1, 100_000.0), (1, 20_000.0), (1, 5_000.0)]
_LOSS = [(1, 0.02), (2, 0.2), (1, 0.5)]
_CPU = [(2, 0.01), (1, 0.03)]
_CLOCK_OFFSET = [(1, 1.0), (1, -1.0), (1, 30.0), (1, -30.0), (1, 3600.0)]
_CLOCK_RATE = [(1, 2.0), (1, 0.5), (1, 1.1), (1, 10.0)]


def _sources(topology: Topology) -> list[tuple[int, Target | None]]:
    """Return a weighted table for the other side of a partition. None means all other nodes."""
    sources: list[tuple[int, Target | None]] = [(6, None), (1, all_of("etcd-leader")), (1, all_of("etcd"))]
    sources += [(1, all_of(node)) for node in topology.names(topology.etcd_role)[:3]]
    if topology.count("load-balancer"):
        sources.append((1, all_of("load-balancer")))
    return sources
