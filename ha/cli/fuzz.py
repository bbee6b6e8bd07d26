"""``ha fuzz``: search for a fault schedule that breaks the cluster, and shrink it."""

from __future__ import annotations

import argparse
from functools import partial
from pathlib import Path
from pkgutil import resolve_name
from secrets import randbelow
from tempfile import TemporaryFile

import msgspec

from ha.cli.console import progress_console
from ha.cli.interrupts import InterruptedByUserError, run_interruptible
from ha.cli.json_output import show_json
from ha.cli.systems import COMMANDS
from ha.concurrency import background
from ha.control import errors
from ha.control.errors import CommandError
from ha.control.messages import show_notes
from ha.control.repeat import command
from ha.control.run_directory import repro_file
from ha.fuzz.dask import ClusterError, cluster
from ha.fuzz.search import Failure, Limits, Tally, search
from ha.fuzz.tasks import CYCLE, Space
from ha.fuzz.workers import WorkerLostError, Workers, processes
from ha.report.fuzz import SearchProgress, steps_section, summary
from ha.selftest.mutants import registry
from ha.spec import Scenario, Topology
from ha.spec.catalogue import resolve
from ha.spec.document import Document
from ha.spec.kubernetes.engines import engine_of
from ha.spec.load import load_document, load_scenario, load_topology
from ha.spec.parameters import require_applied
from ha.world.real.machine_load import whole_cores

_BUDGET_S = 60.0


class Found(msgspec.Struct, frozen=True, kw_only=True):
    """The output of ``--json``."""

    topology: str
    first_seed: int
    seeds: int
    cases: int
    healed: int
    inconclusive: int
    wall_s: float
    seeds_per_s: float
    cases_per_s: float
    virtual_s: float
    struck: int
    """Faults that took effect."""
    features: int
    failures: list[Failure]
    interrupted: bool


def fuzz(arguments: argparse.Namespace) -> int:
    if arguments.out is not None and arguments.out.suffix != ".yaml":
        raise CommandError(f"--out: the file name must end in .yaml: {arguments.out}", errors.BAD_INPUT)
    limits = Limits(
        first_seed=CYCLE * randbelow(2**28) if arguments.seed is None else arguments.seed,
        seeds=arguments.seeds,
        budget_s=_BUDGET_S if arguments.budget is None and arguments.seeds is None else arguments.budget,
        shrink_s=Limits().shrink_s if arguments.shrink is None else arguments.shrink,
        keep_going=arguments.keep_going,
    )
    _check_writable(repro_file(arguments.out, limits.first_seed))
    document = load_document(resolve(arguments.topology, kinds=["topology"]), arguments.set)
    require_applied(arguments.set, document.settable, arguments.topology)
    given = document.spec.topology if isinstance(document.spec, Scenario) else document.spec
    topology = given if isinstance(given, Topology) else load_topology(arguments.topology)
    code: int = resolve_name(COMMANDS[topology.system_name].fuzz)(arguments, limits, document)
    return code


def fuzz_cluster(arguments: argparse.Namespace, limits: Limits, document: Document) -> int:
    """Search in simulations of a Kubernetes cluster."""
    topology = load_topology(arguments.topology, engine=arguments.engine, world="sim", parameters=arguments.set)
    behaviour = arguments.behaviour or (topology.behaviour if _names_behaviour(document) else None)
    space = Space(
        topology=topology, mutant=arguments.mutant, behaviour=behaviour, repairs=arguments.repairs or "sometimes"
    )
    _check_mutant(space)
    tally = Tally()
    interrupted = False
    try:
        run_interruptible(partial(_search, space, limits, tally, arguments))
    except ClusterError as error:
        raise CommandError(str(error), errors.BAD_INPUT) from error
    except InterruptedByUserError:
        interrupted = True
    if arguments.json:
        show_json(_found(space, limits, tally, interrupted=interrupted))
    else:
        print(*summary(space.topology.name, limits, tally, interrupted=interrupted, command=command), sep="\n")
    return errors.INTERRUPTED if interrupted else _exit_code(tally)


