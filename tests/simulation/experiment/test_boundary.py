"""The testbed validates, breaks, judges and reports a third system, which has only its own file and table entries."""

from pathlib import Path

import msgspec
import pytest

from ha.experiment.simulation import run_scenario
from ha.history.result import Result, Run
from ha.live import replay
from ha.report import junit, page, terminal
from ha.spec import Scenario, load
from ha.spec.problems import SpecError
from ha.spec.systems import RULES
from ha.spec.write import dump
from ha.systems import SYSTEMS, system_of
from tests.simulation.experiment import small_system
from tests.unit.report.system_sample import KUBERNETES_WORDS
from tests.unit.report.views import Page, printed

POWER_CUT = """\
apiVersion: ha/v1
kind: Experiment
name: power-cut
claim: No write is lost.
topologies: [small.yaml]
duration: 3s
workloads: [{type: create, rate: 20}]
faults: [{fault: kill, target: server, at: 1s, for: 1s}]
"""


@pytest.fixture(autouse=True)
def _register(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(RULES, "small", f"{small_system.__name__}:SmallRules")
    monkeypatch.setitem(SYSTEMS, "small", (f"{small_system.__name__}:SMALL", None))


def load_small(folder: Path, storage: str, experiment: str = POWER_CUT) -> Scenario:
    (folder / "small.yaml").write_text(f"apiVersion: ha/v1\nkind: Small\nname: small\nstorage: {storage}\n")
    (folder / "experiment.yaml").write_text(experiment)
    return load.scenario(folder / "experiment.yaml")


def run_small(folder: Path, storage: str) -> Run:
    scenario = load_small(folder, storage)
    return run_scenario(system_of(scenario.topology), scenario, seed=1)[0]


@pytest.mark.parametrize(("storage", "verdict"), [("durable", "pass"), ("volatile", "fail")])
def test_a_server_passes_a_power_cut_only_if_it_writes_to_its_disk(tmp_path: Path, storage: str, verdict: str) -> None:
    result = run_small(tmp_path, storage).result
    assert result.verdict == verdict, result.reason
    assert ("durability" in result.convicted_by) == (storage == "volatile")
    assert [(fault.attested, list(fault.evidence)) for fault in result.faults] == [(True, ["server-1"])]
    assert [claim.checker for claim in result.claims] == ["ready", "crash", "convergence"]
    assert 1 <= result.unavailability["write"].longest_s <= 2, "the power cut, and at most one timeout"
    assert msgspec.json.decode(msgspec.json.encode(result), type=Result).system_name == "small"


@pytest.mark.parametrize(
    ("old", "new", "field", "allowed"),
    [
        ("target: server", "target: etcd-leader", "faults[0].target", "all, server, server-1"),
        ("type: create", "type: register", "workloads[0].type", "create"),
        ("faults:", "steps: [{step: save-snapshot}]\nfaults:", "steps[0].step", "run"),
    ],
)
def test_its_own_rules_check_an_experiment(tmp_path: Path, old: str, new: str, field: str, allowed: str) -> None:
    with pytest.raises(SpecError) as raised:
        load_small(tmp_path, "durable", POWER_CUT.replace(old, new))
    (problem,) = raised.value.problems
    assert problem.field == field
    assert problem.allowed.startswith(allowed)


def test_its_saved_scenario_loads_again(tmp_path: Path) -> None:
    scenario = load_small(tmp_path, "volatile")
    (tmp_path / "saved.yaml").write_text(dump(scenario))
    assert load.scenario(tmp_path / "saved.yaml") == scenario


@pytest.mark.parametrize(("storage", "finding"), [("durable", "server-1 was down"), ("volatile", "writes lost")])
def test_its_reports_have_no_word_of_kubernetes(tmp_path: Path, storage: str, finding: str) -> None:
    run = run_small(tmp_path, storage)
    summary = printed(terminal.summary(run))
    report = Page(page.render(run))
    player = Page(replay.render(run))
    (frames,) = (script for script in player.scripts if script.startswith('{"start_s"'))
    assert finding in summary
    assert finding in report.words
    assert "A node of the role server" in frames
    texts = [summary, printed(terminal.details(run.result)), junit.render(run).decode(), frames]
    for html in (report, player):
        texts += [html.words, *(value for _, name, value in html.attributes if name in ("title", "aria-label"))]
    assert KUBERNETES_WORDS.findall(" ".join(texts)) == []
