"""What each failure costs the users of several topologies.

In a *full round*, each failure on each topology is a whole run, as with ``ha run``, with the clients of the comparison.
The rounds after them are *short* (`short_rounds`). The topologies take turns, and each round begins with a different
one. Runs in the real world follow each other; simulations run in parallel.

A comparison also measures the undisturbed cluster, simulates the loss of every pair of machines (`machine_pairs`), and
computes how often machines that fail independently stop a topology (`reliability`). The simulations come first,
so that an interrupted comparison lacks only rounds. Users' systems have neither simulations nor short rounds.
"""

from __future__ import annotations

import shutil
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from datetime import UTC, datetime
from functools import partial
from itertools import count
from pathlib import Path
from statistics import median_high

import msgspec
import numpy as np
import trio
from numpy.typing import NDArray

from ha.bench import machine_pairs, outages, reliability, short_rounds
from ha.bench.clusters import run_in_trio
from ha.bench.measure import CannotMeasureError, Listener, Session, rotated
from ha.bench.pool import process_pool
from ha.cluster.system import KUBERNETES
from ha.concurrency import background
from ha.experiment import environment, processes, simulation
from ha.experiment.branching import BranchingSimulator
from ha.experiment.failures import unwrapped_errors
from ha.history.comparison import (
    ComparedRow,
    ComparedTopology,
    ComparisonResult,
    Difference,
    FailureRun,
    MachinePairs,
    Reliability,
    UndisturbedRun,
)
from ha.history.result import Result, Run, SystemRecord, Window
from ha.spec import Expect, Experiment, Scenario, Topology, Workload, load
from ha.spec.comparison import ComparedFailure, Comparison, SettlingExperiment
from ha.spec.override import override, scale_times
from ha.spec.system_file import default_workloads
from ha.system import NoLeaderSeenError, NotReadyError, StartFailedError
from ha.systems import system_of
from ha.workload import NotSetUpError
from ha.world.real.machine_load import sample_timers
from ha.world.real.zygote.client import WorldLostError
from ha.world.real.zygote.process import LeftoverError
from ha.world.sim import EscapeError

_UNDISTURBED = "undisturbed"
_UNDISTURBED_S = 4.0
_UNDISTURBED_LOAD = [Workload(type="register", clients=16, keys=100)]
"""Clients in a closed loop, so that the figures show what the cluster can do."""
_ROUNDS_PER_BOOT = 10
"""Short rounds that share one simulated boot."""
_FIRST_STEP = "simulating every pair of machines, and other topologies"
_STALL_S = 0.1
"""A timer that fires this late shows a stall of the machine."""
_OVERHEAD_S = {"embedded": 10.0, "kubernetes": 35.0}
"""By control plane: about how long a real run takes to boot, recover and stop on two cores."""
_OTHER_EXPERIMENTS = {"kill-worker": 0.85, "lose-one-of-two": 0.6, "lose-two-of-five": 0.4}
"""The pace of each extra experiment. They answer the questions that the compared failures do not cover."""
_OTHER_LOAD = [Workload(type="create", rate_per_s=1.0), Workload(type="deployment", replicas=4)]
_RESAMPLES = 2000
_REPAIR_S = 4 * 3600.0
_MACHINE_DOWN = 4 * _REPAIR_S / reliability.SECONDS_PER_YEAR
"""The probability that a machine is down. Assumed: it fails four times a year, and each repair takes four hours."""
_GROUPS = ("write", "cached-read")
"""The operation groups of `reliability`."""


class _Step(msgspec.Struct, frozen=True):
    """Scenarios that share one boot of their topology."""

    rounds: range
    scenarios: list[Scenario]
    is_short: bool = False

    @property
    def name(self) -> str:
        first, last = self.rounds[0] + 1, self.rounds[-1] + 1
        rounds = f"round {first}" if first == last else f"rounds {first} to {last}"
        topology = self.scenarios[0].topology.name
        if self.is_short:
            return f"short {rounds} on {topology}"
        what = self.scenarios[0].experiment.name if len(self.scenarios) == 1 else "all failures"
        return f"{rounds}: {what} on {topology}"

    @property
    def seed(self) -> int:
        return self.rounds[0] + 1


