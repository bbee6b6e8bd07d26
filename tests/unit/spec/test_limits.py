"""A run that would not fit into memory is refused when its file is loaded."""

import pytest

from ha.cli.main import main
from ha.spec.load import load, load_scenario
from ha.spec.problems import SpecError
from tests.unit.spec.conftest import SCENARIO, TOPOLOGY

EXPERIMENT = """
apiVersion: ha/v1
kind: Experiment
name: long
claim: Nothing happens.
topologies: [stacked-3]
duration: {}
workloads: [{}]
faults: [{}]
"""
LIGHT = "{type: put, rate: 1}"


def resets(every: str) -> str:
    return f"{{fault: reset, target: worker-1, at: 1s, every: {every}}}"


@pytest.mark.parametrize(
    ("text", "field"),
    [
        (EXPERIMENT.format("24h", LIGHT, resets("1ms")), "faults[0].every"),
        (EXPERIMENT.format("24h", LIGHT, resets("1ns")), "faults[0].every"),
        (EXPERIMENT.format("10002s", LIGHT, resets("1s")), "faults[0].every"),
        (EXPERIMENT.format("2h", LIGHT, f"{resets('2s')}, {resets('1s')}"), "faults[1].every"),
        (EXPERIMENT.format("24h", "{type: register, rate: 10000}", ""), "workloads[0].rate"),
        (EXPERIMENT.format("24h", "{type: put, rate: 20}, {type: service}", ""), "workloads[1].rate"),
        (EXPERIMENT.format("24h", "{type: put, clients: 256}", ""), "workloads[0].rate"),
        (EXPERIMENT.format("1m", LIGHT, "") + "observe: 1us", "observe"),
        (SCENARIO.replace("10s", "24h").replace("rate: 10", "rate: 500"), "experiment.workloads[0].rate"),
    ],
)
def test_too_much_in_all_is_refused(write, text: str, field: str) -> None:
    with pytest.raises(SpecError) as caught:
        load(write("e.yaml", text))
    assert [problem.field for problem in caught.value.problems] == [field]


def test_the_limits_themselves_are_allowed(write) -> None:
    spec = load(write("e.yaml", EXPERIMENT.format("10001s", "{type: put, rate: 999}", resets("1s"))))
    assert len(spec.faults[0].occurrences_s(spec.duration_s)) == 10_000


def test_the_totals_count_again_after_scaling(write, capsys: pytest.CaptureFixture[str]) -> None:
    text = EXPERIMENT.format("1h", "{type: put, rate: 1000}", "")
    assert main(["run", str(write("e.yaml", text)), "--timings", "upstream"]) == 2
    assert "36,000,000 requests" in capsys.readouterr().err
    with pytest.raises(SpecError, match="36,000,000 requests"):
        load_scenario(write("t.yaml", TOPOLOGY), write("e.yaml", text + "tuned_for: fast"))
    inline = SCENARIO.replace("  timings: fast\n", "").replace("10s", "1h\n  tuned_for: fast")
    with pytest.raises(SpecError, match="36,000,000 requests"):
        load(write("s.yaml", inline.replace("rate: 10", "rate: 1000")))


def test_a_benchmark_has_the_same_limits(write) -> None:
    text = """
apiVersion: ha/v1
kind: Benchmark
name: mine
question: How fast?
measure: simulation-speed
cases: [{name: long, topology: etcd-3, duration: 24h, workloads: [{type: put, rate: 10000}]}]
"""
    with pytest.raises(SpecError, match=r"cases\[0\]\.workloads\[0\]\.rate"):
        load(write("b.yaml", text))
