from __future__ import annotations

from functools import cache

import msgspec
import pytest

from ha.spec import Benchmark, Experiment, Fault, Target
from ha.spec.comparison import ComparedFailure, Comparison, SettlingExperiment, takeover_s
from ha.spec.load import load_benchmark, load_topology


@cache
def loaded() -> Benchmark:
    return load_benchmark("stacked-or-external")


def benchmark(**fields: object) -> Comparison:
    spec = msgspec.structs.replace(loaded(), **fields)
    assert isinstance(spec, Comparison)
    return spec


def compared(spec: Comparison, experiment: str) -> Experiment:
    return spec.scenario(spec.shapes[1], ComparedFailure(title="x", experiment=experiment)).experiment


def test_faults_begin_soon_and_keep_their_distances() -> None:
    found = compared(benchmark(hold="as-written", pace=0.4), "rolling-restart")
    assert [fault.at_s for fault in found.faults] == pytest.approx([1.3, 3.3, 5.3])
    assert found.duration_s - found.faults[-1].at_s == pytest.approx(7 * 0.4)


@pytest.mark.parametrize("timings", ["fast", "upstream"])
def test_pace_leaves_time_for_a_takeover(timings: str) -> None:
    spec = benchmark(hold="as-written", pace=0.1, timings=timings)
    found = compared(spec, "lose-two-control-planes")
    (fault,) = found.faults
    assert fault.for_s is not None
    assert fault.for_s >= takeover_s(spec.shapes[1], "write") + spec.shapes[1].timings.lease_duration
    assert found.duration_s > fault.at_s + fault.for_s


@pytest.mark.parametrize(
    ("experiment", "limit_s"),
    [("kill-etcd-leader", 26), ("silence-follower", 26), ("freeze-follower", 46), ("cut-follower-from-peers", 46)],
)
def test_failing_writes_are_awaited_for_the_timers_of_their_fault(experiment: str, limit_s: float) -> None:
    found = compared(benchmark(timings="upstream"), experiment)
    assert isinstance(found, SettlingExperiment)
    assert found.settling.writes_s_max == limit_s


def test_real_comparison_has_the_real_programs_and_tls() -> None:
    for shape in benchmark(programs="real").shapes:
        assert (shape.control_plane.engine, shape.etcd.engine, shape.timings_name) == ("kubernetes", "etcd", "upstream")
        assert shape.security != "none"


def test_frozen_component_needs_a_repair_only_after_the_kubelet_could_have_killed_it() -> None:
    frozen = Fault(fault="pause", target=Target(select="control-plane", component="kube-apiserver"), at_s=1.0)
    probes_s, grace_s, backoff_s = 10 + 8 * 15, 30, 10
    topology = load_topology("stacked-3", timings="upstream")
    assert takeover_s(topology, "write", [frozen]) > probes_s + grace_s + backoff_s
