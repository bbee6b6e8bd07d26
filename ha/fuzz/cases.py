"""A case: one scenario, drawn by Hypothesis, with a cluster up to a given size.

Hypothesis shrinks early draws first: fewer nodes, then fewer faults, then shorter and simpler ones. The seeds of the
simulation do not change while the case shrinks.

A few consecutive seeds share their *past*: the cluster and its clients, up to the moment when the faults begin. There
the simulation branches, and the seed of the case decides the rest. `ha.experiment.branching` simulates a past once.
"""

from __future__ import annotations

import msgspec
from hypothesis import strategies as st

from ha.fuzz.drawing import continue_from
from ha.fuzz.schedules import draw_faults
from ha.fuzz.shapes import draw_core, draw_topology, pick, unit_s
from ha.fuzz.tasks import Space, past_of
from ha.spec import Branch, Experiment, Liveness, Scenario, Topology, Workload

_CLAIM = (
    "Under any faults no acknowledged write is lost and every invariant holds. A healed core serves again, and the "
    "whole cluster recovers after the last fault."
)
_CLIENTS = [(1, 2), (3, 6), (4, 24)]
"""With few clients, all get stuck on a cut-off member, and no new read reaches it. The cost depends on the rate."""
_RATE_PER_S = [(1, 10.0), (2, 20.0), (3, 50.0)]
_RATE_OF_API_PER_S = [(1, 10.0), (2, 20.0)]
"""Lower, because requests to the API are expensive to simulate."""
_SCALED_PER_S = [(1, None), (1, 3.0)]
_REPLICAS = [(1, 1), (8, 3), (1, 5)]
_KEYS = [(1, 1), (2, 3), (1, 10)]
_WATCHED = [(1, False), (2, True)]
_LOCKED = [(2, False), (1, True)]
_WATCHERS = [(4, 5), (1, 12)]
_BURSTS = Workload(type="put", clients=3, rate_per_s=8.0, batch=128)
"""A member that is away for a second or two then has more events for a watcher than it buffers."""
_BURSTS_EVERY = 8
"""One past in this many has bursts. Such a past rarely reveals other bugs."""
_RARELY = [(7, False), (1, True)]
_USUALLY = [(1, False), (7, True)]

_OBSERVE_S = 0.2
"""Shows every leader. A shorter period would dominate the cost of a case."""


@st.composite
def cases(draw: st.DrawFn, space: Space, seed: int) -> Scenario:
    """Draw a scenario for the simulated world."""
    continue_from(past_of(seed))
    shape = draw(draw_topology(space.topology, past_of(seed)))
    workloads = draw(_workloads(shape, past_of(seed)))
    observers = [Workload(type="watch", clients=3)] if _BURSTS in workloads else draw(_observers(shape))
    continue_from(seed)
    core = draw(draw_core(shape))
    undisturbed = Experiment(
        name=f"fuzz-{seed}",
        claim=_CLAIM,
        topologies=[shape.name],
        duration_s=unit_s(shape),
        workloads=workloads,
        faults=[],
        missed_faults="ignored",
        liveness=Liveness(core=core, within_s=_within_s(shape)),
        observe_s=_OBSERVE_S,
    )
    disturbed = draw(draw_faults(undisturbed, shape, seed))
    return Scenario(
        name=f"fuzz-{seed}",
        topology=shape,
        experiment=msgspec.structs.replace(disturbed, workloads=[*workloads, *observers]),
        world="sim",
        seed=past_of(seed),
        branches=[Branch(at_s=0.0, seed=seed)],
        mutant=space.mutant,
    )


@st.composite
def _workloads(draw: st.DrawFn, shape: Topology, past: int) -> list[Workload]:
    if not shape.count("control-plane"):
        return [_BURSTS if (past + 1) % _BURSTS_EVERY == 0 else draw(_clients(shape, "store"))]
    workloads = [msgspec.structs.replace(draw(_clients(shape, "register")), reads="get-and-list")]
    if draw(pick(_USUALLY)):
        workloads.append(Workload(type="churn"))
    if draw(pick(_RARELY)):
        workloads.append(draw(_clients(shape, "create")))
    if draw(pick(_USUALLY)):
        scaled = draw(pick(_SCALED_PER_S))
        workloads.append(Workload(type="deployment", replicas=draw(pick(_REPLICAS)), rate_per_s=scaled))
    if draw(pick(_RARELY)):
        workloads.append(draw(_clients(shape, "store")))
    return workloads


@st.composite
def _observers(draw: st.DrawFn, shape: Topology) -> list[Workload]:
    """Draw watchers and lock clients. Clusters with a control plane get no locks: waiting for leases costs too much."""
    watching = [Workload(type="watch", clients=draw(pick(_WATCHERS)))] if draw(pick(_WATCHED)) else []
    return [*watching, draw(_clients(shape, "lock"))] if shape.store_alone and draw(pick(_LOCKED)) else watching


@st.composite
def _clients(draw: st.DrawFn, shape: Topology, type_: str) -> Workload:
    rate = _RATE_PER_S if type_ == "store" else _RATE_OF_API_PER_S
    slowness = 4 if shape.timings_name == "upstream" else 1  # its schedules last that much longer
    keyed = {} if type_ == "create" else {"keys": draw(pick(_KEYS))}
    clients = draw(pick(_CLIENTS[:2] if type_ == "lock" else _CLIENTS))
    return msgspec.convert({"type": type_, "clients": clients, "rate": draw(pick(rate)) / slowness, **keyed}, Workload)


def _within_s(shape: Topology) -> float:
    """Return the time limit of the core. A component that was killed repeatedly may wait for its longest back-off."""
    timings = shape.timings
    return timings.container_backoff_max + 2 * timings.lease_duration + 20 * timings.etcd_election + 10.0