class _Figures(msgspec.Struct, frozen=True, kw_only=True):
    """What one step measured."""

    runs: list[FailureRun] = []
    undisturbed: list[UndisturbedRun] = []
    pairs: list[MachinePairs] = []
    other_runs: list[FailureRun] = []


def compare(
    spec: Comparison, *, jobs: int, listener: Listener, directory: Path, repeat: str, keep: Callable[[Run, Path], None]
) -> ComparisonResult:
    """Run a comparison. `keep` writes the report of a run in the real world into its directory.

    Continues an interrupted comparison if its run directory is next to this one. On Ctrl-C it returns
    the finished runs, if there are any. Raises CannotMeasureError if a topology gave no result.
    """
    started = datetime.now(UTC)
    commit = environment.commit()  # before the measurement, during which the checkout may change
    steps = list(_simulated_steps(spec) if spec.world == "sim" else _real_steps(spec))
    session = Session(
        directory,
        _Figures,
        identity={"comparison": spec, "code": environment.code_digest(), "machine": environment.machine()},
        cases=[*([] if spec.of_systems else [_FIRST_STEP]), *(step.name for step in steps)],
        rounds=1,  # the name of a step contains its rounds
        jobs=jobs,
        listener=listener,
    )
    interrupted = False
    try:
        pending = [step for step in steps if not session.figures(step.name)]
        measure = _run_simulated if spec.world == "sim" else partial(_run_real, keep=keep, repeat=repeat)
        if spec.world == "real":
            listener.note(f"this takes about {_minutes(pending)} min; after Ctrl-C, the same command continues")
        _run_first_step(session, spec.shapes)
        measure(session, pending)
    except KeyboardInterrupt:
        if not any(figures.runs or figures.undisturbed for figures in _finished(session)):
            raise
        interrupted = True
    finally:
        session.close()
    found = _finished(session)
    runs = [_relative_to(directory, run) for figures in found for run in figures.runs]
    if not interrupted:
        _check_results(spec.shapes, runs)
    rows, topology = [_row(spec, failure) for failure in spec.failures], spec.shapes[0]
    return ComparisonResult(
        name=spec.name,
        question=spec.question,
        topologies=[_describe(topology, name) for topology, name in zip(spec.shapes, spec.topology_names, strict=True)],
        rows=rows,
        rounds=spec.rounds,
        runs=runs,
        undisturbed=[run for figures in found for run in figures.undisturbed],
        other_runs=[run for figures in found for run in figures.other_runs],
        differences=list(_differences(rows, runs, [topology.name for topology in spec.shapes])),
        pairs=[pairs for figures in found for pairs in figures.pairs],
        reliability=[_reliability(one, group) for one in spec.shapes if not one.system for group in _GROUPS],
        machine_down=_MACHINE_DOWN,
        repair_s=_REPAIR_S,
        world=spec.world,
        engine=topology.etcd.engine,
        control_plane=topology.control_plane.engine,
        load_balancer=topology.load_balancer.engine,
        behaviour=topology.behaviour,
        timings=topology.timings_name,
        timings_s=msgspec.structs.asdict(topology.timings),
        pace=spec.pace,
        machine=environment.machine(),
        versions=environment.versions(topology),
        commit=commit,
        started=started.isoformat(timespec="seconds").replace("+00:00", "Z"),
        duration_s=round((datetime.now(UTC) - started).total_seconds(), 3),
        run_dir=str(directory),
        repeat=repeat,
        interrupted=interrupted,
    )


def complete_rounds(result: ComparisonResult) -> ComparisonResult | None:
    """Return an interrupted result as a finished one with fewer rounds. None if no round is complete."""
    if not result.interrupted:
        return result
    cells = {(name, one) for row in result.rows for name, one in row.experiments.items() if name not in row.obstacles}
    done = {(run.round, run.topology, run.experiment) for run in result.runs}
    rounds = next(i for i in count() if any((i, *cell) not in done for cell in cells))
    runs = [run for run in result.runs if run.round < rounds]
    differences = list(_differences(result.rows, runs, [topology.name for topology in result.topologies]))
    changed = msgspec.structs.replace(result, rounds=rounds, runs=runs, differences=differences, interrupted=False)
    return changed if rounds else None


