"""What still works after any one or two machines of a topology fail and do not return.

Each case is a simulation. It kills both machines at once, and gives the others time to take over. An operation group
works if it has a success in the last second. Workers are left out, because the control plane works without them.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import combinations_with_replacement
from multiprocessing.pool import Pool

from ha.check.summary import group_of
from ha.cluster.system import KUBERNETES
from ha.experiment.branching import BranchingSimulator
from ha.history.comparison import MachinePairs, PairOutcome
from ha.spec import Experiment, Fault, Scenario, Target, Topology, Workload
from ha.spec.comparison import takeover_s
from ha.spec.override import override_topology

_KILL_S = 0.5
_OBSERVED_S = 1.0
_LOAD = [
    Workload(type="register", clients=4, rate_per_s=20.0, keys=4),
    Workload(type="cached-read", clients=2, rate_per_s=10.0),
]

_simulator = BranchingSimulator(KUBERNETES)


def simulate(topologies: Sequence[Topology], pool: Pool) -> list[MachinePairs]:
    """Simulate all pairs of all topologies."""
    simulated = [_simulated(topology) for topology in topologies]
    machines = [[name for name, role in topology.node_roles.items() if role != "worker"] for topology in simulated]
    tasks = [
        (topology, pair)
        for topology, names in zip(simulated, machines, strict=True)
        for pair in combinations_with_replacement(names, 2)
    ]
    found: dict[str, list[PairOutcome]] = {topology.name: [] for topology in topologies}
    for (topology, _), outcome in zip(tasks, pool.imap(_lose, tasks), strict=True):
        found[topology.name].append(outcome)
    return [
        MachinePairs(topology=topology.name, machines=names, outcomes=found[topology.name])
        for topology, names in zip(topologies, machines, strict=True)
    ]


def _simulated(topology: Topology) -> Topology:
    """The same machines with programs and timings for a quick simulation."""
    return override_topology(
        topology, engine="pysyncobj", load_balancer="embedded", control_plane="embedded", timings="fast"
    )


def _lose(task: tuple[Topology, tuple[str, str]]) -> PairOutcome:
    topology, pair = task
    wait_s = takeover_s(topology, "write")
    duration_s = _KILL_S + wait_s + _OBSERVED_S
    experiment = Experiment(
        name="lose-pair",
        claim="None.",
        topologies=[topology.name],
        duration_s=duration_s,
        workloads=_LOAD,
        observe_s=1.0,  # only the operations count
        faults=[Fault(fault="kill", target=Target(select=node), at_s=_KILL_S) for node in dict.fromkeys(pair)],
    )
    run = _simulator.run(Scenario(name="lose-pair", topology=topology, experiment=experiment), seed=1)
    end_s = max(fault.injected_s for fault in run.result.faults) + wait_s + _OBSERVED_S
    works = dict.fromkeys(sorted({group_of(one) for one in run.operations}), False)
    for one in run.operations:
        is_late = one.invoked_s >= end_s - _OBSERVED_S and one.completed_s is not None and one.completed_s < end_s
        if is_late and one.outcome == "ok":
            works[group_of(one)] = True
    return PairOutcome(machines=pair, works=works)
