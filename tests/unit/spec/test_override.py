import pytest

from ha.spec import Bound, Experiment
from ha.spec.load import load, load_topology, scenario
from ha.spec.override import override
from ha.spec.rules import advice
from ha.spec.timings import FAST, UPSTREAM, nearest_preset
from ha.spec.write import dump
from tests.unit.spec.conftest import EXPERIMENT, SCENARIO, TOPOLOGY

TUNED = (
    EXPERIMENT + "tuned_for: fast\nliveness: {core: [control-plane-1, control-plane-2, load-balancer], within: 5s}\n"
)


def times(how: Experiment) -> list[float | None]:
    fault, limits, liveness = how.faults[0], how.expect.unavailability["write"].total, how.liveness
    assert limits is not None
    assert liveness is not None
    return [how.duration_s, fault.at_s, fault.for_s, limits.at_most_s, liveness.within_s]


def test_fast_timings_are_a_tenth_of_upstream() -> None:
    differing = {
        name
        for name in UPSTREAM.__struct_fields__
        if getattr(FAST, name) != pytest.approx(getattr(UPSTREAM, name) / 10)
    }
    assert differing == {"client_timeout"}


def test_flags_override_the_file(write) -> None:
    spec = scenario(write("s.yaml", SCENARIO + "world: sim\nseed: 7\n"))
    assert override(spec) == spec
    other = override(spec, world="real", seed=0, engine="pysyncobj-stock")
    assert (other.world, other.seed, other.topology.etcd.engine) == ("real", 0, "pysyncobj-stock")
    assert other.experiment == spec.experiment


@pytest.mark.parametrize(
    ("timings", "factor"),
    [
        ("fast", 1),
        ("upstream", 10),
        ("{preset: fast, etcd_election: 200ms}", 1),
        ("{preset: upstream, etcd_election: 2s}", 10),
    ],
)
def test_a_tuned_experiment_follows_the_timings_of_the_topology(write, timings: str, factor: int) -> None:
    spec = scenario(write("t.yaml", f"{TOPOLOGY}timings: {timings}"), write("e.yaml", TUNED))
    assert times(spec.experiment) == [factor * seconds for seconds in (90, 1.5, 0.3, 1, 5)]


def test_the_times_of_an_experiment_that_is_not_tuned_stay_as_written(write) -> None:
    spec = scenario(write("t.yaml", TOPOLOGY), write("e.yaml", TUNED.replace("tuned_for: fast\n", "")))
    assert times(spec.experiment) == [90, 1.5, 0.3, 1, 5]


def test_other_timings_scale_the_experiment_of_a_run(write) -> None:
    spec = scenario("stacked-3", write("e.yaml", TUNED))
    slow = override(spec, timings="upstream")
    assert (slow.topology.timings_name, slow.topology.timings) == ("upstream", UPSTREAM)
    assert times(slow.experiment) == [900, 15, 3, 10, 50]
    assert override(slow, timings="fast") == spec


def test_only_times_and_limits_are_scaled() -> None:
    fast, slow = (override(scenario("stacked-3", "slow-network"), timings=name) for name in ("fast", "upstream"))
    assert slow.experiment.faults[0].latency_s == fast.experiment.faults[0].latency_s
    assert slow.experiment.workloads == fast.experiment.workloads
    assert slow.experiment.expect.unavailability["write"].longest == Bound(at_most_s=20)


def test_a_scaled_scenario_is_written_with_its_final_times(write) -> None:
    spec = override(scenario("stacked-3"), timings="upstream")
    assert load(write("s.yaml", dump(spec))) == spec


def test_the_timings_of_a_topology_can_be_overridden() -> None:
    shape = load_topology("stacked-3", timings="upstream")
    assert (shape.timings_name, shape.timings) == ("upstream", UPSTREAM)
    assert nearest_preset(shape.timings) == "upstream"


@pytest.mark.parametrize(
    ("options", "rates"),
    [
        ({}, [20, 25, None]),
        ({"max_rate_per_s": 18}, [8, 10, None]),
        ({"real": True}, [20 * 40 / 45, 25 * 40 / 45, None]),
        ({"real": True, "max_rate_per_s": 500}, [20, 25, None]),
    ],
)
def test_a_limit_lowers_all_rates_by_one_factor(options: dict, rates: list[float | None]) -> None:
    spec = override(scenario("stacked-3", "kill-etcd-leader"), **options)
    assert [one.rate_per_s for one in spec.experiment.workloads] == pytest.approx(rates)


def test_the_real_etcd_alone_gets_the_whole_load() -> None:
    spec = scenario("store-kill-leader")
    assert override(spec, real=True).experiment.workloads == spec.experiment.workloads


def test_real_programs_get_notes_on_claims_that_do_not_carry_over() -> None:
    [engine] = advice(override(scenario("stock-pysyncobj-loses-writes"), real=True))
    assert "a violation of pysyncobj-stock; etcd must have none" in engine
    [timings] = advice(override(scenario("stacked-3"), real=True, timings="fast"))
    assert "fast timings" in timings
    assert advice(override(scenario("stacked-3"), real=True)) == []