def _minutes(steps: Sequence[_Step]) -> int:
    """Estimate how long steps take in the real world. A fault that ends early takes about half of its limit."""
    total_s = sum(
        _OVERHEAD_S[step.scenarios[0].topology.control_plane.engine]
        + sum(
            one.experiment.duration_s / (2 if isinstance(one.experiment, SettlingExperiment) else 1)
            for one in step.scenarios
        )
        for step in steps
    )
    return 1 + round(total_s / 60)


def _finished(session: Session[_Figures]) -> list[_Figures]:
    return [figures for name in session.measured for figures in session.figures(name)]


def _relative_to(directory: Path, run: FailureRun) -> FailureRun:
    """Shorten the path of a run if it is in `directory`. Runs from before an interruption are in another one."""
    return msgspec.structs.replace(run, directory=run.directory.removeprefix(f"../{directory.name}/"))


def _real_steps(spec: Comparison) -> Iterator[_Step]:
    for i in range(spec.rounds):
        topologies, rounds = rotated(spec.shapes, i), range(i, i + 1)
        if i < spec.first_short_round:
            undisturbed = [_undisturbed_scenario(spec, topology) for topology in topologies if i == 0]
            yield from (_Step(rounds, [scenario]) for scenario in [*undisturbed, *_scenarios(spec, topologies)])
        else:
            yield from (_Step(rounds, _scenarios(spec, [topology]), is_short=True) for topology in topologies)


def _simulated_steps(spec: Comparison) -> Iterator[_Step]:
    """There are no undisturbed runs, because virtual time has no throughput."""
    by_topology = [_scenarios(spec, [topology]) for topology in spec.shapes]
    for i in range(spec.first_short_round):
        yield from (_Step(range(i, i + 1), scenarios) for scenarios in by_topology)
    for i in range(spec.first_short_round, spec.rounds, _ROUNDS_PER_BOOT):
        rounds = range(i, min(i + _ROUNDS_PER_BOOT, spec.rounds))
        yield from (_Step(rounds, scenarios, is_short=True) for scenarios in by_topology)


def _scenarios(spec: Comparison, topologies: Sequence[Topology]) -> list[Scenario]:
    """Return the scenarios of all failures that can be injected. Rows with the same experiment share one."""
    scenarios = [
        spec.scenario(topology, failure)
        for failure in spec.failures
        for topology in topologies
        if spec.obstacle(topology, failure) is None
    ]
    return list({scenario.name: scenario for scenario in scenarios}.values())


def _undisturbed_scenario(spec: Comparison, topology: Topology) -> Scenario:
    workloads = _UNDISTURBED_LOAD
    if topology.system is not None:
        workloads = [msgspec.structs.replace(one, rate_per_s=None) for one in default_workloads(topology.system)]
    experiment = Experiment(
        name=_UNDISTURBED,
        claim="Nothing fails.",
        topologies=[topology.name],
        duration_s=_UNDISTURBED_S,
        workloads=workloads,
        faults=[],
    )
    return Scenario(
        name=f"{_UNDISTURBED}-on-{topology.name}"[:63], topology=topology, experiment=experiment, world=spec.world
    )


# ---- running


def _run_real(
    session: Session[_Figures], steps: Sequence[_Step], *, keep: Callable[[Run, Path], None], repeat: str
) -> None:
    for planned in steps:
        session.listener.step(session.done, session.total, planned.name)
        step = _only_failovers(planned, _finished(session)) if planned.is_short else planned
        first = planned.scenarios[0]
        directory = session.directory / f"round-{step.seed}" / (first.topology.name if step.is_short else first.name)
        directory.mkdir(parents=True)
        try:
            with unwrapped_errors():
                found = _run_short(step, directory) if step.is_short else _run_full(step, directory, keep, repeat)
        except StartFailedError:
            raise  # a mistake in the file, which every run would repeat
        except (NotReadyError, NotSetUpError, NoLeaderSeenError, WorldLostError, LeftoverError) as error:
            session.listener.note(f"no result: {error}")
            found = _without_result(step, str(error))
        finally:
            shutil.rmtree(directory / "disks", ignore_errors=True)  # each member of the real etcd reserves 64 MB
        session.record(0, planned.name, found)


