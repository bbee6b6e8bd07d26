"""Random schedules of faults for a user's System, and simpler variants of a schedule.

A correct system must survive every schedule. So there is no wipe-disk, after which it may lose data, and no disk-error,
after which it may refuse to start. The experiment of the file supplies the workloads, and its longest fault sets the
length of the random ones: a system that needs 20 s to fail over is not tested by a fault of 5 s.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from ha.fuzz.paths import is_valid_case
from ha.spec import Expect, Experiment, Fault, FaultName, Scenario, Target, Topology
from ha.spec.custom.rules import untested_promises
from ha.spec.faults import FAULT_KINDS
from ha.spec.vocabulary import CLIENTS
from ha.world import Random

_WEIGHTS: Mapping[FaultName, int] = {
    "kill": 5,
    "partition": 6,
    "pause": 4,
    "stop": 1,
    "restart": 1,
    "throttle": 1,
    "bridge-partition": 1,
    "ring-partition": 1,
    "delay": 1,
    "packet-loss": 1,
    "reset": 1,
    "slow-disk": 1,
}
_FAULTS_MAX = 4
_CALM_S = 2.0
"""The load before the first fault and after the last one."""
_LENGTH_S = 7.0
"""Of a fault, if the experiment of the file has none that ends."""
_SHORTEST_S = 0.5


def draw(base: Scenario, seed: int) -> Scenario:
    """Return `base` with the random faults of a seed, and without its expectations."""
    random = Random(seed)
    length_s = max((fault.for_s for fault in base.experiment.faults if fault.for_s), default=_LENGTH_S)
    experiment = replace(
        base.experiment,
        name=f"fuzz-{seed}",
        claim="The promises hold under random faults.",
        topologies=[base.topology.name],
        missed_faults="ignored",
        expect=Expect(),
    )
    faults: list[Fault] = []
    at_s, count = _CALM_S, random.randint(1, _FAULTS_MAX)
    while len(faults) < count:
        fault = _draw_fault(random, base.topology, at_s, length_s)
        if is_valid_case(base.topology, _with_faults(experiment, [*faults, fault])):
            faults.append(fault)
            at_s += random.uniform(0.3, 1.4) * (fault.for_s or _CALM_S)  # most faults overlap the one before
    return Scenario(
        name=experiment.name, topology=base.topology, experiment=_with_faults(experiment, faults), seed=seed
    )


def _draw_fault(random: Random, topology: Topology, at_s: float, length_s: float) -> Fault:
    (name,) = random.choices(list(_WEIGHTS), list(_WEIGHTS.values()))
    kind = FAULT_KINDS[name]
    choices: Mapping[str, Mapping[str, Sequence[Any]]] = {
        "partition": {
            "direction": [None, None, None, "inbound", "outbound"],
            "source": [*[None] * 7, Target(select=CLIENTS)],
        },
        "throttle": {"share": [0.02, 0.1]},
        "delay": {"latency_s": [0.05, 0.2, 0.5]},
        "packet-loss": {"share": [0.1, 0.3, 0.6]},
        "slow-disk": {"latency_s": [0.05, 0.2, 0.5]},
    }
    fields = {field: random.choice(values) for field, values in choices.get(name, {}).items()}
    for_s = None if kind.instant else max(_SHORTEST_S, round(random.uniform(0.3, 1.3) * length_s, 1))
    target = _draw_target(random, topology, is_group=kind.min_nodes > 1)
    return Fault(fault=name, target=target, at_s=round(at_s, 1), for_s=for_s, **fields)


def _draw_target(random: Random, topology: Topology, *, is_group: bool) -> Target:
    system = topology.system
    assert system is not None
    node, role = random.choice(list(system.node_roles.items()))
    if is_group:
        return Target(select=role)
    targets = [Target(select=node)] * 3 + [Target(select=role, take=take) for take in ("minority", "majority", "all")]
    if system.leader_role is not None:
        targets += [Target(select="leader")] * 5
    if role != system.leader_role and system.roles[role].leader is not None:
        targets += [Target(select=f"{role}-leader")] * 2
    return random.choice(targets)


def _with_faults(experiment: Experiment, faults: Sequence[Fault]) -> Experiment:
    """Return the experiment with these faults, and with no more time around them than it needs."""
    early_s = min((fault.at_s for fault in faults), default=_CALM_S) - _CALM_S
    moved = [replace(fault, at_s=round(fault.at_s - early_s, 1)) for fault in faults]
    end_s = max((fault.at_s + (fault.for_s or 0) for fault in moved), default=_CALM_S)
    return replace(experiment, faults=moved, duration_s=round(end_s + _CALM_S, 1))


def simpler(scenario: Scenario) -> Iterator[Scenario]:
    """Yield valid variants with fewer faults, fewer workloads or shorter faults, in this order."""
    experiment = scenario.experiment
    faults, workloads = experiment.faults, experiment.workloads
    variants = [_with_faults(experiment, [*faults[:i], *faults[i + 1 :]]) for i in range(len(faults))]
    variants += [replace(experiment, workloads=[one]) for one in workloads if workloads[1:]]
    for i, fault in enumerate(faults):
        if fault.for_s is not None and fault.for_s >= 2 * _SHORTEST_S:
            shorter = replace(fault, for_s=round(fault.for_s / 2, 1))
            variants.append(_with_faults(experiment, [*faults[:i], shorter, *faults[i + 1 :]]))
    for one in variants:
        if is_valid_case(scenario.topology, one):
            yield replace(scenario, topology=_with_tested_promises(scenario.topology, one), experiment=one)


def _with_tested_promises(topology: Topology, experiment: Experiment) -> Topology:
    """Drop each promise that has no workload. It would keep the scenario from passing after the bug is fixed."""
    system = topology.system
    assert system is not None
    untested = untested_promises(system, experiment)
    return Topology.of_system(replace(system, promises=[one for one in system.promises if one not in untested]))