def _names_behaviour(document: Document) -> bool:
    """Report whether the file of a topology sets ``behaviour``, and does not leave it to the default."""
    written = document.references.get("topology", document)
    return any(field in written.lines for field in ("behaviour", "topology.behaviour"))


def _check_mutant(space: Space) -> None:
    """Raise CommandError if the topology lacks the component of the mutant."""
    if space.mutant is None:
        return
    component = registry()[space.mutant].component
    if component == "raft" and not engine_of(space.topology, "etcd").has_own_raft:
        raise CommandError(f"--mutant {space.mutant} needs --engine pysyncobj", errors.BAD_INPUT)
    if space.topology.store_alone and component not in ("raft", "etcd"):
        message = f"--mutant {space.mutant}: {space.topology.name} has no {component}; try stacked-3"
        raise CommandError(message, errors.BAD_INPUT)


def _check_writable(path: Path) -> None:
    """Raise CommandError if the path is not writable, so that a long search does not lose its result."""
    try:
        if path.exists():
            path.open("a").close()
        TemporaryFile(dir=next(parent for parent in path.absolute().parents if parent.exists())).close()
    except OSError as error:
        message = f"cannot write {path}: {error.strerror}; choose another file with --out"
        raise CommandError(message, errors.BAD_INPUT) from error


async def _search(space: Space, limits: Limits, tally: Tally, arguments: argparse.Namespace) -> None:
    opened = cluster(arguments.cluster) if arguments.cluster else processes(arguments.jobs or whole_cores())
    write = partial(_write, arguments.out)
    async with opened as workers, background() as nursery:
        with SearchProgress(progress_console(), tally, limits) as progress:
            nursery.start_soon(progress.run)
            await search(space, limits, workers=workers, tally=tally, listener=progress, write=write)
            tally.failures = [await _with_replay(workers, failure) for failure in tally.failures]


def _write(out: Path | None, number: int, failure: Failure, text: str) -> Path:
    path = repro_file(out, failure.seed, is_first=not number)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")
    return path


async def _with_replay(workers: Workers, failure: Failure) -> Failure:
    """Write the replay of a repro file next to it. Return the failure with the path of the replay."""
    from ha.live import replay  # noqa: PLC0415  (slow to import)

    if failure.repro is None or not failure.tried or failure.verdict == "defect":
        return failure
    path = Path(failure.repro).with_suffix(".html")
    scenario = load_scenario(failure.repro, None).scenario
    repeat, stop = command(["run", failure.repro]), command(["replay", failure.repro])
    try:
        page, until_s = await workers.call(replay.simulate, scenario, repeat, stop, steps_section(failure.steps))
    except WorkerLostError as error:
        show_notes(f"{path} was not written: {error}")
        return failure
    path.write_text(page, encoding="utf-8")
    return msgspec.structs.replace(failure, replay=str(path), until_s=until_s)


def _found(space: Space, limits: Limits, tally: Tally, *, interrupted: bool) -> Found:
    return Found(
        topology=space.topology.name,
        first_seed=limits.first_seed,
        seeds=tally.seeds,
        cases=tally.cases,
        healed=tally.healed,
        inconclusive=tally.inconclusive,
        wall_s=round(tally.wall_s, 3),
        seeds_per_s=round(tally.seeds / tally.wall_s, 3) if tally.wall_s else 0.0,
        cases_per_s=round(tally.cases / tally.wall_s, 3) if tally.wall_s else 0.0,
        virtual_s=round(tally.virtual_s, 3),
        struck=tally.attested_faults,
        features=len(tally.features),
        failures=tally.failures,
        interrupted=interrupted,
    )


def _exit_code(tally: Tally) -> int:
    if any(failure.verdict == "fail" for failure in tally.failures):
        return errors.FAILED
    return errors.OK if tally.healed > tally.inconclusive and not tally.failures else errors.INCONCLUSIVE