def _only_failovers(step: _Step, finished: Sequence[_Figures]) -> _Step:
    """Drop the failures that stop writes until repair. Their outage only measures the duration of the fault."""
    survived = {
        (run.topology, run.experiment)
        for figures in finished
        for run in figures.runs
        if "write" in run.outages and run.outages["write"].recovered
    }
    failovers = [one for one in step.scenarios if (one.topology.name, one.experiment.name) in survived]
    return msgspec.structs.replace(step, scenarios=failovers)


def _run_short(step: _Step, directory: Path) -> _Figures:
    if not step.scenarios:
        return _Figures()
    scenarios = rotated(step.scenarios, step.rounds[0])
    return _Figures(runs=run_in_trio(short_rounds.run_real, scenarios, step.rounds[0], directory))


def _run_full(step: _Step, directory: Path, keep: Callable[[Run, Path], None], repeat: str) -> _Figures:
    (scenario,) = step.scenarios
    run, stalls = run_in_trio(_run_watched, scenario, step.seed, directory, repeat)
    keep(run, directory)
    if not scenario.experiment.faults:
        return _Figures(undisturbed=[_undisturbed(step, run.result)])
    # A resumed comparison has a new directory next to this one. The path works from both.
    path = Path("..", *directory.parts[-3:])
    return _Figures(runs=[outages.summarize(run, scenario, step.rounds[0], str(path), stalls)])


async def _run_watched(scenario: Scenario, seed: int, directory: Path, repeat: str) -> tuple[Run, list[Window]]:
    """Run a scenario. Also return when the machine stalled, on the clock of the run."""
    stalls: list[Window] = []

    def record(late_s: float) -> None:
        if late_s > _STALL_S:
            now_s = trio.current_time() - start_s
            stalls.append(Window(now_s - late_s, now_s))

    async with background(partial(sample_timers, record)):
        start_s = trio.current_time()
        system = system_of(scenario.topology)
        run = await processes.run_scenario(system, scenario, seed=seed, directory=directory, repeat=repeat)
    return run, stalls


def _run_simulated(session: Session[_Figures], steps: Sequence[_Step]) -> None:
    with process_pool(session.jobs) as pool:
        results = pool.imap(_simulate, steps)
        for step in steps:
            session.listener.step(session.done, session.total, step.name)
            session.record(0, step.name, next(results))


def _simulate(step: _Step) -> _Figures:
    try:
        with unwrapped_errors(), closing(BranchingSimulator(KUBERNETES)) as simulator:
            if step.is_short:
                return _Figures(runs=short_rounds.simulate(step.scenarios, step.rounds))
            runs = ((simulator.run(one, seed=step.seed), one) for one in step.scenarios)
            return _Figures(runs=[outages.summarize(run, scenario, step.rounds[0]) for run, scenario in runs])
    except (EscapeError, simulation.HungError, NotReadyError, NotSetUpError, NoLeaderSeenError) as error:
        return _without_result(step, str(error))


def _run_first_step(session: Session[_Figures], topologies: Sequence[Topology]) -> None:
    if topologies[0].system is not None or session.figures(_FIRST_STEP):
        return
    session.listener.step(session.done, session.total, _FIRST_STEP)
    with process_pool(session.jobs) as pool:
        others = pool.map_async(_simulate_other, _OTHER_EXPERIMENTS)
        pairs = machine_pairs.simulate(topologies, pool)
        session.record(0, _FIRST_STEP, _Figures(pairs=pairs, other_runs=others.get()))


def _simulate_other(name: str) -> FailureRun:
    """Simulate an experiment of the catalogue on its first topology, with few clients."""
    scenario = override(load.scenario(name), timings="upstream")
    paced = scale_times(scenario.experiment, _OTHER_EXPERIMENTS[name])
    experiment = msgspec.structs.replace(paced, workloads=_OTHER_LOAD, observe_s=10.0, expect=Expect())
    scenario = msgspec.structs.replace(scenario, experiment=experiment)
    run, _ = simulation.run_scenario(KUBERNETES, scenario, seed=1)
    return outages.summarize(run, scenario, 0)


