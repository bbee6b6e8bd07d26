"""A path (a seed for the past, then a time and a seed for each branch) decides everything that a simulation does."""

from __future__ import annotations

import os
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from time import monotonic, sleep

from msgspec.structs import replace

from ha.experiment.simulation import run_scenario
from ha.spec import Branch, Fault, Scenario, Target
from ha.spec.load import load, scenario
from ha.spec.write import dump

_FAULTS = [Fault(fault="kill", target=Target(select="etcd", take="one"), at_s=0.2, for_s=0.5)]
_SIMULATE = """
import os, sys
from ha.experiment import branching
from ha.spec.load import load

def run_scenario(*args, **options):
    assert os.getpid() != first, "not forked"
    return original(*args, **options)

simulator = branching.BranchingSimulator()
simulator.run(load(sys.argv[1]), seed=0)  # the first one is not forked
first, original, branching.run_scenario = os.getpid(), branching.run_scenario, run_scenario
for path in sys.argv[1:]:
    case = load(path)
    print(simulator.run(case, seed=case.seed).result.trace_digest, flush=True)
"""


def _paths() -> list[Scenario]:
    base = replace(scenario("etcd-3", "store-kill-leader"), world="sim", seed=3)
    base = replace(base, experiment=replace(base.experiment, duration_s=1.0, faults=_FAULTS))
    return [
        base,
        replace(base, branches=[Branch(at_s=0.0, seed=2)]),
        replace(base, branches=[Branch(at_s=0.0, seed=2), Branch(at_s=0.625, seed=1)]),
        replace(base, seed=4, experiment=replace(base.experiment, faults=[replace(_FAULTS[0], fault="pause")])),
    ]


def test_equal_paths_give_equal_digests_forked_or_not_and_in_another_process(tmp_path: Path) -> None:
    files: list[str] = []
    digests: list[str | None] = []
    for number, path in enumerate(_paths()):
        file = tmp_path / f"{number}.yaml"
        file.write_text(dump(path))
        assert load(file) == path
        files.append(str(file))
        digests.append(run_scenario(path, seed=path.seed or 0)[0].result.trace_digest)
    assert len(set(digests)) == len(digests)
    forked = subprocess.run(
        [sys.executable, "-c", _SIMULATE, *files],
        env=os.environ | {"PYTHONHASHSEED": "77"},
        capture_output=True,
        text=True,
        check=True,
    )
    assert forked.stdout.split() == digests


def test_a_killed_simulator_leaves_no_process(tmp_path: Path) -> None:
    file = tmp_path / "path.yaml"
    file.write_text(dump(_paths()[0]))
    command = [sys.executable, "-c", _SIMULATE, *[str(file)] * 100]
    with subprocess.Popen(command, stdout=subprocess.PIPE, start_new_session=True) as simulator:
        assert simulator.stdout is not None
        simulator.stdout.readline()
        running = _process_group(simulator.pid)
        simulator.kill()
    assert simulator.pid in running
    assert 2 <= len(running) <= 3, "one that waits, and at most one that continues"
    deadline = monotonic() + 10
    while _process_group(simulator.pid):
        assert monotonic() < deadline
        sleep(0.05)


def _process_group(leader: int) -> list[int]:
    found = []
    for pid in (int(path.name) for path in Path("/proc").iterdir() if path.name.isdecimal()):
        with suppress(ProcessLookupError):
            found += [pid] if os.getpgid(pid) == leader else []
    return found
