"""The fault schedules of cases: a few faults close to each other, with varying kinds and targets.

*Swarm testing* (Groce et al., ISSTA 2012): each case omits most kinds of faults, and so has several of those that it
keeps. With all kinds in every case they would mask each other. Times lie on a coarse grid with small offsets, so that
faults tend to overlap: two power cuts within one election find more than a single one. Some faults wait for an election
or a snapshot, which they would rarely hit by chance.

Some cases also have a theme, a combination that is known to break clusters and that chance draws too rarely: members
that restart repeatedly, a deposed leader that returns, a leader whose log was compacted meanwhile, a lost node or disk.

The tables have pairs of weight and value, for `pick`. Times and lengths are in *units* (`unit_s`), unless noted.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import ceil, inf
from typing import Any, NamedTuple, TypeAlias

import msgspec
from hypothesis import strategies as st

from ha.fuzz.shapes import SOON_COMPACTED, pick, unit_s
from ha.fuzz.targets import CLOCK_OFFSET, OF_MEMBERS, all_of, draw_target, parameters
from ha.spec import (
    Component,
    Experiment,
    Fault,
    FaultName,
    Liveness,
    MomentName,
    Role,
    Target,
    Topology,
    faults,
    rules,
)
from ha.world import Random

_Table: TypeAlias = list[tuple[int, Any]]

VOCABULARY: list[tuple[int, FaultName]] = [
    (5, "kill"),
    (4, "pause"),
    (2, "restart"),
    (5, "partition"),
    (1, "reset"),
    (2, "delay"),
    (2, "ring-partition"),
    (1, "bridge-partition"),
    (1, "refuse"),
    (1, "bandwidth"),
    (3, "slow-disk"),
    (1, "disk-full"),
    (1, "disk-error"),
    (1, "bit-flip"),
    (1, "wipe-disk"),
    (1, "clock-offset"),
    (1, "clock-rate"),
]
"""Every kind of fault with its weight, the simplest first."""

_KEEP_PROBABILITY = 0.16
"""The probability that a case keeps a kind of fault, per weight."""
_SWARM_SIZE = 100
"""The least number of entries for the few kinds of a case, so that the others are rare."""
_SLOTS = [(1, 2), (3, 6), (4, 10), (2, 16)]
"""The number of slots. Half of them stay empty on average."""
_EPOCH = [(1, epoch) for epoch in range(4)]
_OFFSET = [(4, 0.0), (2, 1.0), (1, 2.0), (1, 0.5), (1, 0.2), (1, 0.1), (1, 0.05), (1, 0.02), (1, 0.01)]
_LENGTH: _Table = [(2, 0.2), (3, 1.0), (4, 2.0), (3, 4.0), (2, 10.0), (3, None), (1, 40.0)]
"""None: until the load ends, and outside the core until the core has served."""
_MOMENT: list[tuple[int, MomentName | None]] = [(12, None), (2, "election"), (1, "snapshot-sent")]
_INTERVAL: _Table = [(11, None), (1, 4.0), (1, 10.0)]
"""`every`, as a multiple of the length."""


@st.composite
def draw_faults(draw: st.DrawFn, experiment: Experiment, shape: Topology, seed: int) -> Experiment:
    """Draw the experiment with a schedule and the duration that it needs. Faults that contradict others are dropped."""
    kinds = _swarm(Random(f"{seed}/swarm"))
    theme = draw(_theme(experiment, shape))
    slots = [draw(_slot(shape, kinds)) for _ in range(draw(pick(theme.slots)))]
    drawn = [*(fault for fault in theme.faults if draw(_KEEPS)), *(fault for fault in slots if fault is not None)]
    unit = unit_s(shape)
    tail = draw(st.integers(0, 4))
    end_s = max([unit, theme.load_s, *(fault.at_s + (fault.for_s or unit) for fault in drawn)])
    lasting = msgspec.structs.replace(experiment, duration_s=round(end_s + (1 + tail) * unit, 6))
    return _accepted(shape, lasting, drawn)


def _accepted(shape: Topology, experiment: Experiment, drawn: Sequence[Fault]) -> Experiment:
    """The experiment with every fault that is valid together with the ones before it."""
    for fault in drawn:
        more = msgspec.structs.replace(experiment, faults=[*experiment.faults, fault])
        problems: list[str] = []

        def report(field: str, message: str, *, allowed: str = "", near: str = "", to: list[str] = problems) -> None:
            to.append(f"{field}: {message} {allowed} {near}")

        rules.experiment(more, (), report)
        rules.combination(shape, more, report)
        if not problems and _lost_disks(shape, more) <= (shape.count(shape.etcd_role) - 1) // 2:
            experiment = more
    return _with_whole_core(shape, experiment) if _lost_disks(shape, experiment) else experiment


def _lost_disks(shape: Topology, experiment: Experiment) -> float:
    """Return how many members may lose their disks. Without a majority of disks, a store cannot recover."""
    lost = 0.0
    for fault in experiment.faults:
        if fault.fault == "wipe-disk":
            is_one = fault.target.select in (*shape.names(shape.etcd_role), "etcd-leader") or fault.target.take == "one"
            lost += 1 if is_one and fault.every_s is None else inf
    return lost


def _with_whole_core(shape: Topology, experiment: Experiment) -> Experiment:
    """The experiment with all nodes in the core: a member without its disk needs a majority of the others to return."""
    assert experiment.liveness is not None, "every case has a core"
    whole = Liveness(core=list(shape.node_roles), within_s=experiment.liveness.within_s)
    return msgspec.structs.replace(experiment, liveness=whole)


def _swarm(random: Random) -> list[FaultName]:
    """The kinds of faults to draw from: every kind once, then many times the few kinds of this case.

    The few kinds come from the seed, not from Hypothesis, so that shrinking keeps them. All kinds come first, so that
    shrinking can replace a fault by any simpler one.
    """
    kept = [
        (weight, kind) for weight, kind in VOCABULARY if random.random() < weight * _KEEP_PROBABILITY
    ] or VOCABULARY[:1]
    few = [kind for weight, kind in kept for _ in range(weight)]
    return [*(kind for _, kind in VOCABULARY), *(few * ceil(_SWARM_SIZE / len(few)))]


@st.composite
def _slot(draw: st.DrawFn, shape: Topology, kinds: Sequence[FaultName]) -> Fault | None:
    """A fault or None. Shrinking tries None first, and so removes a fault in one step."""
    return draw(_fault(shape, kinds)) if draw(st.booleans()) else None


@st.composite
def _fault(draw: st.DrawFn, shape: Topology, kinds: Sequence[FaultName]) -> Fault:
    kind = draw(st.sampled_from(kinds))
    unit = unit_s(shape)
    at_s = unit * (1 + 4 * draw(pick(_EPOCH)) + draw(pick(_OFFSET)))
    when = draw(pick(_MOMENT))
    target = draw(draw_target(shape, kind))
    length = None if kind in faults.INSTANT else draw(pick(_LENGTH))
    repeats = None if length is None or when is not None else draw(pick(_INTERVAL))
    return Fault(
        fault=kind,
        target=target,
        at_s=round(at_s, 6),
        when=when,
        for_s=None if length is None else round(unit * length, 6),
        every_s=None if repeats is None or length is None else round(unit * length * repeats, 6),
        **draw(parameters(shape, kind)),
    )


# ---- themes


class _Theme(NamedTuple):
    faults: Sequence[Fault] = ()
    load_s: float = 0.0
    """How long the load must last for these faults."""
    slots: Sequence[tuple[int, int]] = _SLOTS
    """The number of slots for other faults."""


_FEW_SLOTS = [(3, 0), (1, 2)]
_FLAP_KINDS: list[tuple[int, FaultName]] = [(4, "kill"), (4, "partition"), (1, "pause")]
_AWAY = [(1, 0.2), (2, 1.0), (3, 2.0), (2, 4.0), (3, 8.0)]
"""How long a member is away. The longest is enough for the other members to compact the missed entries."""
_FLAP_INTERVAL = [(2, 2.0), (1, 1.5), (1, 4.0)]
"""`every`, as a multiple of the length."""
_FLAP_COUNT = [(1, 4), (2, 8), (1, 12)]
_MAX_LOAD = 48
_LEADERS: list[tuple[int, Component]] = [
    (6, "kube-scheduler"),
    (1, "kube-controller-manager"),
    (1, "cloud-controller-manager"),
]
_DEPOSED_BY: list[tuple[int, FaultName]] = [(3, "pause"), (1, "partition")]
_LOSSES: list[tuple[int, FaultName]] = [(1, "kill"), (1, "pause")]
_NODE_LOST = 56
"""How long a node is lost: until its Pods run elsewhere, with timings that evict them early."""


_KEEPS = st.integers(0, 9).map(bool)
"""Nearly always True. Shrinking can remove the fault."""


@st.composite
def _theme(draw: st.DrawFn, experiment: Experiment, shape: Topology) -> _Theme:
    if any(workload.batch > 1 for workload in experiment.workloads):
        return draw(_backlog(shape))  # longer themes would cost too much with so many keys
    themes = [
        (8, st.just(_Theme())),
        (5, _flapping_members(shape)),
        (6, _power_cuts(shape)),
        (1, _wrong_clock(shape)),
        (2, _bit_rot(shape)),
    ]
    if shape.count(shape.etcd_role) > 2:
        themes += [(4, _lost_disk(shape)), (2, _slow_links(shape)), (4, _two_leaders(shape))]
        if shape.etcd.snapshot_count <= SOON_COMPACTED:
            themes += [(4, _compacted_leader(shape)), (8, _lost_responses(shape)), (5, _paused_member(shape))]
    if shape.count("control-plane") > 1:
        themes += [(8, _slow_links(shape)), (8, _lost_responses(shape)), (8, _wrong_clock(shape))]
    deployments = [workload for workload in experiment.workloads if workload.type == "deployment"]
    if deployments and shape.count(_role_of_pods(shape)) > 1:
        if deployments[0].rate_per_s is not None and shape.count("control-plane") > 1:
            themes.append((24, _deposed(shape)))
        elif deployments[0].rate_per_s is None and _evicts_early(shape):
            themes.append((24, _lost_node(shape)))
    return draw(draw(pick(themes)))


def _evicts_early(shape: Topology) -> bool:
    """Report whether Pods of a lost node are evicted within the length of a case."""
    return unit_s(shape) * _NODE_LOST > 10 * shape.timings.pod_eviction_toleration


def _role_of_pods(shape: Topology) -> Role:
    return "worker" if shape.count("worker") else "control-plane"


@st.composite
def _flapping_members(draw: st.DrawFn, shape: Topology) -> _Theme:
    """The same fault repeats, so that elections, restarts and snapshots overlap."""
    unit = unit_s(shape)
    length_s = unit * draw(pick(_AWAY))
    every_s = length_s * draw(pick(_FLAP_INTERVAL))
    kind = draw(pick(_FLAP_KINDS))
    target = draw(pick(OF_MEMBERS if kind == "kill" else OF_MEMBERS[1:]))
    if kind == "kill":
        target = msgspec.structs.replace(target, component=draw(pick([(2, None), (1, "etcd")])))
    at_s = 2 * unit
    flap = Fault(fault=kind, target=target, at_s=at_s, for_s=round(length_s, 6), every_s=round(every_s, 6))
    end_s = at_s + min(every_s * draw(pick(_FLAP_COUNT)), unit * _MAX_LOAD)
    return _Theme([flap], end_s, [(1, 0), (1, 2), (1, 6)])


@st.composite
def _compacted_leader(draw: st.DrawFn, shape: Topology) -> _Theme:
    """A leader is cut off with proposals that only it has. When it returns, the others have compacted that part of the
    log. This repeats.
    """
    unit = unit_s(shape)
    length_s = unit * draw(
        pick([(2, 3.0), (1, 2.0), (1, 4.0)])
    )  # short enough that clients still wait for their proposals
    cut = Fault(
        fault="partition", target=all_of("etcd-leader"), at_s=2 * unit, for_s=length_s, every_s=length_s + 4 * unit
    )
    return _Theme([cut], unit * _MAX_LOAD, _FEW_SLOTS)


@st.composite
def _backlog(draw: st.DrawFn, shape: Topology) -> _Theme:
    """A member is cut off once. When it returns, it applies many changes at once."""
    target = all_of(draw(st.sampled_from(shape.names(shape.etcd_role))))
    return _Theme([Fault(fault="partition", target=target, at_s=0.1, for_s=2.0)], slots=[(1, 0)])


@st.composite
def _slow_links(draw: st.DrawFn, shape: Topology) -> _Theme:
    """Leaders change while messages are slow. Client requests can then hit states that last only one round trip."""
    unit = unit_s(shape)
    latency_s = round(shape.timings.etcd_election * draw(pick([(1, 0.05), (2, 0.15)])), 6)
    slow = [
        Fault(fault="delay", target=all_of(member), at_s=0.5 * unit, latency_s=latency_s, for_s=20 * unit)
        for member in shape.names(shape.etcd_role)[: draw(st.integers(1, 2))]
    ]
    cut = Fault(fault="partition", target=all_of("etcd-leader"), at_s=2 * unit, for_s=3 * unit, every_s=5 * unit)
    return _Theme([*slow, cut], 20 * unit, _FEW_SLOTS)


@st.composite
def _two_leaders(draw: st.DrawFn, shape: Topology) -> _Theme:
    """The followers consider the leader dead and elect another one at once, before it steps down. This repeats."""
    unit = unit_s(shape)
    every_s = unit * draw(pick([(1, 3), (1, 4)]))
    refusals = [
        Fault(fault="refuse", target=all_of(side), at_s=unit, for_s=2 * unit, every_s=every_s)
        for side in ("etcd-leader", "etcd-followers")
    ]
    reset = Fault(fault="reset", target=all_of("etcd-leader"), at_s=round(1.1 * unit, 6), every_s=every_s)
    return _Theme([*refusals, reset], 20 * unit, _FEW_SLOTS)


@st.composite
def _paused_member(draw: st.DrawFn, shape: Topology) -> _Theme:
    """A member is paused until it needs a snapshot. Unlike one that is cut off, it keeps its watches. This repeats."""
    unit = unit_s(shape)
    length_s = unit * draw(pick([(1, 6), (1, 7)]))
    pause = Fault(fault="pause", target=Target(select="etcd", take="one"), at_s=unit, for_s=length_s, every_s=8 * unit)
    return _Theme([pause], 24 * unit, _FEW_SLOTS)


@st.composite
def _lost_responses(draw: st.DrawFn, shape: Topology) -> _Theme:
    """A member repeatedly hears no other member, while its own proposals still arrive. Their outcome is unknown."""
    unit = unit_s(shape)
    length_s = unit * draw(pick([(1, 3.0), (2, 6.0)]))  # after the longer one, members have closed their connections
    cut = Fault(
        fault="partition",
        target=Target(select="etcd", take="one"),
        source=all_of("etcd"),
        direction="inbound",
        at_s=unit,
        for_s=length_s,
        every_s=length_s + unit,
    )
    return _Theme([cut], 20 * unit, _FEW_SLOTS)


@st.composite
def _power_cuts(draw: st.DrawFn, shape: Topology) -> _Theme:
    """Many members lose power repeatedly. Their disks are slow, so that much is not synced yet."""
    unit = unit_s(shape)
    latency_s = round(shape.timings.etcd_election * draw(pick([(2, 0.1), (1, 0.3)])), 6)
    slow = Fault(fault="slow-disk", target=all_of("etcd"), at_s=unit, latency_s=latency_s)
    length_s, every_s = round(2 * unit, 6), round(draw(pick([(1, 4), (2, 8)])) * unit, 6)
    target = draw(pick([(3, all_of("etcd")), (1, Target(select="etcd", take="majority"))]))
    cut = Fault(fault="kill", target=target, at_s=2 * unit, for_s=length_s, every_s=every_s)
    return _Theme([slow, cut], unit * _MAX_LOAD, _FEW_SLOTS)


@st.composite
def _wrong_clock(draw: st.DrawFn, shape: Topology) -> _Theme:
    """The clocks of nodes jump back and forth repeatedly."""
    unit = unit_s(shape)
    of_candidates = [(6, Target(select="control-plane", take="one"))] if shape.count("control-plane") else []
    target = draw(pick([(2, all_of("etcd-leader")), (1, all_of("etcd")), *of_candidates]))
    jump = Fault(
        fault="clock-offset",
        target=target,
        at_s=2 * unit,
        for_s=4 * unit,
        every_s=8 * unit,
        offset_s=draw(pick(CLOCK_OFFSET)),
    )
    return _Theme([jump], 16 * unit, _FEW_SLOTS)


@st.composite
def _bit_rot(draw: st.DrawFn, shape: Topology) -> _Theme:
    """A bit on a member's disk flips, and a restart reads it."""
    unit = unit_s(shape)
    target = Target(select=draw(st.sampled_from(shape.names(shape.etcd_role))), component="etcd")
    at_s = unit * draw(st.integers(2, 8))
    flip = Fault(fault="bit-flip", target=target, at_s=at_s)
    read = Fault(fault="kill", target=target, at_s=at_s + 0.1 * unit, for_s=round(0.5 * unit, 6))
    return _Theme([flip, read], at_s + 8 * unit, _FEW_SLOTS)