# ---- figures of one step


def _without_result(step: _Step, reason: str) -> _Figures:
    runs = [
        FailureRun(
            round=i,
            topology=scenario.topology.name,
            experiment=scenario.experiment.name,
            seed=i + 1,
            is_short=step.is_short,
            verdict="inconclusive",
            reason=reason,
        )
        for i in step.rounds
        for scenario in step.scenarios
    ]
    return _Figures(runs=runs)


def _undisturbed(step: _Step, result: Result) -> UndisturbedRun:
    counts = {group: found for group, found in result.operations.items() if found.ok}
    return UndisturbedRun(
        round=step.rounds[0],
        topology=result.topology,
        per_s={group: found.ok / _UNDISTURBED_S for group, found in counts.items()},
        p50_ms={group: found.p50_ms for group, found in counts.items() if found.p50_ms is not None},
        p99_ms={group: found.p99_ms for group, found in counts.items() if found.p99_ms is not None},
        memory_bytes=result.memory_total_bytes,
    )


# ---- the result


def _describe(topology: Topology, source: str) -> ComparedTopology:
    machines, system = dict(Counter(topology.node_roles.values())), SystemRecord.of(topology)
    etcd = topology.etcd.topology if system is None else ""
    return ComparedTopology(name=topology.name, source=source, etcd=etcd, machines=machines, system=system)


def _row(spec: Comparison, failure: ComparedFailure) -> ComparedRow:
    obstacles = {topology.name: spec.obstacle(topology, failure) for topology in spec.shapes}
    return ComparedRow(
        title=failure.title,
        experiments={topology.name: spec.scenario(topology, failure).experiment.name for topology in spec.shapes},
        obstacles={name: reason for name, reason in obstacles.items() if reason is not None},
    )


def _reliability(topology: Topology, group: str) -> Reliability:
    share = reliability.probability(topology, group, _MACHINE_DOWN)
    simulated = reliability.simulated_share(topology, group, machine_down=_MACHINE_DOWN, repair_s=_REPAIR_S, seed=1)
    return Reliability(
        topology=topology.name,
        group=group,
        probability=share,
        down_s_per_year=share * reliability.SECONDS_PER_YEAR,
        simulated_s_per_year=simulated * reliability.SECONDS_PER_YEAR,
    )


def _differences(
    rows: Sequence[ComparedRow], runs: Sequence[FailureRun], topologies: Sequence[str]
) -> Iterator[Difference]:
    """Compare the longest outages on two topologies, with bootstrap intervals."""
    if len(topologies) != 2:
        return
    random = np.random.default_rng(1)

    def resampled(lengths_s: Sequence[float]) -> NDArray[np.float64]:
        samples = random.choice(lengths_s, (_RESAMPLES, len(lengths_s)))
        medians: NDArray[np.float64] = np.quantile(samples, 0.5, axis=1, method="higher")  # as in the table
        return medians

    for row in rows:
        first, second = (_longest_s(runs, name, row.experiments[name]) for name in topologies)
        for group in (name for name in first if len(second.get(name, [])) > 1 and len(first[name]) > 1):
            low_s, high_s = np.percentile(resampled(second[group]) - resampled(first[group]), [2.5, 97.5]).tolist()
            middle_s = median_high(second[group]) - median_high(first[group])
            yield Difference(title=row.title, group=group, median_s=middle_s, low_s=low_s, high_s=high_s)


def _longest_s(runs: Sequence[FailureRun], topology: str, experiment: str) -> dict[str, list[float]]:
    """The longest outage of each run, by operation group."""
    found: dict[str, list[float]] = {}
    for run in runs:
        if (run.topology, run.experiment) == (topology, experiment):
            for group, outage in run.ended_outages.items():
                found.setdefault(group, []).append(outage.longest_s)
    return found


def _check_results(topologies: Sequence[Topology], runs: Sequence[FailureRun]) -> None:
    """Raises CannotMeasureError if no run of a topology has a result."""
    for topology in topologies:
        own = [run for run in runs if run.topology == topology.name]
        if not any(run.outages for run in own):
            raise CannotMeasureError(f"no run on {topology.name} has a result: {own[0].reason}")
