"""Shrinking, with a rule in place of the simulation."""

from __future__ import annotations

from msgspec.structs import replace

from ha.fuzz.cases import draw_root
from ha.fuzz.paths import Path, Step
from ha.fuzz.shrinking import simplify
from ha.fuzz.tasks import Space
from ha.spec import Fault, Target
from ha.spec.load import load_topology

_KILL = Fault(fault="kill", target=Target(select="etcd-1"), at_s=0.1, for_s=0.5)
_CUT = replace(_KILL, fault="partition")


def _path() -> Path:
    past = replace(
        draw_root(Space(topology=load_topology("external-5")), 3).base_scenario, topology=load_topology("external-5")
    )
    schedule = [(), (_CUT, _KILL), (_CUT,), (), (_KILL,), (_CUT,)]
    return Path(base_scenario=past, steps=tuple(Step(seed=1, length_s=1.0, faults=faults) for faults in schedule))


def test_a_path_shrinks_to_the_steps_faults_clients_and_nodes_that_it_needs() -> None:
    smallest = simplify(_path(), lambda path: sum(_KILL in step.faults for step in path.steps) == 2)
    assert [step.faults for step in smallest.steps] == [(_KILL,), (_KILL,)]
    assert len(smallest.base_scenario.experiment.workloads) == 1
    assert (smallest.base_scenario.topology.count("etcd"), smallest.base_scenario.topology.count("worker")) == (3, 0)


def test_a_node_stays_while_a_fault_names_it() -> None:
    last = replace(_KILL, target=Target(select="etcd-5"))
    path = _path().then(Step(seed=1, length_s=1.0, faults=(last,)))
    assert simplify(path, lambda one: last in one.steps[-1].faults).base_scenario.topology.count("etcd") == 5