@st.composite
def _lost_disk(draw: st.DrawFn, shape: Topology) -> _Theme:
    """A member is cut off. When it returns, another one loses its disk and a third one dies: only that one still has
    the writes that were acknowledged meanwhile.
    """
    unit = unit_s(shape)
    away, emptied, dead = draw(st.permutations(shape.names(shape.etcd_role)))[:3]
    back_s = unit * draw(st.integers(3, 6))
    component: Component | None = draw(pick([(1, None), (2, "etcd")]))
    meet_s = back_s + unit * draw(pick([(2, -0.2), (1, -0.05), (1, 0.05)]))
    cut = Fault(fault="partition", target=all_of(away), at_s=unit, for_s=round(back_s - unit, 6))
    wipe_s = round(unit * draw(pick([(2, 0.1), (1, 1.0)])), 6)
    lost = Fault(
        fault="wipe-disk", target=Target(select=emptied, component=component), at_s=round(meet_s, 6), for_s=wipe_s
    )
    gone_s = meet_s + unit * draw(pick([(2, 0.0), (1, 0.1)]))
    gone = Fault(fault="kill", target=all_of(dead), at_s=round(gone_s, 6), for_s=round(unit * draw(pick(_AWAY)), 6))
    return _Theme([cut, lost, gone], back_s + 6 * unit, _FEW_SLOTS)


@st.composite
def _deposed(draw: st.DrawFn, shape: Topology) -> _Theme:
    """The holder of a Lease is away until another component takes over, and then returns. Both have work to do."""
    component = draw(pick(_LEADERS))
    kind = draw(pick(_DEPOSED_BY))
    target = Target(
        select=f"{component.removeprefix('kube-')}-leader", component=component if kind == "pause" else None
    )
    timings, unit = shape.timings, unit_s(shape)
    away_s = round(1.5 * timings.lease_duration + 4 * timings.lease_retry_period, 6)
    return _Theme([Fault(fault=kind, target=target, at_s=unit, for_s=away_s)], away_s + 12 * unit, _FEW_SLOTS)


@st.composite
def _lost_node(draw: st.DrawFn, shape: Topology) -> _Theme:
    """A node is away until its Pods run elsewhere."""
    unit = unit_s(shape)
    target = Target(select=_role_of_pods(shape), take="one")
    lost = Fault(fault=draw(pick(_LOSSES)), target=target, at_s=unit, for_s=unit * _NODE_LOST)
    return _Theme([lost], unit * (2 + _NODE_LOST), _FEW_SLOTS)
