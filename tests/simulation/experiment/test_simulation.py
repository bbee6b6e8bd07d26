"""Runs in virtual time."""

from __future__ import annotations

import gc
import time
from pathlib import Path

import msgspec
import pytest
import trio

from ha.check.load import overload, unsent
from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import HungError, run_scenario
from ha.history import PhaseEvent
from ha.model.controlplane.scheduler.scheduler import Scheduler
from ha.spec import Experiment, Scenario, Workload
from ha.spec.load import load_topology
from ha.spec.timings import FAST
from ha.workload import LoadGenerator, NotSetUpError
from ha.world.sim import EscapeError


def undisturbed(**timings: float) -> Scenario:
    """Two seconds with a few clients on the smallest cluster."""
    shape = load_topology("single-node")
    experiment = Experiment(
        name="undisturbed",
        claim="It works.",
        topologies=["single-node"],
        duration_s=2.0,
        workloads=[Workload(type="register", clients=2, rate_per_s=20)],
        faults=[],
    )
    timings_of = msgspec.structs.replace(shape.timings, **timings)
    return Scenario(name="s", topology=msgspec.structs.replace(shape, timings=timings_of), experiment=experiment)


def test_a_run_without_a_directory_writes_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    run, trace = run_scenario(KUBERNETES, undisturbed(), seed=1)
    assert run.result.verdict == "pass", run.result.reason
    assert run.result.trace_digest == trace.digest()
    assert (run.result.world, run.result.run_dir) == ("sim", "")
    assert run.operations
    assert list(tmp_path.iterdir()) == []


def test_a_run_with_a_directory_is_the_same_run(tmp_path: Path) -> None:
    alone, _ = run_scenario(KUBERNETES, undisturbed(), seed=2)
    written, _ = run_scenario(KUBERNETES, undisturbed(), seed=2, directory=tmp_path)
    assert written.result.trace_digest == alone.result.trace_digest
    assert written.operations == alone.operations
    assert written.events == alone.events


def test_only_wall_s_is_real_time() -> None:
    run, _ = run_scenario(KUBERNETES, undisturbed(), seed=3)
    assert run.result.duration_s > 2.0
    assert run.result.wall_s is not None
    assert 0 < run.result.wall_s < 60


def test_an_undisturbed_cluster_shows_no_sign_of_overload() -> None:
    """Virtual time is a machine that is always fast enough. The signs are for the real world."""
    run, _ = run_scenario(KUBERNETES, undisturbed(), seed=3)
    phases = {event.phase: event.at_s for event in run.events if isinstance(event, PhaseEvent)}
    start_s, end_s = phases["faults"], phases["recovery"]
    load = [operation for operation in run.operations if start_s <= operation.invoked_s < end_s]
    assert unsent(load, {"register": 20.0}, start_s, end_s) is None
    sign = overload(
        load,
        run.events,
        run.result.nodes,
        [],
        timings=FAST,
        ready_s=run.result.ready_s,
        load_start_s=start_s,
        first_fault_s=end_s,
    )
    assert sign is None


def test_earlier_runs_in_the_process_have_no_effect() -> None:
    before, _ = run_scenario(KUBERNETES, undisturbed(), seed=4)
    run_scenario(KUBERNETES, undisturbed(etcd_election=0.3), seed=5)
    gc.collect()
    after, _ = run_scenario(KUBERNETES, undisturbed(), seed=4)
    assert after.result.trace_digest == before.result.trace_digest


def test_a_cluster_that_rejects_the_clients_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    async def set_up(_self: LoadGenerator) -> None:
        await trio.sleep(1)
        raise NotSetUpError("workload register: no response")

    monkeypatch.setattr(LoadGenerator, "set_up", set_up)
    run, _ = run_scenario(KUBERNETES, undisturbed(), seed=6)
    assert (run.result.verdict, run.result.convicted_by) == ("fail", ["ready"])
    assert "workload register: no response" in run.result.reason


def test_a_component_that_reads_the_real_clock_is_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Scheduler, "run", _read_clock)
    with pytest.raises(EscapeError, match=r"time.time was called at .*test_simulation.py"):
        run_scenario(KUBERNETES, undisturbed(), seed=7)


async def _read_clock(*_arguments: object, **_named: object) -> None:
    time.time()


def test_a_component_that_spins_is_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ha.world.sim.clock._STUCK_AFTER", 20_000)
    monkeypatch.setattr(Scheduler, "run", _spin)
    with pytest.raises(HungError, match=r"a component never waits: virtual time has stood still at .*_spin"):
        run_scenario(KUBERNETES, undisturbed(), seed=8)


async def _spin(*_arguments: object, **_named: object) -> None:
    while True:
        await trio.lowlevel.checkpoint()
