"""Draws the target and the parameters of a fault. Tables hold pairs of a weight and a value."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from ha.fuzz.shapes import pick
from ha.spec import (
    Component,
    FaultName,
    Target,
    Topology,
    faults,
)
from ha.world import Random

_DISK_FAULTS = {"slow-disk", "disk-full", "disk-error", "bit-flip", "wipe-disk", "torn-write"}
_LINK_FAULTS = {"partition", "reset", "delay", "refuse", "bandwidth", "packet-loss"}
_GROUP_PARTITIONS = {"ring-partition", "bridge-partition"}


def draw_target(random: Random, shape: Topology, kind: FaultName) -> Target:
    if kind in _GROUP_PARTITIONS:
        enough = shape.count(shape.etcd_role) >= faults.FAULT_KINDS[kind].min_nodes
        return pick(random, [(4, all_of("etcd")), (1, all_of("all"))] if enough else [(1, all_of("all"))])
    if kind in _DISK_FAULTS:
        table = _member_targets(shape)
    else:
        all_nodes = all_of("etcd") if kind in _LINK_FAULTS and not shape.count("control-plane") else None
        table = [(weight, target) for weight, target in _targets(shape) if target != all_nodes]
    target = pick(random, table)
    if kind in _DISK_FAULTS:
        return msgspec.structs.replace(target, component=pick(random, [(1, None), (1, "etcd")]))
    if kind in (*faults.OF_PROCESSES, "throttle"):
        return msgspec.structs.replace(target, component=pick(random, _components(shape)))
    return target


def all_of(select: str) -> Target:
    return Target(select=select)


def _member_targets(shape: Topology) -> list[tuple[int, Target]]:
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
    targets = _member_targets(shape)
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
    """Return a weighted table of components to target. None means the whole node."""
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


def draw_parameters(random: Random, shape: Topology, kind: FaultName) -> dict[str, Any]:
    """Draw the fields that are specific to a kind of fault, such as its latency."""
    latency = [(weight, round(elections * shape.timings.etcd_election, 6)) for weight, elections in _LATENCY]
    fields: dict[str, dict[str, Sequence[tuple[int, Any]]]] = {
        "partition": {"direction": _DIRECTION, "source": _sources(shape)},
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


def _sources(shape: Topology) -> list[tuple[int, Target | None]]:
    """Return a weighted table for the other side of a partition. None means all other nodes."""
    sources: list[tuple[int, Target | None]] = [(6, None), (1, all_of("etcd-leader")), (1, all_of("etcd"))]
    sources += [(1, all_of(node)) for node in shape.names(shape.etcd_role)[:3]]
    if shape.count("load-balancer"):
        sources.append((1, all_of("load-balancer")))
    return sources
