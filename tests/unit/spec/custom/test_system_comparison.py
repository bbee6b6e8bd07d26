"""Which failures ``ha compare`` injects into Systems."""

from msgspec.structs import replace

from ha.spec import Fault, Scenario, Target, Topology
from ha.spec.custom.comparison import compare_systems
from ha.spec.custom.file import default_experiment
from ha.spec.load import load_topology
from ha.spec.problems import Problems
from tests.unit.report.system_sample import system


def scenario(topology: Topology, *faults: Fault) -> Scenario:
    experiment = default_experiment(topology.system)
    return Scenario(name="x", topology=topology, experiment=replace(experiment, faults=[*faults] or experiment.faults))


def problems(spec) -> list[str]:
    found = Problems("")
    spec.check({}, found.report)
    return [problem.message for problem in found.found]


def test_each_system_gets_the_same_faults_and_the_workloads_of_its_promises():
    spec = compare_systems({"a": scenario(system(name="a")), "b": scenario(system(name="b", promises=["durable"]))})
    assert problems(spec) == []
    assert [failure.title for failure in spec.failures][:2] == ["Kill the leader", "Isolate the leader"]
    for failure in spec.failures:
        first, second = (spec.scenario(topology, failure).experiment for topology in spec.shapes)
        assert first.faults == second.faults
        assert [one.type for one in (*first.workloads, *second.workloads)] == ["register", "set"]
        assert [spec.obstacle(topology, failure) for topology in spec.shapes] == [None, None]


def test_the_experiment_of_the_files_comes_first_and_sets_the_length_of_faults():
    own = Fault(fault="pause", target=Target(select="leader"), at_s=1.0, for_s=20.0)
    spec = compare_systems({name: scenario(system(name=name), own) for name in "ab"})
    assert [failure.title for failure in spec.failures][:2] == ["The experiment of a", "Kill the leader"]
    assert {spec.scenario(spec.shapes[1], one).experiment.faults[0].for_s for one in spec.failures} == {20.0}


def test_a_system_is_not_compared_with_a_cluster():
    spec = compare_systems({name: scenario(system(name=name)) for name in "ab"})
    mixed = replace(spec, topologies={**spec.topologies, "b": load_topology("stacked-3")})
    assert problems(mixed) == ["a System cannot be compared with a Topology"]
